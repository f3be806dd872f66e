import { type ChildProcess, spawn } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { request } from 'node:https';
import type { Duplex, Readable, Writable } from 'node:stream';
import type { PeerCertificate } from 'node:tls';
import {
  LIST_FILES,
  MARK_CHANGED_FILES,
  MARK_STALE,
  PREPARE_LARGE_FILES,
  rsyncPasses,
} from '../../lib/backups/rsync-rounds.ts';
import { ensureError, SkepError } from '../../lib/errors.ts';
import { isInstalled, runProgram, runUntilExit } from '../../platform/run-program.ts';
import type { TransferTls } from '../images/transfer/transfer-server.ts';

/**
 * What a node can ask for, and the program that sends it. A tar into an empty folder is fastest for many small files.
 * The list tells which files have changed.
 */
const SENDERS = { everything: 'tar', changes: 'rsync', list: 'find' } as const;

export type CopyKind = keyof typeof SENDERS;

/** A connection without traffic for this long is closed. The limit is high, because comparing files can be slow. */
const IDLE_TIMEOUT_MS = 10 * 60_000;
const CONNECT_TIMEOUT_MS = 10_000;
const SYNC_TIMEOUT_MS = 5 * 60_000;
/** Preserves owners, modes, times, hard links, extended attributes and ACLs. */
const TAR_OPTIONS = ['--format=posix', '--xattrs', '--xattrs-include=*', '--acls', '--numeric-owner'];
/** With the default of 10 KB, the daemon that passes the data on wakes up for each record. */
const TAR_RECORDS = '--record-size=256K';
const RSYNC_OPTIONS = [
  ...'--archive --hard-links --acls --xattrs --numeric-ids --one-file-system'.split(' '),
  // Modification times are compared with their nanoseconds.
  ...'--modify-window=-1 --delete --blocking-io'.split(' '),
];
/** Connects rsync to file descriptor 3 instead of a remote shell. The command must end when the other side does. */
const REMOTE_SHELL = "sh -c 'exec 4<&0; cat <&4 >&3 & exec cat <&3' sh";

/** Throws FAILED_PRECONDITION unless this node has the programs that send and receive volumes. */
export async function requireCopyPrograms(nodeName: string): Promise<void> {
  const missing: string[] = [];
  for (const program of ['rsync', 'tar']) if (!(await isInstalled(program))) missing.push(program);
  if (missing.length === 0) return;
  // The advice is part of the message, because the status of a move stores only that.
  throw new SkepError(
    'FAILED_PRECONDITION',
    `volumes are copied with rsync and tar: install ${missing.join(' and ')} on ${nodeName}`,
  );
}

/** Syncs to disk. Afterwards, the next write to a memory-mapped file updates its modification time. */
export async function syncVolume(folder: string): Promise<void> {
  await runProgram('sync', ['--file-system', folder], { timeoutMs: SYNC_TIMEOUT_MS });
}

interface ProgramResult {
  readonly code: number | null;
  readonly stderr: string;
}

/** Resolves when a program has ended and closed its outputs. */
function endOf(child: ChildProcess, program: string): Promise<ProgramResult> {
  let stderr = '';
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(0, 4_096);
  });
  return new Promise((resolve, reject) => {
    child.once('error', (cause) => {
      const help = `install the package ${program} on both nodes`;
      reject(new SkepError('FAILED_PRECONDITION', `cannot start ${program}`, { help, cause }));
    });
    child.once('close', (code) => resolve({ code, stderr }));
  });
}

function failure({ code, stderr }: ProgramResult, program: string): SkepError {
  const isFull = stderr.includes('No space left on device');
  const reason = stderr.trim().split('\n')[0] || `${program} ended with exit code ${code}`;
  return isFull
    ? new SkepError('RESOURCE_EXHAUSTED', 'the disk of the new node is full', {
        help: 'free disk space on that node',
      })
    : new SkepError('UNAVAILABLE', `the copy was interrupted: ${reason}`);
}

/** Sends a volume to another node over a connection, which is closed at the end. */
export async function sendVolume(folder: string, kind: CopyKind, socket: Duplex): Promise<void> {
  let child: ChildProcess | undefined;
  const stop = (): void => {
    child?.kill('SIGKILL');
  };
  socket.once('close', stop).on('error', stop);
  try {
    if (kind === 'everything') {
      const args = ['--create', '--file=-', TAR_RECORDS, ...TAR_OPTIONS, '--sparse', '--one-file-system'];
      child = spawn('tar', [...args, '--directory', folder, '.'], { stdio: ['ignore', 'pipe', 'pipe'] });
    } else if (kind === 'list') {
      child = spawn('sh', ['-ec', LIST_FILES, folder, '-xdev'], { stdio: ['ignore', 'pipe', 'pipe'] });
    } else {
      const settings = [
        'use chroot = yes',
        'read only = yes',
        'uid = root',
        'gid = root',
        'numeric ids = yes',
      ];
      const lines = ['log file = /dev/null', '[volume]', ...settings, `path = ${folder}`];
      // The shell passes the configuration through a pipe, so no file is left when the daemon is killed.
      const script = 'exec rsync --server --daemon --config=/dev/fd/3 . 3<<END\n$0\nEND';
      child = spawn('sh', ['-c', script, lines.join('\n')], { stdio: ['pipe', 'pipe', 'pipe'] });
      child.stdin?.on('error', () => undefined);
      if (child.stdin !== null) socket.pipe(child.stdin);
    }
    child.stdout?.pipe(socket);
    await endOf(child, SENDERS[kind]);
  } finally {
    socket.end();
  }
}

export interface VolumeSource {
  readonly nodeId: string;
  /** host:port of the node's transfers. */
  readonly address: string;
  readonly clusterId: string;
  readonly tls: TransferTls;
}

/** Opens a connection on which the other node sends a volume. */
function openCopy(source: VolumeSource, path: string, signal: AbortSignal): Promise<Duplex> {
  const { nodeId, address, clusterId, tls } = source;
  const split = address.lastIndexOf(':');
  return new Promise((resolve, reject) => {
    const httpRequest = request({
      host: address.slice(0, split).replace(/^\[(.*)\]$/, '$1'),
      port: Number(address.slice(split + 1)),
      path,
      headers: { connection: 'Upgrade', upgrade: 'skep-volume' },
      agent: false,
      ca: tls.rootCertificatePem,
      cert: tls.certificatePem,
      key: tls.keyPem,
      minVersion: 'TLSv1.3',
      servername: 'skep-node',
      checkServerIdentity: (_name: string, { subject }: PeerCertificate) =>
        subject.O === clusterId && subject.CN === nodeId
          ? undefined
          : new Error(`${address} belongs to a different node`),
      timeout: CONNECT_TIMEOUT_MS,
      signal,
    });
    const fail = (cause: unknown): void => {
      const reason = ensureError(cause).message;
      reject(
        new SkepError('UNAVAILABLE', `the node with the volume cannot be reached: ${reason}`, { cause }),
      );
    };
    httpRequest.once('timeout', () => httpRequest.destroy(new Error('it does not answer')));
    httpRequest.once('error', fail);
    httpRequest.once('response', (answer) => {
      answer.resume();
      fail(new Error(`it refused to send the volume (status ${answer.statusCode})`));
    });
    httpRequest.once('upgrade', (_answer, socket, head) => {
      if (head.length > 0) socket.unshift(head);
      socket.setTimeout(IDLE_TIMEOUT_MS, () => socket.destroy());
      signal.addEventListener('abort', () => socket.destroy(), { once: true });
      resolve(socket);
    });
    httpRequest.end();
  });
}

export interface VolumeCopy {
  readonly source: VolumeSource;
  /** The path on the other node, without the kind. */
  readonly path: string;
  readonly folder: string;
  readonly signal: AbortSignal;
  /** Gets the number of received bytes from time to time. */
  readonly onBytes: (count: number) => void;
}

async function receive(
  copy: VolumeCopy,
  kind: CopyKind,
  child: ChildProcess,
  input: Writable,
  output?: Readable,
) {
  const { source, path, signal, onBytes } = copy;
  const ended = endOf(child, SENDERS[kind]);
  // A program that did not start has no process ID. Its error must be handled before anything else is awaited.
  if (child.pid === undefined) return ended;
  // The processes that rsync has started only end with their connection, and a socket that is destroyed ends no pipe.
  const hangUp = (): void => {
    input.end();
    output?.unpipe().resume();
  };
  for (const stream of [input, output]) stream?.on('error', () => undefined);
  const stop = (): void => {
    child.kill('SIGKILL');
    hangUp();
  };
  signal.addEventListener('abort', stop, { once: true });
  let socket: Duplex | undefined;
  try {
    socket = await openCopy(source, `${path}&kind=${kind}`, signal);
    socket.on('error', stop).on('data', (piece: Uint8Array) => onBytes(piece.byteLength));
    socket.once('close', hangUp).pipe(input);
    output?.pipe(socket);
    return await ended;
  } catch (thrown) {
    stop();
    await ended.catch(() => undefined);
    throw thrown;
  } finally {
    signal.removeEventListener('abort', stop);
    socket?.destroy();
  }
}

/** Fills an empty folder. Files that change meanwhile are copied again later, so their warnings do not matter. */
export async function copyEverything(copy: VolumeCopy): Promise<void> {
  const input = ['--file=-', TAR_RECORDS, '--read-full-records'];
  const args = ['--extract', ...input, ...TAR_OPTIONS, '--preserve-permissions', '--same-owner'];
  const child = spawn('tar', [...args, '--directory', copy.folder], { stdio: ['pipe', 'ignore', 'pipe'] });
  const end = await receive(copy, 'everything', child, child.stdin);
  if (end.code !== 0) throw failure(end, 'tar');
}

async function passesInto(folder: string) {
  return rsyncPasses(
    await runProgram('sh', ['-ec', PREPARE_LARGE_FILES, folder], { timeoutMs: SYNC_TIMEOUT_MS }),
  );
}

/** Copies what differs, and returns a line of rsync for each difference. With `isDryRun`, nothing is copied. */
export async function copyChanges(copy: VolumeCopy, isDryRun = false): Promise<readonly string[]> {
  if (isDryRun) return runRsync(copy, ['--dry-run']);
  const lines: string[] = [];
  for (const options of await passesInto(copy.folder)) lines.push(...(await runRsync(copy, options)));
  return lines;
}

async function runRsync(copy: VolumeCopy, options: readonly string[]): Promise<readonly string[]> {
  copy.signal.throwIfAborted();
  const args = [...RSYNC_OPTIONS, ...options, '--itemize-changes', '--rsh', REMOTE_SHELL];
  const child = spawn('rsync', [...args, 'node::volume/', `${copy.folder}/`], {
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
  });
  let listed = '';
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    listed = (listed + text).slice(0, 64_000);
  });
  const connection = child.stdio[3] as Duplex;
  const end = await receive(copy, 'changes', child, connection, connection);
  // Files that vanished during a copy do not count as a failure (exit code 24).
  if (end.code !== 0 && end.code !== 24) throw failure(end, 'rsync');
  return listed.split('\n').filter((line) => line !== '');
}

/** Marks the copied files whose source is not as it was at the last call, so that the next round copies them again. */
export async function markChangedFiles(copy: VolumeCopy): Promise<void> {
  const child = spawn('sh', ['-ec', MARK_CHANGED_FILES, copy.folder, listOf(copy.folder)], {
    stdio: ['pipe', 'ignore', 'pipe'],
  });
  const end = await receive(copy, 'list', child, child.stdin);
  if (end.code !== 0) throw failure(end, 'sh');
}

function listOf(folder: string): string {
  return `${folder}.copied`;
}

/** Removes what {@link markChangedFiles} has stored beside a folder. */
export async function forgetCopiedFiles(folder: string): Promise<void> {
  await rm(listOf(folder), { force: true });
}

/**
 * Marks copied files that changed at or after `sinceMs`, so that the next comparison copies them again: they may have
 * changed after they were read, without a new modification time.
 */
export async function markRecentFilesStale(folder: string, sinceMs: number): Promise<void> {
  const since = `@${Math.floor(sinceMs / 1_000) - 1}`;
  const args = [folder, '-type', 'f', '-newermt', since, '-exec', ...MARK_STALE, '{}', '+'];
  await runProgram('find', args, { timeoutMs: SYNC_TIMEOUT_MS });
}

/** Makes a folder of this node equal to another one. It waits for a copy that a killed daemon has left running. */
export async function copyLocally(from: string, to: string): Promise<void> {
  const mark = 'sh -ec "$0" "$1" -xdev | sh -ec "$2" "$3" "$4"';
  await runProgram('flock', [to, 'sh', '-c', mark, LIST_FILES, from, MARK_CHANGED_FILES, to, listOf(to)], {});
  for (const options of await passesInto(to)) {
    const end = await runUntilExit('flock', [
      to,
      'rsync',
      ...RSYNC_OPTIONS,
      ...options,
      `${from}/`,
      `${to}/`,
    ]);
    if (end.stderr.includes('No space left on device'))
      throw new SkepError('RESOURCE_EXHAUSTED', 'there is no room for all files of the volume');
    if (end.code !== 0 && end.code !== 24) throw failure(end, 'rsync');
  }
}
