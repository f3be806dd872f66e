import { setTimeout } from 'node:timers/promises';
import { scanForDetach } from '../../../lib/containers/detach-keys.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { StreamInput, StreamOutput } from '../../../proto/messages.ts';
import type { CallSettings } from '../../../proto/rpc.ts';
import { createOutbox, type StreamOutbox, streamInput } from '../../../proto/stream-outbox.ts';
import type { Terminal } from '../../context.ts';

/** Signals that are forwarded to a container without a TTY. All other signals act on the CLI itself. */
const PROXIED_SIGNALS: readonly NodeJS.Signals[] = [
  'SIGHUP',
  'SIGINT',
  'SIGQUIT',
  'SIGTERM',
  'SIGUSR1',
  'SIGUSR2',
  'SIGALRM',
];
/** Signals that end the CLI when they are not forwarded. */
const EXIT_SIGNALS: readonly NodeJS.Signals[] = ['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM'];

/** The maximum number of queued signals; more are dropped, as in the kernel. */
const MAX_WAITING_SIGNALS = 64;
/** The delay before detaching, so that input typed just before the detach keys is still sent. */
const DETACH_DELAY_MS = 50;

export interface StreamRequest {
  readonly call: (inputs: AsyncIterable<StreamInput>, settings: CallSettings) => AsyncIterable<StreamOutput>;
  /** The first message, without the terminal size. */
  readonly header: Pick<StreamInput, 'attach' | 'exec'>;
  readonly tty: boolean;
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  /** Empty = detaching is disabled. */
  readonly detachKeys: readonly number[];
  /** Forwards a signal; absent = signals end the command. */
  readonly forward?: (name: NodeJS.Signals) => Promise<void>;
  /** True to make an already running program redraw its screen. */
  readonly redraw?: boolean;
}

export type StreamEnd =
  | { readonly kind: 'exited'; readonly exitCode: number }
  /** The stream was closed and the container is still running. */
  | { readonly kind: 'closed' }
  | { readonly kind: 'detached' }
  | { readonly kind: 'interrupted'; readonly signal: NodeJS.Signals };

/** Throws when `-it` is used without a terminal. The message is Docker's, because scripts match it. */
export function checkInputDevice(terminal: Terminal, stdin: boolean, tty: boolean): void {
  if (stdin && tty && !terminal.inputIsTerminal) {
    throw new SkepError('FAILED_PRECONDITION', 'the input device is not a TTY', {
      help: 'omit -t, or run this command in a terminal',
    });
  }
}

function firstMessage(terminal: Terminal, request: StreamRequest): StreamInput {
  const size = request.tty ? terminal.size() : undefined;
  const { attach, exec } = request.header;
  // Programs redraw only when the size changes. To force a redraw, send one extra row first and the real size later.
  const extraRows = request.redraw === true ? 1 : 0;
  const sized = size === undefined ? {} : { size: { ...size, rows: size.rows + extraRows } };
  return streamInput({
    ...(attach === undefined ? {} : { attach: { ...attach, ...sized } }),
    ...(exec === undefined ? {} : { exec: { ...exec, ...sized } }),
  });
}

/** Sends the input until it ends or the detach keys are typed. */
async function pumpInput(
  terminal: Terminal,
  request: StreamRequest,
  outbox: StreamOutbox,
  onDetach: () => void,
): Promise<void> {
  const keys = request.tty ? request.detachKeys : [];
  let matched = 0;
  for await (const typed of terminal.readInput()) {
    const scan = scanForDetach(keys, matched, typed);
    matched = scan.matched;
    if (scan.passed.length > 0) await outbox.put(streamInput({ data: scan.passed }));
    if (scan.detached) {
      await setTimeout(DETACH_DELAY_MS);
      return onDetach();
    }
  }
  await outbox.put(streamInput({ end: true }));
}

/** Handles signals while a stream is open: forwards them in order, or ends the command. */
function listenForSignals(
  terminal: Terminal,
  request: StreamRequest,
  opened: Promise<void>,
  onEnd: (name: NodeJS.Signals) => void,
): () => void {
  const { forward } = request;
  if (forward === undefined) return terminal.onSignals(EXIT_SIGNALS, onEnd);
  let isOpen = false;
  let earlySignals = 0;
  let waiting = 0;
  let previous = opened.then(() => {
    isOpen = true;
  });
  return terminal.onSignals(PROXIED_SIGNALS, (name) => {
    if (!isOpen) earlySignals++;
    // Before the container has started, a second signal ends the command.
    if (!isOpen && earlySignals > 1 && EXIT_SIGNALS.includes(name)) return onEnd(name);
    if (waiting >= MAX_WAITING_SIGNALS) return;
    waiting++;
    previous = previous.then(async () => {
      await forward(name);
      waiting--;
    });
  });
}

function watchSize(terminal: Terminal, request: StreamRequest, outbox: StreamOutbox): () => void {
  if (!request.tty) return () => undefined;
  const sendSize = () => {
    const size = terminal.size();
    if (size !== undefined) outbox.resize(size);
  };
  if (request.redraw === true) sendSize();
  return terminal.onResize(sendSize);
}

/**
 * Connects the standard streams to a container until either side ends. Output is written only as fast as it is read,
 * which slows down the container. The terminal is in raw mode only while the stream is open, and is always restored.
 * Rejects with the daemon's error.
 */
export async function runStream(terminal: Terminal, request: StreamRequest): Promise<StreamEnd> {
  const abort = new AbortController();
  const outbox = createOutbox(firstMessage(terminal, request));
  let localEnd: StreamEnd | undefined;
  let resolveOpened: () => void = () => undefined;
  const cleanups: (() => void)[] = [];
  const endWith = (end: StreamEnd) => {
    localEnd = end;
    abort.abort();
  };
  const onOpen = () => {
    resolveOpened();
    // `unshift` makes leaving raw mode the first cleanup, so that any later output is shown normally.
    if (request.stdin && request.tty) cleanups.unshift(terminal.enterRawMode());
    cleanups.push(watchSize(terminal, request, outbox));
    if (!request.stdin) return;
    cleanups.push(terminal.releaseInput);
    // An error on the input counts as its end; the container continues.
    pumpInput(terminal, request, outbox, () => endWith({ kind: 'detached' })).catch(() =>
      outbox.put(streamInput({ end: true })),
    );
  };
  const opened = new Promise<void>((resolve) => {
    resolveOpened = resolve;
  });
  cleanups.push(
    listenForSignals(terminal, request, opened, (signal) => endWith({ kind: 'interrupted', signal })),
  );
  try {
    for await (const message of request.call(outbox.messages(), { signal: abort.signal })) {
      if (message.open) onOpen();
      if (message.data.length > 0) {
        if (message.stream === 'stderr' && request.stderr) await terminal.writeErrorBytes(message.data);
        if (message.stream !== 'stderr' && request.stdout) await terminal.writeBytes(message.data);
      }
      if (localEnd !== undefined) return localEnd;
      if (!message.closed) continue;
      const { exitCode } = message;
      return exitCode === undefined ? { kind: 'closed' } : { kind: 'exited', exitCode };
    }
    return localEnd ?? { kind: 'closed' };
  } catch (thrown) {
    if (localEnd === undefined) throw thrown;
    return localEnd;
  } finally {
    outbox.close();
    for (const cleanup of cleanups) cleanup();
  }
}
