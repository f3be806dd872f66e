import { useState } from 'preact/hooks';
import { formatRetention } from '../../../lib/backups/retention.ts';
import type { BackupSpec, Verification } from '../../../lib/domain/objects.ts';
import { counted, formatByteSize } from '../../../lib/text/units.ts';
import type { BackupState, StoredBackup, VolumeProgress } from '../../../proto/generated/skep.js';
import { type Connection, lastStep, Refusal, readAll } from '../live/connection.ts';
import { refusalOf, useAnswer, useFreshAnswer, useLive, useRefresh } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { CallDialog, Opener, TextField } from '../parts/dialog.tsx';
import { Empty, Refused, Waiting } from '../parts/notices.tsx';
import { timeText } from '../parts/schedule.tsx';
import { Facts, RowAction, ServiceLinks, Table } from '../parts/tables.tsx';
import { State } from '../parts/task-signs.tsx';
import { isAdmin } from '../state/abilities.ts';
import { byName } from '../state/cluster.ts';
import { hrefOf } from '../state/route.ts';
import { commandLine } from '../state/wanted.ts';
import { BackupActions, ScheduleBackup } from './backup-actions.tsx';

const shortId = (id: string): string => id.slice(0, 8);

/** What the backups of a volume and of the swarm have in common. */
type AnyBackup = Pick<BackupState, 'run' | 'doing' | 'last' | 'lastGood' | 'nextAtMs' | 'verification'> & {
  readonly spec: Pick<BackupSpec, 'schedule' | 'timeZone'>;
};

function Verified({ of: { problem, isDamaged, endedAtMs } }: { readonly of: Verification }) {
  const failure = isDamaged ? 'damage found' : 'verify failed';
  return (
    <div>
      <State
        of={problem === undefined ? { tone: 'running', text: 'verified' } : { tone: 'failed', text: failure }}
      />{' '}
      <Ago ms={endedAtMs} />
      {problem !== undefined && <small class="reason">{problem}</small>}
    </div>
  );
}

function LastResult({ of: { run, doing, last, verification } }: { readonly of: AnyBackup }) {
  const note = last?.problem ?? last?.warning;
  const tone = last?.problem !== undefined ? 'failed' : note === undefined ? 'running' : 'sick';
  return (
    <>
      {run !== undefined && (
        <div>
          <State of={{ tone: 'starting', text: doing || 'running' }} />
        </div>
      )}
      {verification !== undefined && <Verified of={verification} />}
      {last === undefined && run === undefined && <State of={{ tone: 'waiting', text: 'no backup yet' }} />}
      {last !== undefined && (
        <div>
          <State of={{ tone, text: tone === 'failed' ? 'failed' : 'succeeded' }} />{' '}
          <Ago ms={last.endedAtMs} />
          {note !== undefined && <small class="reason">{note}</small>}
        </div>
      )}
    </>
  );
}

/** The managers keep `lastGood` only beside a failure. */
function lastGoodOf({ last, lastGood }: AnyBackup) {
  return last?.problem === undefined ? last : lastGood;
}

function LastGood({ of: state }: { readonly of: AnyBackup }) {
  const lastGood = lastGoodOf(state);
  if (lastGood === undefined) return <span class="bad">none</span>;
  if (state.verification?.isDamaged === true) return <span class="bad">unknown</span>;
  return (
    <>
      <Ago ms={lastGood.endedAtMs} />
      <small class="reason">
        {formatByteSize(lastGood.totalBytes)}
        {'volume' in state.spec && `, ${counted(lastGood.fileCount, 'file')}`}
      </small>
    </>
  );
}

function Schedule({ of: { spec, nextAtMs } }: { readonly of: AnyBackup }) {
  return (
    <>
      {spec.schedule === '' ? 'none' : `${spec.schedule} ${spec.timeZone}`}
      {nextAtMs !== undefined && <small class="reason">next {timeText(nextAtMs)}</small>}
    </>
  );
}

function progressText({ doing, copiedBytes, totalBytes }: VolumeProgress): string {
  return totalBytes === 0
    ? doing
    : `${doing}: ${formatByteSize(copiedBytes)} of ${formatByteSize(totalBytes)}`;
}

interface RestoreProps {
  readonly spec: BackupSpec;
  readonly backup: StoredBackup;
  /** A restore goes on when its dialog is closed, so the page shows its course too. */
  readonly onCourse: (course: VolumeProgress | Refusal) => void;
  readonly onClose: () => void;
}

function WhatIsReplaced({ spec: { volume }, backup }: Pick<RestoreProps, 'spec' | 'backup'>) {
  const users = byName(useLive().cluster.services).filter(({ volumes }) => volumes.includes(volume));
  return (
    <div class="warning">
      <p>
        All files in volume <b>{volume}</b> are replaced by those of {timeText(backup.createdAtMs)}. What was
        written since then is no longer in the volume.
      </p>
      {users.length > 0 && (
        <p>
          These services stop during the restore, and then start again: <ServiceLinks of={users} />
        </p>
      )}
    </div>
  );
}

function Restore({ spec, backup, onCourse, onClose }: RestoreProps) {
  const { volume, to } = spec;
  const [replaces, setReplaces] = useState(false);
  const [newName, setNewName] = useState(`${volume}_restored`);
  const [confirmation, setConfirmation] = useState('');
  const [progress, setProgress] = useState<VolumeProgress>();
  const into = replaces ? '' : newName;
  const act = async (connection: Connection) => {
    const request = { backup: { volume, to }, id: backup.id, into, stop: replaces };
    try {
      const steps = await readAll(connection, 'restoreBackup', request, (step) => {
        setProgress(step);
        onCourse(step);
      });
      lastStep(steps);
    } catch (thrown) {
      setProgress(undefined);
      onCourse(refusalOf(thrown));
      throw thrown;
    }
  };
  const flags = ['--from', to, ...(replaces ? ['--stop'] : ['--to', into])];
  return (
    <CallDialog
      title={`Restore backup ${shortId(backup.id)} of ${volume}`}
      verb={replaces ? 'Replace the files' : 'Restore'}
      isDangerous={replaces}
      isReady={replaces ? confirmation === volume : newName !== ''}
      command={commandLine('skep', 'volume', 'backup', 'restore', ...flags, volume, shortId(backup.id))}
      act={act}
      onClose={onClose}
    >
      <div class="choices">
        <label>
          <input type="radio" name="target" checked={!replaces} onChange={() => setReplaces(false)} /> Into a
          new volume; nothing is replaced
        </label>
        <label>
          <input type="radio" name="target" checked={replaces} onChange={() => setReplaces(true)} /> In place
          of the files of {volume}
        </label>
      </div>
      {backup.isEmpty === true && <p class="warning">This backup has no files.</p>}
      {backup.origin === 'earlier' && (
        <p class="warning">This backup is of an earlier volume with the same name.</p>
      )}
      {replaces && <WhatIsReplaced spec={spec} backup={backup} />}
      <div class="fields">
        {replaces ? (
          <TextField label={`Type ${volume} to confirm`} value={confirmation} onText={setConfirmation} />
        ) : (
          <TextField label="Name of the new volume" isRequired value={newName} onText={setNewName} />
        )}
      </div>
      <p class="faint" role="status">
        {progress === undefined ? 'Keep this page open until the restore has ended.' : progressText(progress)}
      </p>
    </CallDialog>
  );
}

function RestoreCourse({ of: course }: { readonly of: VolumeProgress | Refusal }) {
  if (course instanceof Refusal) return <Refused refusal={course} />;
  if (course.doing !== 'done')
    return <p class="warning">A restore is in progress ({progressText(course)}).</p>;
  const { backupId, volume, former, warning } = course;
  return (
    <p class={warning === undefined ? 'update' : 'warning'} role="status">
      Restored backup {shortId(backupId)} into volume {volume}.{' '}
      {former !== '' && `The previous files are in volume ${former}.`} {warning}
    </p>
  );
}

/** Shows the backups of a volume at one destination. */
function Destination({ of: state, onDone }: { readonly of: BackupState; readonly onDone: () => void }) {
  const { spec } = state;
  const [chosen, choose] = useState<StoredBackup>();
  const [course, setCourse] = useState<VolumeProgress | Refusal>();
  const stored = useAnswer(
    async (connection) => {
      const lists = await readAll(connection, 'listStoredBackups', { volume: spec.volume, to: spec.to });
      return lists
        .flatMap(({ backups }) => backups)
        .sort((left, right) => right.createdAtMs - left.createdAtMs);
    },
    state.id,
    [lastGoodOf(state)?.backupId],
  );
  return (
    <section class="summary" aria-label={spec.to}>
      <Facts
        of={[
          ['Storage', spec.to],
          ['Last result', <LastResult of={state} />],
          ['Last good backup', <LastGood of={state} />],
          ['Schedule', <Schedule of={state} />],
          ['Keeps', formatRetention(spec.keep)],
        ]}
      />
      <BackupActions spec={spec} onDone={onDone} />
      {course !== undefined && <RestoreCourse of={course} />}
      <Waiting result={stored} />
      {stored.answer?.length === 0 && <Empty>The storage has no backup of this volume.</Empty>}
      {stored.answer !== undefined && stored.answer.length > 0 && (
        <Table
          label="Stored backups"
          columns={[['Created', ({ createdAtMs }) => createdAtMs], ['ID'], ['Node'], ['Note'], ['Actions']]}
          rows={stored.answer}
        >
          {(backup) => (
            <tr key={backup.id}>
              <th scope="row">{timeText(backup.createdAtMs)}</th>
              <td>
                <code>{shortId(backup.id)}</code>
              </td>
              <td>{backup.nodeName}</td>
              <td>
                {[
                  backup.isEmpty && 'no files',
                  backup.isKept && 'kept: the volume went back to older data',
                  backup.origin === 'earlier' && 'of an earlier volume',
                ]
                  .filter(Boolean)
                  .join(', ')}
              </td>
              <td class="buttons">
                <RowAction verb="Restore" of={shortId(backup.id)} onClick={() => choose(backup)} />
              </td>
            </tr>
          )}
        </Table>
      )}
      {chosen !== undefined && (
        <Restore spec={spec} backup={chosen} onCourse={setCourse} onClose={() => choose(undefined)} />
      )}
    </section>
  );
}

function useBackups(withSwarm: boolean) {
  const [refreshes, refresh] = useRefresh();
  const result = useFreshAnswer(
    async (connection) => {
      const { backups } = await connection.call('listBackups', {});
      if (!withSwarm) return { backups, ofSwarm: [] };
      // A leader of an earlier release has no backups of the swarm.
      const recovery = await connection.call('getRecovery', {}).catch((thrown: unknown) => {
        if (refusalOf(thrown).code !== 'UNIMPLEMENTED') throw thrown;
      });
      return { backups, ofSwarm: recovery?.backups ?? [] };
    },
    'backups',
    [refreshes],
    (listed) => [...listed.backups, ...listed.ofSwarm].some(({ run }) => run !== undefined),
  );
  return { ...result, refresh };
}

/** Lists the volumes that are backed up, or with `volume` the backups of one. */
export function BackupsView({ volume }: { readonly volume: string }) {
  const maySetUp = isAdmin(useLive().visitor);
  const { answer, refusal, refresh } = useBackups(maySetUp);
  const backups = answer?.backups.filter(({ spec }) => volume === '' || spec.volume === volume) ?? [];
  const ofSwarm = answer?.ofSwarm.filter(({ spec }) => spec.volumes[volume] !== 'exclude') ?? [];
  const rows = [
    ...ofSwarm.map((state) => ({
      ...state,
      id: state.spec.to,
      name: '',
      doing: state.progress?.doing ?? '',
    })),
    ...(volume === '' ? backups.map((state) => ({ ...state, name: state.spec.volume })) : []),
  ];
  const subject = volume === '' ? ['swarm', 'backup'] : ['volume', 'backup', volume];
  return (
    <>
      <header class="head">
        <h1>{volume === '' ? 'Backups' : `Backups of ${volume}`}</h1>
        {maySetUp && (
          <div class="actions">
            <Opener verb="Schedule a backup">
              {(close) => <ScheduleBackup volume={volume} onDone={refresh} onClose={close} />}
            </Opener>
          </div>
        )}
      </header>
      <Waiting result={{ answer, refusal }} whom="managers" />
      {answer !== undefined && !maySetUp && backups.length === 0 && (
        <Empty>
          There is no backup of {volume || 'a volume'} that you may see. Deployers see those that an admin has
          set up for their volumes, apart from those of the whole swarm.
        </Empty>
      )}
      {answer !== undefined && maySetUp && backups.length + ofSwarm.length === 0 && (
        <Empty command={commandLine('skep', ...subject, '--to', '/mnt/backups', '--schedule', '@daily')}>
          {volume === '' ? 'Nothing is backed up.' : 'This volume is not backed up.'}
        </Empty>
      )}
      {volume !== '' && backups.map((state) => <Destination key={state.id} of={state} onDone={refresh} />)}
      {rows.length > 0 && (
        <Table
          label="Backups"
          columns={[
            ['Of', ({ name }) => name],
            ['Last result', ({ last }) => last?.endedAtMs],
            ['Last good backup', (state) => lastGoodOf(state)?.endedAtMs],
            ['Schedule', ({ nextAtMs }) => nextAtMs],
            ['Storage', ({ spec }) => spec.to],
            ['Actions'],
          ]}
          rows={rows}
        >
          {(state) => (
            <tr key={state.id}>
              <th scope="row">
                {state.name === '' ? (
                  'the whole swarm'
                ) : (
                  <a href={hrefOf('backups', state.name)}>{state.name}</a>
                )}
              </th>
              <td class="long">
                <LastResult of={state} />
              </td>
              <td>
                <LastGood of={state} />
              </td>
              <td>{state.isSuspended ? 'suspended in a rehearsal' : <Schedule of={state} />}</td>
              <td class="long">{state.spec.to}</td>
              <td class="buttons">
                <BackupActions spec={state.spec} onDone={refresh} />
              </td>
            </tr>
          )}
        </Table>
      )}
    </>
  );
}
