// Moves Docker's objects into the rules of a manager, and deploys their file again.

import assert from 'node:assert/strict';
import type {
  DockerFile,
  DockerNetwork,
  DockerService,
  DockerTask,
} from '../../../cli/migrate/core/docker-objects.ts';
import type { Note } from '../../../cli/migrate/core/notes.ts';
import { translateNetwork } from '../../../cli/migrate/core/translate-network.ts';
import {
  type Surroundings,
  translateFile,
  translateService,
  withImage,
} from '../../../cli/migrate/core/translate-service.ts';
import { fieldsOf } from '../../../docker-api/json/fields.ts';
import { parseServiceUpdate } from '../../../docker-api/swarm/service-request.ts';
import type { Service } from '../../../lib/domain/objects.ts';
import { imagesToLookUp } from '../../../manager/rules/stacks/stack-services.ts';
import type { DeployStackRequest } from '../../../proto/messages.ts';
import { controlMethods } from '../../../proto/services.ts';
import { requestedObjects } from '../../../stack/deploy-request.ts';
import { readStack } from '../../../stack/read-stack.ts';
import { openApi, UPGRADED_CLUSTER } from '../../manager/api/api-store.ts';
import { node, nodeImage } from '../../manager/api/cluster-samples.ts';
import { answerWith, type DockerCase } from '../../stack/docker-cases.ts';

export const IMAGE_ID = `sha256:${'1'.repeat(64)}`;
export const DIGEST = `sha256:${'2'.repeat(64)}`;
const KEY = { port: 4790, publicKey: 'key' };

export const PLAIN: Surroundings = {
  networkNames: new Map(),
  nodes: [],
  addedMounts: [],
  addedConstraints: [],
  isFinished: false,
  imageHealth: undefined,
};

export interface DockerObjects {
  readonly services: readonly DockerService[];
  readonly networks: readonly DockerNetwork[];
  readonly tasks: readonly DockerTask[];
  readonly files: readonly {
    readonly kind: 'secret' | 'config';
    readonly file: DockerFile;
    readonly data: Uint8Array;
  }[];
}

export function requestOfFile({
  request,
  read,
}: Pick<DockerCase, 'request' | 'read'>): Partial<DeployStackRequest> | undefined {
  const { result } = answerWith((contents) => readStack('s', request, contents), read);
  return result && requestedObjects(result, () => undefined);
}

export async function openSkep() {
  const objects = UPGRADED_CLUSTER.map((object) =>
    object.kind === 'node'
      ? node(object.id, {
          ...object,
          description: { ...object.description, images: [nodeImage(IMAGE_ID)], encryptionKeys: [KEY] },
        })
      : object,
  );
  const { api, store } = await openApi(...objects);
  const stored = (name: string): Service => store.view().servicesBy.named(name)[0] ?? assert.fail(name);
  return {
    api,
    store,
    stored,
    /** Returns the parts that have changed. Without a digest, the registry is away. */
    async deploy(parts: Partial<DeployStackRequest>, digest?: string) {
      const { request: codec } = controlMethods.deployStack;
      const empty = { name: 's', services: [], networks: [], externalNetworks: [], files: [], prune: false };
      const request = codec.decode(codec.encode({ ...empty, resolveImage: 'always', ...parts }));
      const answer =
        digest === undefined
          ? ({ kind: 'failed', reason: 'away' } as const)
          : ({ kind: 'digest', digest } as const);
      const questions = imagesToLookUp(store.view(), request);
      const answers = new Map(questions.map(({ key, reference }) => [key, { ...answer, reference }]));
      return (await api.deployStack(request, answers, 'm1')).parts.filter(
        ({ outcome }) => outcome !== 'unchanged',
      );
    },
    async updateWithDocker(body: unknown) {
      const current = stored(fieldsOf(body).text('Name'));
      const { spec, writtenForm } = parseServiceUpdate(fieldsOf(body), current);
      await api.updateService({ reference: current.id, version: 0, spec, writtenForm, rollback: false });
    },
  };
}

/** Deploys no service if anything is not supported. */
export async function moveStack(docker: DockerObjects, around: Partial<Surroundings> = {}) {
  const skep = await openSkep();
  const notes: Note[] = [];
  for (const network of docker.networks) {
    const { spec, notes: own } = translateNetwork(network, docker.tasks, { ID: 'swarm' });
    notes.push(...own);
    if (spec !== undefined) await skep.api.createNetwork({ spec });
  }
  for (const { kind, file, data } of docker.files) {
    const { spec, notes: own } = translateFile(kind, file);
    notes.push(...own);
    if (own.length === 0) await skep.api.createFile({ kind, spec, data });
  }
  const networkNames = new Map(docker.networks.map(({ Id, Name }) => [Id, Name]));
  const services = docker.services.flatMap((service) => {
    const { request, notes: own } = translateService(service, { ...PLAIN, networkNames, ...around });
    notes.push(...own);
    if (request === undefined) return [];
    return withImage(request, IMAGE_ID, [`${request.spec.task.container.image}@${DIGEST}`]);
  });
  const refusals = notes.filter(({ verdict }) => verdict === 'unsupported').map(({ text }) => text);
  if (refusals.length === 0) await skep.deploy({ services, resolveImage: 'never' });
  return { ...skep, notes, refusals };
}
