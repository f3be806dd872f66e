import { SkepError } from '../../../lib/errors.ts';
import type { TunnelBroker } from '../../../manager/tunnel/tunnel-broker.ts';
import type { TunnelFrame, TunnelOpening } from '../../../proto/messages.ts';
import { BLANK_FRAME } from '../../../proto/tunnel-frames.ts';

/** Sends frames when a test requests it. */
export interface Sender {
  send(frame: Partial<TunnelFrame>): void;
  /** Ends the frames without a last one. */
  breakOff(): void;
  /** Returns how many frames were read. */
  readCount(): number;
  readonly frames: AsyncIterable<TunnelFrame>;
}

export function createSender(): Sender {
  const queue: TunnelFrame[] = [];
  let readCount = 0;
  let isBroken = false;
  let wake = (): void => undefined;
  const next = async (): Promise<IteratorResult<TunnelFrame>> => {
    readCount++;
    for (;;) {
      const frame = queue.shift();
      if (frame !== undefined) return { done: false, value: frame };
      if (isBroken) throw new SkepError('CANCELLED', 'the call was cancelled');
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  };
  return {
    send(frame) {
      queue.push({ ...BLANK_FRAME, ...frame });
      wake();
    },
    breakOff() {
      isBroken = true;
      wake();
    },
    readCount: () => readCount,
    frames: { [Symbol.asyncIterator]: () => ({ next }) },
  };
}

/** One end of a tunnel, with its sent and received frames. */
export interface End {
  readonly sender: Sender;
  readonly received: TunnelFrame[];
  /** Returns how the stream ended, or undefined while it is open. */
  outcome(): { readonly failure: SkepError | undefined } | undefined;
  /** Disconnects the end. */
  vanish(): void;
}

type Stream = (frames: AsyncIterable<TunnelFrame>, signal: AbortSignal) => AsyncIterable<TunnelFrame>;

/** The number of event loop turns that a reader needs for each frame. With null, it stops after the first one. */
export type Pace = number | null;

function startEnd(stream: Stream, pace: Pace): End {
  const sender = createSender();
  const abort = new AbortController();
  const received: TunnelFrame[] = [];
  let outcome: { readonly failure: SkepError | undefined } | undefined;
  const read = async (): Promise<void> => {
    for await (const frame of stream(sender.frames, abort.signal)) {
      received.push(frame);
      if (pace === null) {
        await new Promise<void>((resolve) => abort.signal.addEventListener('abort', () => resolve()));
      }
      for (let turn = 0; turn < (pace ?? 0); turn++) await new Promise((resolve) => setImmediate(resolve));
    }
  };
  read().then(
    () => {
      outcome = { failure: undefined };
    },
    (failure: SkepError) => {
      outcome = { failure };
    },
  );
  return {
    sender,
    received,
    outcome: () => outcome,
    vanish() {
      abort.abort();
      sender.breakOff();
    },
  };
}

/** Opens a tunnel to a node as a caller. */
export function openEnd(broker: TunnelBroker, nodeId: string, pace: Pace = 0): End {
  const end = startEnd((frames, signal) => broker.open(frames, signal), pace);
  end.sender.send({ target: { nodeId, method: '/a/Method' } });
  return end;
}

/** Accepts a tunnel as a node. */
export function serveEnd(broker: TunnelBroker, nodeId: string, id: string, pace: Pace = 0): End {
  const end = startEnd((frames, signal) => broker.serve(frames, { nodeId, signal }), pace);
  end.sender.send({ id });
  return end;
}

export interface ListeningNode {
  readonly nodeId: string;
  readonly openings: TunnelOpening[];
  outcome(): { readonly failure: SkepError | undefined } | undefined;
  vanish(): void;
}

/** Connects a node that waits for tunnels. */
export function listenAs(broker: TunnelBroker, nodeId: string): ListeningNode {
  const abort = new AbortController();
  const openings: TunnelOpening[] = [];
  let outcome: { readonly failure: SkepError | undefined } | undefined;
  const read = async (): Promise<void> => {
    for await (const opening of broker.listen({ nodeId, signal: abort.signal })) openings.push(opening);
  };
  read().then(
    () => {
      outcome = { failure: undefined };
    },
    (failure: SkepError) => {
      outcome = { failure };
    },
  );
  return { nodeId, openings, outcome: () => outcome, vanish: () => abort.abort() };
}
