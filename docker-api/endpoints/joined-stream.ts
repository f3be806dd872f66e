import { scanForDetach } from '../../lib/containers/detach-keys.ts';
import type { StreamInput, StreamOutput, TerminalSize } from '../../proto/messages.ts';
import type { Call } from '../../proto/method.ts';
import { createOutbox, type StreamOutbox, streamInput } from '../../proto/stream-outbox.ts';
import { outputPart } from '../containers/log-frames.ts';

export interface JoinedStream {
  readonly header: Pick<StreamInput, 'attach' | 'exec'>;
  readonly open: (inputs: AsyncIterable<StreamInput>, call: Call) => AsyncIterable<StreamOutput>;
  readonly call: Call;
  readonly isTerminal: boolean;
  /** True if output is sent without the frame headers that distinguish stdout from stderr. Default: `isTerminal`. */
  readonly isPlain?: boolean;
  readonly stdin: boolean;
  readonly outputs: readonly string[];
  /** Empty = detaching is disabled. */
  readonly detachKeys: readonly number[];
  /** `pid` is the process ID of an exec, and 0 for an attach. */
  readonly onOpen?: (resize: (size: TerminalSize) => void, pid: number) => void;
  /** Called when the program has exited, not when only the stream ended. */
  readonly onExit?: (exitCode: number) => void;
}

/** Forwards the client's input until it ends; returns true if the client typed the detach keys. */
async function forwardInput(
  input: AsyncIterable<Uint8Array>,
  outbox: StreamOutbox,
  { stdin, isTerminal, detachKeys }: JoinedStream,
): Promise<boolean> {
  let matched = 0;
  for await (const data of input) {
    if (!stdin) continue;
    const scan = scanForDetach(isTerminal ? detachKeys : [], matched, data);
    matched = scan.matched;
    if (scan.passed.length > 0) await outbox.put(streamInput({ data: scan.passed }));
    if (scan.detached) return true;
  }
  if (stdin) await outbox.put(streamInput({ end: true }));
  return false;
}

/** Connects a client with a program, until the program exits or the client disconnects or detaches. */
export async function* joinStream(
  stream: JoinedStream,
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const { header, open, call, isTerminal, isPlain = isTerminal, outputs, onOpen, onExit } = stream;
  const outbox = createOutbox(streamInput(header));
  const detached = new AbortController();
  const signal = AbortSignal.any([call.signal, detached.signal]);
  try {
    for await (const message of open(outbox.messages(), { ...call, signal })) {
      if (message.open) {
        onOpen?.(outbox.resize, message.pid ?? 0);
        forwardInput(input, outbox, stream).then(
          (isDetached) => isDetached && detached.abort(),
          () => detached.abort(),
        );
      }
      if (message.data.length > 0 && outputs.includes(message.stream))
        yield outputPart(isPlain, message.stream, message.data);
      if (message.closed && message.exitCode !== undefined) onExit?.(message.exitCode);
    }
  } catch (thrown) {
    if (!detached.signal.aborted) throw thrown;
  } finally {
    outbox.close();
  }
}
