// The consensus thread: the core, the disk log and the connections to the other members.
import { randomBytes } from 'node:crypto';
import os from 'node:os';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { NANOSECONDS_PER_MS } from '../../../lib/text/units.ts';
import { releaseIdleMemory } from '../../../platform/idle-memory.ts';
import { createKeyRing } from '../keys/key-ring.ts';
import { createSnapshot } from '../snapshot-file.ts';
import { createConsensus } from './consensus.ts';
import { type Inbox, openInbox } from './inbox.ts';
import { openMemberData } from './member-data.ts';
import { createOutbox } from './outbox.ts';
import {
  type EventLoopDelay,
  type FromConsensus,
  type ThreadData,
  type ToConsensus,
  toPlainError,
} from './thread-messages.ts';
import { createTransport, type MemberTls, type Transport } from './transport-settings.ts';

/** The sampling interval for the event loop delay, which is also the largest error of the result. */
const RESOLUTION_MS = 25;

/**
 * Starts measuring this thread's event loop delay, and returns a function that reads the result. The measurement itself
 * runs no JavaScript.
 */
function measureEventLoopDelay(): () => EventLoopDelay {
  const histogram = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  histogram.enable();
  // The histogram records the time between two samples, so subtract the sampling interval to get the delay.
  const delayMs = (nanoseconds: number): number =>
    Math.max(0, Math.round((nanoseconds / NANOSECONDS_PER_MS - RESOLUTION_MS) * 100) / 100);
  return () => ({
    p50: delayMs(histogram.percentile(50)),
    p99: delayMs(histogram.percentile(99)),
    p999: delayMs(histogram.percentile(99.9)),
    max: delayMs(histogram.max),
  });
}

/**
 * A higher priority than that of the main thread and of containers, but lower than that of urgent work of the kernel.
 */
const NICENESS = -10;

/**
 * Raises the priority of the calling thread: heartbeats must not wait for a scheduling pass or a busy container. On
 * Linux a priority belongs to a thread, and 0 means the caller (setpriority(2), under "C library/kernel differences").
 */
function raisePriority(): void {
  try {
    os.setPriority(0, NICENESS);
  } catch {
    // Without the permission for this, heartbeats may be late when the machine is busy, but everything works.
  }
}

const START_ID_BYTES = 8;

assert(parentPort !== null, 'the consensus runs in its own thread');
const port = parentPort;
const post = (message: FromConsensus, transfer: readonly ArrayBuffer[] = []): void =>
  port.postMessage(message, [...transfer]);
const log: Log = (level, message, fields = {}) => post({ kind: 'log', level, message, fields });

async function start({ keys, ...plain }: ThreadData): Promise<void> {
  raisePriority();
  releaseIdleMemory();
  const { id, folder } = plain;
  const keyRing = createKeyRing(keys);
  const settings = { ...plain, key: keyRing };
  const transport = createTransport(settings.transport);
  const data = await openMemberData(settings, log);
  const outbox = createOutbox({
    id,
    transport,
    log,
    onUnreachable: (member) => consensus.reportUnreachable(member),
    onEnded: (member) => consensus.reportEnded(member),
  });
  const consensus = createConsensus({
    settings,
    data,
    outbox,
    log,
    startId: randomBytes(START_ID_BYTES).toString('hex'),
    random: Math.random,
    eventLoopDelay: measureEventLoopDelay(),
    post,
    onFailure: (thrown) => {
      clearInterval(ticking);
      inbox?.close();
      outbox.close();
      post({ kind: 'failed', error: toPlainError(thrown) });
    },
  });
  let inbox: Inbox | undefined;
  let ticking: NodeJS.Timeout | undefined;
  const stop = async (requestId: number): Promise<void> => {
    clearInterval(ticking);
    inbox?.close();
    outbox.close();
    await consensus.stop();
    await data.diskLog.close();
    post({ kind: 'answer', requestId });
    port.close();
  };
  port.on('message', (message: ToConsensus) => {
    if (message.kind !== 'request') consensus.handle(message);
    else if (message.request.kind === 'close') void stop(message.requestId);
    else if (message.request.kind === 'renew') renew(transport, message.requestId, message.request.tls);
    else consensus.handle(message);
  });
  await consensus.restored();
  inbox = await openInbox({
    id,
    transport,
    commonNameOf: consensus.commonNameOf,
    onMessages: consensus.receive,
    openSnapshot: (head) => createSnapshot(folder, keyRing, head),
    onSnapshot: consensus.receiveSnapshot,
    log,
  });
  ticking = setInterval(consensus.tick, settings.tickMs);
  post({ kind: 'started', port: inbox.port });
}

function renew(transport: Transport, requestId: number, tls: MemberTls): void {
  try {
    transport.renew(tls);
    post({ kind: 'answer', requestId });
  } catch (thrown) {
    post({ kind: 'answer', requestId, error: toPlainError(thrown) });
  }
}

start(workerData as ThreadData).catch((thrown: unknown) => {
  post({ kind: 'failed', error: toPlainError(thrown) });
  port.close();
});
