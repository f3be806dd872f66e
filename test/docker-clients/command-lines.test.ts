import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { killDaemon, releaseDaemon } from '../../playground/playground.ts';
import { ask, bringUp, serviceOf, skip, type TestCluster } from '../cluster/test-cluster.ts';
import { reasonToSkip as noRegistry, startRegistry, type TestRegistry } from '../registry/programs.ts';
import { fill, makeImage } from '../registry/sample-image.ts';
import type { Line, Restart } from './command-lines/line.ts';
import { SUB_COMMANDS, testedBy } from './command-lines/sub-commands.ts';
import { SUBJECTS } from './command-lines/subjects.ts';
import { type DockerClient, dockerClients, runLine } from './docker-cli.ts';

const STACK = `
version: '3.8'
services:
  web:
    image: hello-web:1
    command: sleep 1000
    stop_grace_period: 1s
    networks: [meadow]
    configs: [motto]
    secrets: [key]
    deploy: { replicas: 2, update_config: { monitor: 100ms } }
networks: { meadow: {} }
configs: { motto: { file: ./motto } }
secrets: { key: { file: ./motto } }
`;

const STEPS = Object.values(SUBJECTS).flat();

describe('the list of docker commands to test', () => {
  for (const [kind, names] of Object.entries(SUB_COMMANDS)) {
    it(`includes every subcommand of docker ${kind}`, () => {
      assert.deepEqual(testedBy(STEPS, kind), names.split(' '));
    });
  }
});

const clients = dockerClients();
/** A further client takes more than a minute, and rarely finds more. */
const later = process.env.SKEP_ALL_CLIENTS === '1' ? false : 'npm run test:clients tests it';

describe("docker's command line with a cluster", {
  skip: skip || noRegistry() || clients.length === 0,
}, () => {
  let cluster: TestCluster;
  let registry: TestRegistry;

  before(async () => {
    cluster = await bringUp('dockercli', {
      managers: 1,
      workers: 1,
      daemonOptions: ['--insecure-registry', '172.30.0.0/16'],
    });
    registry = await startRegistry('none', cluster.state);
    const address = cluster.state.hosts.find(({ host }) => host === 'h1')?.address;
    await writeFile(join(cluster.folder, 'manager'), `${address}:2377`);
    await writeFile(join(cluster.folder, 'motto'), 'wax\n');
    await writeFile(join(cluster.folder, 'stack.yml'), STACK);
  });
  after(async () => {
    await registry?.close();
    await cluster?.close();
  });

  const run = (client: DockerClient, host: string, line: string) =>
    runLine(cluster, host, line, { client, environment: { REGISTRY: registry.host } });

  function step(client: DockerClient, tried: Line | Restart): void {
    if ('restart' in tried) {
      it(`restarts the daemon of ${tried.restart}`, async () => {
        await killDaemon(cluster.name, tried.restart, { hold: true });
        await releaseDaemon(cluster.name, tried.restart);
      });
      return;
    }
    const [host, line, output, { code = 0, unsupportedBy } = {}] = tried;
    const isUnsupported = unsupportedBy === client.name ? `${client.name} does not support it` : false;
    it(`${host}: ${line}`, { skip: isUnsupported }, async () => {
      const ended = await run(client, host, line);
      assert.equal(ended.code, code, ended.output);
      assert.match(ended.output, output);
    });
  }

  for (const [place, client] of clients.entries()) {
    describe(client.name, { skip: place > 0 && later }, () => {
      it('has no subcommand without a test', async () => {
        for (const kind of Object.keys(SUB_COMMANDS)) {
          const help = (await run(client, 'h1', `docker ${kind} --help`)).output;
          const known = [...help.matchAll(/^ {2}([a-z][a-z-]*)\*? {2,}[A-Z]/gm)].map(([, name]) => name);
          assert.deepEqual(known, testedBy(STEPS, kind, client.name), kind);
        }
      });
      for (const [subject, steps] of Object.entries(SUBJECTS)) {
        describe(subject, () => {
          for (const tried of steps) step(client, tried);
        });
      }

      // An older client sends the terminal size only after the start of the program.
      it('sends the terminal size and Ctrl-C to the program', async () => {
        const command = `docker run --rm -it hello-web:1 sh -c "trap 'echo caught; exit 9' INT; sleep 1; stty size; while :; do sleep 0.1; done"`;
        const typing = '(sleep 3; printf "\\003"; sleep 3)';
        const { output } = await run(
          client,
          'h1',
          `${typing} | script -qec 'stty rows 33 cols 99; ${command.replaceAll("'", "'\\''")}' /dev/null; true`,
        );
        assert.match(output, /33 99\s+[\s\S]*caught/);
      });

      it('deploys a rebuilt image, but keeps the image in other updates', async () => {
        const must = async (line: string) => {
          const { code, output } = await run(client, 'h1', line);
          assert.equal(code, 0, output);
          assert.doesNotMatch(output, /could not be accessed/);
          return output;
        };
        const build = (version: number) =>
          must(
            `mkdir -p rebuilt && printf 'FROM hello-web:1\\nLABEL v=${version}' >rebuilt/Dockerfile && ` +
              'skep build -q -t rebuilt rebuilt',
          );
        const stack = { version: '3', services: { a: { image: 'rebuilt', deploy: { replicas: 0 } } } };
        const deploy = `echo '${JSON.stringify(stack)}' | docker stack deploy -c - rebuilt`;
        const taskAfter = async (line: string) => {
          await must(line);
          return (await serviceOf(cluster, 'rebuilt_a')).spec.task;
        };
        const idAfter = async (line: string) => (await taskAfter(line)).container.imageId;
        const first = await build(1);
        assert.equal(await idAfter(deploy), first);
        const second = await build(2);
        assert.equal(await idAfter('docker service update -d --env-add a=b rebuilt_a'), first);
        assert.match(await must('docker service update -d --env-rm a rebuilt_a'), /service keeps its own/);
        const task = await taskAfter(deploy);
        assert.deepEqual([task.container.image, task.container.imageId], ['rebuilt:latest', second]);
        assert.deepEqual(await taskAfter(deploy), task);
        const third = await build(3);
        assert.equal(await idAfter('docker service update -d --force --image rebuilt rebuilt_a'), third);
        const earlier = await idAfter('skep service rollback --detach rebuilt_a');
        assert.notEqual(earlier, third);
        assert.equal(await idAfter('docker service update -d --force rebuilt_a'), earlier);
        const renamed = JSON.stringify({ ...stack, services: { b: stack.services.a } });
        await must(`echo '${renamed}' | docker stack deploy --prune -c - rebuilt`);
        const { deploys } = await ask(cluster, (call) =>
          call.listDeploys({ of: 'stack', reference: 'rebuilt' }),
        );
        const [removal, creation] = deploys.slice(-2);
        assert.ok(removal?.runId !== undefined && removal.runId === creation?.runId);
        await must('docker stack rm rebuilt');
      });

      it('pins the digest from the registry with docker service create', async () => {
        const image = `${registry.host}/wax:1`;
        const digest = await fill(image, [makeImage([10])]);
        const made = await run(client, 'h1', `docker service create --name pinned --replicas 0 ${image}`);
        assert.equal(made.code, 0, made.output);
        assert.doesNotMatch(made.output, /could not be accessed/);
        const format = '{{.Spec.TaskTemplate.ContainerSpec.Image}}';
        const shown = await run(client, 'h1', `docker service inspect -f '${format}' pinned`);
        assert.equal(shown.output, `${image}@${digest}`);
        await run(client, 'h1', 'docker service rm pinned');
      });
    });
  }
});
