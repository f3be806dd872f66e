import type { BuildRecord, Change } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { StoreView } from '../store/store.ts';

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

export interface RuleContext {
  readonly nowMs: number;
  readonly newId: () => string;
  /** The name of the node that sent the request, if known. */
  readonly author?: string;
  /** True if the changes are checked against the rights of the caller. */
  readonly isLimited?: boolean;
  /** The git commit that the request deploys. */
  readonly commit?: string | undefined;
  /** Returns the build that the client made for the service with this name. */
  readonly buildOf?: (name: string) => BuildRecord | undefined;
  /** True for one of the services of a stack, which is checked after the last one. */
  readonly isInStack?: boolean;
  /** True for the return to an earlier version, also if it is rolled out like an update. */
  readonly isRollback?: boolean;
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
