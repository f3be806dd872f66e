import type { ImageProgress } from '../../lib/domain/image.ts';
import type { Clock } from '../../lib/seams.ts';
import type { BuildMessage, BuildStepState } from '../../proto/messages.ts';

export interface ReportedStep {
  readonly number: number;
  /** `imageId` is the image with the files so far; empty = none. */
  cached(imageId: string): void;
  done(imageId: string): void;
  failed(): void;
  /** Resolves once the reader can accept more output. */
  output(stream: 'stdout' | 'stderr', data: Uint8Array): Promise<void>;
  progress(progress: ImageProgress): void;
  /** Says in the output what the step waits for, unless the returned function is called soon. */
  waits(awaited: string): () => void;
}

const SILENT_WAIT_MS = 1_000;

const EMPTY_MESSAGE: Omit<BuildMessage, 'totalSteps'> = { progress: [], warnings: [] };

/** Sends a message and resolves once the reader can accept more. Only step output awaits the result. */
export type Emit = (message: BuildMessage) => Promise<void>;

export type StepReporter = ReturnType<typeof createStepReporter>;

export function createStepReporter(emit: Emit, clock: Clock) {
  let lastNumber = 0;
  let totalSteps = 0;
  const openSteps = new Map<number, { readonly name: string; readonly startedAtMs: number }>();
  const send = (message: Partial<BuildMessage>) => emit({ ...EMPTY_MESSAGE, totalSteps, ...message });
  const end = (number: number, state: BuildStepState, imageId = ''): void => {
    const step = openSteps.get(number);
    if (step === undefined) return;
    openSteps.delete(number);
    const image = imageId === '' ? {} : { imageId };
    void send({ step: { number, ...step, state, endedAtMs: clock.nowMs(), ...image } });
  };
  return {
    /** Reports the start of a step and gives it the next number. */
    start(name: string): ReportedStep {
      lastNumber++;
      const number = lastNumber;
      const startedAtMs = clock.nowMs();
      openSteps.set(number, { name, startedAtMs });
      void send({ step: { number, name, state: 'started', startedAtMs, endedAtMs: 0 } });
      return {
        number,
        cached: (imageId) => end(number, 'cached', imageId),
        done: (imageId) => end(number, 'done', imageId),
        failed: () => end(number, 'failed'),
        output: async (stream, data) => send({ output: { step: number, stream, data } }),
        progress: (progress) => void send({ progress: [progress] }),
        waits: (awaited) =>
          clock.schedule(SILENT_WAIT_MS, () => {
            const data = Buffer.from(`waiting for ${awaited}\n`);
            if (openSteps.has(number)) void send({ output: { step: number, stream: 'stderr', data } });
          }),
      };
    },
    /** Adds steps to the known total. */
    expect(steps: number) {
      totalSteps += steps;
    },
    warn(warnings: readonly string[]) {
      if (warnings.length > 0) void send({ warnings });
    },
    cancelAll() {
      for (const number of [...openSteps.keys()]) end(number, 'canceled');
    },
  };
}
