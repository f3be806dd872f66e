import assert from 'node:assert/strict';
import { cpSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { pairKeys, pairKeysOfVolume } from '../../../agent/volumes/backup/pair-keys.ts';
import { openSystemPrograms } from '../../../agent/volumes/backup/system-programs.ts';
import type { RepositoryFile } from '../../../lib/backups/repository-files.ts';
import { unwrapKey } from '../../../platform/restic/key-wrapping.ts';
import type { Storage } from '../../../proto/backup-messages.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { s3Storage, sshStorage } from './storages.ts';
import { openVolumes } from './volume-place.ts';

const { signal } = new AbortController();
const [key, nodeKey] = ['key-of-the-swarm', 'key-of-the-volume'];

async function* oneFile() {
  yield { name: 'file', data: new Uint8Array(1) };
}

async function open(test: TestContext) {
  const { folder } = (await openVolumes(test)).place;
  const programs = await openSystemPrograms(
    { cache: join(folder, 'cache'), temporary: join(folder, 'memory') },
    join(folder, 'paused'),
  );
  const backUp = (storage: Storage, tags: readonly string[]) =>
    programs.withRepository(storage, signal, async (repository) => {
      await repository.create();
      await repository.saveFiles(oneFile(), tags);
    });
  mkdirSync(join(folder, 'kept'));
  return { kept: join(folder, 'kept'), programs, backUp };
}

describe('the key for nodes', { skip: reasonToSkip() }, () => {
  for (const [kind, start] of [
    ['SSH', sshStorage],
    ['S3', s3Storage],
  ] as const) {
    it(`is added to earlier backups on an ${kind} server`, async (test) => {
      const { kept, programs, backUp } = await open(test);
      const { to, environment, close } = await start(kept);
      test.after(close);
      const storage = { volume: 'data', to, environment, key };
      const own = { ...storage, key: nodeKey };
      await backUp(storage, ['skep']);
      if (kind === 'S3') await pairKeysOfVolume(programs, { storage, nodeKey, adopts: true }, signal);
      else {
        const copy = { items: await programs.readKeyFiles(own, signal) };
        const addedKeys = await pairKeysOfVolume(programs, { storage, nodeKey, adopts: true, copy }, signal);
        await programs.writeKeyFiles({ ...own, addedKeys }, signal);
      }
      assert.equal((await programs.withRepository(own, signal, (opened) => opened.snapshots())).length, 1);
    });
  }

  it('is not added to a copy of the state in the place of a volume', async (test) => {
    const { kept, programs, backUp } = await open(test);
    const storage = { volume: 'data', to: kept, environment: {}, key };
    await backUp(storage, ['skep-swarm', 'cluster=one']);
    const path = '_swarm/volumes/data';
    cpSync(join(kept, 'data'), join(kept, path), { recursive: true });
    for (const place of [storage, { ...storage, path }])
      await assert.rejects(
        pairKeys(programs, { storage: place, nodeKey, adopts: true }, signal),
        /has no key for nodes/,
      );
  });

  it('is not added to a copy of the state that takes the place of a volume after the check', async (test) => {
    const { kept, programs, backUp } = await open(test);
    const storage = { volume: 'data', to: kept, environment: {}, key };
    await backUp(storage, ['skep']);
    await backUp({ ...storage, volume: 'state' }, ['skep-swarm', 'cluster=one']);
    const withRepository: typeof programs.withRepository = (place, signal, work) =>
      programs.withRepository(place, signal, (repository) => {
        const addKey = (added: string) => {
          rmSync(join(kept, 'data'), { recursive: true });
          cpSync(join(kept, 'state'), join(kept, 'data'), { recursive: true });
          return repository.addKey(added);
        };
        return work({ ...repository, addKey });
      });
    await assert.rejects(
      pairKeys({ ...programs, withRepository }, { storage, nodeKey, adopts: true }, signal),
      /has no key for nodes/,
    );
    await assert.rejects(
      programs.withRepository({ ...storage, key: nodeKey }, signal, ({ exists }) => exists()),
      { code: 'PERMISSION_DENIED' },
    );
  });

  it('is made only for the master key that encrypts a snapshot of the volume', async (test) => {
    const { kept, programs, backUp } = await open(test);
    const storageOf = (volume: string) => ({ volume, to: kept, environment: {}, key });
    const filesOf = async (volume: string, ...tags: string[]) => {
      await backUp(storageOf(volume), tags);
      return programs.readKeyFiles(storageOf(volume), signal);
    };
    const pair = (volume: string, items: readonly RepositoryFile[]) =>
      pairKeysOfVolume(
        programs,
        { storage: storageOf(volume), nodeKey, adopts: true, copy: { items } },
        signal,
      );
    const [own, state] = [await filesOf('data', 'skep'), await filesOf('state', 'skep-swarm', 'cluster=one')];
    const damaged = own.map(({ kind, data }) => ({
      kind,
      data: kind === 'snapshots' ? Buffer.concat([data.subarray(0, -16), Buffer.alloc(16)]) : data,
    }));
    for (const [volume, files] of [
      ['other', own],
      ['state', state],
      ['data', [...state.filter(({ kind }) => kind !== 'snapshots'), ...own]],
      ['data', damaged],
    ] as const)
      await assert.rejects(pair(volume, files), /has no key for nodes/);
    const { items } = await pair('data', own);
    assert.equal(items.length, 1);
    assert.deepEqual(await pair('data', [...own, ...items]), { items: [] });
  });

  it('is not made from a file that would exhaust the manager', async () => {
    for (const cost of [
      { N: 2 ** 30, r: 8, p: 1 },
      { N: 32_768, r: 0, p: 100_000 },
    ])
      await assert.rejects(
        unwrapKey(Buffer.from(JSON.stringify({ kdf: 'scrypt', ...cost })), key),
        /too costly/,
      );
  });
});
