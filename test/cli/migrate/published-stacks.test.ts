import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { DockerFile, DockerNetwork, DockerSpec } from '../../../cli/migrate/core/docker-objects.ts';
import { translateService } from '../../../cli/migrate/core/translate-service.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isRecord } from '../../../lib/text/json-fields.ts';
import type { ApiRequest } from '../../stack/docker-cases.ts';
import { type DockerObjects, PLAIN } from './moved-stack.ts';
import { acceptedStacks, bodiesOf, requestsOf, testPublishedStacks } from './published-stacks.ts';

function stored<Spec>(body: unknown) {
  return { ID: 'id', Version: { Index: 1 }, Spec: body as Spec };
}

function asRequested(requests: readonly ApiRequest[]): DockerObjects {
  const predefined = ['host', 'bridge']
    .filter((name) => JSON.stringify(requests).includes(`"Target":"${name}"`))
    .map((Name) => ({ Name, Driver: Name }));
  const networks = [...predefined, ...bodiesOf(requests, 'network')].map(
    (body) => ({ ...body, CheckDuplicate: false, Id: body.Name, Scope: 'swarm' }) as unknown as DockerNetwork,
  );
  const NetworksAttachments = networks.map(({ Id, Name, IPAM }) => ({
    Network: { ID: Id, Version: { Index: 1 }, Spec: { Name, IPAMOptions: { Configs: IPAM?.Config ?? [] } } },
  }));
  return {
    services: bodiesOf(requests, 'service').map(stored<DockerSpec>),
    networks,
    tasks: [{ ID: 'task', DesiredState: 'running', Status: { State: 'running' }, NetworksAttachments }],
    files: (['secret', 'config'] as const).flatMap((kind) =>
      bodiesOf(requests, kind).map((body) => ({
        kind,
        file: stored<DockerFile['Spec']>(body),
        data: Buffer.from(String(body.Data), 'base64'),
      })),
    ),
  };
}

/** Returns a copy for each value that is not empty, with another value in its place. */
function variantsOf(value: unknown, path = ''): readonly (readonly [path: string, variant: unknown])[] {
  if (!value) return [];
  if (Array.isArray(value))
    return value.flatMap((item, index) =>
      variantsOf(item, path).map(([at, other]) => [at, value.with(index, other)] as const),
    );
  if (isRecord(value))
    return Object.entries(value).flatMap(([key, field]) =>
      variantsOf(field, `${path}.${key}`).map(([at, other]) => [at, { ...value, [key]: other }] as const),
    );
  if (typeof value === 'number') return [[path, value * 2]];
  return [[path, typeof value === 'string' && `${value}x`]];
}

const stacks = acceptedStacks();
const skip = stacks.length === 0 && 'the folder shared/stacks does not exist next to this repository';

describe("published stacks, as Docker's client sends them", { skip }, () => {
  testPublishedStacks(stacks, async (requests) => asRequested(requests));

  it('carries or names every value', (test) => {
    const lost = new Set<string>();
    let count = 0;
    for (const { services, networks } of stacks.map((known) => asRequested(requestsOf(known)))) {
      const around = { ...PLAIN, networkNames: new Map(networks.map(({ Id, Name }) => [Id, Name])) };
      for (const service of services) {
        const result = translateService(service, around);
        if (result.request === undefined) continue;
        for (const [path, variant] of variantsOf(service.Spec)) {
          count += 1;
          const name = path.includes('.LogDriver.') ? 'LogDriver' : path.slice(path.lastIndexOf('.'));
          const isNamed = result.notes.some(({ text }) => text.includes(name));
          if (!isNamed && isSameData(translateService(stored(variant), around), result)) lost.add(path);
        }
      }
    }
    test.diagnostic(`${count} values`);
    // Files are found by their names.
    assert.deepEqual([...lost].sort(), [
      '.TaskTemplate.ContainerSpec.Configs.ConfigID',
      '.TaskTemplate.ContainerSpec.Secrets.SecretID',
    ]);
  });
});
