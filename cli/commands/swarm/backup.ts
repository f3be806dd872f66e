import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatDestination, parseDestination } from '../../../lib/backups/destination.ts';
import {
  noSwarmBackupError,
  STATE_PATH,
  swarmBackupsAmong,
  wrongKeyError,
} from '../../../lib/backups/snapshots.ts';
import type { SwarmBackupSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, hasCode, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { stepWarnings } from '../../../lib/schedules/cron.ts';
import { counted, formatAgo, formatByteSize } from '../../../lib/text/units.ts';
import type {
  Omission,
  RecoveryProgress,
  RecoveryState,
  StoredSwarmBackup,
  SwarmBackupState,
  SwarmCoverage,
  SwarmRestoreState,
  SwarmSource,
} from '../../../proto/backup-messages.ts';
import { type Context, NO_TIMEOUT } from '../../context.ts';
import { type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { type Column, formatList } from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { awaitDone, type OperationState } from '../await-done.ts';
import { addListOption, addListOptions, type ListOptions } from '../options.ts';
import {
  addCredentialOptions,
  addScheduleOptions,
  NOT_SAVED,
  printNewKey,
  printNextTime,
  readCredentials,
  scheduleSettings,
} from '../volume/backup.ts';
import { firstStoredColumns, SCHEDULE_COLUMNS, verifiedColumn } from '../volume/backup-columns.ts';
import { copiedLine, untilDone } from '../volume/volume-progress.ts';
import { readKeyInput } from './unlock.ts';

/** The setting that each flag gives a volume; empty for the default. */
const VOLUME_FLAGS = { include: '', exclude: 'exclude', live: 'run', pause: 'pause', stop: 'stop' } as const;
const DURING_TEXTS = {
  run: 'while its services run',
  pause: 'with a short pause',
  stop: 'with a stop of its services',
};
const AFTER_INTERRUPTION = 'repeat the command';
const NO_SOURCE: SwarmSource = { from: '', key: '', environment: {}, secret: '' };

function volumeSettings(flags: Flags, previous: SwarmBackupSpec['volumes']): SwarmBackupSpec['volumes'] {
  const given = Object.entries(VOLUME_FLAGS).flatMap(([flag, setting]) =>
    listFlag(flags, flag).map((name) => [name, setting] as const),
  );
  const twice = given.find(([name, setting]) =>
    given.some((other) => other[0] === name && other[1] !== setting),
  );
  if (twice !== undefined)
    throw new UsageError(
      `volume ${twice[0]} has several settings`,
      'choose one of --include, --exclude, --live, --pause and --stop',
    );
  return Object.fromEntries(
    [...new Map([...Object.entries(previous), ...given])].filter(([, setting]) => setting !== ''),
  );
}

function specOf(flags: Flags, known: readonly SwarmBackupState[]): SwarmBackupSpec {
  const given = textFlag(flags, 'to');
  const [only] = known.length === 1 ? known : [];
  const to = given === undefined ? only?.spec.to : formatDestination(parseDestination(given));
  if (to === undefined) {
    const places = known.map(({ spec }) => spec.to).join(', ');
    throw new UsageError(
      places === ''
        ? 'no storage is specified for the backup'
        : `the swarm is backed up to several destinations: ${places}`,
      'specify the storage with --to /folder, sftp:user@host:/folder or s3:https://host/bucket',
    );
  }
  const previous = known.find(({ spec }) => spec.to === to)?.spec;
  return {
    to,
    ...scheduleSettings(flags, previous),
    volumes: volumeSettings(flags, previous?.volumes ?? {}),
  };
}

/** Returns a list with a title; nothing for an empty one. */
export function section(title: string, lines: readonly string[]): string {
  return lines.length === 0 ? '' : `${title}\n${lines.map((line) => `  ${line}\n`).join('')}`;
}

export function omissionLine({ what, reason }: Omission): string {
  return `${what}: ${reason}`;
}

export function progressLine(
  { doing, copiedBytes, totalBytes }: RecoveryProgress = { doing: 'starting', copiedBytes: 0, totalBytes: 0 },
): string {
  return copiedLine(doing, copiedBytes, totalBytes);
}

function formatCoverage({ volumes, images, omissions, warnings }: SwarmCoverage): string {
  const parts = [
    'the state of the managers: services, secrets, certificates, users and settings',
    ...volumes.map(
      ({ name, nodeName, during, hasCommand }) =>
        `volume ${name} on ${nodeName}, ${hasCommand ? 'after its command and ' : ''}${DURING_TEXTS[during]}`,
    ),
    ...(images.length === 0
      ? []
      : [`${counted(images.length, 'image')} that no registry has: ${shortList(images)}`]),
  ];
  return (
    section('The backup has:', parts) +
    section('It does not have:', omissions.map(omissionLine)) +
    warnings.map((text) => `Warning: ${text}\n`).join('')
  );
}

async function backUp(context: Context, flags: Flags): Promise<void> {
  const { terminal } = context;
  const environment = await readCredentials(flags);
  const spec = specOf(flags, (await context.control().getRecovery({})).backups);
  const consent = {
    allowsEmpty: flags.allowEmpty === true,
    allowsNewStorage: flags.newStorage === true,
    ...(flags.trustStorage === true && { trustsStorage: true }),
  };
  const {
    backup: started,
    coverage,
    newKey,
  } = await context.control().backUpSwarm({ spec, environment, ...consent });
  for (const warning of stepWarnings(spec.schedule)) terminal.writeError(`Warning: ${warning}\n`);
  if (newKey !== undefined) printNewKey(context, newKey);
  terminal.writeError(formatCoverage(coverage));
  if (flags.detach === true) return;
  let state = started;
  const check = async (): Promise<OperationState> => {
    const found = (await context.control().getRecovery({})).backups.find(
      (backup) => backup.spec.to === spec.to,
    );
    if (found === undefined) throw new SkepError('NOT_FOUND', 'the backup was removed while it ran');
    state = found;
    const isDone = state.run?.id !== started.run?.id;
    return { line: isDone ? 'done' : progressLine(state.progress), isDone };
  };
  const hasEnded = await awaitDone(context, { name: 'backup', check, isQuiet: !terminal.outputIsTerminal });
  const { last } = state;
  if (!hasEnded || last === undefined) return;
  const id = last.backupId.slice(0, 8);
  if (last.problem !== undefined && id !== '')
    throw failedPrecondition(`backup ${id} is incomplete: ${last.problem}`, {
      help: 'repair this and repeat the command, or leave a volume out with --exclude',
    });
  if (last.problem !== undefined) {
    // When the first backup fails, the settings are probably wrong, so they are not kept.
    if (started.last === undefined)
      await context.control().unscheduleSwarmBackup({ ...NO_SOURCE, from: spec.to });
    throw failedPrecondition(
      `the swarm was not backed up: ${last.problem}`,
      started.last === undefined ? { help: NOT_SAVED } : {},
    );
  }
  if (last.warning !== undefined) terminal.writeError(`Warning: ${last.warning}\n`);
  terminal.writeOut(`${id}: ${formatByteSize(last.totalBytes)} of volumes and images, in ${spec.to}\n`);
  if (newKey === undefined && started.last === undefined) {
    terminal.writeError(
      'A restore needs the key that skep volume backup key shows. Keep a copy outside of the swarm.\n',
    );
  }
  printNextTime(context, state);
}

/** Reads the key from standard input, unless the storage is one of the swarm's own. */
export async function sourceOf(
  context: Context,
  flags: Flags,
  state: RecoveryState | undefined,
): Promise<SwarmSource> {
  const given = textFlag(flags, 'from');
  const from = given === undefined ? '' : formatDestination(parseDestination(given));
  const environment = await readCredentials(flags);
  const isOwn = from === '' || state?.backups.some(({ spec }) => spec.to === from) === true;
  const key = isOwn ? '' : (await readKeyInput(context, 'key for backups')).trim();
  if (/\s/.test(key))
    throw new UsageError(
      'standard input has more than the key for backups',
      'the key is the one line that skep volume backup key prints',
    );
  return { from, key, environment, secret: textFlag(flags, 'secret') ?? '' };
}

/** Lists the backups with restic on this machine. */
async function listWithoutSwarm({
  from: to,
  key,
  environment,
  secret,
}: SwarmSource): Promise<readonly StoredSwarmBackup[]> {
  if (key === '')
    throw new UsageError(`the backups in ${to} need their key`, 'add it on standard input: < key.txt');
  if (secret !== '') throw new UsageError('--secret needs a swarm', 'use --credentials FILE');
  const { withStorage } = await import('../../../platform/restic/open-storage.ts');
  const { hasRepository, listSnapshots } = await import('../../../platform/restic/run-restic.ts');
  const folder = await mkdtemp(join(tmpdir(), 'skep-backups-'));
  const { signal } = new AbortController();
  const storage = { volume: '', path: STATE_PATH, to, key, environment };
  try {
    return await withStorage(storage, { cache: folder, temporary: folder }, async (access) => {
      if (!(await hasRepository(access, signal))) throw noSwarmBackupError(to);
      return swarmBackupsAmong(await listSnapshots(access, signal));
    });
  } catch (thrown) {
    throw hasCode(thrown, 'PERMISSION_DENIED') ? wrongKeyError(to) : thrown;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function storedColumns(nowMs: number): readonly Column<StoredSwarmBackup>[] {
  return [
    ...firstStoredColumns(nowMs),
    {
      title: 'SWARM',
      field: 'Swarm',
      cell: ({ clusterId }) => clusterId.slice(0, 12),
      value: ({ clusterId }) => clusterId,
    },
    { title: 'SERVICES', field: 'Services', cell: ({ serviceCount }) => String(serviceCount) },
    { title: 'VOLUMES', field: 'Volumes', cell: ({ volumeCount }) => String(volumeCount) },
    { title: 'IMAGES', field: 'Images', cell: ({ imageCount }) => String(imageCount) },
    { title: 'SIZE', field: 'Size', cell: ({ totalBytes }) => formatByteSize(totalBytes) },
    { title: 'MOMENTS', field: 'Moments', cell: ({ moments = 'unknown' }) => moments },
    { title: 'NOTE', field: 'Note', cell: ({ isComplete }) => (isComplete ? '' : 'incomplete') },
  ];
}

async function list(context: Context, flags: ListOptions & Flags): Promise<void> {
  const { terminal } = context;
  const print = (backups: readonly StoredSwarmBackup[]) =>
    terminal.writeOut(formatList(storedColumns(terminal.nowMs()), backups, flags, ({ id }) => id));
  const state = await context
    .control()
    .getRecovery({})
    .catch((thrown: unknown) => {
      // With a storage, any machine will do: a worker, or one without Skep's daemon.
      if (textFlag(flags, 'from') === undefined) throw thrown;
      return undefined;
    });
  const source = await sourceOf(context, flags, state);
  if (state === undefined) return print(await listWithoutSwarm(source));
  for await (const { backups } of context.control().listSwarmBackups(source, NO_TIMEOUT)) print(backups);
}

export function contentText({ serviceCount, volumeCount, imageCount }: StoredSwarmBackup): string {
  return `${counted(serviceCount, 'service')}, ${counted(volumeCount, 'volume')} and ${counted(imageCount, 'image')}`;
}

async function verify(context: Context, id: string | undefined, flags: Flags): Promise<void> {
  const source = await sourceOf(context, flags, await context.control().getRecovery({}));
  const request = { source, ids: id === undefined ? [] : [id] };
  const { backup } = await untilDone(
    context,
    context.control().verifySwarmBackup(request, NO_TIMEOUT),
    AFTER_INTERRUPTION,
  );
  if (backup === undefined) return;
  const ago = formatAgo(backup.createdAtMs, context.terminal.nowMs());
  context.terminal.writeOut(
    `${backup.id.slice(0, 8)}, made ${ago}: ${contentText(backup)} restored and compared\n`,
  );
}

async function remove(context: Context, ids: readonly string[], flags: Flags): Promise<void> {
  if (ids.length === 0) {
    const { spec } = await context
      .control()
      .unscheduleSwarmBackup({ ...NO_SOURCE, from: textFlag(flags, 'from') ?? '' });
    context.terminal.writeError(
      `The swarm is no longer backed up to ${spec.to}. The existing backups remain there.\n`,
    );
    return;
  }
  if (ids.includes('')) throw new UsageError('the ID of a backup is empty');
  const source = await sourceOf(context, flags, await context.control().getRecovery({}));
  await untilDone(
    context,
    context.control().removeSwarmBackups({ source, ids, force: flags.force === true }, NO_TIMEOUT),
    AFTER_INTERRUPTION,
  );
  context.terminal.writeOut(ids.map((id) => `${id}\n`).join(''));
}

function lastText(
  { spec, run, last, lastGood, progress, isSuspended }: SwarmBackupState,
  nowMs: number,
  restore?: SwarmRestoreState,
): string {
  if (isSuspended) return 'suspended until skep swarm take-over';
  const good = last?.problem === undefined ? last : lastGood;
  const goodOne =
    good === undefined ? 'none has succeeded' : `the last good one ${formatAgo(good.endedAtMs, nowMs)}`;
  if (run !== undefined) return `${progressLine(progress)} (${goodOne})`;
  // The state in a backup is older than the result of that backup.
  if (last === undefined)
    return restore?.from === spec.to
      ? `${restore.backupId.slice(0, 8)}, which was restored here`
      : 'none yet';
  const ago = formatAgo(last.endedAtMs, nowMs);
  if (last.problem !== undefined) return `failed ${ago} (${goodOne}): ${last.problem}`;
  return last.warning === undefined ? ago : `${ago}: ${last.warning}`;
}

function statusColumns(nowMs: number, restore?: SwarmRestoreState): readonly Column<SwarmBackupState>[] {
  const flagOf = (setting: string) =>
    Object.entries(VOLUME_FLAGS).find(([, value]) => value === setting)?.[0];
  return [
    ...SCHEDULE_COLUMNS,
    {
      title: 'VOLUMES',
      field: 'Volumes',
      cell: ({ spec }) =>
        Object.entries(spec.volumes)
          .map(([name, setting]) => `${flagOf(setting)} ${name}`)
          .join(', ') || 'all',
    },
    { title: 'LAST BACKUP', field: 'Last', cell: (backup) => lastText(backup, nowMs, restore) },
    verifiedColumn(nowMs),
  ];
}

async function status(context: Context, options: ListOptions): Promise<void> {
  const { terminal } = context;
  const { backups, restore, rehearsalSinceMs } = await context.control().getRecovery({});
  terminal.writeOut(
    formatList(statusColumns(terminal.nowMs(), restore), backups, options, ({ spec }) => spec.to),
  );
  if (restore !== undefined && restore.phase !== 'done') {
    const state =
      restore.problem === undefined ? progressLine(restore.progress) : `failed: ${restore.problem}`;
    terminal.writeError(`Restore of backup ${restore.backupId.slice(0, 8)} from ${restore.from}: ${state}\n`);
  }
  if (rehearsalSinceMs !== undefined)
    terminal.writeError('This is a rehearsal of a restore, until skep swarm take-over.\n');
}

export function addSourceOptions(command: SkepCommand): SkepCommand {
  command.option(
    '--from <storage>',
    'Storage of the backups; for one of another swarm, the key is read from standard input',
  );
  addCredentialOptions(command);
  return command;
}

export function addSwarmBackup(parent: SkepCommand, context: Context): void {
  const backup = parent
    .command('backup')
    .description('Back up the state, the images and the volumes, now and on a schedule');
  addScheduleOptions(backup);
  addListOption(backup, '--exclude <volume>', 'Leave a volume out');
  addListOption(backup, '--live <volume>', 'Copy a volume while its containers run');
  addListOption(
    backup,
    '--pause <volume>',
    'Pause the containers of a volume during its copy (default, unless its own backups have --before or --stop)',
  );
  addListOption(backup, '--stop <volume>', 'Stop the services of a volume during its copy');
  addListOption(backup, '--include <volume>', 'Give a volume the default again');
  backup
    .option(
      '--allow-empty',
      'Accept this time that a volume has no files, or the swarm no services, unlike before',
    )
    .option(
      '--new-storage',
      'Start anew in a storage that lacks the earlier backups, or has those of another swarm',
    )
    .option(
      '--trust-storage',
      'Continue backups of version 0.4.0 or earlier that this swarm has no record of',
    );
  addCredentialOptions(backup);
  backup.option('-d, --detach', 'Exit immediately instead of waiting for the result');
  backup.action((flags: Flags) => backUp(context, flags));
  addListOptions(
    backup.command('status').description('Show the settings and the last result of the backups'),
  ).action((options: ListOptions) => status(context, options));
  addSourceOptions(
    addListOptions(backup.command('ls').alias('list').description('List the backups in a storage')),
  ).action((flags: ListOptions & Flags) => list(context, flags));
  addSourceOptions(
    backup.command('verify').description('Restore a backup to temporary folders, and compare all files'),
  )
    .argument('[backup]', 'ID of the backup (default: the newest complete one)')
    .action((id: string | undefined, flags: Flags) => verify(context, id, flags));
  addSourceOptions(
    backup.command('rm').alias('remove').description('Remove backups, or stop backing up the swarm'),
  )
    .argument('[backup...]', 'IDs of backups; without IDs, only the settings are removed')
    .option('-f, --force', 'Also remove backups of another swarm')
    .action((ids: readonly string[], flags: Flags) => remove(context, ids, flags));
  backup
    .command('cancel')
    .description('End the running backup, and keep the settings')
    .action(async () =>
      context.terminal.writeOut(`${(await context.control().cancelSwarmBackup(NO_SOURCE)).spec.to}\n`),
    );
  backup
    .command('dismiss')
    .description('Remove the hint that volumes have no backup from the list of problems')
    .action(async () => void (await context.control().dismissBackupHint({})));
}
