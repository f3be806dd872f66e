// What the command line and the dashboard send to the managers for a stack.

import type { RegistryLogin } from '../lib/domain/image.ts';
import type { FileReferences, ServiceSpec } from '../lib/domain/objects.ts';
import { mainContainerOf } from '../lib/services/sidecars.ts';
import type { DesiredService, DesiredStack, FileReference } from './desired/objects.ts';
import type { Position } from './text/position.ts';

function references(files: readonly FileReference[]): FileReferences {
  return { items: files.map(({ place: _, ...reference }) => reference) };
}

function withFiles({ spec, secrets, configs }: DesiredService): ServiceSpec {
  if (secrets.length + configs.length === 0) return spec;
  const container = {
    ...mainContainerOf(spec.task),
    ...(secrets.length === 0 ? {} : { secrets: references(secrets) }),
    ...(configs.length === 0 ? {} : { configs: references(configs) }),
  };
  return { ...spec, task: { ...spec.task, container } };
}

/** Returns the secrets and configs to create. External secrets and configs have no content and are skipped. */
function filesToCreate({ secrets, configs }: DesiredStack) {
  const all = [
    ...secrets.map((file) => ({ kind: 'secret', file }) as const),
    ...configs.map((file) => ({ kind: 'config', file }) as const),
  ];
  return all.flatMap(({ kind, file: { name, labels, content: data, templateDriver } }) =>
    data === undefined
      ? []
      : { kind, spec: { name, labels, ...(templateDriver === undefined ? {} : { templateDriver }) }, data },
  );
}

/** Returns the fields of a DeployStackRequest that the files decide. */
export function requestedObjects(
  stack: DesiredStack,
  loginOf: (spec: ServiceSpec) => RegistryLogin | undefined,
) {
  return {
    name: stack.name,
    services: stack.services.map((service) => {
      const spec = withFiles(service);
      const registryLogin = loginOf(spec);
      const { volumeLabels } = service;
      return {
        spec,
        ...(registryLogin === undefined ? {} : { registryLogin }),
        ...(volumeLabels === undefined ? {} : { volumeLabels }),
      };
    }),
    networks: stack.networks.map(({ spec }) => spec),
    externalNetworks: stack.externalNetworks.map(({ name }) => name),
    files: filesToCreate(stack),
    backups: { items: stack.backups },
    ...(stack.replicas.length > 0 && { replicas: stack.replicas }),
  };
}

/** Returns where the files define the object with this name in the swarm. */
export function placeOfObject(stack: DesiredStack, name: string | undefined): Position | undefined {
  const { services, networks, externalNetworks, secrets, configs } = stack;
  const parts = [...services, ...networks].map(({ spec, place }) => ({ name: spec.name, place }));
  return [...parts, ...externalNetworks, ...secrets, ...configs].findLast((one) => one.name === name)?.place;
}
