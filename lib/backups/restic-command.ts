import { SkepError, tryOr } from '../errors.ts';
import { type Destination, destinationOfVolume, parseDestination } from './destination.ts';

/** Files that the node provides for restic and ssh. */
export interface ResticFiles {
  readonly cacheFolder: string;
  /** The known_hosts file for SSH servers. */
  readonly knownHosts: string;
  /** The private SSH key of this run; absent = root's keys. */
  readonly sshKey?: string;
}

export interface ResticCommand {
  /** The arguments before the subcommand. */
  readonly args: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

const SSH_OPTIONS = [
  ...'BatchMode=yes ConnectTimeout=10 ServerAliveInterval=15 ServerAliveCountMax=4'.split(' '),
  // Accepts unknown servers, because the content is encrypted, but refuses a changed key.
  'StrictHostKeyChecking=accept-new',
];

function sshOptions({ knownHosts }: ResticFiles): readonly string[] {
  return [...SSH_OPTIONS, `UserKnownHostsFile=${knownHosts} ~/.ssh/known_hosts`];
}

/** Returns the arguments with which sftp runs the commands of its standard input on a server. */
export function sftpArguments(
  { user, host, port }: Extract<Destination, { kind: 'sftp' }>,
  files: ResticFiles,
): readonly string[] {
  const options = [
    ...sshOptions(files),
    ...(port === undefined ? [] : [`Port=${port}`]),
    ...(user === '' ? [] : [`User=${user}`]),
  ];
  return [
    ...options.flatMap((option) => ['-o', option]),
    ...(files.sshKey === undefined ? [] : ['-i', files.sshKey, '-o', 'IdentitiesOnly=yes']),
    ...['-b', '-', host.includes(':') ? `[${host}]` : host],
  ];
}

/** `version` is the output of `restic version`. */
function isAtLeast(version: string, leastMinor: number): boolean {
  const [, major = '0', minor = '0'] = /^restic (\d+)\.(\d+)/.exec(version) ?? [];
  return Number(major) > 0 || Number(minor) >= leastMinor;
}

/** Reports whether restic can restore holes in files. */
export function restoresHoles(version: string): boolean {
  return isAtLeast(version, 15);
}

/**
 * Returns the flags for a restore. Newer versions remove the attributes that a backup lacks, and fail because SELinux
 * refuses that for its label. A volume gets its label when a container starts.
 */
export function restoreFlags(version: string): readonly string[] {
  return [
    ...(restoresHoles(version) ? ['--sparse'] : []),
    ...(isAtLeast(version, 18) ? ['--exclude-xattr', 'security.selinux'] : []),
  ];
}

/** Returns the arguments and variables with which restic finds a repository below `to`, except for the password. */
export function resticCommand(to: string, repository: string, files: ResticFiles): ResticCommand {
  const destination = destinationOfVolume(parseDestination(to), repository);
  const args = ['--cache-dir', files.cacheFolder, '--cleanup-cache'];
  if (destination.kind === 'folder') return { args, environment: { RESTIC_REPOSITORY: destination.path } };
  if (destination.kind === 's3') return { args, environment: { RESTIC_REPOSITORY: `s3:${destination.url}` } };
  const { user, host, port, path } = destination;
  const options = sshOptions(files);
  // Use single quotes, because restic parses the option as a line of CSV, where double quotes are special.
  const command = [
    ...['ssh', ...options.map((option) => `-o '${option}'`)],
    ...(port === undefined ? [] : [`-p ${port}`]),
    ...(files.sshKey === undefined ? [] : [`-i '${files.sshKey}' -o IdentitiesOnly=yes`]),
    ...(user === '' ? [] : [`-l ${user}`]),
    ...[host, '-s sftp'],
  ];
  return {
    args: [...args, '--option', `sftp.command=${command.join(' ')}`],
    environment: { RESTIC_REPOSITORY: `sftp:storage:${path}` },
  };
}

/** Identifies problems by restic's messages, because versions before 0.17 have no exit codes for them. */
const PROBLEMS: readonly (readonly [RegExp, ResticProblem])[] = [
  [/unsupported repository version/, 'version'],
  [/wrong password or no key found/, 'key'],
  [/no space left on device|disk quota exceeded|XMinioStorageFull/i, 'full'],
  [/repository is already locked/, 'locked'],
  [/invalid lock file|unable to create lock in backend: ciphertext verification failed/, 'damaged-lock'],
  [/no matching ID found/, 'snapshot'],
  [/repository contains errors/, 'damaged'],
  [/ciphertext verification failed|invalid data returned|not found in (repository|index)/, 'damaged'],
  [/<data\/\w+>.*(no such file|(file|key) does not exist|too short)/, 'damaged'],
  // S3 says this about an unknown access key.
  [/does not exist in our records/, 'other'],
  [/config file.*(no such file or directory|does not exist)/s, 'missing'],
  // Version 0.18 retries this for many minutes, although `init` would create the bucket.
  [/Stat\(<config\/>\) returned error.*bucket does not exist/, 'missing'],
];

export type ResticProblem =
  'missing' | 'snapshot' | 'key' | 'full' | 'locked' | 'damaged-lock' | 'version' | 'damaged' | 'other';

export function problemOf(stderr: string): ResticProblem {
  return PROBLEMS.find(([pattern]) => pattern.test(stderr))?.[1] ?? 'other';
}

/**
 * Throws if a list of snapshots lacks one that restic could not read. Restic only warns, and the backup before it would
 * pass for the newest. One that another program has just removed does not count.
 */
export function requireAllSnapshots(stderr: string, to: string): void {
  const lines = stderr.split('\n').filter((line) => !/does not exist|no such file/.test(line));
  const [id] = lines.flatMap((line) => /(?:load snapshot|Ignoring) "?([0-9a-f]{8})/.exec(line)?.[1] ?? []);
  if (id === undefined) return;
  throw new SkepError('DATA_LOSS', `backup ${id} in ${to} cannot be read, and may be the newest`, {
    help: `to use the others, move the file snapshots/${id}… out of the storage`,
  });
}

/**
 * Returns the path that an error of `restic backup --json` is about, unless the error says that the file has vanished or
 * that only its attributes are missing. Version 0.14 prints the number of an error, or nothing about it.
 */
export function unreadPathOf({ during, item, error }: Readonly<Record<string, unknown>>): string | undefined {
  const isHarmless = /"Err":2\b|: no such file or directory"|changed type|incomplete metadata/;
  if (during !== 'archival' || isHarmless.test(JSON.stringify(error ?? ''))) return undefined;
  return String(item);
}

/** Versions 0.17 and 0.18 exit with 0 if the storage refuses to delete a snapshot. */
export function hasRefusedRemoval(stderr: string): boolean {
  return /unable to remove .* from the repository/.test(stderr);
}

/** Since version 0.18, restic prints errors as JSON if it was asked for JSON. */
function plainLine(line: string): string {
  const message: unknown = tryOr(() => JSON.parse(line).message, undefined);
  return typeof message === 'string' ? (message.split('\n')[0] ?? '') : line;
}

/** Returns the most informative line of restic's messages. */
export function reasonOf(stderr: string): string {
  const lines = stderr
    .split('\n')
    .map((line) => plainLine(line).trim())
    .filter((line) => line !== '');
  // Prefer the message of ssh, which is more specific.
  const reason =
    lines.find((line) => line.startsWith('subprocess ssh: ')) ??
    lines.find((line) => line.startsWith('Fatal: ')) ??
    lines.at(-1);
  // Restic may end before it has read the message of ssh.
  if (/unable to start the sftp session/.test(reason ?? '')) return 'the SSH connection was refused or lost';
  return (reason ?? '').replace(/^(subprocess ssh|Fatal): /, '').slice(0, 300);
}

export function refusedKeyError(to: string): SkepError {
  return new SkepError('PERMISSION_DENIED', `the key of this cluster cannot decrypt the backups in ${to}`, {
    help: 'if another cluster made them, set its key here with skep volume backup key --set',
  });
}

export function untrustedFolderError(folder: string): SkepError {
  return new SkepError(
    'FAILED_PRECONDITION',
    `${folder} lacks the key that belongs to this folder, so others may be able to read it`,
    {
      help: 'if it has your backups of version 0.4.0 or earlier, back up once with --trust-storage; if not, move it away',
    },
  );
}

/** Returns the error for a failed run, for people who know Skep but not restic. */
export function resticError(stderr: string, to: string, repository = to): SkepError {
  switch (problemOf(stderr)) {
    case 'missing':
      return new SkepError('NOT_FOUND', `${to} has no backup of this volume`, {
        help: 'skep volume backup ls shows where backups are; a local folder must be on the node that has the volume',
      });
    case 'snapshot':
      return new SkepError('NOT_FOUND', `${to} no longer has this backup`, { help: 'use another one' });
    case 'key':
      return refusedKeyError(to);
    case 'full':
      return new SkepError('RESOURCE_EXHAUSTED', `there is no space left in the backup storage ${to}`, {
        help: 'free some space, or keep fewer backups',
      });
    case 'locked':
      return new SkepError('UNAVAILABLE', `another program is using the backups in ${to}`, {
        help: 'try again when it has ended; the lock of a node that has failed expires after 30 minutes',
      });
    case 'damaged-lock':
      return new SkepError('FAILED_PRECONDITION', `the backups in ${repository} have a damaged lock file`, {
        help: 'while no backup runs, delete the files in their folder locks',
      });
    case 'version':
      return new SkepError(
        'FAILED_PRECONDITION',
        `restic on this node is too old to read the backups in ${to}`,
        {
          help: 'install restic 0.14 or newer on every node; restic version shows which one a node has',
        },
      );
    case 'damaged':
      return new SkepError('DATA_LOSS', `the backups in ${repository} have missing or damaged files`, {
        help: 'others of them may still restore; new ones would share the damage, so back up to another folder; restic check --read-data names the files',
      });
    case 'other':
      return new SkepError('FAILED_PRECONDITION', `the backup storage ${to} failed: ${reasonOf(stderr)}`, {
        help: 'check that the address and the credentials work on the node that has the volume',
      });
  }
}
