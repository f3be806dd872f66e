import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST, hostAddress } from '../../../playground/core/names.ts';
import { formSwarm } from '../../../playground/form.ts';
import { execInHost, spawnInHost } from '../../../playground/playground.ts';
import { type ServerHost, s3Storage, sshStorage } from '../../agent/volumes/storages.ts';
import { eventually, skip } from '../test-cluster.ts';
import { bringUpRelease, type MixedCluster } from './mixed-cluster.ts';
import { buildRelease, FOURTH_RELEASE, isInHistory, PRESENT } from './release.ts';

/** Each host has its own /var/lib/skep, so the manager does not see these. */
const [KEPT, COPY, READ_ONLY] = ['/var/lib/skep/kept', '/var/lib/skep/copy', '/var/lib/skep/read-only'];
const [RESTIC, PASSWORDS] = ['/var/lib/skep/restic', '/var/lib/skep/passwords'];
const KEY = 'the-key-of-the-swarm';

/** Records the passwords that restic gets on one test host. */
const WATCH_RESTIC = `program=$(command -v restic); cp $program ${RESTIC}
printf '#!/bin/sh\\necho "$RESTIC_PASSWORD" >> ${PASSWORDS}\\nexec ${RESTIC} "$@"\\n' > ${RESTIC}.sh
chmod +x ${RESTIC}.sh; mount --bind ${RESTIC}.sh $program`;

const unreachable = (await isInHistory(FOURTH_RELEASE))
  ? false
  : '0.4.0 is not in the history of this checkout';

describe('the backups of a worker, from release 0.4.0 on, without restic on the manager', {
  skip: skip || unreachable,
}, () => {
  let cluster: MixedCluster;
  let oldId = '';
  let resticOfManager = '';
  /** The address of each server, and the flag with its credentials. */
  const servers = { ssh: [''], s3: [''] };

  async function on(host: string, script: string): Promise<string> {
    const { exitCode, stdout, stderr } = await execInHost(cluster.name, host, ['sh', '-ec', script], {
      timeoutMs: 120_000,
    });
    assert.equal(exitCode, 0, `${script}: ${stderr}`);
    return stdout.trim();
  }
  const backup = (...words: string[]) => cluster.run('h1', 'volume', 'backup', ...words);
  const setKey = (key: string) => on('h1', `echo ${key} | skep volume backup key --set`);
  const textIn = (volume: string) => on('h2', `cat /var/lib/skep/volumes/${volume}/data/text`);
  const withRestic = (key: string, volume: string) =>
    on('h2', `RESTIC_PASSWORD=${key} ${RESTIC} --no-cache -r ${KEPT}/${volume} dump latest /data/text`);

  /** Returns one of the `count` keys that the worker has used since the last call. */
  async function usedKey(count = 1): Promise<string> {
    const keys = (await on('h2', `sort -u ${PASSWORDS}; rm ${PASSWORDS}`)).split('\n');
    assert.ok(!keys.includes(KEY), 'the worker got the key of the swarm');
    assert.equal(keys.length, count);
    return keys[0] ?? '';
  }

  /** The servers end with their host. */
  async function startServers(): Promise<void> {
    const { name, state, folder } = cluster;
    const host: ServerHost = {
      address: hostAddress(state.subnet, CLIENT_HOST),
      spawn: (argv) => spawnInHost(name, CLIENT_HOST, argv),
    };
    const [ssh, s3] = await Promise.all([sshStorage(folder, host), s3Storage(folder, host)]);
    const variables = Object.entries(s3.environment).map((entry) => entry.join('='));
    writeFileSync(join(folder, 's3.env'), variables.join('\n'));
    servers.ssh = [ssh.to, '--credentials', join(folder, 'user')];
    servers.s3 = [s3.to, '--credentials', join(folder, 's3.env')];
  }

  before(async () => {
    cluster = await bringUpRelease('keys', { managers: 1, workers: 1 }, await buildRelease(FOURTH_RELEASE));
    await on('h2', `mkdir ${KEPT}; ${WATCH_RESTIC}`);
    await setKey(KEY);
    await on('h1', `mkdir ${cluster.folder}/whole; skep swarm backup --to ${cluster.folder}/whole`);
    resticOfManager = await on('h1', 'command -v restic');
    await on('h1', `mount --bind /dev/null ${resticOfManager}`);
    await startServers();
    for (const volume of ['old', 'new']) {
      await cluster.run('h2', 'volume', 'create', volume);
      await on('h2', `echo ${volume} > /var/lib/skep/volumes/${volume}/data/text`);
    }
    await eventually('the manager knows the volumes', async () =>
      /new +h2/.test(await cluster.run('h1', 'volume', 'ls')) ? '' : 'not listed',
    );
    await backup('old', '--to', ...servers.s3);
    await backup('rm', 'old');
    await backup('old', '--to', KEPT);
    oldId = (await backup('ls', '-q', 'old')).trim();
    await on(
      'h2',
      `grep -qx ${KEY} ${PASSWORDS}; rm ${PASSWORDS}; cp -a ${KEPT} ${COPY}; cp -a ${KEPT} ${READ_ONLY}`,
    );
    await on('h2', `cp -a ${KEPT}/old ${cluster.folder}/kept`);
    await cluster.install('h1', PRESENT);
  });
  after(() => cluster?.close());

  it('continue before its upgrade, and new ones have their own key', async () => {
    await backup('new', '--to', KEPT);
    assert.ok(
      (await on('h2', `printf %s new | openssl dgst -sha256 -hmac ${KEY}`)).endsWith(await usedKey()),
    );
    assert.match(await on('h1', 'skep volume backup old 2>&1'), /h2 got the key of all backups/);
    await on('h2', `rm ${PASSWORDS}`);
  });

  it('restore after its upgrade, with a key that opens no other volume', async () => {
    await cluster.install('h2', PRESENT);
    await backup('restore', 'old', oldId, '--to', 'back');
    assert.equal(await textIn('back'), 'old');
    await backup('old');
    await backup('verify', 'old');
    await backup('rm', 'old', oldId);
    await assert.rejects(withRestic(await usedKey(), 'new'), /wrong password/);
  });

  it('open with restic alone and the key of the swarm', async () => {
    await backup('new');
    await usedKey();
    for (const volume of ['old', 'new']) assert.equal(await withRestic(KEY, volume), volume);
  });

  it('get no key under the name of another volume', async () => {
    await on('h2', `cp -a ${COPY}/old ${COPY}/new`);
    await assert.rejects(
      backup('ls', 'new', '--from', COPY, '--node', 'h2'),
      /no backup that was made under this name/,
    );
    await usedKey();
  });

  it('restore with read-only credentials or under another name, if an admin shares the key', async () => {
    const authorized = join(cluster.folder, 'user.pub');
    writeFileSync(authorized, `command="internal-sftp -R" ${readFileSync(authorized)}`);
    for (const [volume, from] of [
      ['old', servers.ssh],
      ['new', [COPY]],
    ] as const) {
      const words = ['restore', volume, '--from', ...from, '--node', 'h2', '--to', `shared-${volume}`];
      await assert.rejects(backup(...words), /--share-key/);
      await usedKey();
      await backup(...words, '--share-key');
      assert.equal(await textIn(`shared-${volume}`), 'old');
      await on('h2', `rm ${PASSWORDS}`);
    }
  });

  it('need the shared key only once on S3', async () => {
    await assert.rejects(backup('old', '--to', ...servers.s3), /--trust-storage/);
    await assert.rejects(backup('old', '--to', ...servers.s3, '--trust-storage'), /--share-key/);
    await usedKey();
    await backup('old', '--to', ...servers.s3, '--trust-storage', '--share-key');
    await on('h2', `rm ${PASSWORDS}`);
    assert.doesNotMatch(await on('h1', `skep volume backup old --to ${servers.s3[0]} 2>&1`), /Warning/);
    await usedKey();
  });

  it('continue for the whole swarm, which needs restic there', async () => {
    await on('h1', `umount ${resticOfManager}; skep swarm backup`);
    assert.equal((await on('h1', 'skep swarm backup ls -q')).split('\n').length, 2);
    await on('h1', `mount --bind /dev/null ${resticOfManager}`);
  });

  it('restore in another swarm, also from a read-only folder', async () => {
    for (const host of ['h2', 'h1']) await cluster.run(host, 'swarm', 'leave', '--force');
    await formSwarm({ name: cluster.name, layout: cluster.state, hosts: ['h1', 'h2'], managers: 1 });
    await on('h2', `mount --bind -o ro ${READ_ONLY} ${READ_ONLY}`);
    await setKey(KEY);
    for (const [index, from] of [COPY, READ_ONLY].entries()) {
      await backup('restore', 'old', '--from', from, '--node', 'h2', '--to', `again${index}`);
      assert.equal(await textIn(`again${index}`), 'old');
    }
    await usedKey(2);
    await setKey('another-key');
    await assert.rejects(
      backup('ls', 'old', '--from', COPY, '--node', 'h2'),
      /cannot decrypt the backups in .*copy/,
    );
  });
});
