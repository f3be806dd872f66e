import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseProcess, processesOfCommand } from '../../../agent/volumes/backup/core/command-tree.ts';
import {
  backupToCompare,
  choiceWarning,
  currentVolumeOf,
  listedBackups,
  originOf,
  restoreCandidates,
  snapshotsToRemove,
  tagsOf,
} from '../../../agent/volumes/backup/core/stored-backups.ts';
import { problemOf, resticError, restoreFlags, restoresHoles } from '../../../lib/backups/restic-command.ts';
import { KEEP_ALL } from '../../../lib/backups/retention.ts';
import type { Snapshot } from '../../../lib/backups/snapshots.ts';

/** Without a lineage, returns a backup of release 7c07d153. */
function backup(createdAtMs: number, lineage?: string, isEmpty = false): Snapshot {
  const runId = `run${createdAtMs}`;
  const tags =
    lineage === undefined
      ? ['skep', `run=${runId}`, 'node=h1']
      : tagsOf({ runId, nodeName: 'h1', lineage, isPartial: false, isEmpty });
  return { id: `b${createdAtMs}`, createdAtMs, tags };
}

const HERE = currentVolumeOf({ identity: 'new', lineage: 'new' }, { identity: 'new', createdAtMs: 10 });
const MOVED = currentVolumeOf({ identity: 'copy', lineage: 'new' }, { identity: 'copy', createdAtMs: 10 });
const ELSEWHERE = currentVolumeOf({ identity: 'new', lineage: 'new' }, { identity: 'other', createdAtMs: 0 });
const UNKNOWN = currentVolumeOf({}, undefined);

describe('the backups in a storage', () => {
  it('are not pushed out by those of a deployer', () => {
    const extra = [30, 40]
      .map((atMs) => backup(atMs, 'new'))
      .map((one) => ({ ...one, tags: [...one.tags, 'extra'] }));
    const removal = { ids: [], keep: { ...KEEP_ALL, last: 1 }, timeZone: 'UTC' };
    assert.deepEqual(snapshotsToRemove([backup(20, 'new'), ...extra], removal, HERE), ['b30']);
  });

  it('belong to a volume by their lineage, and without one by their time', () => {
    const backups = [backup(1, 'new'), backup(20, 'old'), backup(5), backup(15)];
    const origins = [HERE, MOVED, ELSEWHERE, UNKNOWN].map((current) =>
      backups.map((one) => originOf(one, current)).join(' '),
    );
    assert.deepEqual(origins, [
      'current earlier earlier current',
      'current earlier unknown current',
      'current earlier unknown unknown',
      'unknown unknown unknown unknown',
    ]);
    assert.equal(currentVolumeOf({}, { identity: 'folder', createdAtMs: 0 }).lineage, 'folder');
  });

  it('are told apart in a new cluster too', () => {
    const listed = listedBackups([backup(1, 'old'), backup(2, 'new')], UNKNOWN);
    assert.deepEqual(
      listed.map(({ origin }) => origin),
      ['current', 'earlier'],
    );
  });

  it('expire only if they are certainly of the current volume', () => {
    const all = [
      backup(1, 'old'),
      backup(2, 'old'),
      backup(5),
      backup(15),
      backup(16, 'new'),
      backup(17, 'new'),
    ];
    const removal = { ids: [], keep: { ...KEEP_ALL, last: 1 }, timeZone: 'UTC' };
    assert.deepEqual(snapshotsToRemove(all, removal, HERE), ['b16', 'b15']);
    assert.deepEqual(snapshotsToRemove(all, removal, ELSEWHERE), ['b16']);
    assert.deepEqual(snapshotsToRemove(all, { ...removal, ids: ['b2'] }, UNKNOWN), ['b2']);
  });

  it('stand against an empty backup unless the last one is empty too, or of an earlier volume', () => {
    const compared = (...all: Snapshot[]) => backupToCompare(all, MOVED, 'run30')?.id;
    assert.equal(compared(backup(11, 'new'), backup(12, 'old'), backup(30, 'new', true)), 'b11');
    assert.equal(compared(backup(5)), 'b5');
    assert.equal(compared(backup(11, 'new'), backup(12, 'new', true)), undefined);
    assert.equal(compared(backup(11, 'old')), undefined);
  });

  it('are restored from the current volume first, with a warning about any other choice', () => {
    const [own, empty, other] = [backup(11, 'new'), backup(12, 'new', true), backup(13, 'old')];
    assert.deepEqual(restoreCandidates([own, empty, other], HERE), [empty, own, other]);
    assert.equal(choiceWarning([own, backup(1, 'new')], HERE, own), undefined);
    assert.match(
      choiceWarning([own, empty], HERE, own) ?? '',
      /b11 was chosen: 1 backup without files was skipped/,
    );
    assert.match(choiceWarning([own, other], HERE, own) ?? '', /1 backup of another volume.*not the newest/);
    assert.match(choiceWarning([empty, other], HERE, other) ?? '', /of an earlier volume/);
    assert.match(choiceWarning([own, other], UNKNOWN, other) ?? '', /1 backup of another volume/);
  });
});

describe('the version of restic', () => {
  it('decides whether holes are restored', () => {
    const versions = ['0.14.0', '0.15.0', '1.0.0'].map((number) => `restic ${number} compiled with go1.19.8`);
    assert.deepEqual(versions.map(restoresHoles), [false, true, true]);
  });

  it('decides whether a restore can leave the labels of SELinux alone', () => {
    assert.deepEqual(restoreFlags('restic 0.17.3'), ['--sparse']);
    assert.deepEqual(restoreFlags('restic 0.18.1'), ['--sparse', '--exclude-xattr', 'security.selinux']);
  });

  it('does not change the advice for a damaged lock', () => {
    for (const stderr of [
      '{"message_type":"exit_error","code":1,"message":"unable to create lock in backend: ciphertext verification failed"}',
      'Fatal: invalid lock file: LoadRaw(<lock/aaaaaaaaaa>): invalid data returned',
    ])
      assert.match(resticError(stderr, '/b').help ?? '', /delete the files in their folder locks/);
  });

  it('is named as the reason if it cannot read a repository', () => {
    const { message, help } = resticError(
      'Fatal: config cannot be loaded: unsupported repository version',
      '/b',
    );
    assert.match(`${message}: ${help}`, /too old.*0\.14 or newer/);
  });

  it('does not change that a bucket which does not exist yet is a new storage', () => {
    const stderr =
      'Stat(<config/>) returned error, retrying after 1.2s: Stat: The specified bucket does not exist';
    assert.equal(problemOf(stderr), 'missing');
    const unknownKey = 'Stat: The AWS Access Key Id you provided does not exist in our records.';
    assert.equal(problemOf(`Fatal: unable to open config file: ${unknownKey}`), 'other');
  });

  it('does not change how its errors are shown', () => {
    const stderr =
      '{"message_type":"exit_error","code":1,"message":"Fatal: it broke\\nIs there a repository?"}';
    assert.equal(resticError(stderr, '/b').message, 'the backup storage /b failed: it broke');
  });
});

describe('the processes of a command before a backup', () => {
  const entry = (pid: number, parent: number, session: number, namespace = 'mine') =>
    parseProcess(pid, `${pid} (a) b) S ${parent} ${session} ${session} ${'0 '.repeat(15)}77 0`, namespace);
  const command = { pid: 10, startTime: '77', namespace: 'mine' };

  it('include orphans and other sessions below it, but not the rest of the container', () => {
    const all = [entry(2, 1, 2), entry(10, 1, 10), entry(11, 2, 10), entry(12, 10, 12), entry(13, 2, 12)];
    assert.deepEqual(processesOfCommand(all, command), [10, 11, 12, 13]);
  });

  it('are none if another process has got its ID', () => {
    assert.deepEqual(processesOfCommand([entry(10, 1, 10)], { ...command, startTime: '5' }), []);
    assert.deepEqual(processesOfCommand([entry(11, 1, 10, 'other')], command), []);
  });
});
