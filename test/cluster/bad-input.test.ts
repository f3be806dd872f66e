import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import type { CommandResult } from '../../playground/command.ts';
import { hostPaths } from '../../playground/core/names.ts';
import { connectLocal } from '../../playground/form.ts';
import { execInHost, killDaemon, releaseDaemon } from '../../playground/playground.ts';
import { type TarEntry, tarOf } from '../agent/images/store/tar-writer.ts';
import {
  ask,
  awaitUp,
  bringUp,
  eventually,
  nodeOf,
  requireSkep,
  skep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const MANAGER = 'h1';
const WORKER = 'h2';
/** Leaves the swarm before the tests, and tries to join with invalid tokens. */
const OUTSIDER = 'h3';

/** A command with its expected exit code and error message. */
interface Row {
  readonly what: string;
  readonly args: readonly string[];
  readonly exitCode: 1 | 2;
  readonly error: RegExp;
  readonly host?: string;
}

/** An ID, because Skep would look up a name in a registry that the test cannot reach. */
const UNKNOWN_IMAGE = `sha256:${'0'.repeat(64)}`;

const create = (...args: string[]) => ['service', 'create', '--detach', '--name', 'bad', ...args];

const COMMANDS: readonly Row[] = [
  { what: 'an unknown image', args: create(UNKNOWN_IMAGE), exitCode: 1, error: /No such image: sha256:0000/ },
  { what: 'a malformed image', args: create('UPPER CASE'), exitCode: 1, error: /UPPER CASE/ },
  {
    what: 'a published port in use',
    args: create('--publish', '8080:80', 'hello-web:1'),
    exitCode: 1,
    error: /8080/,
  },
  {
    what: 'a port that is not a number',
    args: create('--publish', 'http:80', 'hello-web:1'),
    exitCode: 2,
    error: /http/,
  },
  {
    what: 'a malformed constraint',
    args: create('--constraint', 'node.labels.zone=a', 'hello-web:1'),
    exitCode: 1,
    error: /node\.labels\.zone=a/,
  },
  {
    what: 'a constraint on an unknown property',
    args: create('--constraint', 'moon.phase==full', 'hello-web:1'),
    exitCode: 1,
    error: /moon\.phase/,
  },
  { what: 'an unknown flag', args: create('--replica', '2', 'hello-web:1'), exitCode: 2, error: /--replica/ },
  { what: 'an unknown command', args: ['service', 'crate', 'hello-web:1'], exitCode: 2, error: /crate/ },
  { what: 'a missing argument', args: ['service', 'create', '--name', 'bad'], exitCode: 2, error: /image/i },
  {
    what: 'the name of an existing service',
    args: ['service', 'create', '--detach', '--name', 'good', 'hello-web:1'],
    exitCode: 1,
    error: /good/,
  },
  {
    what: 'a reservation above the memory of all nodes',
    args: create('--reserve-memory', '900T', 'hello-web:1'),
    exitCode: 1,
    error: /reserv|memory/i,
  },
  {
    what: 'a reservation above the limit',
    args: create('--reserve-memory', '64M', '--limit-memory', '32M', 'hello-web:1'),
    exitCode: 1,
    error: /reserv|limit/i,
  },
  {
    what: 'a negative number of replicas',
    args: create('--replicas=-1', 'hello-web:1'),
    exitCode: 2,
    error: /replicas/,
  },
  {
    what: 'an unknown network',
    args: create('--network', 'nowhere', 'hello-web:1'),
    exitCode: 1,
    error: /nowhere/,
  },
  {
    what: 'a name that is invalid in DNS',
    args: ['service', 'create', '--detach', '--name', 'no_good!', 'hello-web:1'],
    exitCode: 1,
    error: /no_good!/,
  },
  {
    what: 'the scale of an unknown service',
    args: ['service', 'scale', 'ghost=2'],
    exitCode: 1,
    error: /ghost/,
  },
  { what: 'a scale without a number', args: ['service', 'scale', 'good=many'], exitCode: 2, error: /many/ },
  {
    what: 'an update of an unknown service',
    args: ['service', 'update', '--replicas', '2', 'ghost'],
    exitCode: 1,
    error: /ghost/,
  },
  {
    what: 'an update to an unknown image',
    args: ['service', 'update', '--detach', '--image', UNKNOWN_IMAGE, 'good'],
    exitCode: 1,
    error: /No such image: sha256:0000/,
  },
  {
    what: 'a rollback without an earlier update',
    args: ['service', 'rollback', 'good'],
    exitCode: 1,
    error: /good/,
  },
  {
    what: 'the removal of an unknown service',
    args: ['service', 'rm', 'ghost'],
    exitCode: 1,
    error: /ghost/,
  },
  {
    what: 'an unknown availability',
    args: ['node', 'update', '--availability', 'asleep', WORKER],
    exitCode: 2,
    error: /asleep/,
  },
  {
    what: 'the removal of a node that is ready',
    args: ['node', 'rm', WORKER],
    exitCode: 1,
    error: /h2|ready|down/,
  },
  {
    what: 'an invalid subnet',
    args: ['network', 'create', '--driver', 'overlay', '--subnet', '10.0.0.0/99', 'bad'],
    exitCode: 1,
    error: /10\.0\.0\.0\/99/,
  },
  { what: 'a second init', args: ['swarm', 'init'], exitCode: 1, error: /swarm/ },
  {
    what: 'a manager command on a worker',
    args: ['node', 'ls'],
    exitCode: 1,
    error: /manager/,
    host: WORKER,
  },
  {
    what: 'a swarm command outside of a swarm',
    args: ['service', 'ls'],
    exitCode: 1,
    error: /swarm/,
    host: OUTSIDER,
  },
];

/** Archives that would write outside of the image. */
const ESCAPES: Readonly<Record<string, readonly TarEntry[]>> = {
  'starts with ..': [{ name: '../../../escaped', data: 'x' }],
  'contains .. in a path': [{ name: 'etc/../../../../escaped', data: 'x' }],
  'uses a link to another folder': [
    { name: 'way', type: '2', link: '/tmp' },
    { name: 'way/../../escaped', data: 'x' },
  ],
  'links to a file outside': [{ name: 'escaped', type: '1', link: '../../../../etc/passwd' }],
};

/** Checks the exit code, and that the message has one readable line. */
function requireRefusal(result: CommandResult, exitCode: number, error: RegExp): void {
  const text = result.stderr.trim();
  assert.match(text, error);
  assert.equal(text.split('\n').length, 1, `more than one line: ${text}`);
  assert.equal(result.exitCode, exitCode, text);
  assert.ok(!/\bat .*\.js:\d+|undefined|\[object/.test(text), `not readable: ${text}`);
}

describe('invalid input', { skip }, () => {
  let cluster: TestCluster;
  let token = '';
  let managerAddress = '';

  before(async () => {
    cluster = await bringUp('bad', { managers: 1, workers: 2, replaceAfter: '0s' });
    await requireSkep(cluster, OUTSIDER, 'swarm', 'leave');
    const outsider = await nodeOf(cluster, OUTSIDER);
    await eventually('the former node is down', async () => {
      const { status } = await nodeOf(cluster, OUTSIDER);
      return status.state === 'down' ? '' : status.state;
    });
    await requireSkep(cluster, MANAGER, 'node', 'rm', outsider.id);
    const publish = ['--publish', '8080:8080'];
    await requireSkep(
      cluster,
      MANAGER,
      'service',
      'create',
      '-q',
      '--name',
      'good',
      ...publish,
      'hello-web:1',
    );
    await awaitUp(cluster, 'good', 1);
    token = (await requireSkep(cluster, MANAGER, 'swarm', 'join-token', '-q', 'worker')).trim();
    managerAddress = `${cluster.state.hosts[0]?.address}:2377`;
  });

  after(() => cluster?.close());

  /** Returns the size of the managers' log, which grows with each stored change. */
  async function logBytes(): Promise<number> {
    const folder = join(hostPaths(cluster.name, MANAGER).data, 'manager', 'raft');
    const files = await readdir(folder, { recursive: true });
    const sizes = await Promise.all(files.map(async (file) => (await stat(join(folder, file))).size));
    return sizes.reduce((sum, size) => sum + size, 0);
  }

  async function imagesOf(host: string): Promise<unknown> {
    return (await connectLocal(cluster.name, host).listImages({})).images;
  }

  /** Returns everything that invalid input could have changed. */
  async function everything(): Promise<unknown> {
    const objects = await ask(cluster, async (call) => ({
      services: (await call.listServices({})).services,
      tasks: (await call.listTasks({ serviceReferences: [], nodeReferences: [], desiredRunning: false }))
        .tasks,
      nodes: (await call.listNodes({})).nodes,
      networks: (await call.listNetworks({})).networks,
    }));
    return {
      ...objects,
      images: await Promise.all(cluster.hosts.map(imagesOf)),
      logBytes: await logBytes(),
    };
  }

  async function changeNothing(act: () => Promise<void>): Promise<void> {
    const before = await everything();
    await act();
    assert.deepEqual(await everything(), before);
  }

  for (const { what, args, exitCode, error, host = MANAGER } of COMMANDS) {
    it(`is refused: ${what}`, () =>
      changeNothing(async () => requireRefusal(await skep(cluster, host, ...args), exitCode, error)));
  }

  it('is refused: invalid join tokens', () =>
    changeNothing(async () => {
      const [prefix, version, hash = '', secret = ''] = token.split('-');
      const other = (text: string) => text.replace(/.$/, (last) => (last === '0' ? '1' : '0'));
      const tokens: readonly (readonly [string, RegExp])[] = [
        ['let-me-in', /token/],
        [token.slice(0, -3), /token/],
        [`${prefix}-${version}-${hash}-${other(secret)}`, /token|secret/],
        [`${prefix}-${version}-${other(hash)}-${secret}`, /root|hash|certificate/],
      ];
      for (const [bad, error] of tokens) {
        const join = await skep(cluster, OUTSIDER, 'swarm', 'join', '--token', bad, managerAddress);
        requireRefusal(join, 1, error);
        assert.ok(!join.stderr.includes(secret), 'the error does not contain the secret');
      }
      requireRefusal(await skep(cluster, OUTSIDER, 'swarm', 'join', managerAddress), 2, /--token/);
      assert.equal((await connectLocal(cluster.name, OUTSIDER).info({})).swarmState, 'inactive');
    }));

  it('is refused: archives with paths outside of the image', () =>
    changeNothing(async () => {
      for (const [how, entries] of Object.entries(ESCAPES)) {
        const archive = join(cluster.folder, 'escape.tar');
        await writeFile(archive, tarOf([{ name: 'bin/', type: '5' }, ...entries]));
        requireRefusal(
          await skep(cluster, WORKER, 'image', 'import', archive, `escape:1`),
          1,
          /escape|etc|way|passwd/,
        );
        for (const path of ['/escaped', '/tmp/escaped', '/var/lib/escaped']) {
          const look = await execInHost(cluster.name, WORKER, ['ls', path]);
          assert.notEqual(look.exitCode, 0, `an archive that ${how} made ${path}`);
        }
      }
    }));

  it('does not write outside of the image with absolute paths or links in an archive', async () => {
    const archive = join(cluster.folder, 'absolute.tar');
    const outside = join(cluster.folder, 'outside');
    await mkdir(outside);
    await writeFile(
      archive,
      tarOf([
        { name: join(outside, 'absolute'), data: 'x' },
        { name: 'way', type: '2', link: outside },
        { name: 'way/linked', data: 'x' },
      ]),
    );
    const result = await skep(cluster, WORKER, 'image', 'import', archive, 'absolute:1');
    if (result.exitCode === 0) await requireSkep(cluster, WORKER, 'image', 'rm', 'absolute:1');
    else requireRefusal(result, 1, /absolute|way/);
    assert.deepEqual(await readdir(outside), []);
  });

  it('is refused: archives that are invalid, truncated or missing', () =>
    changeNothing(async () => {
      const noise = join(cluster.folder, 'noise.tar');
      await writeFile(noise, 'this is not an archive'.repeat(100));
      requireRefusal(await skep(cluster, WORKER, 'image', 'import', noise, 'noise:1'), 1, /archive|tar/i);
      const short = join(cluster.folder, 'short.tar');
      await writeFile(short, (await readFile(join(cluster.folder, 'hello-web-1.tar'))).subarray(0, 100_000));
      requireRefusal(await skep(cluster, WORKER, 'image', 'import', short, 'short:1'), 1, /archive|tar|end/i);
      const absent = join(cluster.folder, 'absent.tar');
      requireRefusal(await skep(cluster, WORKER, 'image', 'import', absent, 'absent:1'), 1, /absent\.tar/);
    }));

  it('is refused: a second daemon with the same data folder', () =>
    changeNothing(async () => {
      const second = ['timeout', '20', 'skepd', '--run-root', '/run/playground/second'];
      requireRefusal(await execInHost(cluster.name, MANAGER, second), 1, /\/var\/lib\/skep/);
      requireRefusal(await execInHost(cluster.name, MANAGER, ['skepd', '--data-rot', '/x']), 2, /--data-rot/);
    }));

  it('is refused: a second daemon on an active socket, while an unused socket is replaced', async () => {
    const second = ['timeout', '20', 'skepd', '--data-root', '/run/playground/data'];
    requireRefusal(await execInHost(cluster.name, OUTSIDER, second), 1, /skep\.sock/);
    await killDaemon(cluster.name, OUTSIDER, { hold: true });
    assert.ok((await stat(hostPaths(cluster.name, OUTSIDER).socket)).isSocket());
    requireRefusal(await skep(cluster, OUTSIDER, 'info'), 1, /skep\.sock|daemon/);
    await releaseDaemon(cluster.name, OUTSIDER);
  });
});
