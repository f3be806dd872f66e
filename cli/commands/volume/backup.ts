import { createReadStream } from 'node:fs';
import { DEFAULT_BEFORE_TIMEOUT_MS, parseBeforeTimeout } from '../../../lib/backups/before-command.ts';
import { parseCredentials } from '../../../lib/backups/credentials.ts';
import { formatDestination, parseDestination } from '../../../lib/backups/destination.ts';
import { formatRetention, KEEP_ALL, parseRetention } from '../../../lib/backups/retention.ts';
import type { BackupSpec } from '../../../lib/domain/objects.ts';
import { ensureError, SkepError } from '../../../lib/errors.ts';
import { stepWarnings } from '../../../lib/schedules/cron.ts';
import { formatByteSize, HOUR_MS } from '../../../lib/text/units.ts';
import type { BackupReference, BackupState, SwarmBackupState } from '../../../proto/backup-messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import { formatList } from '../../format/list.ts';
import { untilInterrupted } from '../../terminal.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readUserText } from '../../user-file.ts';
import { awaitDone, type OperationState } from '../await-done.ts';
import { checkOutput, requireRegularFile, writeArchive } from '../image/archives.ts';
import { addListOptions, type ListOptions } from '../options.ts';
import { readKeyInput } from '../swarm/unlock.ts';
import { settingsColumns, storedColumns, VOLUME_COLUMNS } from './backup-columns.ts';
import { volumeIdOf } from './node-volumes.ts';
import { addDuringOptions, copiedLine, duringFlag, printRestored, untilDone } from './volume-progress.ts';

type ScheduleSettings = Pick<BackupSpec, 'schedule' | 'timeZone' | 'keep' | 'secret'>;

/** Returns the settings that backups of volumes and of the swarm share. Omitted flags keep their values. */
export function scheduleSettings(flags: Flags, previous: ScheduleSettings | undefined): ScheduleSettings {
  const schedule = textFlag(flags, 'schedule');
  const keep = textFlag(flags, 'keep');
  const isNewSchedule = schedule !== undefined || previous === undefined;
  const localZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  let retention = previous?.keep ?? KEEP_ALL;
  if (keep !== undefined) retention = keep === 'all' ? KEEP_ALL : parseRetention(keep);
  return {
    schedule: schedule === 'none' ? '' : (schedule ?? previous?.schedule ?? ''),
    timeZone: textFlag(flags, 'timeZone') ?? (isNewSchedule ? localZone : previous.timeZone),
    keep: retention,
    secret: textFlag(flags, 'secret') ?? previous?.secret ?? '',
  };
}

/** Returns the backup settings for the flags. Omitted flags keep the values of the last backup to the same storage. */
function backupSpecOf(volume: string, flags: Flags, known: readonly BackupState[]): BackupSpec {
  const existing = known.filter(({ spec }) => spec.volume === volume);
  const to = textFlag(flags, 'to');
  const address = to === undefined ? undefined : formatDestination(parseDestination(to));
  if (address === undefined && existing.length !== 1) {
    const places = existing.map(({ spec }) => spec.to).join(', ');
    const reason =
      existing.length === 0
        ? 'no storage is specified for the backup'
        : `volume ${volume} is backed up to several destinations: ${places}`;
    throw new UsageError(
      reason,
      'specify the storage with --to /folder, sftp:user@host:/folder or s3:https://host/bucket; only an admin can add one',
    );
  }
  const previous = existing.find(({ spec }) => address === undefined || spec.to === address)?.spec;
  // The managers keep these two if they are absent.
  const beforeService = textFlag(flags, 'beforeService');
  const timeout = textFlag(flags, 'beforeTimeout');
  return {
    volume,
    to: address ?? previous?.to ?? '',
    ...scheduleSettings(flags, previous),
    before: textFlag(flags, 'before') ?? previous?.before ?? '',
    ...(beforeService === undefined ? {} : { beforeService }),
    ...(timeout === undefined ? {} : { beforeTimeoutMs: timeout === '' ? 0 : parseBeforeTimeout(timeout) }),
    during: flags.live === true ? 'run' : (duringFlag(flags) ?? previous?.during ?? 'run'),
  };
}

/** Waits for the current run of a backup. Returns the state after it, or undefined if the user pressed Ctrl-C. */
async function awaitRun(context: Context, { id, run }: BackupState): Promise<BackupState | undefined> {
  let state: BackupState | undefined;
  const check = async (): Promise<OperationState> => {
    const { backups } = await context.control().listBackups({});
    state = backups.find((backup) => backup.id === id);
    if (state === undefined) throw new SkepError('NOT_FOUND', 'the backup was removed while it ran');
    const { doing = 'starting', copiedBytes = 0, totalBytes = 0 } = state;
    const isDone = state.run?.id !== run?.id;
    return { line: isDone ? 'done' : copiedLine(doing, copiedBytes, totalBytes), isDone };
  };
  await awaitDone(context, { name: 'backup', check, isQuiet: !context.terminal.outputIsTerminal });
  return state?.run?.id === run?.id ? undefined : state;
}

async function backUp(context: Context, volume: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  const environment = await readCredentials(flags);
  const { backups } = await context.control().listBackups({});
  const spec = backupSpecOf(await volumeIdOf(context, volume), flags, backups);
  const consent = {
    allowsEmpty: flags.allowEmpty === true,
    allowsNewStorage: flags.newStorage === true,
    ...(flags.trustStorage === true && { trustsStorage: true }),
  };
  const started = await context
    .control()
    .backUpVolume({ spec, environment, now: true, ...consent, ...keyConsent(flags) });
  if (
    (spec.beforeService && !started.spec.beforeService) ||
    (spec.beforeTimeoutMs && !started.spec.beforeTimeoutMs)
  ) {
    terminal.writeError(
      'Warning: the manager runs an earlier version of Skep, and ignores --before-service and --before-timeout.\n',
    );
  }
  for (const warning of stepWarnings(spec.schedule)) terminal.writeError(`Warning: ${warning}\n`);
  if (started.newKey !== undefined) printNewKey(context, started.newKey);
  if (flags.detach === true) {
    terminal.writeOut(`${volume}\n`);
    return;
  }
  const state = await awaitRun(context, started);
  const last = state?.last;
  if (state === undefined || last === undefined) return;
  if (last.problem !== undefined) {
    // When the first backup fails, the settings are probably wrong, so they are not kept.
    const isNew = backups.every(({ id }) => id !== started.id);
    if (isNew) await context.control().removeBackup({ volume: spec.volume, to: spec.to });
    throw new SkepError(
      'FAILED_PRECONDITION',
      `volume ${volume} was not backed up: ${last.problem}`,
      isNew ? { help: NOT_SAVED } : {},
    );
  }
  if (last.warning !== undefined) terminal.writeError(`Warning: ${last.warning}\n`);
  const size = `${last.fileCount} files, ${formatByteSize(last.totalBytes)}`;
  terminal.writeOut(`${last.backupId.slice(0, 8)}: ${size}, in ${spec.to}\n`);
  printNextTime(context, state);
}

export const NOT_SAVED = 'the settings and the schedule were not saved; repair this and repeat the command';

export function printNextTime(
  { terminal }: Context,
  { spec, nextAtMs }: BackupState | SwarmBackupState,
): void {
  if (nextAtMs === undefined) return;
  const limits =
    formatRetention(spec.keep) === '' ? ' All backups are kept; --keep limits their number.' : '';
  terminal.writeError(`The next backup starts at ${new Date(nextAtMs).toISOString()}.${limits}\n`);
}

export function addScheduleOptions(command: SkepCommand): SkepCommand {
  return command
    .option('--to <storage>', '/folder, sftp:user@host:/folder or s3:https://host/bucket')
    .option(
      '--schedule <cron>',
      'Repeat the backup: "0 3 * * *" is every night at three (none = no schedule)',
    )
    .option('--time-zone <zone>', 'Time zone of the schedule (default: the local time zone)')
    .option(
      '--keep <numbers>',
      'Number of backups to keep: 7, or 7,daily=14,weekly=8,monthly=12 (default all)',
    );
}

export function addBackup(parent: SkepCommand, context: Context): void {
  const backup = parent.command('backup').description('Back up a volume, now and on a schedule');
  addScheduleOptions(backup.argument('<volume>'))
    .option('--before <command>', 'Command to run first in a container that uses the volume: "pg_dump …"')
    .option('--before-service <service>', 'Service that runs the command, if several mount the volume')
    .option(
      '--before-timeout <duration>',
      `Time after which the command is killed and the backup fails (default ${DEFAULT_BEFORE_TIMEOUT_MS / HOUR_MS}h)`,
    )
    .option(
      '--allow-empty',
      'Accept this time that the volume has no files, although its last backup has some',
    )
    .option('--new-storage', 'Start anew in a storage that no longer has the earlier backups')
    .option(
      '--trust-storage',
      'Continue backups of version 0.4.0 or earlier that this swarm has no record of',
    )
    .option('--live', 'Copy while the containers run; overrides an earlier --pause or --stop');
  addDuringOptions(backup);
  addAccessOptions(backup);
  backup.option('-d, --detach', 'Exit immediately instead of waiting for the result');
  backup.action((volume: string, flags: Flags) => backUp(context, volume, flags));
  addBackupList(backup, context);
  addStoredBackups(backup, context);
  addGetFile(backup, context);
  addBackupCancel(backup, context);
  addBackupKey(backup, context);
}

function addBackupCancel(parent: SkepCommand, context: Context): void {
  const cancelCommand = parent
    .command('cancel')
    .description('End the running backup of a volume, and keep its settings');
  cancelCommand.argument('<volume>').option(...FROM);
  cancelCommand.action(async (volume: string, flags: Flags) => {
    await context
      .control()
      .cancelBackup({ volume: await volumeIdOf(context, volume), to: textFlag(flags, 'from') ?? '' });
    context.terminal.writeOut(`${volume}\n`);
  });
}

export function printNewKey({ terminal }: Context, key: string): void {
  terminal.writeError(
    'This key encrypts all backups of this cluster. Keep a copy elsewhere, for example in a password manager: ' +
      `when the cluster is lost, nobody can read the backups without it.\n\n    ${key}\n\n`,
  );
}

/** Adds `backup key`. With `--set`, the key is read from standard input, because other users can see arguments. */
function addBackupKey(parent: SkepCommand, context: Context): void {
  const keyCommand = parent.command('key').description('Show the key that encrypts the backups');
  keyCommand.option('--set', 'Read the key of another cluster from standard input, to restore its backups');
  keyCommand.action(async (flags) => {
    if (flags.set === true) {
      const backupKey = (await readKeyInput(context, 'key for backups')).trim();
      if (backupKey === '') throw new SkepError('INVALID_ARGUMENT', 'the key for backups is empty');
      await context.control().backupKey({ key: backupKey });
      return;
    }
    const { key } = await context.control().backupKey({ key: '' });
    if (key === '') {
      throw new SkepError('FAILED_PRECONDITION', 'the cluster has no backup key yet', {
        help: 'the first backup creates one: skep volume backup VOLUME --to STORAGE',
      });
    }
    context.terminal.writeOut(`${key}\n`);
  });
}

const FROM = ['--from <storage>', 'Storage of the backup, if the volume uses several'] as const;
const READER = ['--node <node>', 'Node that reads the storage'] as const;
const BACKUP_ID = [
  '[backup]',
  'ID of the backup (default: the newest of this volume that has files)',
] as const;

async function referenceOf(context: Context, name: string, flags: Flags): Promise<BackupReference> {
  const volume = await volumeIdOf(context, name);
  const access = {
    node: textFlag(flags, 'node') ?? '',
    secret: textFlag(flags, 'secret') ?? '',
    environment: await readCredentials(flags),
  };
  return { volume, to: textFlag(flags, 'from') ?? '', access, ...keyConsent(flags) };
}

async function restore(
  context: Context,
  source: { readonly volume: string; readonly id: string; readonly verify: boolean },
  flags: Flags,
): Promise<void> {
  const { id, verify } = source;
  const volume = await volumeIdOf(context, source.volume);
  const request = {
    id,
    verify,
    stop: flags.stop === true,
    backup: { volume, to: textFlag(flags, 'from') ?? '', ...keyConsent(flags) },
    into: textFlag(flags, 'to') ?? '',
    node: textFlag(flags, 'node') ?? '',
    secret: textFlag(flags, 'secret') ?? '',
    environment: await readCredentials(flags),
  };
  const result = await untilDone(context, context.control().restoreBackup(request));
  if (!verify) return printRestored(context, result);
  const { backupId, fileCount } = result;
  const where = request.into === '' ? '' : `, in volume ${result.volume}`;
  context.terminal.writeOut(`${backupId.slice(0, 8)}: ${fileCount} files restored and compared${where}\n`);
  if (fileCount === 0) context.terminal.writeError(`Warning: backup ${backupId.slice(0, 8)} is empty.\n`);
}

function addGetFile(parent: SkepCommand, context: Context): void {
  const { terminal } = context;
  const getCommand = parent
    .command('get')
    .description('Get one file out of a backup, or a folder as a tar archive')
    .argument('<volume>')
    .argument('<path>', 'Path from the top of the volume')
    .argument(...BACKUP_ID)
    .option('-o, --output <file>', 'Write to a file instead of standard output')
    .option(...FROM)
    .option(...READER);
  addAccessOptions(getCommand);
  getCommand.action(async (volume: string, path: string, id: string | undefined, flags: Flags) => {
    const output = textFlag(flags, 'output');
    if (output !== undefined) await requireRegularFile(output);
    const request = { backup: await referenceOf(context, volume, flags), id: id ?? '', path };
    async function* pieces(signal: AbortSignal) {
      for await (const piece of context.control().readBackupFile(request, { signal })) {
        if (piece.isFolder === true) await checkOutput(context, output);
        if (piece.warning !== undefined) terminal.writeError(`Warning: ${piece.warning}\n`);
        if (piece.backupId !== undefined)
          terminal.writeError(`Reading backup ${piece.backupId.slice(0, 8)}.\n`);
        yield piece;
      }
    }
    await untilInterrupted(terminal, (signal) => writeArchive(context, output, pieces(signal)));
  });
}

/** Adds `restore`, `verify` and `rm`. */
function addStoredBackups(parent: SkepCommand, context: Context): void {
  const restoreCommand = parent.command('restore').description('Restore a volume from a backup');
  restoreCommand
    .argument('<volume>')
    .argument(...BACKUP_ID)
    .option('--to <name>', 'Restore into a new volume instead')
    .option('--stop', 'Stop the services that use the volume during the restore')
    .option(...FROM)
    .option('--node <node>', 'Node that reads the storage and gets the volume');
  addAccessOptions(restoreCommand);
  restoreCommand.action((volume: string, id: string | undefined, flags: Flags) =>
    restore(context, { volume, id: id ?? '', verify: false }, flags),
  );

  const verifyCommand = parent
    .command('verify')
    .description('Restore a backup to a temporary volume, and compare all files');
  verifyCommand
    .argument('<volume>')
    .argument(...BACKUP_ID)
    .option('--to <name>', 'Keep the restored files as a new volume')
    .option(...FROM)
    .option(...READER);
  addAccessOptions(verifyCommand);
  verifyCommand.action((volume: string, id: string | undefined, flags: Flags) =>
    restore(context, { volume, id: id ?? '', verify: true }, flags),
  );

  const removeCommand = parent
    .command('rm')
    .alias('remove')
    .description('Remove backups, or stop backing up a volume');
  removeCommand
    .argument('<volume>')
    .argument('[backup...]', 'IDs of backups; without IDs, only the schedule is removed')
    .option(...FROM)
    .option(...READER);
  addAccessOptions(removeCommand);
  removeCommand.action(async (volume: string, ids: readonly string[], flags: Flags) => {
    const backup = await referenceOf(context, volume, flags);
    if (ids.length > 0) {
      await untilDone(context, context.control().removeStoredBackups({ backup, ids }));
      context.terminal.writeOut(ids.map((id) => `${id}\n`).join(''));
      return;
    }
    const { spec } = await context.control().removeBackup(backup);
    context.terminal.writeOut(`${volume}\n`);
    context.terminal.writeError(`The existing backups remain in ${spec.to}.\n`);
  });
}

export async function readCredentials(flags: Flags): Promise<Readonly<Record<string, string>>> {
  const path = textFlag(flags, 'credentials');
  if (path === undefined) return {};
  const text = await readUserText(createReadStream(path), 'the credentials').catch((cause: unknown) => {
    throw new UsageError(`cannot read the credentials: ${ensureError(cause).message}`);
  });
  return parseCredentials(text);
}

export function addCredentialOptions(command: SkepCommand): void {
  command
    .option(
      '--credentials <file>',
      'File with AWS_ACCESS_KEY_ID=… and AWS_SECRET_ACCESS_KEY=…, or an SSH key',
    )
    .option('--secret <name>', 'Secret with these credentials, instead of a file');
}

function addAccessOptions(command: SkepCommand): void {
  addCredentialOptions(command);
  command.option('--share-key', 'Give a worker the key of all backups, if it cannot get one for this volume');
}

function keyConsent(flags: Flags): Pick<BackupReference, 'sharesKey'> {
  return flags.shareKey === true ? { sharesKey: true } : {};
}

/** Adds `ls`, which lists the volumes that have backups, or the backups of one volume. */
function addBackupList(parent: SkepCommand, context: Context): void {
  const listCommand = addListOptions(
    parent
      .command('ls')
      .alias('list')
      .description('List the volumes that have backups, or the backups of one volume'),
  );
  listCommand
    .argument('[volume]')
    .option('--from <storage>', 'Storage of the backups; without a volume, lists the volumes in it')
    .option(...READER);
  addAccessOptions(listCommand);
  listCommand.action(async (volume: string | undefined, options: ListOptions & Flags) => {
    const { terminal } = context;
    const nowMs = terminal.nowMs();
    const source = await referenceOf(context, volume ?? '', options);
    if (volume === undefined && source.to === '') {
      const { backups } = await context.control().listBackups({});
      const rows = [...backups].sort((left, right) => (left.spec.volume < right.spec.volume ? -1 : 1));
      terminal.writeOut(formatList(settingsColumns(nowMs), rows, options, ({ spec }) => spec.volume));
      return;
    }
    for await (const { backups, volumes } of context.control().listStoredBackups(source)) {
      terminal.writeOut(
        volume === undefined
          ? formatList(VOLUME_COLUMNS, volumes, options, (name) => name)
          : formatList(storedColumns(nowMs), backups, options, ({ id }) => id),
      );
    }
  });
}
