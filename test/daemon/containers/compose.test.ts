import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { type RunOptions, runSkep } from '../../cli/daemon-double.ts';
import { type LocalNode, startLocalNode } from '../local-node.ts';

const FILE = `services:
  web:
    build: site
    command: [sh, -c, "wget -qO- http://db:7070/word; echo web up; exec sleep 100000"]
    depends_on: {db: {condition: service_healthy}, seed: {condition: service_completed_successfully}}
    environment: {WORD: one}
    secrets: [{source: key, mode: 0400}]
    configs: [{source: site, target: /etc/site/page}]
    stop_grace_period: 0s
  db:
    image: box
    command: [sh, -c, "httpd -p 7070 -h /data; echo db up; exec sleep 100000"]
    healthcheck: {test: "test -f /data/word", interval: 100ms, start_interval: 100ms}
    volumes: [data:/data]
    stop_grace_period: 0s
  seed:
    image: box
    command: [sh, -c, "echo text > /data/word"]
    volumes: [data:/data]
volumes: {data: {}}
secrets: {key: {content: hidden}}
configs: {site: {file: ./page}}
`;

describe('skep compose on a node', { skip: skipReason }, () => {
  let node: LocalNode;
  let file: string;
  before(async () => {
    node = await startLocalNode();
    const folder = join(node.folder, 'shop');
    mkdirSync(join(folder, 'site'), { recursive: true });
    file = join(folder, 'compose.yaml');
    writeFileSync(file, FILE);
    writeFileSync(join(folder, 'page'), 'page\n');
    writeFileSync(join(folder, 'site', 'Dockerfile'), 'FROM box\nRUN echo built > /built\n');
  });
  after(() => node?.close());

  const run = (options: RunOptions, ...words: string[]) =>
    runSkep(
      ['-H', `unix://${join(node.folder, 'run', 'skep.sock')}`, 'compose', '-f', file, ...words],
      options,
    );
  async function compose(...words: string[]) {
    const outcome = await run({ input: '' }, ...words);
    assert.equal(outcome.exitCode, 0, `${words.join(' ')}: ${outcome.stderr}`);
    return outcome;
  }
  const changesOf = (stderr: string) =>
    stderr.split('\n').filter((line) => /^(?:Container|Network|Volume) /.test(line));

  it('starts containers in the order of dependencies, with networks, volumes and files', async () => {
    const { stderr } = await compose('up', '-d');
    assert.deepEqual(changesOf(stderr), [
      'Network shop_default  Created',
      'Volume shop_data  Created',
      'Container shop-db-1  Started',
      'Container shop-seed-1  Started',
      'Container shop-web-1  Started',
    ]);
    const { bytes } = await compose('exec', 'web', 'sh', '-c', 'cat /built /etc/site/page /run/secrets/key');
    assert.equal(bytes.toString(), 'built\npage\nhidden');
  });

  it('executes a command only in the container with the given index', async () => {
    assert.equal((await compose('exec', '--index', '1', 'web', 'echo', 'hi')).bytes.toString(), 'hi\n');
    const { exitCode, stderr, bytes } = await run({ input: '' }, 'exec', '--index', '7', 'web', 'echo', 'hi');
    assert.notEqual(exitCode, 0);
    assert.match(stderr, /service web has no container with the index 7/);
    assert.equal(bytes.length, 0);
  });

  it('lists containers and prints their logs', async () => {
    const { stdout } = await compose('ps', '--format', '{{.Name}} {{.Service}}');
    assert.equal(stdout, 'shop-db-1 db\nshop-web-1 web\n');
    const logs = await compose('logs');
    assert.equal(logs.stdout, 'shop-db-1    | db up\nshop-web-1   | text\nshop-web-1   | web up\n');
  });

  it('recreates only changed containers', async () => {
    await compose('up', '-d', '--no-deps', 'db', 'web');
    assert.deepEqual(changesOf((await compose('up', '-d', 'db')).stderr), []);
    writeFileSync(file, FILE.replace('WORD: one', 'WORD: two'));
    assert.deepEqual(changesOf((await compose('up', '-d', '--no-deps', 'db', 'web')).stderr), [
      'Container shop-web-1  Removed',
      'Container shop-web-1  Started',
    ]);
  });

  it('prints logs without -d, and stops the containers after Ctrl-C', async () => {
    const options: RunOptions = {
      input: '',
      onOutput: (output, interrupt) => {
        if (output.includes('web up')) interrupt();
      },
    };
    const { exitCode, stdout, stderr } = await run(options, 'up', '--force-recreate');
    assert.equal(exitCode, 130, stderr);
    assert.match(stdout, /^shop-web-1 {3}\| web up$/m);
    assert.match(
      stderr,
      /Container shop-web-1 {2}Stopped\nContainer shop-seed-1 .*\nContainer shop-db-1 {2}Stopped\n$|Container shop-web-1 {2}Stopped\n.*Container shop-db-1 {2}Stopped\n/s,
    );
    assert.equal((await compose('ps', '-q')).stdout, '');
  });

  it('keeps anonymous volumes when it replaces a container, and after down without -v', async () => {
    const anonymous = async () =>
      (await node.local().listVolumes({})).volumes.filter((each) => each.anonymous);
    writeFileSync(file, FILE.replace('volumes: [data:/data]', 'volumes: [data:/data, /cache]'));
    await compose('up', '-d', 'db');
    await compose('up', '-d', '--force-recreate', 'db');
    await compose('down');
    const kept = await anonymous();
    assert.equal(kept.length, 1);
    for (const { name } of kept) await node.local().removeVolume({ reference: name, force: false });
  });

  it('removes everything with down -v', async () => {
    await compose('up', '-d', 'db');
    await compose('down', '-v');
    assert.deepEqual((await node.containers().list({ all: true, size: false })).containers, []);
    assert.deepEqual((await node.local().listVolumes({})).volumes, []);
    const { networks } = await node.networks().list({});
    assert.deepEqual(
      networks.filter(({ network }) => network.spec.name.startsWith('shop')),
      [],
    );
  });

  describe('with a shared network and a profile', () => {
    const box = 'image: box, command: [sleep, "1000"], stop_grace_period: 0s';
    const write = (volume: string) =>
      writeFileSync(
        file,
        `services:
  db: {${box}, volumes: [data:/data]}
  side: {${box}, network_mode: "service:db"}
  web: {${box}, depends_on: [db]}
  tool: {${box}, profiles: [x]}
volumes: {data: ${volume}}
`,
      );
    before(async () => {
      write('{}');
      await compose('--profile', 'x', 'up', '-d');
    });
    after(() => compose('down', '-v'));

    it('takes no container of an inactive profile for an orphan', async () => {
      assert.equal((await compose('up', '-d', '--remove-orphans')).stderr.includes('tool'), false);
    });

    it('restarts the services that share the network', async () => {
      const { stderr } = await compose('restart', 'db');
      assert.deepEqual(changesOf(stderr), [
        'Container shop-db-1  Restarted',
        'Container shop-side-1  Restarted',
      ]);
    });

    it('starts dependencies', async () => {
      await compose('stop');
      const { stderr } = await compose('start', 'web');
      assert.deepEqual(changesOf(stderr), ['Container shop-db-1  Started', 'Container shop-web-1  Started']);
    });

    it('warns that an existing volume keeps its options', async () => {
      assert.doesNotMatch((await compose('up', '-d')).stderr, /Warning/);
      write('{driver_opts: {type: tmpfs, device: tmpfs}}');
      assert.match(
        (await compose('up', '-d')).stderr,
        /volume shop_data exists with another driver or other options/,
      );
    });
  });
});
