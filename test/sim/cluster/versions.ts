import type { ServiceSpec, TaskSpec } from '../../../lib/domain/objects.ts';
import { createListeners } from '../../../lib/listeners.ts';

export const TAG = 'app:latest';
export const MIGRATE = 'migrate';
/** The first argument of a program that ends by itself. The second one is its duration in ms. */
export const WORK = 'work';
export const MIGRATION_MS = 1_500;
const CRASH_MS = 400;

/**
 * `crashes`: its tasks end soon after their start. `unmigratable`: its command before the deploy fails. `errs`: it
 * answers every request with 500.
 */
export type Flaw = 'none' | 'crashes' | 'unmigratable' | 'errs';

/** Versions are numbers, and each belongs to one service. The number is the digest of the image. */
export function digestOf(version: number): string {
  return `sha256:${String(version).padStart(64, '0')}`;
}

/** Returns NaN for the images that the nodes have from the start. */
export function versionOf({ container }: TaskSpec): number {
  return Number(container.image.split('sha256:')[1]);
}

export function withVersion(spec: ServiceSpec, version: number): ServiceSpec {
  const container = { ...spec.task.container, image: `${TAG}@${digestOf(version)}` };
  return { ...spec, task: { ...spec.task, container } };
}

export function isMigration({ container }: TaskSpec): boolean {
  return container.args[0] === MIGRATE;
}

export type Versions = ReturnType<typeof createVersions>;

/** The programs in the registry. */
export function createVersions() {
  const flaws: Flaw[] = [];
  const flawOf = (task: TaskSpec): Flaw => flaws[versionOf(task)] ?? 'none';
  return {
    /** Returns the number of a new version. */
    add: (flaw: Flaw): number => flaws.push(flaw) - 1,
    flawOf,
    /** Called with a version that a user explicitly asks for. */
    orders: createListeners<[number]>(),
    /** Returns how a program ends; undefined if it runs until it is stopped. */
    endOf(task: TaskSpec): { readonly afterMs: number; readonly exitCode: number } | undefined {
      if (isMigration(task))
        return { afterMs: MIGRATION_MS, exitCode: flawOf(task) === 'unmigratable' ? 1 : 0 };
      if (flawOf(task) === 'crashes') return { afterMs: CRASH_MS, exitCode: 1 };
      const [program, durationMs] = task.container.args;
      return program === WORK ? { afterMs: Number(durationMs), exitCode: 0 } : undefined;
    },
  };
}
