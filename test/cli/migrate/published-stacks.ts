import assert from 'node:assert/strict';
import path from 'node:path';
import { it } from 'node:test';
import { fieldsOf } from '../../../docker-api/json/fields.ts';
import { dataDifferences } from '../../../lib/same-data.ts';
import { type ApiRequest, type DockerCase, dockerCases } from '../../stack/docker-cases.ts';
import { DIGEST, type DockerObjects, moveStack, requestOfFile } from './moved-stack.ts';

/** What a deploy of the file changes, because Skep honours a key that Docker has dropped. */
const HONOURED: readonly (readonly [stack: string, path: string, key: string])[] = [
  ['*', 'dependsOn', 'depends_on'],
  ['portainer__templates__liveswitch-docker-stack', 'task.networks', 'network_mode'],
];

const UNSUPPORTED: Readonly<Record<string, RegExp>> = {
  'BretFisher__dogvscat__stack-portainer': /plugin rexray/,
  'BretFisher__dogvscat__stack-proxy': /plugin rexray/,
  'BretFisher__dogvscat__stack-swarmprom': /plugin rexray/,
  'BretFisher__dogvscat__stack-prune': /network bridge/,
  'JackieTreeh0rn__Docker-Swarm-Stacks__glances-swarm-host-top-docker-stack-compose': /network host/,
  'chrisbecke__swarm-stacks__consul-consul-stack': /plugin shared/,
  'chrisbecke__swarm-stacks__mattermost-mattermost-stack': /plugin glusterfs/,
  'chrisbecke__swarm-stacks__promtail-loki-grafana-logging-stack': /plugin glusterfs/,
  'docker__cli__testdata-stack-with-named-resources': /not an absolute path/,
  'swarmstack__swarmstack__portworx-docker-compose': /plugin pxd/,
};

/** It moves, but Skep refuses its file, which has ports beside the `network_mode: host` that Docker has dropped. */
const CONTRADICTORY = 'portainer__templates__fdo-docker-stack';

/** All other notes would be noise. */
const EXPECTED_NOTE =
  /Skep's socket|Docker's files|swarm-cronjob|option "tag"|bridge becomes|has no value|no quota/;

export function bodiesOf(requests: readonly ApiRequest[], kind: string): readonly ApiRequest['body'][] {
  return requests.filter((request) => request.path === `/${kind}s/create`).map(({ body }) => body);
}

/** Returns Docker's requests with their real paths, and with those for the external objects that they need. */
export function requestsOf({ requests = [], request }: DockerCase): readonly ApiRequest[] {
  const all: ApiRequest[] = JSON.parse(JSON.stringify(requests), (key, value) =>
    key === 'Source' && value.startsWith('.') ? path.join(request.folder, value) : value,
  );
  const need = (kind: string, Name: string, fields: object) => {
    if (!['host', 'bridge'].includes(Name) && !bodiesOf(all, kind).some((body) => body.Name === Name))
      all.unshift({ path: `/${kind}s/create`, body: { Name, ...fields } });
  };
  for (const body of bodiesOf(all, 'service')) {
    const task = fieldsOf(body.TaskTemplate);
    for (const network of task.list('Networks'))
      need('network', network.text('Target'), { Driver: 'overlay' });
    for (const kind of ['secret', 'config'])
      for (const file of task.fields('ContainerSpec').list(`${kind}s`))
        need(kind, file.text(`${kind}Name`), { Data: btoa('external') });
  }
  return all;
}

async function checkDockerDeploy(docker: DockerObjects, requests: readonly ApiRequest[]): Promise<void> {
  const skep = await moveStack(docker);
  for (const body of bodiesOf(requests, 'service')) {
    const { spec } = skep.stored(String(body.Name));
    await skep.updateWithDocker(body);
    assert.deepEqual(dataDifferences(spec, skep.stored(spec.name).spec), []);
  }
}

/** Returns the keys because of which the deploy has changed something. */
async function checkDeploy(
  known: DockerCase,
  docker: DockerObjects,
  digest?: string,
): Promise<readonly string[]> {
  const skep = await moveStack(docker);
  const before = new Map(skep.store.view().services);
  const parts = await skep.deploy(requestOfFile(known) ?? assert.fail('Skep refuses the file'), digest);
  return parts.flatMap(({ kind, id, name, outcome }) => {
    if (kind === 'network' && outcome === 'left') return [];
    assert.equal(`${kind} ${outcome}`, 'service updated', `${kind} ${name} is ${outcome}`);
    const differences = dataDifferences(before.get(id)?.spec, skep.stored(name).spec);
    assert.notDeepEqual(differences, []);
    return differences.map((difference) => {
      const row = HONOURED.find(
        ([stack, field]) => ['*', known.name].includes(stack) && field === difference.path,
      );
      return row?.[2] ?? assert.fail(`${name}: ${JSON.stringify(difference)}`);
    });
  });
}

export function acceptedStacks(): readonly DockerCase[] {
  return dockerCases('files')?.filter(({ requests }) => requests !== undefined) ?? [];
}

/** Defines a test for each stack. `inDocker` returns what a swarm has after these requests. */
export function testPublishedStacks(
  stacks: readonly DockerCase[],
  inDocker: (requests: readonly ApiRequest[]) => Promise<DockerObjects>,
): void {
  for (const known of stacks) {
    it(`moves ${known.name}, and a deploy of its file changes nothing`, async (test) => {
      const requests = requestsOf(known);
      const docker = await inDocker(requests);
      const { notes, refusals } = await moveStack(docker);
      assert.match(refusals.join('\n'), UNSUPPORTED[known.name] ?? /^$/);
      if (refusals.length > 0) return test.diagnostic('result: not supported');
      await checkDockerDeploy(docker, requests);
      if (known.name === CONTRADICTORY)
        return assert.rejects(checkDeploy(known, docker), /cannot publish ports/);
      await checkDeploy(known, docker);
      const keys = new Set(await checkDeploy(known, docker, DIGEST));
      assert.equal(
        notes
          .map(({ text }) => text)
          .filter((text) => !EXPECTED_NOTE.test(text))
          .join('; '),
        '',
      );
      test.diagnostic(`result: ${[...keys].join(', ') || 'unchanged'}`);
    });
  }
}
