import type { Change } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Store, StoreView } from '../store/store.ts';

/** The result of a request: the changes to store and the response. A refusal throws instead. */
export interface Outcome<T> {
  readonly changes: readonly Change[];
  readonly result: T;
}

/** The logic of a request: computes the outcome from the newest state, without side effects. */
export type Rule<T> = (view: StoreView) => Outcome<T>;

/** A long-running rule, which allows other work between its steps. */
export type Steps<T> = Generator<void, T, void>;

/** The result of the steps, valid until the state changes. */
export interface SteppedOutcome<T> extends Outcome<T> {
  isCurrent(view: StoreView): boolean;
}

/** Runs up to `stepCount` steps. Returns the result, or undefined if more steps remain. */
function takeSteps<T>(steps: Steps<T>, stepCount: number): T | undefined {
  for (let taken = 0; taken < stepCount; taken++) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
  return undefined;
}

export interface RuleContext {
  readonly nowMs: number;
  readonly newId: () => string;
  /** The name of the node that sent the request, if known. */
  readonly author?: string;
}

/** Runs `decide` for the object `name`. An error gets `name` as its subject, unless it already has a subject. */
export function decideAbout<Result>(name: string, decide: () => Result): Result {
  try {
    return decide();
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    const { code, message, help, subject = name } = thrown;
    throw new SkepError(code, message, { help, subject, cause: thrown.cause });
  }
}

/** The number of steps per event loop turn. A step, such as one service of a stack, takes up to a millisecond. */
const STEPS_IN_TURN = 20;
/** After this many tries on a state that keeps changing, all steps run in a single turn. */
const MAX_TRIES = 3;

/** Runs the rule on the newest state and waits until its changes are stored. */
export async function commit<T>(store: Store, rule: Rule<T>): Promise<T> {
  let outcome: Outcome<T> | undefined;
  await store.update((view) => {
    outcome = rule(view);
    return outcome.changes;
  });
  if (outcome === undefined) throw new SkepError('INTERNAL', 'the store did not execute the request');
  return outcome.result;
}

/** Like {@link commit}, but allows other work between the steps. Starts again if the state has changed. */
export async function commitInSteps<T>(
  store: Store,
  rule: (view: StoreView) => Steps<SteppedOutcome<T>>,
  defer: (callback: () => void) => void,
): Promise<T> {
  for (let tries = 1; ; tries++) {
    const stepCount = tries < MAX_TRIES ? STEPS_IN_TURN : Number.POSITIVE_INFINITY;
    const started = await commit(store, (view) => {
      const steps = rule(view);
      const outcome = takeSteps(steps, stepCount);
      return { changes: outcome?.changes ?? [], result: { steps, outcome } };
    });
    if (started.outcome !== undefined) return started.outcome.result;
    const outcome = await takeInTurns(started.steps, defer);
    const isStored = await commit(store, (view) => {
      const isCurrent = outcome.isCurrent(view);
      return { changes: isCurrent ? outcome.changes : [], result: isCurrent };
    });
    if (isStored) return outcome.result;
  }
}

/** Runs all steps, a few in each turn of the event loop. */
export async function takeInTurns<T>(steps: Steps<T>, defer: (callback: () => void) => void): Promise<T> {
  for (;;) {
    await new Promise<void>((resolve) => defer(resolve));
    const outcome = takeSteps(steps, STEPS_IN_TURN);
    if (outcome !== undefined) return outcome;
  }
}
