import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { projectRoot } from '../../platform/project.ts';
import { bringUp, skip as needsRoot, requireSkep, type TestCluster } from '../cluster/test-cluster.ts';
import { runLine } from './docker-cli.ts';

/** Debian's Python, which finds the packages of Debian. */
const PYTHON = '/usr/bin/python3';
const PROGRAM = 'python-docker.py';

const hasClients = spawnSync(PYTHON, ['-c', 'import docker, compose']).status === 0;
const skip = needsRoot || (hasClients ? false : 'needs docker-compose and python3-docker');

/** docker-compose recreates the container for this file, with the data of the old container and its image. */
const AGAIN = `
services:
  web: { image: 'hello-web:1', ports: ['8080:8080'], volumes: ['/wax'] }
`;

const COMPOSE_LINES: readonly (readonly [line: string, output: RegExp])[] = [
  // Several replicas would conflict over the published port.
  [
    'docker-compose up -d --scale web=1',
    /Creating hello_web_1 +\.\.\. done[\s\S]*Creating hello_caller_1 +\.\.\. done/,
  ],
  ['docker-compose ps', /hello_caller_1 .* Up[\s\S]*hello_web_1 .* Up.* 0\.0\.0\.0:8080->8080\/tcp/],
  ['docker-compose exec -T caller wget -q -O - http://web:8080/', /version=1$/m],
  ["script -qec 'docker-compose exec web test -t 0 && echo terminal' /dev/null", /terminal\s*$/],
  ['docker-compose logs --tail 1 caller', /caller_1 +\|.* task=.*version=1$/m],
  ['docker-compose port web 8080', /^0\.0\.0\.0:8080$/m],
  ['docker-compose up -d --scale web=1', /hello_web_1 is up-to-date/],
  ['docker-compose -f again.yml up -d', /Recreating hello_web_1 +\.\.\. done/],
  [
    'docker exec hello_web_1 touch /wax/comb && docker-compose -f again.yml up -d -t 0 --force-recreate && docker exec hello_web_1 ls /wax',
    /^comb$/m,
  ],
  ['docker-compose restart -t 0 caller', /Restarting hello_caller_1 +\.\.\. done/],
  ['docker-compose run --rm --no-deps --entrypoint "echo honey" caller', /honey$/m],
  ['docker-compose down -t 1', /Removing hello_web_1 +\.\.\. done[\s\S]*Removing network hello_default/],
  ['docker ps -aq; docker network ls -q --filter type=custom --filter driver=bridge', /^$/],
];

describe("Debian's Python clients with a cluster", { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('python', { managers: 1, workers: 1 });
    await cp(join(projectRoot(), 'cluster-examples', 'hello-web'), join(cluster.folder, 'hello-web'), {
      recursive: true,
    });
    // The README uses these settings, because the stack waits until the service is healthy.
    const changes = [
      'CMD ["/bin/hello-web"]',
      'HEALTHCHECK --interval=2s --start-interval=200ms --start-period=5s CMD wget -q -O /dev/null http://127.0.0.1:8080/healthz',
    ].flatMap((change) => ['--change', change]);
    const archive = join(cluster.folder, 'hello-web-1.tar');
    await requireSkep(cluster, 'h1', 'image', 'import', archive, 'hello-web:1', ...changes);
    await writeFile(join(cluster.folder, 'again.yml'), AGAIN);
    await cp(join(projectRoot(), 'test', 'docker-clients', PROGRAM), join(cluster.folder, PROGRAM));
  });
  after(() => cluster?.close());

  describe('docker-compose runs an example', () => {
    const environment = { COMPOSE_FILE: 'hello-web/stack.yml', COMPOSE_PROJECT_NAME: 'hello' };
    for (const [line, output] of COMPOSE_LINES) {
      it(line, async () => {
        const ended = await runLine(cluster, 'h1', line, { environment });
        assert.equal(ended.code, 0, ended.output);
        assert.match(ended.output, output);
      });
    }
  });

  describe('python3-docker supports', () => {
    for (const subject of ['containers', 'recreation', 'exec_and_files', 'logs', 'services', 'cluster']) {
      it(subject.replaceAll('_', ' '), async () => {
        const ended = await runLine(cluster, 'h1', `${PYTHON} ${PROGRAM} ${subject}`);
        assert.equal(ended.code, 0, ended.output);
      });
    }
  });
});
