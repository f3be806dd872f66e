// Settings that Skep accepts as they are, but with which a service would not do the same.

import { HOST_NETWORK_NAME } from '../../../lib/defaults.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { blockContains, parseAddress, parseBlock } from '../../../lib/network/ip-address.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { templatedTexts, templateFault } from '../../../lib/services/task-template.ts';
import { normalizePath } from '../../../lib/text/normalize-path.ts';
import { LOCAL_DRIVER } from '../../../lib/validation/volume-driver.ts';
import type { DockerService } from './docker-objects.ts';
import { changed, type Note, unsupported } from './notes.ts';

/** The folders with Docker's data, and those that contain its socket. */
const DOCKER_FOLDER = /^(?:\/var)?\/run$|^(?:\/var\/lib|\/var\/run|\/run)\/(?:docker|containerd)(?:\/|$)/;

function mountNotes({ Spec }: DockerService): readonly Note[] {
  return (Spec.TaskTemplate.ContainerSpec?.Mounts ?? []).flatMap(
    ({ Type, Source = '', Target, VolumeOptions }) => {
      const driver = VolumeOptions?.DriverConfig?.Name || LOCAL_DRIVER;
      if (driver !== LOCAL_DRIVER) {
        const help = 'mount its storage on the nodes, and use a bind mount';
        return unsupported(`the volume at ${Target} needs Docker's plugin ${driver}; ${help}`);
      }
      return Type === 'bind' && DOCKER_FOLDER.test(normalizePath(Source))
        ? changed(`the mount of ${Source} still leads to Docker's files, not to those of Skep`)
        : [];
    },
  );
}

function networkNotes({ task, endpoint }: ServiceSpec): readonly Note[] {
  return task.networks.flatMap(({ target }) => {
    if (target === 'bridge') return unsupported('services cannot join the network bridge; use an overlay');
    if (target !== HOST_NETWORK_NAME || (endpoint.ports.length === 0 && task.networks.length === 1))
      return [];
    return unsupported('a service on the network host cannot have ports or other networks; remove them');
  });
}

/** The error of a template would quote it. */
function templateNotes({ task, labels }: ServiceSpec): readonly Note[] {
  return templatedTexts(mainContainerOf(task))
    .filter(({ text }) => templateFault(text, labels) !== undefined)
    .map(({ what }) => unsupported(`${what}: Skep cannot fill in this template; write its value instead`));
}

function constraintNotes({ task }: ServiceSpec): readonly Note[] {
  return task.placement.constraints
    .filter((text) => /^\s*(?:engine\.labels\.|node\.ip\b)/i.test(text))
    .map((text) =>
      changed(`the constraint ${text} depends on how Skep's nodes are set up; check that it holds`),
    );
}

function addressNotes({ task, labels }: ServiceSpec, { Endpoint }: DockerService): readonly Note[] {
  const subnets = (Endpoint?.VirtualIPs ?? []).flatMap(({ Addr = '' }) => parseBlock(Addr) ?? []);
  const isInside = (text: string) => {
    const [written = '', prefixLength = '32'] = text.split('/');
    const address = parseAddress(written);
    return subnets.some(
      (subnet) =>
        address !== undefined &&
        Number(prefixLength) >= subnet.prefixLength &&
        blockContains(subnet, address),
    );
  };
  const { env, command, args, hosts, dns } = mainContainerOf(task);
  const settings = [
    ...env.map((text) => ({ what: `the variable ${text.split('=', 1)[0]}`, text })),
    ...Object.entries(labels).map(([key, text]) => ({ what: `the label ${key}`, text })),
    { what: 'the command', text: [...command, ...args].join(' ') },
    { what: 'a host or DNS server', text: [...hosts, ...dns].join(' ') },
  ];
  return settings
    .filter(({ text }) => text.match(/\b\d{1,3}(?:\.\d{1,3}){3}(?:\/\d{1,2})?\b/g)?.some(isInside))
    .map(({ what }) => changed(`${what} has an address of Docker's overlay, which may differ in Skep`));
}

export function serviceNotes(spec: ServiceSpec, service: DockerService): readonly Note[] {
  return [
    ...mountNotes(service),
    ...networkNotes(spec),
    ...templateNotes(spec),
    ...constraintNotes(spec),
    ...addressNotes(spec, service),
  ];
}
