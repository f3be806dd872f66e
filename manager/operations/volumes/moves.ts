import type { Volume } from '../../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError, toSkepError } from '../../../lib/errors.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { OfferedVolume } from '../../../proto/messages.ts';
import { volumeMovesMethods } from '../../../proto/services.ts';
import { addressOf } from '../../images/locate-image.ts';
import { storeResult } from '../../store/store-result.ts';
import { askNode, callNode, type NodeCallOptions } from '../call-node.ts';
import { type Job, startRunner } from '../runner.ts';
import {
  beginSwitch,
  endMove,
  type MoveStep,
  nextMoveStep,
  nodeProblem,
  volumesOfMove,
} from './core/move-step.ts';

/** A volume in use is copied repeatedly until a copy takes less than this. Then its tasks stop for the last copy. */
const SHORT_COPY_MS = 1_000;
const MAX_ROUNDS = 6;
/** The number of attempts when the connection to a node is lost. */
const MAX_ATTEMPTS = 3;
const RETRY_MS = 1_000;
const CLEAN_UP_TIMEOUT_MS = 30_000;

export interface CopyProgress {
  readonly copiedBytes: number;
  readonly totalBytes: number;
}

interface Move extends NodeCallOptions {
  readonly id: string;
  readonly signal: AbortSignal;
  readonly progress: Map<string, CopyProgress>;
  /** The identities of the complete copies, by the name of the volume. */
  readonly identities: Map<string, string | undefined>;
}

/** Runs the volume moves that the store lists. */
export function startMoves(options: NodeCallOptions) {
  const progress = new Map<string, CopyProgress>();
  const { close } = startRunner(options, {
    failure: 'This manager stopped moving a volume.',
    kinds: ['volume'],
    retryMs: RETRY_MS,
    pending: ({ volumes }) =>
      [...volumes.values()].flatMap(({ id: volume, move, mirror }): readonly Job[] => {
        if (move === undefined || mirror !== undefined) return [];
        const { id } = move;
        return [
          {
            id,
            fields: { volume },
            run: (signal) => runMove({ ...options, id, signal, progress, identities: new Map() }),
          },
        ];
      }),
  });
  return { progressOf: (name: string): CopyProgress | undefined => progress.get(name), close };
}

async function nextChange({ store, clock, signal }: Move, untilMs: number): Promise<void> {
  const changed = new AbortController();
  const unwatch = store.watch(() => changed.abort());
  const either = AbortSignal.any([signal, changed.signal]);
  await pause(clock, Math.max(0, untilMs - clock.nowMs()), either);
  unwatch();
}

async function runMove(move: Move): Promise<void> {
  const { store, clock, id, signal, log, identities } = move;
  const names = volumesOfMove(store.view(), id).map(({ spec }) => spec.name);
  while (!signal.aborted) {
    const volumes = volumesOfMove(store.view(), id);
    if (volumes.length === 0) return;
    const step = await takeStep(move, volumes).catch((thrown: unknown): MoveStep => {
      if (signal.aborted) throw thrown;
      return { kind: 'fail', problem: toSkepError(thrown).message };
    });
    if (step.kind === 'wait') await nextChange(move, step.untilMs);
    else if (step.kind === 'copy') await storeResult(move, (view) => beginSwitch(view, id, clock.nowMs()));
    else {
      let problem = step.kind === 'fail' ? step.problem : undefined;
      await storeResult(move, (view) => {
        // The new node may have failed while the write had to wait.
        const toNodeId = volumesOfMove(view, id)[0]?.move?.toNodeId;
        if (toNodeId !== undefined) problem ??= nodeProblem(view, toNodeId);
        return endMove(view, id, clock.nowMs(), problem === undefined ? { identities } : { problem });
      });
      log(problem === undefined ? 'info' : 'warn', 'The move of volumes has ended.', {
        volumes: names.join(', '),
        problem,
      });
      for (const volume of volumes) await cleanUp(move, volume, problem === undefined);
    }
  }
}

/** Decides the next step of a move and makes the copies that it needs. The caller records the step in the store. */
async function takeStep(move: Move, volumes: readonly Volume[]): Promise<MoveStep> {
  const step = nextMoveStep(move.store.view(), volumes, move.clock.nowMs());
  if (step.kind === 'copy') for (const volume of volumes) await copyInUse(move, volume);
  if (step.kind === 'finish') for (const volume of volumes) await copy(move, volume, true);
  return step;
}

/** Copies a volume while it is in use. Each round copies the new changes, until a round is short. */
async function copyInUse(move: Move, volume: Volume): Promise<void> {
  for (let round = 0; round < MAX_ROUNDS; round++) {
    const beganAtMs = move.clock.nowMs();
    await copy(move, volume, false);
    if (round > 0 && move.clock.nowMs() - beganAtMs < SHORT_COPY_MS) return;
  }
}

async function copy(move: Move, volume: Volume, isFinal: boolean): Promise<void> {
  for (let attempt = 1; ;) {
    try {
      return await copyOnce(move, volume, isFinal);
    } catch (thrown) {
      const isLost = hasCode(thrown, 'UNAVAILABLE') && !move.signal.aborted;
      if (!isLost || attempt >= MAX_ATTEMPTS) throw thrown;
      const view = move.store.view();
      const step = nextMoveStep(view, volumesOfMove(view, move.id), move.clock.nowMs());
      if (step.kind === 'fail') throw new SkepError('UNAVAILABLE', step.problem, { cause: thrown });
      // A disconnected node soon returns or is down.
      const ends = [volume.nodeId, volume.move?.toNodeId ?? ''];
      if (!ends.some((id) => view.nodes.get(id)?.status.state === 'disconnected')) attempt += 1;
      await pause(move.clock, RETRY_MS, move.signal);
    }
  }
}

function identityOf({ identity }: Volume): { readonly identity?: string } {
  return identity === undefined ? {} : { identity };
}

async function copyOnce(move: Move, volume: Volume, isFinal: boolean): Promise<void> {
  const { store, tunnels, progress } = move;
  const { name } = volume.spec;
  const toNodeId = volume.move?.toNodeId ?? '';
  const from = store.view().nodes.get(volume.nodeId);
  const fromAddress = from === undefined ? undefined : addressOf(store.view(), from);
  if (fromAddress === undefined) {
    throw new SkepError('UNAVAILABLE', `the node with volume ${name} is not reachable at the moment`);
  }
  const abort = new AbortController();
  const signal = AbortSignal.any([move.signal, abort.signal]);
  const node = (nodeId: string) => ({ tunnels, nodeId, signal });
  let connectionError: SkepError | undefined;
  const onConnectionLost = (cause?: unknown): void => {
    connectionError ??= new SkepError('UNAVAILABLE', 'the connection to the old node was lost', { cause });
    abort.abort();
  };
  try {
    const request = { name, moveId: move.id, toNodeId, exclusive: isFinal, ...identityOf(volume) };
    const offers = callNode(node(volume.nodeId), volumeMovesMethods.offerVolume, request);
    const first = await offers.next();
    const offer: OfferedVolume | undefined = first.done === true ? undefined : first.value;
    // The old node keeps this stream open during the copy, so its end means that the connection was lost.
    offers.next().then(() => onConnectionLost(), onConnectionLost);
    const receiveRequest = { name, moveId: move.id, fromNodeId: volume.nodeId, fromAddress, final: isFinal };
    const copying = callNode(node(toNodeId), volumeMovesMethods.receiveVolume, {
      ...receiveRequest,
      ...(offer === undefined ? {} : { offer }),
    });
    let isComplete = false;
    for await (const { copiedBytes, done, identity } of copying) {
      isComplete = done;
      if (isFinal && done) move.identities.set(name, identity);
      if (!isFinal) progress.set(name, { copiedBytes, totalBytes: offer?.usedBytes ?? 0 });
    }
    if (!isComplete) throw new SkepError('UNAVAILABLE', 'the new node ended the copy before it was complete');
  } catch (thrown) {
    throw connectionError ?? thrown;
  } finally {
    progress.delete(name);
    abort.abort();
  }
}

/** Renames the old volume after a successful move, or removes the unfinished copy after a failure. */
async function cleanUp(move: Move, volume: Volume, isMoved: boolean): Promise<void> {
  const { tunnels, clock, log, id: moveId } = move;
  const nodeId = isMoved ? volume.nodeId : (volume.move?.toNodeId ?? '');
  const method = isMoved ? volumeMovesMethods.retireVolume : volumeMovesMethods.dropVolume;
  const abort = new AbortController();
  const cancel = clock.schedule(CLEAN_UP_TIMEOUT_MS, () => abort.abort());
  try {
    await askNode({ tunnels, nodeId, signal: abort.signal }, method, {
      name: volume.spec.name,
      moveId,
      ...identityOf(volume),
    });
  } catch (thrown) {
    const error = describeError(thrown);
    log('warn', 'Cannot clean up a volume after its move.', {
      volume: volume.spec.name,
      nodeId,
      error,
    });
  } finally {
    cancel();
  }
}
