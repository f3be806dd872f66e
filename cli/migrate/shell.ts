// Programs on servers whose input and output are bytes, and which may run for hours.

import { PassThrough, type Readable, type Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { SkepError } from '../../lib/errors.ts';
import { formatCommand } from '../../lib/text/shell-script.ts';
import type { Server } from '../commands/cluster/servers.ts';
import { MARK, pipeAfterMark } from '../remote/relay.ts';

const MAX_MESSAGE_CHARACTERS = 200_000;

/** Longer than rsync waits for a command that was killed. */
export const FLOCK = ['timeout', '--verbose', '15m', 'flock'];
export const SYNC = ['timeout', '--verbose', '15m', 'sync'];

export interface Program {
  readonly input: Writable;
  readonly output: Readable;
  /** Resolves to the end of its standard error, and rejects if it fails. */
  readonly ended: Promise<string>;
  kill(): void;
}

/** Returns a script in which each value is one word. */
export function sh(
  parts: TemplateStringsArray,
  ...values: readonly (string | number | readonly string[])[]
): string {
  return String.raw(parts, ...values.map((value) => formatCommand([value].flat().map(String))));
}

/** `purpose` completes "cannot …". The script must not contain secrets. */
export function start(server: Server, purpose: string, script: string): Program {
  const child = server.start(`set -e; export LC_ALL=C; echo ${MARK}${script}`);
  const output = new PassThrough();
  pipeAfterMark(child.stdout, output);
  let messages = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    messages = (messages + text).slice(-MAX_MESSAGE_CHARACTERS);
  });
  const ended = new Promise<string>((resolve, reject) => {
    child.once('error', reject).once('close', (code) => {
      if (code === 0) return resolve(messages);
      const reason = messages.trim().split(/\r?\n/).slice(-3).join('; ') || 'the connection has ended';
      reject(new SkepError('INTERNAL', `cannot ${purpose} on ${server.name}: ${reason}`));
    });
  });
  ended.catch(() => undefined);
  // A program may end before it has read its input. Its exit code tells whether that is a failure.
  child.stdin.on('error', () => undefined);
  const kill = () => {
    child.kill();
    // The ssh that shares the connection has the other ends of these.
    for (const stream of [child.stdin, child.stdout, child.stderr]) stream.destroy();
  };
  return { input: child.stdin, output, ended, kill };
}

export async function read(server: Server, purpose: string, script: string, input = ''): Promise<Buffer> {
  const program = start(server, purpose, script);
  program.input.end(input);
  const [output] = await Promise.all([buffer(program.output), program.ended]);
  return output;
}

export async function run(...call: Parameters<typeof read>): Promise<string> {
  return (await read(...call)).toString().trim();
}

/** Gives the output of one program to another, and returns what that prints. */
export async function pipe(sender: Program, receiver: Program): Promise<string> {
  sender.output.pipe(receiver.input);
  const [printed] = await Promise.all([buffer(receiver.output), sender.ended, receiver.ended]).finally(
    sender.kill,
  );
  return printed.toString().trim();
}

/** Runs a script that prints one line for the path in `$path`, and returns the words for each path that has some. */
export async function askPaths(
  server: Server,
  paths: Iterable<string>,
  script: string,
): Promise<readonly (readonly [path: string, words: readonly string[]])[]> {
  const list = [...new Set(paths)];
  const loop = sh`xargs -0 sh -c ${`for path; do echo "$(${script})"; done`} sh`;
  const lines = (await read(server, 'examine folders', loop, list.join('\0'))).toString().split('\n');
  return list.flatMap((path, index) => (lines[index] ? [[path, lines[index].split(' ')] as const] : []));
}
