import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type {
  ContainerRequest,
  ContainerState,
  Executor,
} from '../../../../agent/containers/executor/executor.ts';
import type { Image, ImageStore } from '../../../../agent/images/store/image-store.ts';
import type { SupplyRequest } from '../../../../agent/images/supply/core/supply-plan.ts';
import type { ImageSupply } from '../../../../agent/images/supply/image-supply.ts';
import { createWorker, type Worker } from '../../../../agent/swarm/worker/worker.ts';
import type { VolumeStore } from '../../../../agent/volumes/volume-store.ts';
import type { ImageProgress } from '../../../../lib/domain/image.ts';
import type { Task, TaskStatus } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';
import { DIGEST } from '../../../samples/image.ts';
import { sampleTask } from './sample-task.ts';

/** The image of the tasks. */
export const REFERENCE = `web:1@${DIGEST}`;
const TIMEOUT_MS = 60_000;

/** A request for an image, which the test answers. */
export interface ImageRequest {
  readonly request: SupplyRequest;
  readonly signal: AbortSignal;
  readonly reportProgress: (progress: ImageProgress) => void;
  readonly deliver: (got: Image) => void;
  readonly fail: (error: Error) => void;
}

/** Creates a node with real files, and simulated clock, images and containers. */
export function createNode(folder: string) {
  const waiting: ImageRequest[] = [];
  const reports: TaskStatus[] = [];
  const started: ContainerRequest[] = [];
  const heldImages: string[] = [];
  const signals: string[] = [];
  const images: Image[] = [];
  const { clock, timers, advance } = steppedClock(1_000_000);
  const find = (reference: string): Image => {
    const found = images.find(({ id, references }) => id === reference || references.includes(reference));
    if (found === undefined) throw new SkepError('NOT_FOUND', `No such image: ${reference}`);
    return found;
  };
  const supply: ImageSupply = {
    obtain: (request, { onProgress, signal }) =>
      new Promise((resolve, reject) => {
        signal.addEventListener('abort', () => reject(signal.reason));
        const deliver = (got: Image) => {
          images.push(got);
          resolve({ image: got, origin: 'registry' });
        };
        waiting.push({ request, signal, reportProgress: onProgress, deliver, fail: reject });
      }),
  };
  const containers = new Map<string, ContainerState>();
  const keeper = { answers: true };
  const answer = (): void => {
    if (!keeper.answers) throw new SkepError('UNAVAILABLE', 'the keeper does not answer');
  };
  /** Starts an agent, which finds only the containers in `found`. */
  const open = (found: readonly ContainerState[] = []): Promise<Worker> => {
    containers.clear();
    for (const state of found) containers.set(state.id, state);
    return createWorker({
      claims: { claim: async () => null },
      executor: {
        list: async () => {
          answer();
          return [...containers.values()];
        },
        onExit: () => () => undefined,
        start: async (request: ContainerRequest) => {
          const state = { id: request.id, pid: 7, startedAtMs: 0, exit: null };
          containers.set(request.id, state);
          started.push(request);
          answer();
          return state;
        },
        signal: async (id: string, signal: number) => void signals.push(`${id} ${signal}`),
        kill: async (id: string) => void signals.push(`${id} 9`),
        remove: async (id: string) => void containers.delete(id),
      } as Partial<Executor> as Executor,
      keeperInstance: 'keeper',
      stopsFolder: join(folder, 'stops'),
      images: {
        inspect: find,
        resolve: (reference: string) => ({ image: find(reference), layerFolders: ['/layer'] }),
      } as Partial<ImageStore> as ImageStore,
      supply,
      holdImage: (imageId) => {
        heldImages.push(imageId);
        return () => {
          if (heldImages.includes(imageId)) heldImages.splice(heldImages.indexOf(imageId), 1);
        };
      },
      volumes: {
        hold: async () => new Map(),
        adopt: () => undefined,
        releaseAndPrune: async () => undefined,
        dropOrphans: async () => undefined,
      } as Partial<VolumeStore> as VolumeStore,
      secrets: {
        lend: async (_task, use) => use([]),
        read: async (_task: Task, name: string) => `content of ${name}`,
        clear: async () => undefined,
        close: async () => undefined,
      },
      networkFor: () => ({ kind: 'host' }),
      facts: { hostname: 'n1', resolverAddress: '169.254.1.1', hostResolvConf: '' },
      folder,
      clock,
      log: () => undefined,
      report: (_taskId, status) => reports.push(status),
    });
  };
  return {
    folder,
    waiting,
    reports,
    started,
    heldImages,
    signals,
    keeper,
    timers,
    images,
    open,
    advance,
    messages: () => reports.map(({ message }) => message),
    last: () => reports.at(-1) ?? assert.fail('nothing was reported'),
  };
}

/** Waits until the condition is true. */
export async function until(holds: () => boolean): Promise<void> {
  const deadlineMs = Date.now() + TIMEOUT_MS;
  while (!holds() && Date.now() < deadlineMs) await pause(2);
  assert.ok(holds(), holds.toString());
}

/** Returns a task with the image {@link REFERENCE}. */
export function taskOf(changes: Partial<Task> = {}): Task {
  const task = sampleTask({ desiredState: 'RUNNING', ...changes });
  return { ...task, spec: { ...task.spec, container: { ...task.spec.container, image: REFERENCE } } };
}
