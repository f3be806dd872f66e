import assert from 'node:assert/strict';
import { createReadStream, readFileSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import path from 'node:path';
import { describe, it } from 'node:test';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import { decodeBackup, objectsOfBackup } from '../../../manager/backup/backup-decoder.ts';
import { startRaftReplica } from '../../../manager/raft/replica.ts';
import { objectsOf } from '../../../manager/store/core/indexes.ts';
import { projectRoot } from '../../../platform/project.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import { eventually } from '../../harness/eventually.ts';
import { withFolder } from '../../harness/folder.ts';
import { freePort } from '../../harness/free-port.ts';
import { KEY } from '../raft/raft-samples.ts';
import { createIdentities } from './raft-backend.ts';

/** Data of managers of two releases: a folder, a backup, and their objects. */
const RELEASES = ['first-version', 'second-release'] as const;

/** Returns the objects in a comparable form: without empty lists, which later versions added, and with bytes as text. */
function comparable(objects: readonly StoreObject[]): unknown {
  const plain = objects.map((object) =>
    'data' in object ? { ...object, data: Buffer.from(object.data).toString('hex') } : object,
  );
  return JSON.parse(
    JSON.stringify(plain, (_, value) => (Array.isArray(value) && value.length === 0 ? undefined : value)),
  );
}

for (const release of RELEASES) {
  const data = path.join(projectRoot(), 'test/manager/store', release);
  const objects = JSON.parse(readFileSync(path.join(data, 'objects.json'), 'utf8')) as readonly StoreObject[];

  describe(`data of the ${release}`, () => {
    it('can be opened as the folder of a manager, which can then be changed', () =>
      withFolder(async (folder) => {
        await cp(path.join(data, 'raft'), folder, { recursive: true });
        const [tls] = await createIdentities(1);
        assert.ok(tls !== undefined);
        const address = `127.0.0.1:${await freePort()}`;
        const replica = await startRaftReplica({
          guard: (_view, changes) => changes,
          ...{ folder, key: KEY, raftId: 1, nodeId: 'node-1', listen: address, tls, isFirst: false },
          peers: { 1: { address, commonName: 'node-1' } },
          onFailure: (error) => assert.fail(error),
          clock: systemClock,
          log: () => undefined,
        });
        try {
          await eventually('the manager is the leader', () => replica.leadership().isLeader || undefined);
          await replica.readBarrier();
          const { store } = replica;
          assert.deepEqual(comparable([...objectsOf(store.view())]), comparable(objects));
          const taskId = objects.find(({ kind }) => kind === 'task')?.id ?? '';
          await store.update(() => [{ kind: 'remove', objectKind: 'task', id: taskId }]);
          assert.equal([...objectsOf(store.view())].length, objects.length - 1);
        } finally {
          await replica.close();
        }
      }));

    it('can be restored from a backup', async () => {
      const decoded = await decodeBackup(createReadStream(path.join(data, 'cluster.backup')));
      assert.deepEqual(comparable(await objectsOfBackup(decoded)), comparable(objects));
    });
  });
}
