import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { snapshotsToRemove } from '../../../../agent/volumes/backup/core/stored-backups.ts';
import { parseCredentials } from '../../../../lib/backups/credentials.ts';
import { resticError } from '../../../../lib/backups/restic-command.ts';
import { newLineage } from '../../../../lib/backups/retention.ts';
import {
  findSwarmBackup,
  type SwarmFacts,
  swarmBackupsAmong,
  swarmTagsOf,
} from '../../../../lib/backups/snapshots.ts';
import type { StoreObject, SwarmBackup } from '../../../../lib/domain/objects.ts';
import { DAY_MS, HOUR_MS } from '../../../../lib/text/units.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import {
  decodeContents,
  encodeContents,
  expiredBackups,
  unneededParts,
  vanishedPaths,
  vanishedVolumes,
} from '../../../../manager/operations/recovery/core/contents.ts';
import { coverageOf } from '../../../../manager/operations/recovery/core/coverage.ts';
import {
  backUpSwarmRule,
  requireFittingStorage,
  requireRemovable,
} from '../../../../manager/operations/recovery/core/swarm-backup-rules.ts';
import { decideBackups } from '../../../../manager/orchestrator/volume-backups.ts';
import { removeFileRule } from '../../../../manager/rules/files/file-rules.ts';
import { recoveryOf } from '../../../../manager/rules/swarm/recovery.ts';
import { setBackupKeyRule, storageOf } from '../../../../manager/rules/volumes/backup-access.ts';
import { backUpVolumeRule } from '../../../../manager/rules/volumes/backup-rules.ts';
import { waysOut } from '../../../../manager/rules/volumes/volume-places.ts';
import { formatOfObjects } from '../../../../manager/store/core/indexes.ts';
import {
  cluster,
  counter,
  NOW_MS,
  node,
  nodeImage,
  settle,
  viewOf,
  WEB_1,
  WEB_2,
} from '../../api/cluster-samples.ts';
import { app, bound, boundEarlier, host, OLD, ownBackup, plan, SPEC } from './old-swarm.ts';

const GOOD = {
  startedAtMs: NOW_MS,
  endedAtMs: NOW_MS,
  nodeId: 'h1',
  backupId: 'b',
  totalBytes: 1,
  fileCount: 0,
};

function backedUp(backup: Partial<SwarmBackup> = {}, formerClusterIds: readonly string[] = []) {
  const backups = [{ spec: SPEC, environment: { AWS_ACCESS_KEY_ID: 'id' }, ...backup }];
  return cluster({
    backupKey: 'the-key-of-all',
    recovery: { backups, formerClusterIds, isHintDismissed: false },
  });
}

/** Returns backups as the storage lists them, one day apart and the last one newest. */
function stored(...all: readonly Partial<SwarmFacts>[]) {
  const common = {
    clusterId: 'cluster',
    serviceCount: 1,
    volumeCount: 1,
    imageKeys: [],
    totalBytes: 1,
    isComplete: true,
    moments: 'one' as const,
  };
  return swarmBackupsAmong(
    all.map((facts, index) => ({
      id: `b${index}`,
      createdAtMs: index * DAY_MS,
      tags: swarmTagsOf({ ...common, runId: `r${index}`, ...facts }),
    })),
  );
}

describe('a backup of the swarm', () => {
  it('has a volume that an update drops, until that update has succeeded', () => {
    const updated = { ...app('a', []), previousSpec: app('a', ['db']).spec };
    const namesWith = (service: StoreObject) =>
      coverageOf(viewOf(host('h1', ['db']), bound('db', 'h1'), service), SPEC).volumes.map(
        ({ name }) => name,
      );
    assert.deepEqual(namesWith({ ...updated, unproven: 'spec' }), ['db']);
    assert.deepEqual(namesWith(updated), []);
  });

  it('has the folders of other nodes while an update replaces a template with a fixed name', () => {
    const previousSpec = app('a', ['db{{.Task.Slot}}']).spec;
    const updated = { ...app('a', ['db1']), previousSpec, unproven: 'spec' as const };
    const view = viewOf(host('h1', ['db1']), host('h2', ['db1']), boundEarlier('db1', 'h1'), updated);
    assert.deepEqual(
      coverageOf(view, SPEC).volumes.map(({ nodeName }) => nodeName),
      ['h1', 'h2'],
    );
  });

  it('warns only of a worker that has got the key of the swarm for the same storage', () => {
    const { spec, ...holder } = host('h1', ['db']);
    const worker = { ...holder, spec: { ...spec, role: 'worker' as const } };
    const warningsAfter = (keys: 'swarm' | 'both') => {
      const backup = { ...ownBackup('db', { to: SPEC.to }), last: { ...GOOD, keys } };
      return coverageOf(viewOf(worker, bound('db', 'h1'), backup), SPEC).warnings;
    };
    assert.match(warningsAfter('swarm').join(), /worker h1 .* could read all secrets/);
    assert.deepEqual(warningsAfter('both'), []);
  });

  it('has every folder of a mounted volume, paused unless its settings say otherwise', () => {
    const view = viewOf(
      ...[
        host('h1', ['db', 'dump', 'cache', 'slot-1', 'slot-1_moved_20260102-030405', 'slot-db_snapshot_1']),
        host('h2', ['cache', 'slot-2', 'db']),
      ],
      ...[bound('db', 'h1'), bound('dump', 'h1'), ownBackup('dump', { before: 'pg_dump' }), ownBackup('db')],
      ...[
        app('a', ['db', 'dump']),
        app('b', ['cache', 'slot-{{.Task.Slot}}'], { mode: { kind: 'replicated', replicas: 2 } }),
      ],
    );
    const { volumes, omissions } = coverageOf(view, { ...SPEC, volumes: { cache: 'stop' } });
    assert.deepEqual(
      volumes.map(({ name, nodeName, during, hasCommand }) => `${name} ${nodeName} ${during} ${hasCommand}`),
      [
        'cache h1 pause false',
        'cache h2 pause false',
        'db h1 pause false',
        'dump h1 run true',
        'slot-1 h1 pause false',
        'slot-2 h2 pause false',
        'slot-db_snapshot_1 h1 pause false',
      ],
    );
    assert.deepEqual(omissions, []);
  });

  it('has the folders that a template mounts, also if 0.4.0 bound the name to another node', () => {
    const view = viewOf(
      host('h1', ['d-1']),
      host('h2', ['d-1']),
      boundEarlier('d-1', 'h1'),
      app('a', ['d-{{.Task.Slot}}']),
    );
    assert.deepEqual(
      coverageOf(view, SPEC).volumes.map(({ nodeName }) => nodeName),
      ['h1', 'h2'],
    );
  });

  it('names what it lacks', () => {
    const volumeDetails = { identities: {}, onStorage: ['share'] };
    const images = [{ ...nodeImage(WEB_1, 'web:1'), volumes: ['/var/lib/db'] }];
    const bind = (source: string) =>
      ({ kind: 'bind', source, target: source, readOnly: false, propagation: 'rprivate' }) as const;
    const view = viewOf(
      host('h1', ['cache', 'share', 'old'], { description: { volumeDetails, images } }),
      app('a', [
        'cache',
        'share',
        ...['/srv/files', '/var/run/docker.sock', '/proc', '/', '/run/media/disk', '/dev/sdb'].map(bind),
      ]),
      app('b', [], { container: { image: 'gone:1', imageId: WEB_2 } }),
    );
    assert.deepEqual(
      coverageOf(view, { ...SPEC, volumes: { cache: 'exclude' } }).omissions.map(({ what }) => what),
      [
        'volume cache',
        'volume share',
        '/srv/files of service a',
        '/ of service a',
        '/run/media/disk of service a',
        '/dev/sdb of service a',
        '/var/lib/db in service a',
        'image gone:1 of service b',
        'volume old',
      ],
    );
  });

  it('names a node that has more volumes of services than it reports', () => {
    const lacking = (count: number) => {
      const names = Array.from({ length: count }, (_, index) => `slot-${index}`);
      const view = viewOf(host('h1', names), app('a', ['slot-{{.Task.Slot}}']));
      return coverageOf(view, SPEC).omissions.map(({ what }) => what);
    };
    assert.deepEqual([lacking(999), lacking(1_000)], [[], ['any further volumes on h1']]);
  });

  it('lacks a volume of several nodes if one of its folders with data is gone', () => {
    const on = (nodeId: string, changes = {}) => ({
      ...{ name: 'own', totalBytes: 1, isBound: false, nodeId, nodeName: nodeId, path: '', lineage: nodeId },
      ...({ during: 'pause', snapshotId: '', labels: {} } as const),
      ...changes,
    });
    const last = { volumes: [on('a'), on('b'), on('c', { totalBytes: 0 })], images: [], missing: [] };
    const problem = (volumes: typeof last.volumes, facts = {}) =>
      vanishedVolumes(
        last,
        { ...last, volumes },
        { isRestored: false, isNeeded: () => true, isOfSlot: () => true, ...facts },
      )
        .map(({ reason }) => reason.split(';')[0])
        .join();
    assert.equal(problem([on('a'), on('b')]), '');
    assert.equal(problem([on('a'), on('c', { lineage: 'b' })]), '', 'it has moved');
    assert.equal(problem([on('b', { isBound: true })]), '', 'an upgrade has bound the folder in use');
    for (const other of [on('c'), on('b', { totalBytes: 0 }), on('b', { lineage: 'second' })])
      assert.equal(problem([on('a'), other]), 'the data that it had on b in the last backup is gone');
    assert.equal(problem([], { isNeeded: () => false }), '');
    assert.equal(problem([on('x'), on('y')], { isRestored: true }), '');
    assert.match(
      problem([on('x')], { isRestored: true }),
      /had data in it on a.* b, and this one on 1 node$/,
    );
  });

  it('does not miss the folder of a node that was restored from it', () => {
    const old = [...OLD, host('a', ['own']), app('agent', ['own'], { mode: { kind: 'global' } })];
    const { part, identity } = plan(old, [...OLD, host('a')]).volumes[0] ?? assert.fail();
    const contentsWith = (changes: object) => ({
      volumes: [{ ...part, ...changes }],
      images: [],
      missing: [],
    });
    const facts = { isRestored: false, isNeeded: () => true, isOfSlot: () => false };
    const vanished = (last: object, lineage: string) =>
      vanishedVolumes(contentsWith({ lineage: 'removed', ...last }), contentsWith({ lineage }), facts).length;
    for (const lineage of [identity, newLineage(identity, NOW_MS)]) {
      assert.equal(vanished({}, lineage), 0);
      assert.equal(vanished({ snapshotId: 'later' }, lineage), 1, 'the data of a later backup is gone');
    }
  });

  it('has the images that no registry has, also for a rollback', () => {
    const pulled = { ...nodeImage(`sha256:${'3'.repeat(64)}`, 'nginx:1'), localReferences: [] };
    const built = app('a', [], { container: { image: 'web:1', imageId: WEB_2 } });
    const previousSpec = app('a', [], { container: { image: 'web:1', imageId: WEB_1 } }).spec;
    const view = viewOf(
      host('h1', [], { description: { images: [nodeImage(WEB_1), nodeImage(WEB_2, 'web:1'), pulled] } }),
      ...[{ ...built, previousSpec }, app('b', [], { container: { image: 'nginx:1' } })],
    );
    assert.deepEqual(coverageOf(view, SPEC).images, ['web:1', 'sha256:111111111111']);
  });

  it('refuses settings for a volume that nothing mounts, and managers of an earlier release', () => {
    const begin = (volumes: Record<string, string>, ...objects: readonly StoreObject[]) =>
      backUpSwarmRule(
        viewOf(cluster(), app('a', ['db']), ...objects),
        { nowMs: NOW_MS, newId: counter('id') },
        { spec: { ...SPEC, volumes }, environment: {}, allowsEmpty: false, allowsNewStorage: false },
      );
    assert.ok(begin({ db: 'stop' }).result.newKey);
    assert.throws(() => begin({ bd: 'exclude' }), /no service mounts a volume bd/);
    assert.throws(() => begin({}, node('m', { spec: { role: 'manager' } })), /earlier version/);
    assert.equal(formatOfObjects(viewOf(backedUp())), 8);
  });

  it('does not hide or push out good backups', () => {
    const check = (
      list: ReturnType<typeof stored> | undefined,
      consent = {},
      ...objects: readonly StoreObject[]
    ) => {
      const view = viewOf(backedUp({ last: GOOD }, ['former']), ...objects);
      requireFittingStorage(
        view,
        recoveryOf(view).backups[0] ?? assert.fail(),
        { id: '', startedAtMs: 0, ...consent },
        list,
      );
    };
    assert.throws(() => check(undefined), /have vanished/);
    check(undefined, { allowsNewStorage: true });
    assert.throws(() => check(stored({}, { clusterId: 'other' }), {}, app('a')), /of another swarm/);
    check(stored({ clusterId: 'other' }, { clusterId: 'former' }), {}, app('a'));
    assert.throws(() => check(stored({})), /has no services/);
    check(stored({}), { allowsEmpty: true });
    assert.throws(
      () => setBackupKeyRule(viewOf(backedUp({ last: GOOD })), 'another-key'),
      /need the current key/,
    );
  });

  it('expires only among the complete ones of this swarm, and never the new one', () => {
    const all = stored({ clusterId: 'other' }, {}, {}, { isComplete: false }, {});
    const expired = (newestId: string) =>
      expiredBackups(all, ['cluster'], { keep: { ...SPEC.keep, last: 2 }, timeZone: 'UTC' }, newestId).map(
        ({ id }) => id,
      );
    assert.deepEqual(expired('b4'), ['b3', 'b1']);
    assert.deepEqual(expired('b1'), ['b3']);
  });

  it('keeps the parts that any remaining backup needs, and those of other swarms', () => {
    const [kept, removed] = stored({ imageKeys: ['x', 'y'] }, { imageKeys: ['y'], clusterId: 'other' });
    const part = (id: string, ...tags: readonly string[]) => ({ id, createdAtMs: 0, tags });
    const parts = [
      ...['r0', 'r1', 'interrupted'].map((run) => part(run, 'skep', `run=${run}`, 'cluster=cluster')),
      ...['x', 'y'].map((key) => part(key, `image=${key}`, 'cluster=cluster')),
      part('first-pass', 'skep-partial', 'run=r1', 'cluster=cluster'),
      part('foreign', 'skep', 'run=running', 'cluster=other'),
    ];
    const removal = { kept: [kept ?? assert.fail()], removed: [removed ?? assert.fail()] };
    assert.deepEqual(unneededParts(parts, { ...removal, ownIds: ['cluster'] }), [
      'r0',
      'interrupted',
      'x',
      'first-pass',
    ]);
    assert.deepEqual(unneededParts(parts, { ...removal, ownIds: [] }), ['r0']);
  });

  it('notices the parts that have vanished from the storage', () => {
    const image = { id: WEB_1, names: [], nodeIds: [], totalBytes: 1, snapshotId: 'abc' };
    const vanishedWith = (id: string) =>
      vanishedPaths(
        { volumes: [], images: [image], missing: [] },
        new Map([['_swarm/images', [{ id, createdAtMs: 0, tags: [] }]]]),
      );
    assert.deepEqual([vanishedWith('abcdef'), vanishedWith('new')], [[], ['_swarm/images']]);
    assert.equal(
      resticError('Fatal: invalid id "abc": no matching ID found for prefix "abc"', '/backups').code,
      'NOT_FOUND',
    );
  });

  it('is only restored without an ID if it is complete', () => {
    assert.equal(findSwarmBackup(stored({}, { isComplete: false }), '').id, 'b0');
    assert.equal(findSwarmBackup(stored({}, { isComplete: false }), 'b1').isComplete, false);
    assert.throws(() => findSwarmBackup(stored({ isComplete: false }), ''), /no complete backup/);
    assert.throws(() => findSwarmBackup(stored({}, {}), 'b'), /several/);
  });

  it('is restored again after a failure, unless it had been named in place of a newer one', () => {
    const failed = { backupId: 'b0', startedAtMs: DAY_MS / 2 };
    assert.equal(findSwarmBackup(stored({}, {}), '', failed).id, 'b0');
    assert.equal(findSwarmBackup(stored({}, {}), 'b1', failed).id, 'b1');
    const later = { ...failed, startedAtMs: 2 * DAY_MS };
    assert.equal(findSwarmBackup(stored({}, {}), '', later).id, 'b1');
    assert.equal(findSwarmBackup(stored({}, { isComplete: false }), '', later).id, 'b0');
  });

  it('has a list of parts that a damaged or newer one does not pass for', () => {
    const contents = { volumes: [], images: [], missing: [{ what: 'volume a', reason: 'down' }] };
    assert.deepEqual(decodeContents(encodeContents(contents)), contents);
    assert.throws(() => decodeContents(Buffer.from('{"format":1}')), /damaged/);
    assert.throws(() => decodeContents(Buffer.from('{"format":2}')), /newer version/);
  });

  it('begins at its time, and lets a backup that stops a service wait', () => {
    const due = backedUp({ spec: { ...SPEC, schedule: '0 3 * * *' }, nextAtMs: NOW_MS });
    const { view } = settle(decideBackups, [due]);
    const [backup] = recoveryOf(view).backups;
    assert.ok(backup?.run !== undefined && (backup.nextAtMs ?? 0) > NOW_MS);
    const own = [ownBackup('a', { during: 'stop' }), ownBackup('b')].map((one) => ({
      ...one,
      nextAtMs: NOW_MS,
    }));
    const later = settle(decideBackups, [view.cluster ?? assert.fail(), ...own]).view;
    assert.deepEqual(
      [...later.backups.values()].map(({ run }) => run !== undefined),
      [false, true],
    );
  });

  it('serves a volume without backups of its own, with a key that opens nothing else', () => {
    const view = viewOf(backedUp({ last: GOOD }), ownBackup('own'));
    const access = (volume: string) => storageOf(view, { volume, to: '' }, { secret: '', environment: {} });
    const [first, second, own] = [access('aa'), access('bb'), access('own')];
    assert.deepEqual(
      [first.to, first.path, first.environment],
      ['/backups', '_swarm/volumes/aa', { AWS_ACCESS_KEY_ID: 'id' }],
    );
    assert.equal(new Set([first.key, second.key, 'the-key-of-all']).size, 3);
    assert.deepEqual([own.to, own.path], ['/own', undefined]);
    assert.match(waysOut(view, bound('a', 'gone')), /^restore it with skep volume backup restore a/);
  });

  it('serves the volume that a node has for itself', () => {
    const view = viewOf(backedUp(), host('h1', ['one', 'each']), host('h2', ['each']));
    const access = (volume: string, to = '') =>
      storageOf(view, { volume, to }, { secret: '', environment: {} });
    assert.equal(access('one').path, '_swarm/nodes/h1/one');
    assert.equal(access('each@h2').path, '_swarm/nodes/h2/each');
    assert.throws(() => access('each@../..'), /is not allowed/);
    assert.throws(() => access('each'), /each node has its own volume each/);
    const { to, path, key, environment } = access('each', '/backups/_swarm/nodes/h2/');
    assert.deepEqual(
      [to, path, environment],
      ['/backups', '_swarm/nodes/h2/each', { AWS_ACCESS_KEY_ID: 'id' }],
    );
    assert.notEqual(key, 'the-key-of-all');
  });

  it('has parts that the backups of a volume neither join nor remove', () => {
    const request = {
      spec: ownBackup('db', { to: '/backups/_swarm/volumes/' }).spec,
      environment: {},
      now: false,
    };
    assert.throws(
      () => backUpVolumeRule(viewOf(cluster()), { nowMs: NOW_MS, newId: counter('id') }, request),
      /inside the backups of a swarm/,
    );
    const parts = [1, 2].map((createdAtMs) => ({
      id: `p${createdAtMs}`,
      createdAtMs,
      tags: ['skep', 'lineage=first', 'cluster=old'],
    }));
    assert.deepEqual(
      snapshotsToRemove(
        parts,
        { ids: [], keep: { ...SPEC.keep, last: 1 }, timeZone: 'UTC' },
        { lineage: 'first' },
      ),
      [],
    );
  });

  it('keeps the secret with its credentials', () => {
    const spec = { name: 'keys', labels: {} };
    const secret = {
      kind: 'secret',
      id: 's',
      version: 1,
      createdAtMs: 0,
      updatedAtMs: 0,
      spec,
      data: Buffer.from(''),
    } as const;
    const remove = (name: string) =>
      removeFileRule(viewOf(backedUp({ spec: { ...SPEC, secret: name } }), secret), {
        kind: 'secret',
        reference: 'keys',
      });
    assert.throws(() => remove('keys'), /has the credentials for the backups of the swarm/);
    assert.equal(remove('other').changes.length, 1);
  });

  it('of another swarm is only removed by force', () => {
    const view = viewOf(backedUp({}, ['former']));
    requireRemovable(view, stored({}, { clusterId: 'former' }), false);
    assert.throws(
      () => requireRemovable(view, stored({ clusterId: 'other' }), false),
      /backup b0 is of another swarm/,
    );
    requireRemovable(view, stored({ clusterId: 'other' }), true);
  });

  it('takes a key for SSH with the line ends of Windows', () => {
    const { SSH_PRIVATE_KEY } = parseCredentials('-----BEGIN PRIVATE KEY-----\r\nabc\r\n');
    assert.equal(SSH_PRIVATE_KEY, '-----BEGIN PRIVATE KEY-----\nabc\n');
  });
});

describe('the list of problems', () => {
  const idle = app('a', ['db'], { mode: { kind: 'replicated', replicas: 0 } });
  const kinds = (...objects: readonly StoreObject[]) =>
    findProblems(viewOf(host('h1', ['db']), bound('db', 'h1'), idle, ...objects), NOW_MS).problems.map(
      ({ kind, severity }) => `${severity} ${kind}`,
    );

  it('has a hint about volumes without any backup, until it is dismissed', () => {
    assert.deepEqual(kinds(cluster()), ['hint no-backup']);
    assert.deepEqual(kinds(cluster(), ownBackup('db')), []);
    assert.deepEqual(kinds(backedUp()), []);
    assert.deepEqual(
      kinds(cluster({ recovery: { backups: [], formerClusterIds: [], isHintDismissed: true } })),
      [],
    );
  });

  it('has a backup of the swarm that has failed or is overdue', () => {
    assert.deepEqual(kinds(backedUp({ last: { ...GOOD, problem: 'no' } })), ['warning backup-failed']);
    assert.deepEqual(kinds(backedUp({ nextAtMs: NOW_MS - 2 * HOUR_MS })), ['warning backup-overdue']);
  });
});
