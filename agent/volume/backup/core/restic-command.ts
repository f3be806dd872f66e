import { destinationOfVolume, parseDestination } from '../../../../lib/backups/destination.ts';
import { SkepError } from '../../../../lib/errors.ts';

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

/** Returns the arguments and variables with which restic finds the backups of a volume, except for the password. */
export function resticCommand(to: string, volume: string, files: ResticFiles): ResticCommand {
  const destination = destinationOfVolume(parseDestination(to), volume);
  const args = ['--cache-dir', files.cacheFolder, '--cleanup-cache'];
  if (destination.kind === 'folder') return { args, environment: { RESTIC_REPOSITORY: destination.path } };
  if (destination.kind === 's3') return { args, environment: { RESTIC_REPOSITORY: `s3:${destination.url}` } };
  const { user, host, port, path } = destination;
  const options = [...SSH_OPTIONS, `UserKnownHostsFile=${files.knownHosts} ~/.ssh/known_hosts`];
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
const PROBLEMS: readonly (readonly [RegExp, 'missing' | 'key' | 'full' | 'locked'])[] = [
  [/wrong password or no key found/, 'key'],
  [/no space left on device|disk quota exceeded|XMinioStorageFull/i, 'full'],
  [/repository is already locked/, 'locked'],
  [/config file.*(no such file or directory|does not exist)/s, 'missing'],
];

export type ResticProblem = 'missing' | 'key' | 'full' | 'locked' | 'other';

export function problemOf(stderr: string): ResticProblem {
  return PROBLEMS.find(([pattern]) => pattern.test(stderr))?.[1] ?? 'other';
}

/** Returns the most informative line of restic's messages. */
export function reasonOf(stderr: string): string {
  const lines = stderr
    .split('\n')
    .map((line) => line.trim())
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

/** Returns the error for a failed run, for people who know Skep but not restic. */
export function resticError(stderr: string, to: string): SkepError {
  switch (problemOf(stderr)) {
    case 'missing':
      return new SkepError('NOT_FOUND', `${to} has no backup of this volume`, {
        help: 'skep volume backup ls shows where backups are; a local folder must be on the node that has the volume',
      });
    case 'key':
      return new SkepError(
        'PERMISSION_DENIED',
        `the key of this cluster cannot decrypt the backups in ${to}`,
        {
          help: 'if another cluster made them, set its key here with skep volume backup key --set',
        },
      );
    case 'full':
      return new SkepError('RESOURCE_EXHAUSTED', `there is no space left in the backup storage ${to}`, {
        help: 'free some space, or keep fewer backups',
      });
    case 'locked':
      return new SkepError('UNAVAILABLE', `another program is using the backups in ${to}`, {
        help: 'try again when it has ended',
      });
    case 'other':
      return new SkepError('FAILED_PRECONDITION', `the backup storage ${to} failed: ${reasonOf(stderr)}`, {
        help: 'check that the address and the credentials work on the node that has the volume',
      });
  }
}
