import assert from 'node:assert/strict';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { KEEP_ALL } from '../../lib/backups/retention.ts';
import { CLIENT_HOST, hostAddress, hostPaths } from '../../playground/core/names.ts';
import { spawnInHost, stopHost } from '../../playground/playground.ts';
import { type ServerHost, s3Storage, sshStorage, type TestStorage } from '../agent/volumes/storages.ts';
import {
  ask,
  bringUp,
  eventually,
  nodeOf,
  requireSkep,
  skep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const VOLUMES = ['folder', 'ssh', 's3'] as const;

describe('backups that their schedule starts', { skip }, () => {
  let cluster: TestCluster;
  let storages: Readonly<Record<(typeof VOLUMES)[number], Omit<TestStorage, 'close'>>>;
  before(async () => {
    cluster = await bringUp('scheduled-backups', { managers: 1, workers: 1, replaceAfter: '0s' });
    const { name, state, folder } = cluster;
    // The servers end with their host.
    const host: ServerHost = {
      address: hostAddress(state.subnet, CLIENT_HOST),
      spawn: (argv) => spawnInHost(name, CLIENT_HOST, argv),
    };
    const [ssh, s3] = await Promise.all([sshStorage(folder, host), s3Storage(folder, host)]);
    // All hosts have this folder, like a network share.
    const share = join(folder, 'share');
    mkdirSync(share);
    storages = { folder: { to: share, environment: {} }, ssh, s3 };
  });
  after(() => cluster?.close());

  const manage = (...words: string[]) => requireSkep(cluster, 'h1', ...words);

  /** Stores a schedule without the first backup that the command line would make, and ends it once it has begun one. */
  async function backUpBySchedule(volume: (typeof VOLUMES)[number]): Promise<void> {
    const { to, environment } = storages[volume];
    const settings = {
      volume,
      to,
      timeZone: 'UTC',
      keep: KEEP_ALL,
      before: '',
      during: 'run',
      secret: '',
    } as const;
    const store = (schedule: string) =>
      ask(cluster, (call) => call.backUpVolume({ spec: { ...settings, schedule }, environment, now: false }));
    const { id } = await store('* * * * *');
    const state = async () =>
      (await ask(cluster, (call) => call.listBackups({}))).backups.find((backup) => backup.id === id);
    await eventually(`the backup of ${volume} begins`, async () =>
      (await state())?.run ? '' : 'it has not',
    );
    await store('');
    await eventually(`the backup of ${volume} ends`, async () => ((await state())?.run ? 'it runs' : ''));
    const last = (await state())?.last;
    assert.deepEqual([last?.problem, last?.warning, last?.fileCount], [undefined, undefined, 1]);
  }

  it('are restored on another node from a folder, SSH and S3, while their node is down', async () => {
    const mounts = VOLUMES.flatMap((name) => ['--mount', `source=${name},target=/${name}`]);
    const script = `for name in ${VOLUMES.join(' ')}; do echo "rows of $name" > /$name/rows; done; exec sleep 9999`;
    const flags = ['--quiet', '--name', 'db', '--constraint', 'node.hostname==h2', ...mounts];
    await manage('service', 'create', ...flags, 'hello-web:1', 'sh', '-c', script);
    await Promise.all(VOLUMES.map(backUpBySchedule));
    await manage('swarm', 'update', '--dispatcher-heartbeat', '1s');
    await stopHost(cluster.name, 'h2');
    await eventually('h2 is down', async () =>
      (await nodeOf(cluster, 'h2')).status.state === 'down' ? '' : 'it is not',
    );

    assert.match(
      (await skep(cluster, 'h1', 'volume', 'backup', 'ls', 'folder')).stderr,
      /h2, which is down.*--node/s,
    );
    assert.equal(await manage('volume', 'backup', 'ls', '-q', '--from', storages.ssh.to), 'ssh\n');
    const restore = async (volume: string): Promise<void> => {
      const reader = volume === 'folder' ? ['--node', 'h1'] : [];
      assert.equal(
        await manage('volume', 'backup', 'ls', volume, '--format', '{{.Node}}{{.Note}}', ...reader),
        'h2\n',
      );
      await manage('volume', 'backup', 'restore', volume, '--node', 'h1');
      const file = join(hostPaths(cluster.name, 'h1').data, 'volumes', volume, 'data', 'rows');
      assert.equal(readFileSync(file, 'utf8'), `rows of ${volume}\n`);
    };
    await Promise.all(VOLUMES.map(restore));
  });
});
