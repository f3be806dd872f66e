// rsync between two servers. Its bytes pass through this machine, so the servers need no access to each other.

import { once } from 'node:events';
import { SkepError } from '../../lib/errors.ts';
import type { Server } from '../commands/cluster/servers.ts';
import { type Program, run, sh, start } from './shell.ts';

const EXACT = [
  ...'--archive --hard-links --acls --xattrs --numeric-ids --delete'.split(' '),
  // Times are compared with their nanoseconds, and only the changed blocks of a file are written.
  ...'--modify-window=-1 --sparse --inplace --no-whole-file'.split(' '),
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
  const script = sh`exec 3<&0 4>&1 9<${target} >&2; flock 9; code=0; rsync ${words} || code=$?`;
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

/**
 * Copies files that are being written. Those that changed lately are marked for the next copy, because they may change
 * again within one tick of the clock. The first sync makes later writes to mapped memory change the time too.
 */
export async function copyWhileRunning(route: Route): Promise<void> {
  const { from, source, target } = route;
  const since = Number(await run(from, `read ${source}`, sh`date +%s; sync --file-system ${source}`)) - 2;
  await rsync(
    route,
    EXACT,
    sh`find -H ${target} -type f -newermt @${since} -exec touch --date=@0 {} +
sync --file-system ${target}; [ $code = 0 ] || [ $code = ${VANISHED} ]`,
  );
}

export async function copyAtRest(route: Route): Promise<void> {
  await rsync(route, EXACT, sh`sync --file-system ${route.target}; exit $code`);
}

/** Returns the names of files that differ, or of the last thousands. `content` ignores times and additional files. */
export async function differences(route: Route, of: 'everything' | 'content'): Promise<readonly string[]> {
  const options = of === 'everything' ? EXACT : ['--recursive', '--links', '--checksum'];
  const printed = await rsync(route, [...options, '--dry-run', '--out-format=differs %o %n'], 'exit $code');
  return [...printed.matchAll(/^differs \S+ (.*[^/\n])$/gm)].map(([, name = '']) => name);
}
