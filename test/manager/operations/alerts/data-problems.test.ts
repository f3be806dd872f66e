import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { KEEP_ALL } from '../../../../lib/backups/retention.ts';
import type { Backup, Node, NodeDescription, StoreObject, Volume } from '../../../../lib/domain/objects.ts';
import { HOUR_MS } from '../../../../lib/text/units.ts';
import { backupConditions } from '../../../../manager/operations/alerts/core/backup-problems.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import { withResult } from '../../../../manager/orchestrator/volume-backups.ts';
import { newVolume } from '../../../../manager/rules/volumes/volume-places.ts';
import { stateFromObjects, viewOfState } from '../../../../manager/store/core/memory-state.ts';
import { UPGRADED_CLUSTER } from '../../api/api-store.ts';
import { NOW_MS, service, taskSpec } from '../../api/cluster-samples.ts';
import { brief, openWatchedSwarm } from './watched-swarm.ts';

const NODE = UPGRADED_CLUSTER.find(({ kind }) => kind === 'node') as Node;
const DATA: Volume = {
  ...newVolume(NOW_MS, { name: 'data', labels: {}, scope: 'one-node' }, NODE.id),
  identity: 'first',
};
const GOOD = {
  startedAtMs: NOW_MS,
  endedAtMs: NOW_MS,
  nodeId: NODE.id,
  backupId: 'b1',
  totalBytes: 1,
  fileCount: 1,
};
const BACKUP: Backup = {
  ...{ kind: 'backup', id: 'b', version: 0, createdAtMs: 0, updatedAtMs: 0, environment: {} },
  spec: {
    volume: 'data',
    to: '/b',
    schedule: '',
    timeZone: 'UTC',
    keep: KEEP_ALL,
    before: '',
    during: 'run',
    secret: '',
  },
  last: { ...GOOD, stamps: [{ identity: 'first', stampMs: 20 }] },
};

function database(replicas: number) {
  const spec = taskSpec();
  const mounts = [{ kind: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
  return service('db', {
    mode: { kind: 'replicated', replicas },
    task: { ...spec, container: { ...spec.container, mounts } },
  });
}

function problems(details: Partial<NodeDescription['volumeDetails']>, ...objects: readonly StoreObject[]) {
  const volumeDetails = {
    identities: { data: 'first' },
    onStorage: [],
    ages: [{ name: 'data', stampMs: 20 }],
    ...details,
  };
  const node = { ...NODE, description: { ...NODE.description, volumes: ['data'], volumeDetails } } as Node;
  const view = viewOfState(stateFromObjects([node, ...objects], 1));
  return findProblems(view, NOW_MS + HOUR_MS).problems.flatMap(({ kind, severity }) =>
    kind === 'no-backup' ? [] : `${severity} ${kind}`,
  );
}

describe('the problems of data', () => {
  const absent = { identities: {}, absent: [{ name: 'data', reason: 'nothing is mounted at /mnt' }] };

  it('include a missing disk once, with or without a record of the volume', () => {
    assert.deepEqual(problems(absent, database(0)), ['critical volume-lost']);
    assert.deepEqual(problems(absent, database(0), DATA), ['critical volume-lost']);
  });

  it('are not critical for a volume that no service mounts', () => {
    assert.deepEqual(problems(absent, DATA), ['warning volume-lost']);
  });

  it('include a folder that is older than a backup', () => {
    assert.deepEqual(problems({}, DATA, BACKUP), []);
    for (const ages of [
      [],
      [{ name: 'data', stampMs: 10 }],
      [{ name: 'data', stampMs: 20, newerBackupId: 'b0' }],
    ])
      assert.deepEqual(problems({ ages }, DATA, BACKUP), ['critical volume-outdated']);
  });

  it('include damage, until a backup that began later has succeeded', () => {
    const damaged = { ...BACKUP, verification: { endedAtMs: NOW_MS + 1, problem: 'bad', isDamaged: true } };
    assert.deepEqual(problems({}, withResult(damaged, GOOD)), ['critical verify-failed']);
    assert.deepEqual(problems({}, withResult(damaged, { ...GOOD, startedAtMs: NOW_MS + 2 })), []);
    const conditions = backupConditions(viewOfState(stateFromObjects([...UPGRADED_CLUSTER, damaged], 1)));
    assert.match(conditions.map((condition) => condition?.help).join(), /move \/b\/data away/);
  });

  it('include empty backups of a volume that a service mounts', () => {
    const empty = { ...BACKUP, last: { ...GOOD, fileCount: 0 } };
    assert.deepEqual(problems({}, empty), []);
    assert.deepEqual(problems({}, empty, database(0)), ['hint backup-empty']);
  });
});

describe('no message is sent', () => {
  it('for a service that is stopped for a backup', async () => {
    const swarm = await openWatchedSwarm();
    await swarm.put(database(1), DATA);
    await swarm.pass(300);
    await swarm.put({ ...DATA, hold: { id: 'h', reason: 'a backup', sinceMs: swarm.clock.nowMs() } });
    await swarm.pass(120);
    await swarm.put(DATA);
    await swarm.pass(60);
    assert.deepEqual(swarm.messages.map(brief), []);
  });

  it('for a program that fails a few times while its database starts', async () => {
    const swarm = await openWatchedSwarm();
    swarm.crash = { afterMs: 0 };
    await swarm.put(service('web', { mode: { kind: 'replicated', replicas: 1 } }));
    const failures = () =>
      [...swarm.store.view().tasks.values()].filter(({ status }) => status.state === 'FAILED');
    for (let second = 0; second < 60 && failures().length < 3; second++) await swarm.pass(1);
    swarm.crash = undefined;
    await swarm.pass(120);
    assert.deepEqual([swarm.messages.map(brief), swarm.problems()], [[], []]);
  });
});
