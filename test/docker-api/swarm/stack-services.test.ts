import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fieldsOf } from '../../../docker-api/json/fields.ts';
import { parseService } from '../../../docker-api/swarm/service-request.ts';
import type { FileReference, ServiceSpec } from '../../../lib/domain/objects.ts';
import { dataDifferences } from '../../../lib/same-data.ts';
import { completeServiceSpec } from '../../../manager/rules/services/service-completion.ts';
import type { DesiredService } from '../../../stack/desired/objects.ts';
import { readStack } from '../../../stack/read-stack.ts';
import { answerWith, type DockerCase, dockerCases } from '../../stack/docker-cases.ts';

/** Differences between a stack file in Skep and the requests of Docker's command line, with the reason. */
const DIFFERENCES: readonly (readonly [name: string, path: string, reason: string])[] = [
  ['*', 'dependsOn', 'Docker drops it'],
  ['chrisbecke__swarm-stacks__mattermost-mattermost-stack', 'task.container.mounts', 'Docker drops tmpfs'],
  ['portainer__templates__fdo-docker-stack', 'task.networks', 'Docker drops network_mode: host'],
  ['portainer__templates__liveswitch-docker-stack', 'task.networks', 'Docker drops network_mode: host'],
];

function sorted<Item>(items: readonly Item[], keyOf: (item: Item) => string): readonly Item[] {
  return [...items].sort((left, right) => (keyOf(left) < keyOf(right) ? -1 : 1));
}

function plainReferences(references: readonly FileReference[] = []): readonly unknown[] {
  const plain = references.map(({ name, target, uid, gid, mode }) => ({ name, target, uid, gid, mode }));
  return sorted(plain, ({ name }) => name);
}

/** Sorts lists whose order has no meaning. */
function comparable(spec: ServiceSpec): unknown {
  const { task, endpoint, ...rest } = completeServiceSpec(spec);
  const { container } = task;
  return {
    ...rest,
    endpoint: { ...endpoint, ports: sorted(endpoint.ports, (port) => JSON.stringify(port)) },
    task: {
      ...task,
      networks: sorted(task.networks, ({ target }) => target).map(({ target, aliases }) => ({
        target,
        aliases: sorted(aliases, (alias) => alias),
      })),
      container: {
        ...container,
        env: sorted(container.env, (line) => line),
        capabilityAdd: sorted(container.capabilityAdd, (name) => name),
        secrets: plainReferences(container.secrets?.items),
        configs: plainReferences(container.configs?.items),
      },
    },
  };
}

function withFiles({ spec, secrets, configs }: DesiredService): ServiceSpec {
  const container = { ...spec.task.container, secrets: { items: secrets }, configs: { items: configs } };
  return { ...spec, task: { ...spec.task, container } };
}

function differencesOf({ request, requests = [], read, prefixes }: DockerCase): readonly string[] {
  const { result } = answerWith((contents) => readStack('s', request, contents), read);
  const ours = new Map(result?.services.map((service) => [service.spec.name, withFiles(service)]));
  return requests
    .filter(({ path }) => path === '/services/create')
    .flatMap(({ body }) => {
      const { spec } = parseService(fieldsOf(body));
      const own = ours.get(spec.name);
      if (own === undefined) return [];
      const whole = JSON.stringify(comparable(own));
      const masked = prefixes.reduce((text, [from, to]) => text.replaceAll(from, to), whole);
      return dataDifferences(comparable(spec), JSON.parse(masked)).map(
        ({ path, before, after }) =>
          `${path}: ${JSON.stringify(before)} is ${JSON.stringify(after)} in the stack`,
      );
    });
}

describe('the services of "docker stack deploy"', () => {
  const cases = dockerCases('files');
  if (cases === undefined) {
    it('equal those of "skep stack deploy"', {
      skip: 'the folder shared/stacks does not exist next to this repository',
    });
    return;
  }
  const unused = new Set(DIFFERENCES);
  for (const known of cases) {
    it(`equal those of "skep stack deploy" for ${known.name}`, () => {
      const others = differencesOf(known).filter((difference) => {
        const row = DIFFERENCES.find(
          ([name, path]) => (name === '*' || name === known.name) && difference.startsWith(path),
        );
        if (row !== undefined) unused.delete(row);
        return row === undefined;
      });
      assert.deepEqual(others, []);
    });
  }
  it('have all differences in the table', () => assert.deepEqual([...unused], []));
});
