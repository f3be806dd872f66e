// rsync between two servers. Its bytes pass through this machine, so the servers need no access to each other.

import { once } from 'node:events';
import {
  LIST_FILES,
  MARK_CHANGED_FILES,
  MARK_STALE,
  PREPARE_LARGE_FILES,
  rsyncPasses,
} from '../../lib/backups/rsync-rounds.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Server } from '../commands/cluster/servers.ts';
import { FLOCK, type Program, pipe, run, SYNC, sh, start } from './shell.ts';

const EXACT = [
  ...'--archive --hard-links --acls --xattrs --numeric-ids --delete'.split(' '),
  // Times are compared with their nanoseconds.
  '--modify-window=-1',
];
const SILENCE_TIMEOUT_S = 600;
/** Prints the command for the other side as one line, and then connects rsync to the streams of the session. */
const REMOTE_SHELL = `sh -c 'shift; echo "$*" >&4; exec 5<&0 2>&- 9<&-; cat <&5 >&4 & exec cat <&3 4>&-' sh`;
/** The exit code of rsync if files were deleted while it ran. */
const VANISHED = 24;

export interface Route {
  readonly from: Server;
  readonly to: Server;
  readonly isSameServer: boolean;
  readonly source: string;
  readonly target: string;
  readonly isFile: boolean;
}

/** Starts the sender that the receiver asks for. The receiver chooses options, but not what is read. */
async function serve({ from, source, isFile }: Route, receiver: Program): Promise<Program | undefined> {
  let bytes = Buffer.alloc(0);
  while (!bytes.includes('\n')) {
    await Promise.race([once(receiver.output, 'readable'), receiver.ended]);
    const next = receiver.output.read();
    if (next === null && receiver.output.readableEnded) return undefined;
    bytes = Buffer.concat([bytes, next ?? Buffer.alloc(0)]);
  }
  const end = bytes.indexOf('\n');
  const options = /^rsync --server --sender ((?:-\S+ )+)\. source\/?$/.exec(
    bytes.subarray(0, end).toString(),
  )?.[1];
  if (options === undefined) throw new SkepError('INTERNAL', 'rsync has asked for an unknown command');
  // The receiver only accepts the name that it has asked for, and the real one may have wildcards.
  const sender = start(
    from,
    `read ${source}`,
    sh`folder=$(mktemp -d); cd "$folder"; trap 'rm -f source; rmdir "$PWD"' EXIT; ln -s ${source} source
rsync --server --sender ${options.trim().split(' ')} . ${isFile ? 'source' : 'source/'} || [ $? = ${VANISHED} ]`,
  );
  sender.input.write(bytes.subarray(end + 1));
  receiver.output.pipe(sender.input);
  sender.output.pipe(receiver.input);
  return sender;
}

/** `last` runs on the target, with the exit code of rsync in `$code`. Returns what rsync printed. */
async function rsync(route: Route, options: readonly string[], last: string): Promise<string> {
  const { to, isSameServer, isFile, target } = route;
  const slash = isFile ? '' : '/';
  const source = route.source + slash;
  const origin = isSameServer ? [source] : ['--blocking-io', '--rsh', REMOTE_SHELL, `docker:source${slash}`];
  const words = [
    ...options,
    ...(isFile ? ['--copy-links'] : []),
    `--timeout=${SILENCE_TIMEOUT_S}`,
    ...origin,
    target + slash,
  ];
  // The copy of a command that was killed may still run.
  const script = sh`exec 3<&0 4>&1 9<${target} >&2; ${FLOCK} 9; code=0; rsync ${words} || code=$?`;
  const receiver = start(to, `copy ${route.source}`, `${script}\n${last}`);
  let sender: Program | undefined;
  try {
    if (isSameServer) receiver.output.resume();
    else sender = await serve(route, receiver);
    const [printed] = await Promise.all([receiver.ended, sender?.ended]);
    return printed;
  } finally {
    receiver.kill();
    sender?.kill();
  }
}

const listOf = ({ target }: Route) => `${target}.skep-files`;

async function markChangedFiles(route: Route): Promise<void> {
  const { from, to, source, target, isFile, isSameServer } = route;
  const purpose = `compare ${source}`;
  if (isFile) return void (await run(to, purpose, sh`${FLOCK} ${target} ${MARK_STALE} ${target}`));
  const list = sh`sh -ec ${LIST_FILES} ${source}`;
  const mark = sh`{ exec 9<${target}; ${FLOCK} 9; sh -ec ${MARK_CHANGED_FILES} ${target} ${listOf(route)}; }`;
  if (isSameServer) await run(to, purpose, `${list} | ${mark}`);
  else await pipe(start(from, purpose, list), start(to, purpose, mark));
}

async function copyChanges(route: Route, last: string): Promise<void> {
  const { to, target, isFile } = route;
  // A single file keeps its inode, which has the lock. With these options, rsync empties it first.
  if (isFile) return void (await rsync(route, [...EXACT, '--sparse', '--inplace', '--whole-file'], last));
  const prepared = await run(to, `examine ${target}`, sh`sh -ec ${PREPARE_LARGE_FILES} ${target}`);
  for (const options of rsyncPasses(prepared)) await rsync(route, [...EXACT, ...options], last);
}

/** Copies files that are being written. After a sync, the next write to mapped memory changes the time of its file. */
export async function copyWhileRunning(route: Route): Promise<void> {
  const { from, source, target } = route;
  await markChangedFiles(route);
  await run(from, `read ${source}`, sh`${SYNC} --file-system ${source}`);
  await copyChanges(route, sh`${SYNC} --file-system ${target}; [ $code = 0 ] || [ $code = ${VANISHED} ]`);
}

export async function copyAtRest(route: Route): Promise<void> {
  await markChangedFiles(route);
  await copyChanges(route, sh`rm -f ${listOf(route)}; ${SYNC} --file-system ${route.target}; exit $code`);
}

/** Returns the names of files that differ, or of the last thousands. `content` ignores times and additional files. */
export async function differences(route: Route, of: 'everything' | 'content'): Promise<readonly string[]> {
  const options = of === 'everything' ? EXACT : ['--recursive', '--links', '--checksum'];
  const printed = await rsync(route, [...options, '--dry-run', '--out-format=differs %o %n'], 'exit $code');
  return [...printed.matchAll(/^differs \S+ (.*[^/\n])$/gm)].map(([, name = '']) => name);
}
