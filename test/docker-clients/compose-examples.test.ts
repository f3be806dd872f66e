import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { type ExampleImages, prepareExamples } from '../cluster/example-images.ts';
import { bringUp, skip as needsRoot, type TestCluster } from '../cluster/test-cluster.ts';
import { runLine } from './docker-cli.ts';

const later = process.env.SKEP_ALL_CLIENTS === '1' ? false : 'npm run test:clients tests it';
const hasPackages =
  spawnSync('apt-cache', ['show', 'nginx-light', 'redis-server', 'postgresql-15']).status === 0;
const hasCompose = spawnSync('docker-compose', ['version']).status === 0;
const skip = needsRoot || later || (hasPackages && hasCompose ? false : 'needs docker-compose and apt');

const IMAGES = {
  nginx: 'nginx:1',
  redis: 'redis:7',
  postgresql: 'postgresql:15',
  'node-web': 'node-web:1',
};

/** Commands for each example after its start, with their output. */
const EXAMPLES: Readonly<Record<string, readonly (readonly [line: string, output: RegExp])[]>> = {
  'reverse-proxy': [
    ['docker-compose ps', /reverse-proxy_proxy_1 .* 0\.0\.0\.0:8088->80\/tcp/],
    ['docker-compose exec -T app wget -q -O - http://proxy/app/', /"answers":\d+/],
  ],
  'node-agent': [
    ['docker-compose ps', /node-agent_agent_1 .* 0\.0\.0\.0:9100->8080\/tcp/],
    [
      'docker-compose exec -T agent wget -q -O - http://localhost:8080/metrics',
      /^node_load1\{node="h1"\} \d/m,
    ],
  ],
  'voting-app': [
    ['docker-compose ps', /voting-app_vote_1 .* 0\.0\.0\.0:5000->8080\/tcp/],
    ['docker-compose exec -T vote wget -q -O - --post-data choice=cats http://vote:8080/', /voted for cats/],
    [
      'until docker-compose exec -T result wget -q -O - http://result:8080/ | grep cats; do sleep 0.2; done',
      /\{"cats":1\}/,
    ],
  ],
};

describe('docker-compose runs the examples', { skip }, () => {
  let cluster: TestCluster;
  let examples: ExampleImages;

  before(async () => {
    cluster = await bringUp('compose', { managers: 1, workers: 0 });
    examples = await prepareExamples(cluster);
    for (const name of Object.keys(IMAGES)) await examples.fetchOne(name);
    await examples.buildUnpacker();
    for (const [name, reference] of Object.entries(IMAGES)) await examples.buildOne(name, reference);
    await writeFile(join(examples.folderOf('voting-app'), 'password.txt'), 'swordfish\n');
  });
  after(async () => {
    await examples?.settled();
    await cluster?.close();
  });

  for (const [example, lines] of Object.entries(EXAMPLES)) {
    it(example, async () => {
      const environment = { COMPOSE_FILE: 'stack.yml:one-node.yml', HOSTNAME: 'h1' };
      const run = async (line: string) => {
        const ended = await runLine(cluster, 'h1', `cd ${examples.folderOf(example)} && ${line}`, {
          environment,
        });
        assert.equal(ended.code, 0, `${line}: ${ended.output}`);
        return ended.output;
      };
      await run('docker-compose up -d');
      for (const [line, output] of lines) assert.match(await run(line), output);
      await run('docker-compose down -v -t 2');
      assert.equal(await run('docker ps -aq; docker volume ls -q'), '');
    });
  }
});
