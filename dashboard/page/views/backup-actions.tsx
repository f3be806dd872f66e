import { useState } from 'preact/hooks';
import { formatDestination, parseDestination } from '../../../lib/backups/destination.ts';
import { formatRetention, KEEP_ALL, parseRetention } from '../../../lib/backups/retention.ts';
import type { BackupSpec, SwarmBackupSpec } from '../../../lib/domain/objects.ts';
import { stepWarnings } from '../../../lib/schedules/cron.ts';
import { counted } from '../../../lib/text/units.ts';
import { type Connection, lastStep, Refusal, readAll } from '../live/connection.ts';
import { useLive } from '../live/live.ts';
import {
  CallDialog,
  type ChangeProps,
  Opener,
  ReportingDialog,
  SelectField,
  TextField,
  useTexts,
} from '../parts/dialog.tsx';
import { Command, Warnings } from '../parts/notices.tsx';
import { isAdmin } from '../state/abilities.ts';
import { commandLine, givenFlags } from '../state/wanted.ts';

type AnySpec = BackupSpec | SwarmBackupSpec;

function nameOf(spec: AnySpec): string {
  return 'volume' in spec ? spec.volume : 'the swarm';
}

function commandOf(spec: AnySpec, ...words: readonly string[]): string {
  return 'volume' in spec
    ? commandLine('skep', 'volume', 'backup', ...words, spec.volume)
    : commandLine('skep', 'swarm', 'backup', ...words);
}

function StartBackup({ spec, onDone, onClose }: ChangeProps & { readonly spec: AnySpec }) {
  const act = async (connection: Connection) => {
    if ('volume' in spec) await connection.call('backUpVolume', { spec, environment: {}, now: true });
    else
      await connection.call('backUpSwarm', {
        spec,
        environment: {},
        allowsEmpty: false,
        allowsNewStorage: false,
      });
    onDone();
  };
  const effects: readonly string[] = 'volume' in spec ? [spec.during] : Object.values(spec.volumes);
  const effect = ['stop', 'pause'].find((one) => effects.includes(one));
  return (
    <CallDialog
      title={`Back up ${nameOf(spec)}`}
      verb="Start"
      command={commandOf(spec, '--to', spec.to)}
      act={act}
      onClose={onClose}
    >
      <p>A backup to {spec.to} starts now. The list shows its result.</p>
      {effect && <p class="warning">Containers {effect} while their data is copied.</p>}
    </CallDialog>
  );
}

async function verify(connection: Connection, spec: AnySpec): Promise<string> {
  if (!('volume' in spec)) {
    const source = { from: spec.to, key: '', environment: {}, secret: '' };
    lastStep(await readAll(connection, 'verifySwarmBackup', { source, ids: [] }));
    return 'The backup can be restored.';
  }
  const request = { backup: { volume: spec.volume, to: spec.to }, verify: true };
  const { fileCount, warning = '' } = lastStep(await readAll(connection, 'restoreBackup', request));
  return `${fileCount === 0 ? 'The backup is empty' : `${counted(fileCount, 'file')} restored and compared`}. ${warning}`;
}

function VerifyBackup({ spec, onDone, onClose }: ChangeProps & { readonly spec: AnySpec }) {
  return (
    <ReportingDialog
      title={`Verify the backup of ${nameOf(spec)}`}
      verb="Verify"
      command={commandOf(spec, 'verify', '--from', spec.to)}
      act={(connection) => verify(connection, spec).finally(onDone)}
      onClose={onClose}
    >
      <p>
        The newest backup is read and checked. Nothing is replaced. Keep this page open until that has ended.
      </p>
    </ReportingDialog>
  );
}

function NewKey({ of: key }: { readonly of: string }) {
  return (
    <>
      <p class="warning">
        This key encrypts all backups. Keep a copy outside the swarm: without it, nobody can read them after
        the swarm is lost.
      </p>
      <Command line={key} noun="key" />
    </>
  );
}

async function requireNew(connection: Connection, { volume, to }: BackupSpec): Promise<void> {
  const { backups } = await connection.call('listBackups', {});
  if (backups.some(({ spec }) => spec.volume === volume && spec.to === to))
    throw new Refusal(
      'ALREADY_EXISTS',
      `${volume} is already backed up to ${to}`,
      'change its settings in the list',
    );
}

/** Changes the settings in `spec`, or else adds a storage for a volume and starts its first backup. */
export function ScheduleBackup({
  volume = '',
  spec: old,
  onDone,
  onClose,
}: ChangeProps & { readonly volume?: string; readonly spec?: BackupSpec }) {
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  const start: BackupSpec = old ?? {
    volume,
    to: '',
    schedule: '@daily',
    timeZone,
    keep: KEEP_ALL,
    before: '',
    during: 'run',
    secret: '',
  };
  const [texts, field] = useTexts<'volume' | 'to' | 'schedule' | 'timeZone' | 'keep' | 'secret'>({
    ...start,
    keep: formatRetention(start.keep),
  });
  const [during, setDuring] = useState(start.during);
  const { to, schedule, keep, secret } = texts;
  const act = async (connection: Connection) => {
    const spec = {
      ...start,
      ...texts,
      during,
      schedule: schedule.trim(),
      to: formatDestination(parseDestination(to)),
      keep: ['', 'all'].includes(keep) ? KEEP_ALL : parseRetention(keep),
    };
    if (old === undefined) await requireNew(connection, spec);
    const { newKey } = await connection.call('backUpVolume', {
      spec,
      environment: {},
      now: old === undefined,
    });
    onDone();
    const warnings = stepWarnings(spec.schedule);
    if (newKey === undefined && warnings.length === 0) return undefined;
    return (
      <>
        <Warnings of={warnings} />
        {newKey && <NewKey of={newKey} />}
      </>
    );
  };
  const flags = givenFlags({ to, schedule: schedule || 'none', 'time-zone': texts.timeZone, keep, secret });
  return (
    <ReportingDialog
      title={old ? `Backups of ${old.volume}` : 'Schedule a backup'}
      verb={old ? 'Save' : 'Save and start'}
      isReady={texts.volume !== '' && to !== ''}
      command={commandLine(
        'skep',
        'volume',
        'backup',
        ...flags,
        during === 'run' ? '--live' : `--${during}`,
        texts.volume,
      )}
      act={act}
      onClose={onClose}
    >
      <div class="fields">
        {!old && <TextField label="Volume" isRequired {...field('volume')} />}
        {!old && (
          <TextField
            label="Storage"
            isRequired
            placeholder="/folder or s3:https://host/bucket"
            {...field('to')}
          />
        )}
        <TextField label="Schedule" hasSpaces placeholder="none" {...field('schedule')} />
        <TextField label="Time zone" {...field('timeZone')} />
        <TextField label="Backups to keep" placeholder="all, or 7,weekly=8" {...field('keep')} />
        <TextField label="Secret with the credentials" {...field('secret')} />
        <SelectField
          label="Containers during the copy"
          options={['run', 'pause', 'stop']}
          value={during}
          onChoice={setDuring}
        />
      </div>
    </ReportingDialog>
  );
}

function EndBackups({ spec, onDone, onClose }: ChangeProps & { readonly spec: BackupSpec }) {
  const { volume, to } = spec;
  return (
    <CallDialog
      title={`End the backups of ${volume}`}
      verb="End"
      isDangerous
      command={commandOf(spec, 'rm', '--from', to)}
      act={(connection) => connection.call('removeBackup', { volume, to }).then(onDone)}
      onClose={onClose}
    >
      <p>No more backups go to {to}. Those that exist stay there.</p>
    </CallDialog>
  );
}

export function BackupActions({ spec, onDone }: { readonly spec: AnySpec; readonly onDone: () => void }) {
  const { visitor } = useLive();
  const of = nameOf(spec);
  return (
    <div class="row-actions">
      <Opener verb="Back up" of={of}>
        {(onClose) => <StartBackup {...{ spec, onDone, onClose }} />}
      </Opener>
      <Opener verb="Verify" of={of}>
        {(onClose) => <VerifyBackup {...{ spec, onDone, onClose }} />}
      </Opener>
      {'volume' in spec && isAdmin(visitor) && (
        <>
          <Opener verb="Change" of={`the backups of ${of}`}>
            {(onClose) => <ScheduleBackup {...{ spec, onDone, onClose }} />}
          </Opener>
          <Opener verb="End" of={`the backups of ${of}`}>
            {(onClose) => <EndBackups {...{ spec, onDone, onClose }} />}
          </Opener>
        </>
      )}
    </div>
  );
}
