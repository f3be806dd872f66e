import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { KEEP_ALL } from '../../../../lib/backups/retention.ts';
import type {
  Backup,
  BackupSpec,
  Node,
  Service,
  StoreObject,
  Volume,
} from '../../../../lib/domain/objects.ts';
import { hasKeyOfSwarm } from '../../../../manager/operations/volumes/repository-keys.ts';
import { mayAdopt } from '../../../../manager/rules/swarm/recovery.ts';
import { readerOf } from '../../../../manager/rules/volumes/backup-access.ts';
import {
  backUpVolumeRule,
  moveWarnings,
  planBackup,
} from '../../../../manager/rules/volumes/backup-rules.ts';
import { stackBackupsRule } from '../../../../manager/rules/volumes/stack-backups.ts';
import { withoutLaterFields } from '../../../../manager/store/core/manager-formats.ts';
import type { BackUpVolumeRequest } from '../../../../proto/backup-messages.ts';
import { refusal } from '../../../harness/refusal.ts';
import { modelStore, newId } from '../../orchestrator/model-store.ts';
import { cluster, node, service } from '../../orchestrator/objects.ts';

const TIMES = { version: 0, createdAtMs: 0, updatedAtMs: 0 };
const CONTEXT = { nowMs: 0, newId };
const RUN = { id: 'run', startedAtMs: 0 };
const SERVER = 'sftp:nas:/backups';
const DATA: Volume = {
  ...{ kind: 'volume', id: 'data', ...TIMES, nodeId: 'n1', identity: 'folder', lineage: 'first' },
  spec: { name: 'data', labels: {}, scope: 'one-node' },
};
const SPEC: BackupSpec = {
  ...{ volume: 'data', to: '/backups', schedule: '', timeZone: 'UTC', keep: KEEP_ALL },
  ...{ before: '', during: 'run', secret: '' },
};
const DUMP = { ...SPEC, before: 'dump' };

function host(id: string, { logFormat = 8, state = 'ready', role = 'worker' } = {}): Node {
  const { description, status, spec, ...rest } = node(id);
  const volumes = id === 'n1' ? { volumes: ['data'] } : {};
  return {
    ...{ ...rest, spec: { ...spec, role }, status: { ...status, state } },
    description: { ...description, hostname: id, logFormat, ...volumes },
  } as Node;
}

function mounting(name: string, replicas = 1): Service {
  const { spec, ...rest } = service();
  const mounts = [{ kind: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
  const task = { ...spec.task, container: { ...spec.task.container, mounts } };
  return { ...rest, id: name, spec: { ...spec, name, task, mode: { kind: 'replicated', replicas } } };
}

function backedUp(spec: BackupSpec, nodeId = 'n1'): Backup {
  const last = { startedAtMs: 0, endedAtMs: 0, nodeId, backupId: 'good', totalBytes: 1, fileCount: 1 };
  return { kind: 'backup', id: spec.to, ...TIMES, spec, environment: {}, last };
}

const viewOf = (...objects: StoreObject[]) =>
  modelStore([{ ...cluster(5), backupKey: 'key' }, ...objects], 0).view;

function store(objects: StoreObject[], spec: BackupSpec, changes: Partial<BackUpVolumeRequest> = {}): Backup {
  const request = { spec, environment: {}, now: true, ...changes };
  return backUpVolumeRule(viewOf(...objects), CONTEXT, request).result.backup;
}

describe('the command before a backup', () => {
  const shared = [host('n1'), DATA, mounting('app'), mounting('db')];
  const chosen = { ...DUMP, beforeService: 'db', beforeTimeoutMs: 5_000 };

  it('needs the name of a service that mounts the volume, if several do', () => {
    assert.throws(() => store(shared, DUMP), refusal('FAILED_PRECONDITION', /any of the services.*app, db/));
    assert.throws(() => store(shared, { ...DUMP, beforeService: 'web' }), /cannot run in service web/);
    assert.throws(() => store(shared, { ...SPEC, beforeService: 'db' }), /but no command/);
    assert.throws(() => store(shared, { ...chosen, beforeTimeoutMs: -1 }), /invalid time limit/);
    assert.deepEqual(store(shared, chosen).spec, chosen);
    assert.match(planBackup(viewOf(...shared), backedUp(DUMP), RUN).warnings.join(), /--before-service/);
  });

  it('keeps the settings that an earlier client omits, but not those that a stack file omits', () => {
    const objects = [host('n1'), DATA, mounting('db'), backedUp(chosen)];
    assert.deepEqual(store(objects, DUMP).spec, chosen);
    assert.deepEqual(store(objects, { ...DUMP, beforeService: '', beforeTimeoutMs: 0 }).spec, DUMP);
    assert.deepEqual(store(objects, SPEC).spec, SPEC);
    const [change] = stackBackupsRule(viewOf(...objects), CONTEXT, 'shop', [DUMP]).changes;
    assert.deepEqual(change?.kind === 'put' && change.object.kind === 'backup' && change.object.spec, DUMP);
  });

  it('is refused where an earlier version would ignore its settings', () => {
    const withOldManager = [...shared, host('n2', { logFormat: 7, role: 'manager' })];
    assert.throws(() => store(withOldManager, chosen), /manager "n2" runs an earlier version/);
    assert.throws(() => store(withOldManager, SPEC, { allowsEmpty: true }), /--allow-empty/);
    const onOldNode = [host('n1', { logFormat: 7 }), DATA, mounting('db')];
    assert.throws(() => store(onOldNode, chosen), /is on n1, which runs an earlier version/);
    assert.throws(() => planBackup(viewOf(...onOldNode), backedUp(chosen), RUN), /earlier version/);
    assert.equal(planBackup(viewOf(...onOldNode), backedUp(SPEC), RUN).removesExpired, false);
  });
});

describe('a run of a backup', () => {
  it('tells the node which folder to read, and which backup the storage must have', () => {
    const view = viewOf(host('n1'), host('n2'), DATA);
    const { identity, storage, expected } = planBackup(view, backedUp(SPEC), RUN).order;
    assert.deepEqual([identity, storage.lineage, expected], ['folder', 'first', { id: 'good' }]);
    assert.equal(planBackup(view, backedUp(SPEC, 'n2'), RUN).order.expected?.otherNode, 'n2');
    assert.equal(
      planBackup(view, backedUp(SPEC), { ...RUN, allowsNewStorage: true }).order.expected,
      undefined,
    );
  });

  it('does not begin while the volume switches to another node', () => {
    const move = { id: 'm', toNodeId: 'n2', phase: 'switching', startedAtMs: 0, phaseAtMs: 0 } as const;
    assert.throws(() => store([host('n1'), { ...DATA, move }], SPEC), /is switching to another node/);
  });

  it('is the reason for a warning before a move, if it goes to a folder', () => {
    const warnings = moveWarnings(viewOf(backedUp(SPEC), backedUp({ ...SPEC, to: SERVER })), 'data');
    assert.deepEqual(
      warnings.map((text) => /go to the folder \/backups/.test(text)),
      [true],
    );
  });
});

describe('the backups of a volume whose node is lost', () => {
  for (const lost of [[host('n1', { state: 'down' })], []]) {
    it(`are read by another node if it is ${lost.length === 0 ? 'removed' : 'down'}`, () => {
      const drained = { ...host('a'), spec: { ...host('a').spec, availability: 'drain' as const } };
      const view = viewOf(
        ...lost,
        drained,
        host('n2'),
        DATA,
        backedUp(SPEC),
        backedUp({ ...SPEC, to: SERVER }),
      );
      assert.equal(readerOf(view, 'data', SERVER).id, 'n2');
      assert.throws(() => readerOf(view, 'data', '/backups'), { help: /--node/ });
      assert.equal(readerOf(view, 'data', '/backups', 'n2').id, 'n2');
    });
  }
});

describe('a deploy with x-backup', () => {
  const eachNode: Volume = { ...DATA, nodeId: '', spec: { ...DATA.spec, scope: 'each-node' } };
  const cases: readonly (readonly [StoreObject[], BackupSpec, RegExp])[] = [
    [[DATA, mounting('db')], { ...SPEC, during: 'stop' }, /^$/],
    [[eachNode, mounting('db')], SPEC, /each node has its own volume/],
    [[mounting('web', 3)], SPEC, /task of service web gets its own volume/],
    [[{ ...mounting('once'), hasSeparateVolumes: true }], SPEC, /task of service once gets its own volume/],
    [[host('n1'), mounting('db')], { ...SPEC, during: 'stop' }, /stop needs a volume whose node/],
    [[], SPEC, /no service mounts it, and no node has it/],
    [[DATA], DUMP, /pre-backup command could run/],
  ];
  for (const [objects, spec, warning] of cases) {
    it(`warns if the backups can fail: ${warning.source}`, () => {
      assert.match(
        stackBackupsRule(viewOf(...objects), CONTEXT, 'shop', [spec]).result.warnings.join(),
        warning,
      );
    });
  }
});

describe('the key of the swarm', () => {
  it('suffices for a repository only if it made the last backup there, or the data comes from there', () => {
    const { last = assert.fail() } = backedUp(SPEC);
    const failed = { ...last, backupId: '', problem: 'no space' };
    const incomplete = { ...last, keys: 'both' as const, problem: 'it lacks a volume' };
    for (const isRestored of [false, true]) {
      assert.equal(mayAdopt(undefined, { isRestored }), isRestored);
      assert.equal(mayAdopt({ last: failed }, { isRestored }), isRestored);
      assert.ok(mayAdopt({ last: failed, lastGood: last }, { isRestored }));
      assert.ok(!mayAdopt({ last: incomplete, lastGood: last }, { isRestored }));
      for (const keys of ['swarm', 'own', 'both'] as const)
        assert.equal(mayAdopt({ last: { ...last, keys } }, { isRestored }), keys === 'swarm');
    }
  });

  it('goes only to a worker that had it, also after a time with managers of format 8', () => {
    const storage = { volume: 'data', to: SPEC.to, key: 'key', environment: {} };
    const { last = assert.fail(), ...backup } = backedUp(SPEC);
    const neverGood = { ...backup, last: { ...last, problem: 'failed' } };
    assert.ok(!hasKeyOfSwarm({ view: viewOf(neverGood), nodeId: 'n1', storage }));
    for (const keys of ['swarm', 'own', 'both'] as const) {
      const [good, failed] = [
        { ...last, keys },
        { ...last, problem: 'failed' },
      ];
      for (const results of [{ last: good }, { last: failed, lastGood: good }]) {
        const change = withoutLaterFields(viewOf(), { kind: 'put', object: { ...backup, ...results } }, 8);
        assert.ok(change.kind === 'put');
        assert.equal(hasKeyOfSwarm({ view: viewOf(change.object), nodeId: 'n1', storage }), keys === 'swarm');
      }
    }
  });
});
