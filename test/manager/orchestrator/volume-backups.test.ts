import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { KEEP_ALL } from '../../../lib/backups/retention.ts';
import type { Backup, BackupResult, BackupSpec, Task, Volume } from '../../../lib/domain/objects.ts';
import { decideBackups, endBackupRun } from '../../../manager/orchestrator/volume-backups.ts';
import { decideHolds } from '../../../manager/orchestrator/volumes.ts';
import { findBackup, setBackupKeyRule } from '../../../manager/rules/volumes/backup-access.ts';
import { backUpVolumeRule } from '../../../manager/rules/volumes/backup-rules.ts';
import { stackBackupsRule } from '../../../manager/rules/volumes/stack-backups.ts';
import { beginHold, endHolds, serviceUsingVolume } from '../../../manager/rules/volumes/volume-holds.ts';
import { refusal } from '../../harness/refusal.ts';
import { apply, CONTROLLERS, type ModelStore, modelStore, newId, step, tasksOf } from './model-store.ts';
import { cluster, node, service, task } from './objects.ts';

const HOUR_MS = 3_600_000;
/** One hour before the scheduled time. */
const NOW = Date.UTC(2026, 11, 21, 2);

const DATA: Volume = {
  ...{ kind: 'volume', id: 'data', version: 0, createdAtMs: 0, updatedAtMs: 0, nodeId: 'n1' },
  spec: { name: 'data', labels: {}, scope: 'one-node' },
};

const SPEC: BackupSpec = {
  ...{ volume: 'data', to: '/backups', schedule: '0 3 * * *', timeZone: 'UTC', keep: KEEP_ALL },
  ...{ before: '', during: 'run', secret: '' },
};

function storeWith(...objects: Parameters<typeof modelStore>[0]): ModelStore {
  const mounts = [{ kind: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
  const web = service();
  const { task: spec } = web.spec;
  const owner = {
    ...web,
    spec: { ...web.spec, task: { ...spec, container: { ...spec.container, mounts } } },
  };
  const own = task('t1', owner, { slot: 1 });
  const described = node('n1');
  const holder = { ...described, description: { ...described.description, volumes: ['data'], logFormat: 7 } };
  return modelStore([cluster(5), holder as typeof described, DATA, owner, own, ...objects], NOW);
}

function stored(store: ModelStore, now = false): Backup {
  const context = { nowMs: store.nowMs, newId };
  const outcome = backUpVolumeRule(store.view, context, { spec: SPEC, environment: {}, now });
  apply(store, outcome.changes);
  return outcome.result.backup;
}

const backupIn = ({ view }: ModelStore): Backup => findBackup(view, 'data', '');

function result(endedAtMs: number, problem?: string): BackupResult {
  const common = {
    startedAtMs: endedAtMs,
    endedAtMs,
    nodeId: 'n1',
    backupId: 'b',
    totalBytes: 1,
    fileCount: 1,
  };
  return problem === undefined ? common : { ...common, problem };
}

describe('scheduled backups', () => {
  it('start once at each scheduled time, including under a new leader and after a long time without one', () => {
    const store = storeWith();
    stored(store);
    step(store, decideBackups);
    assert.equal(backupIn(store).run, undefined);
    store.nowMs = NOW + HOUR_MS;
    step(store, decideBackups);
    const { run, nextAtMs } = backupIn(store);
    assert.equal(run?.startedAtMs, NOW + HOUR_MS);
    assert.equal(nextAtMs, NOW + 25 * HOUR_MS);
    // Another leader finds the run, and waits for its end.
    store.nowMs = NOW + 100 * HOUR_MS;
    assert.deepEqual(step(store, decideBackups), []);
    apply(store, endBackupRun(store.view, run?.id ?? '', result(store.nowMs)));
    step(store, decideBackups);
    assert.equal(backupIn(store).run?.startedAtMs, store.nowMs);
    assert.equal(backupIn(store).nextAtMs, NOW + 121 * HOUR_MS);
  });

  it('wait for the end of a move of the volume', () => {
    const move = { id: 'm', toNodeId: 'n2', phase: 'copying', startedAtMs: 0, phaseAtMs: 0 } as const;
    const store = storeWith({ ...DATA, move });
    stored(store);
    store.nowMs = NOW + HOUR_MS;
    assert.deepEqual(step(store, decideBackups), []);
    apply(store, [{ kind: 'put', object: DATA }]);
    step(store, decideBackups);
    assert.notEqual(backupIn(store).run, undefined);
  });

  it('store the last successful result in addition to a later failure', () => {
    const store = storeWith();
    for (const problem of [undefined, 'full', 'still full', undefined]) {
      const { run } = stored(store, true);
      store.nowMs += 1;
      apply(store, endBackupRun(store.view, run?.id ?? '', result(store.nowMs, problem)));
      const { last, lastGood } = backupIn(store);
      assert.equal(last?.problem, problem);
      assert.equal(lastGood?.endedAtMs, problem === undefined ? undefined : NOW + 1);
    }
  });
});

describe('the encryption key of backups', () => {
  it('is generated once, and cannot be replaced while backups use it', () => {
    const store = storeWith();
    const context = { nowMs: NOW, newId };
    const request = { spec: SPEC, environment: {}, now: true };
    const { result: first, changes } = backUpVolumeRule(store.view, context, request);
    apply(store, changes);
    assert.equal(store.view.cluster?.backupKey, first.newKey);
    assert.throws(
      () => setBackupKeyRule(store.view, 'another-key'),
      refusal('FAILED_PRECONDITION', /current key/),
    );
    apply(store, endBackupRun(store.view, first.backup.run?.id ?? '', result(NOW)));
    assert.equal(backUpVolumeRule(store.view, context, request).result.newKey, undefined);
  });
});

describe('the scheduled backups of a stack', () => {
  const deploy = (store: ModelStore, specs: readonly BackupSpec[]) => {
    const outcome = stackBackupsRule(store.view, { nowMs: store.nowMs, newId }, 'shop', specs);
    apply(store, outcome.changes);
    return outcome;
  };

  it('are reported as changed only when their settings differ, and name the stack that had them', () => {
    const store = storeWith();
    const specs = [{ ...SPEC, to: '/one' }];
    assert.deepEqual(deploy(store, specs).result.changedVolumes, [SPEC.volume]);
    assert.deepEqual(deploy(store, specs).result.changedVolumes, []);
    const other = stackBackupsRule(store.view, { nowMs: store.nowMs, newId }, 'blog', specs);
    assert.match(other.result.warnings.join(), /are also in stack shop; they now follow stack blog/);
    assert.deepEqual(deploy(store, []).result.changedVolumes, [SPEC.volume]);
  });

  it('are updated to those of its file, and other backups do not change', () => {
    const store = storeWith();
    const other = stored(store);
    assert.equal(
      deploy(store, [
        { ...SPEC, to: '/one' },
        { ...SPEC, to: '/two' },
      ]).changes.length,
      2,
    );
    assert.deepEqual(
      deploy(store, [
        { ...SPEC, to: '/one' },
        { ...SPEC, to: '/two' },
      ]).changes,
      [],
    );
    const { changes } = deploy(store, [{ ...SPEC, to: '/two', schedule: '0 4 * * *' }]);
    assert.deepEqual(changes.map(({ kind }) => kind).sort(), ['put', 'remove']);
    assert.ok(!changes.some((change) => change.kind === 'remove' && change.id === other.id));
  });
});

describe('a hold on a volume', () => {
  it('stops the service that uses it, which starts again after the hold', () => {
    const store = storeWith();
    apply(store, beginHold(store.view, 'data', 'h1', 'volume data is being backed up', NOW));
    step(store, decideHolds);
    const [stopped] = tasksOf(store);
    assert.equal(stopped?.desiredState, 'SHUTDOWN');
    assert.match(stopped?.status.message ?? '', /being backed up/);
    assert.equal(serviceUsingVolume(store.view, 'data'), 'web');
    const ended: Task = {
      ...(stopped as Task),
      status: { state: 'SHUTDOWN', timestampMs: NOW, message: '' },
    };
    apply(store, [{ kind: 'put', object: ended }]);
    assert.equal(serviceUsingVolume(store.view, 'data'), undefined);
    for (const decide of CONTROLLERS) assert.deepEqual(step(store, decide), [], decide.name);
    apply(
      store,
      endHolds(store.view, (id) => id === 'h1'),
    );
    for (const decide of CONTROLLERS) step(store, decide);
    assert.equal(tasksOf(store).filter(({ desiredState }) => desiredState === 'RUNNING').length, 1);
  });

  it('is exclusive', () => {
    const store = storeWith();
    apply(store, beginHold(store.view, 'data', 'h1', 'a', NOW));
    assert.deepEqual(beginHold(store.view, 'data', 'h1', 'a', NOW), []);
    assert.throws(
      () => beginHold(store.view, 'data', 'h2', 'b', NOW),
      refusal('FAILED_PRECONDITION', /in use: a/),
    );
  });
});

describe('the schedule of a backup whose clock is set back', () => {
  it('is planned again, unless the clock is only a little behind', () => {
    const store = storeWith();
    stored(store);
    const nextAt = (nowMs: number) => {
      store.nowMs = nowMs;
      step(store, decideBackups);
      const [backup] = store.view.backups.values();
      assert.ok(backup !== undefined);
      const { run: _, ...ended } = backup;
      apply(store, [{ kind: 'put', object: ended }]);
      return backup.nextAtMs;
    };
    assert.equal(nextAt(NOW + HOUR_MS), NOW + 25 * HOUR_MS);
    assert.equal(nextAt(NOW + HOUR_MS - 5_000), NOW + 25 * HOUR_MS);
    assert.equal(nextAt(NOW + 80 * 24 * HOUR_MS), NOW + (80 * 24 + 1) * HOUR_MS);
    assert.equal(nextAt(NOW + 2 * HOUR_MS), NOW + 25 * HOUR_MS);
  });
});
