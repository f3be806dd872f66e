import { createSocket } from 'node:dgram';
import { readFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { describeError, ensureError, SkepError } from '../../../../lib/errors.ts';
import type { Clock, Log } from '../../../../lib/seams.ts';
import { nextPauseMs } from '../../../../lib/time/timing.ts';
import type { LogReceiver } from '../../../../lib/validation/log-driver.ts';
import { replaceFile } from '../../../../platform/files.ts';
import { createLineReader, type LineReader, type LogBatch, type LogReader } from '../line-reader.ts';
import { closeFiles, type LogFile, type LogRecord, openLogFiles } from '../log-files.ts';
import { type LogPosition, readBytes } from '../log-search.ts';
import {
  advanced,
  type Cursor,
  confirm,
  type FileSize,
  type ForwardState,
  formatMessages,
  hasUnsentLines,
  NOTHING_SENT,
  parseState,
  RETRIES,
  SEND_TIMEOUT_MS,
  type SentBatch,
  withExistingFiles,
} from './core/forward-plan.ts';

/** How often a fully sent log is checked, and progress is saved. */
const PERIOD_MS = 1_000;
/** A position in a log is identified by this many bytes before it, which include the time of a record. */
const MARK_BYTES = 48;

export interface LogSource {
  readonly containerId: string;
  readonly path: string;
  readonly receiver: LogReceiver;
  readonly tag: string;
  /** Returns false when the log is complete. */
  readonly isLive: () => boolean;
  /** How many runs of the container have ended. Each may have added lines. */
  readonly endedRuns: number;
}

export interface ForwarderDependencies {
  readonly hostname: string;
  readonly clock: Clock;
  readonly log: Log;
}

interface ForwarderRun extends ForwarderDependencies {
  readonly source: LogSource;
  state: ForwardState;
  savedText: string;
  savedAtMs: number;
  retryMs: number;
  isDown: boolean;
  /** The time at which a stopping forwarder gives up; null until `stop` is called. */
  stopAtMs: number | null;
  /** The log gets no more lines, whatever its source says. */
  isComplete: boolean;
  connection: ReceiverConnection | null;
  wake: () => void;
}

/** Resolves after the delay, or earlier when the forwarder is stopped. */
async function pause(run: ForwarderRun, delayMs: number): Promise<void> {
  if (run.stopAtMs !== null) return;
  return new Promise((resolve) => {
    const cancel = run.clock.schedule(delayMs, resolve);
    run.wake = () => {
      cancel();
      resolve();
    };
  });
}

async function save(run: ForwarderRun): Promise<void> {
  run.savedAtMs = run.clock.nowMs();
  const text = JSON.stringify(run.state);
  if (text === run.savedText) return;
  run.savedText = text;
  // The file is not synced, so after a power failure lines may be sent twice.
  await replaceFile(statePath(run.source.path), text, { durably: false }).catch((thrown: unknown) => {
    run.log('debug', 'Cannot save the progress of log forwarding.', { error: describeError(thrown) });
  });
}

async function sizesOf(files: readonly LogFile[]): Promise<readonly FileSize[]> {
  return Promise.all(files.map(async ({ key, handle }) => ({ key, size: (await handle.stat()).size })));
}

async function isAtMark(file: LogFile | undefined, { offset, mark }: Cursor): Promise<boolean> {
  if (file === undefined) return false;
  const bytes = await readBytes(file.handle, Math.max(0, offset - mark.length), offset);
  return bytes.toString('latin1') === mark;
}

/** Returns the position to continue from, and counts the bytes that rotation has removed meanwhile. */
async function findStart(run: ForwarderRun, files: readonly LogFile[]): Promise<LogPosition> {
  const { cursor } = run.state;
  const index = files.findIndex(({ key }) => key === cursor?.file);
  const isValid = cursor !== null && (await isAtMark(files[index], cursor));
  run.state = withExistingFiles(run.state, await sizesOf(files), isValid);
  return isValid ? { index, offset: cursor.offset } : { index: 0, offset: 0 };
}

function noticeRecord(run: ForwarderRun, text: string): LogRecord {
  const timestampMs = run.clock.nowMs();
  return { stream: 'stderr', timestampMs, time: new Date(timestampMs).toISOString(), text };
}

async function sendRecords(
  run: ForwarderRun,
  connection: ReceiverConnection,
  records: readonly LogRecord[],
): Promise<void> {
  if (records.length === 0) return;
  const { receiver, tag, containerId } = run.source;
  const origin = { hostname: run.hostname, tag, containerId };
  await connection.send(records.flatMap((record) => formatMessages(record, receiver, origin)));
}

/** Tells the receiver and the node's own log that lines are missing. */
async function reportLoss(run: ForwarderRun, connection: ReceiverConnection): Promise<void> {
  const { lostBytes } = run.state;
  const { containerId, receiver } = run.source;
  run.log('warn', 'Rotation removed lines of a log before they could be forwarded.', {
    containerId,
    receiver: receiverName(receiver),
    leastBytes: lostBytes,
  });
  const amount = lostBytes > 0 ? ` (at least ${lostBytes} bytes)` : '';
  const text = `skep: lines of this log were removed by rotation before they could be sent${amount}\n`;
  await sendRecords(run, connection, [noticeRecord(run, text)]);
  run.state = { ...run.state, lostBytes: 0 };
}

function cursorAfter(batch: LogBatch, reader: LogReader): Cursor {
  const mark = Buffer.from(batch.lastLine.subarray(-MARK_BYTES)).toString('latin1');
  return { ...reader.position(), mark };
}

async function noteSizes(run: ForwarderRun, reader: LogReader): Promise<void> {
  const current = await sizesOf(reader.files());
  const older = run.state.files.filter(({ key }) => !current.some((file) => file.key === key));
  run.state = { ...run.state, files: [...older, ...current] };
}

/**
 * Counts a batch as received once the connection has stayed open for a while after it. Saves the progress periodically,
 * and returns the unconfirmed batches.
 */
async function confirmReceived(
  run: ForwarderRun,
  reader: LogReader,
  sent: readonly SentBatch[],
): Promise<readonly SentBatch[]> {
  const nowMs = run.clock.nowMs();
  const { cursor, open: unconfirmed } = confirm(sent, nowMs);
  if (cursor !== null) {
    run.state = advanced(run.state, cursor);
    run.retryMs = 0;
    // An open connection is not enough: a receiver may accept it and then read nothing.
    run.isDown = false;
  }
  if (nowMs - run.savedAtMs >= PERIOD_MS) {
    await noteSizes(run, reader);
    await save(run);
  }
  return unconfirmed;
}

function isOverdue(run: ForwarderRun): boolean {
  return run.stopAtMs !== null && run.clock.nowMs() >= run.stopAtMs;
}

/** Sends the last lines of a complete log, which do not end with a line feed. */
async function sendUnfinished(
  run: ForwarderRun,
  reader: LineReader,
  connection: ReceiverConnection,
  sent: readonly SentBatch[],
): Promise<readonly SentBatch[]> {
  const rest = reader.end();
  const end = sent.at(-1)?.end ?? run.state.cursor;
  await sendRecords(run, connection, rest);
  return rest.length === 0 || end === null ? sent : [...sent, { end, sentAtMs: run.clock.nowMs() }];
}

/** Sends over one connection. Returns false if the time to stop has run out, and rejects when the connection is lost. */
async function sendAll(
  run: ForwarderRun,
  reader: LineReader,
  connection: ReceiverConnection,
): Promise<boolean> {
  let sent: readonly SentBatch[] = [];
  if (run.state.lostBytes > 0) await reportLoss(run, connection);
  while (!isOverdue(run)) {
    const failure = connection.failure();
    if (failure !== null) throw failure;
    sent = await confirmReceived(run, reader, sent);
    const live = !run.isComplete && run.source.isLive();
    const isLast = run.stopAtMs !== null;
    const batch = await reader.read();
    if (batch !== null) {
      await sendRecords(run, connection, batch.records);
      sent = [...sent, { end: cursorAfter(batch, reader), sentAtMs: run.clock.nowMs() }];
      continue;
    }
    const { grew, lost } = await reader.check();
    if (lost) {
      await sendRecords(run, connection, reader.end());
      await reportLoss(run, connection);
    }
    if (grew) continue;
    // While the container runs, the rest of an unfinished line may still come.
    if (!live) sent = await sendUnfinished(run, reader, connection, sent);
    if (isLast || (!live && sent.length === 0)) return true;
    await pause(run, PERIOD_MS);
  }
  return false;
}

function reportOutage(run: ForwarderRun, thrown: unknown): void {
  if (run.isDown) return;
  run.isDown = true;
  run.log('warn', 'Cannot forward a log; its lines are sent when the receiver is available again.', {
    containerId: run.source.containerId,
    receiver: receiverName(run.source.receiver),
    error: describeError(thrown),
  });
}

/** Connects to the receiver and sends the log. Returns true if all of it was sent. */
async function runConnection(run: ForwarderRun, files: readonly LogFile[]): Promise<boolean> {
  let reader: LineReader | null = null;
  try {
    const position = await findStart(run, files);
    run.connection = await connectReceiver(run.source.receiver, run.clock);
    reader = await createLineReader(run.source.path, files, position);
    return await sendAll(run, reader, run.connection);
  } catch (thrown) {
    if (run.stopAtMs === null) reportOutage(run, thrown);
    return false;
  } finally {
    run.connection?.close();
    run.connection = null;
    if (reader !== null && run.isComplete) await noteSizes(run, reader);
    await (reader === null ? closeFiles(files) : reader.close());
    await save(run);
  }
}

async function forward(run: ForwarderRun): Promise<void> {
  run.state = parseState(await readFile(statePath(run.source.path), 'utf8').catch(() => ''));
  for (let isLast = false; !isLast && !isOverdue(run);) {
    isLast = run.stopAtMs !== null;
    const live = run.source.isLive();
    const files = await openLogFiles(run.source.path);
    if (files.length === 0) {
      if (!live) return;
      await pause(run, PERIOD_MS);
      continue;
    }
    if (await runConnection(run, files)) return;
    run.retryMs = nextPauseMs(RETRIES, run.retryMs);
    await pause(run, run.retryMs);
  }
  if (run.isComplete && hasUnsentLines(run.state)) {
    run.log('warn', 'A log was removed before all of it could be forwarded.', {
      containerId: run.source.containerId,
      receiver: receiverName(run.source.receiver),
    });
  }
}

export type Forwarder = ReturnType<typeof startForwarder>;

/**
 * Sends a log to its receiver, each line at least once. After an outage, the forwarder resumes where it stopped and
 * reports lines that rotation has removed. It only reads files, so a slow receiver does not slow containers down.
 */
export function startForwarder(source: LogSource, dependencies: ForwarderDependencies) {
  const run: ForwarderRun = {
    ...dependencies,
    source,
    state: NOTHING_SENT,
    savedText: '',
    savedAtMs: 0,
    retryMs: 0,
    isDown: false,
    stopAtMs: null,
    isComplete: false,
    connection: null,
    wake: () => undefined,
  };
  const done = forward(run).catch((thrown: unknown) => {
    run.log('warn', 'Forwarding of a log has failed.', {
      containerId: source.containerId,
      error: describeError(thrown),
    });
  });
  return {
    /** Resolves when all of a complete log was sent, or after `stop`. */
    done,
    /** Sends the rest for at most `graceMs`, then stops. */
    stop: (graceMs: number, isComplete = false) => {
      run.isComplete = isComplete;
      run.stopAtMs = run.clock.nowMs() + graceMs;
      run.wake();
      const cancel = run.clock.schedule(graceMs, () => run.connection?.close());
      void done.then(cancel);
    },
  };
}

/** The file is beside the log, so that both are removed together. */
function statePath(logPath: string): string {
  return `${logPath}.sent`;
}

const CONNECT_TIMEOUT_MS = 10_000;

interface ReceiverConnection {
  /** Resolves when the kernel has the messages. Rejects with UNAVAILABLE after a failure or timeout. */
  send(messages: readonly string[]): Promise<void>;
  /** Returns why the connection has failed; null while it works. */
  failure(): SkepError | null;
  close(): void;
}

function unavailable(message: string, cause?: unknown): SkepError {
  return new SkepError('UNAVAILABLE', message, { cause });
}

/** Returns the receiver in the user's notation. */
function receiverName(receiver: LogReceiver): string {
  if (receiver.kind === 'tcp') return `tcp://${receiver.host}:${receiver.port}`;
  const { transport } = receiver;
  if (transport.kind === 'unix') return `unix://${transport.path}`;
  return `${transport.kind}://${transport.host}:${transport.port}`;
}

async function withTimeout<T>(
  clock: Clock,
  limitMs: number,
  problem: string,
  action: Promise<T>,
): Promise<T> {
  let cancel = (): void => undefined;
  const limit = new Promise<never>((_resolve, reject) => {
    cancel = clock.schedule(limitMs, () => reject(unavailable(`${problem} within ${limitMs} ms`)));
  });
  try {
    return await Promise.race([action, limit]);
  } finally {
    cancel();
  }
}

function streamTo(name: string, socket: Socket, clock: Clock): ReceiverConnection {
  let failure: SkepError | null = null;
  const lost = `the connection to ${name} was lost`;
  const fail = (message: string, cause?: unknown): void => {
    failure ??= unavailable(message, cause);
    socket.destroy();
  };
  socket.on('error', (error) => fail(lost, error));
  socket.on('close', () => fail(`${name} closed the connection`));
  // Receivers send nothing, but the end of a connection is noticed only by reading.
  socket.resume();
  socket.setKeepAlive(true, SEND_TIMEOUT_MS);
  return {
    send: async (messages) => {
      if (failure !== null) throw failure;
      const written = new Promise<void>((resolve, reject) => {
        socket.write(messages.map((message) => `${message}\n`).join(''), (error) => {
          if (error === undefined || error === null) resolve();
          else reject(unavailable(lost, error));
        });
      });
      await withTimeout(clock, SEND_TIMEOUT_MS, `${name} did not accept data`, written);
    },
    failure: () => failure,
    close: () => {
      failure ??= unavailable(`the connection to ${name} was closed`);
      socket.destroy();
    },
  };
}

async function openStream(name: string, socket: Socket, clock: Clock): Promise<ReceiverConnection> {
  const connected = new Promise<void>((resolve, reject) => {
    socket.once('connect', resolve);
    socket.once('error', (error) => reject(unavailable(`cannot reach ${name}`, error)));
  });
  try {
    await withTimeout(clock, CONNECT_TIMEOUT_MS, `${name} did not answer`, connected);
  } catch (thrown) {
    socket.on('error', () => undefined);
    socket.destroy();
    throw thrown;
  }
  socket.removeAllListeners('error');
  return streamTo(name, socket, clock);
}

async function openDatagrams(
  name: string,
  host: string,
  port: number,
  clock: Clock,
): Promise<ReceiverConnection> {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
  let failure: SkepError | null = null;
  let isClosed = false;
  // When no program listens at the port, the error arrives after the message was sent.
  socket.on('error', (error) => {
    failure ??= unavailable(`${name} refused a message`, error);
  });
  try {
    const connected = new Promise<void>((resolve, reject) => {
      socket.once('error', reject);
      socket.connect(port, host, () => resolve());
    });
    await withTimeout(clock, CONNECT_TIMEOUT_MS, `${name} could not be resolved`, connected);
  } catch (thrown) {
    socket.close();
    throw unavailable(`cannot reach ${name}`, ensureError(thrown));
  }
  const sendOne = (message: string): Promise<void> =>
    new Promise((resolve, reject) => {
      socket.send(message, (error) => {
        if (error === null) resolve();
        else reject(unavailable(`${name} refused a message`, error));
      });
    });
  return {
    send: async (messages) => {
      // One at a time, because a burst could overflow the receiver's buffer.
      for (const message of messages) {
        if (failure !== null) throw failure;
        await sendOne(message);
      }
    },
    failure: () => failure,
    close: () => {
      if (isClosed) return;
      isClosed = true;
      failure ??= unavailable(`the connection to ${name} was closed`);
      socket.close();
    },
  };
}

/** Rejects with UNAVAILABLE and the receiver's name after a failure or timeout. */
function connectReceiver(receiver: LogReceiver, clock: Clock): Promise<ReceiverConnection> {
  const name = receiverName(receiver);
  const transport = receiver.kind === 'tcp' ? receiver : receiver.transport;
  if (transport.kind === 'unix') return openStream(name, connect(transport.path), clock);
  if (transport.kind === 'udp') return openDatagrams(name, transport.host, transport.port, clock);
  return openStream(name, connect(transport.port, transport.host), clock);
}
