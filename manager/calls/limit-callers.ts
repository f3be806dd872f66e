// What the handlers of a node do for callers with grants: they check that the grants still hold, and end the calls of
// those who lose them.

import { isLimited, SWARM_OPERATOR } from '../../lib/access/rights.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { handlersOf, refusalOf } from '../../proto/gate.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Call, Handlers, Method, MethodTable } from '../../proto/method.ts';
import { endSource } from '../../proto/send-requests.ts';
import { requireCurrentRights } from '../access/core/callers.ts';
import type { Replica } from '../store/replica.ts';
import { mayAffect, type StoreView } from '../store/store.ts';
import { masked } from './limited-control.ts';

/** Tokens expire, and managers stop, without a change of the store. */
const CHECK_PERIOD_MS = 1_000;
const LEADER_CHECK_PERIOD_MS = 10_000;

export interface LimitDependencies {
  /** Returns undefined when this node is not a manager. */
  readonly replica: () => Pick<Replica, 'readBarrier' | 'store'> | undefined;
  readonly clock: Clock;
}

type AnyHandler = (input: unknown, call: Call) => unknown;

/** Returns the handlers for limited callers, from those for everybody. The others are refused. */
export type Limits<Table extends MethodTable> = (
  handlers: Handlers<Table>,
  view: () => StoreView,
) => Partial<Handlers<Table>>;

function replicaOf({ replica }: LimitDependencies) {
  const found = replica();
  if (found === undefined)
    throw new SkepError('UNAVAILABLE', 'this node is no longer a manager', { help: 'call another manager' });
  return found;
}

/** Returns a promise that rejects when the caller loses a right, and a function that ends the watch. */
function watchRights(dependencies: LimitDependencies, caller: Caller) {
  const { clock } = dependencies;
  let stop = (): void => undefined;
  const lost = new Promise<never>((_, reject) => {
    const check = (): void => {
      try {
        requireCurrentRights(replicaOf(dependencies).store.view(), caller, clock.nowMs());
      } catch (thrown) {
        reject(thrown);
      }
    };
    const unwatch = replicaOf(dependencies).store.watch((changes) => {
      if (mayAffect(changes, 'cluster')) check();
    });
    const stopChecking = runPeriodically(clock, CHECK_PERIOD_MS, async () => check());
    // A manager that is cut off would not hear of a removal.
    const stopAsking = runPeriodically(clock, LEADER_CHECK_PERIOD_MS, async () => {
      if (caller.account !== undefined) await dependencies.replica()?.readBarrier().catch(reject);
    });
    stop = () => {
      stopAsking();
      unwatch();
      stopChecking();
    };
  });
  lost.catch(() => undefined);
  return { lost, stop };
}

/** Unlike `Promise.race`, this keeps nothing for each message of a long stream. */
async function* untilLost(answers: AsyncIterable<unknown>, { lost, stop }: ReturnType<typeof watchRights>) {
  const iterator = answers[Symbol.asyncIterator]();
  let loss: { readonly reason: unknown } | undefined;
  let interrupt = (_: unknown): void => undefined;
  lost.catch((reason: unknown) => {
    loss = { reason };
    interrupt(reason);
  });
  try {
    for (;;) {
      if (loss !== undefined) throw loss.reason;
      const next = await new Promise<IteratorResult<unknown>>((resolve, reject) => {
        interrupt = reject;
        iterator.next().then(resolve, reject);
      });
      if (next.done === true) return;
      yield next.value;
    }
  } finally {
    stop();
    endSource(iterator);
  }
}

/**
 * Returns handlers that respect grants. Without `limits`, the handlers do that themselves on the newest state, as those
 * of the managers do, and only have to be ended.
 */
export function limitCallers<Table extends MethodTable>(
  dependencies: LimitDependencies,
  table: Table,
  handlers: Handlers<Table>,
  limits?: Limits<Table>,
): Handlers<Table> {
  const view = () => replicaOf(dependencies).store.view();
  const limited = limits?.(handlers, view);
  return handlersOf(table, (method: Method, name) => {
    const handlerFor = async ({ caller }: Call): Promise<AnyHandler> => {
      if (limited === undefined) return handlers[name] as AnyHandler;
      // A manager that is cut off may not have heard of a removal.
      if (caller.account !== undefined) await replicaOf(dependencies).readBarrier();
      if (caller.rights !== undefined) requireCurrentRights(view(), caller, dependencies.clock.nowMs());
      const handler = isLimited(caller) ? limited[name] : handlers[name];
      if (handler === undefined) throw refusalOf(caller, method, SWARM_OPERATOR);
      return handler as AnyHandler;
    };
    const stream = async function* (input: unknown, call: Call) {
      const answers = (await handlerFor(call))(input, call) as AsyncIterable<unknown>;
      yield* untilLost(answers, watchRights(dependencies, call.caller));
    };
    const single = async (input: unknown, call: Call) => {
      const answer = (await handlerFor(call))(input, call);
      // A change may take the right with which it was made.
      if (limited === undefined) return answer;
      const { lost, stop } = watchRights(dependencies, call.caller);
      return Promise.race([isLimited(call.caller) ? masked(call.caller, answer) : answer, lost]).finally(
        stop,
      );
    };
    const checked = method.kind === 'serverStream' || method.kind === 'bidi' ? stream : single;
    return (input, call) => {
      const isPlain = call.caller.rights === undefined && !isLimited(call.caller);
      return isPlain ? (handlers[name] as AnyHandler)(input, call) : checked(input, call);
    };
  });
}
