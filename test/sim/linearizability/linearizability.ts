import type { Operation, SequentialModel } from './history.ts';

/** The call or return of an operation, in a linked list of those that are not ordered yet. */
interface Moment {
  readonly operation: number;
  /** The return that belongs to a call. Undefined for a return. */
  readonly match: Moment | undefined;
  previous: Moment | undefined;
  next: Moment | undefined;
}

/** `longest` is the maximum number of operations that could be ordered. */
export interface LinearizabilityResult {
  readonly isLinearizable: boolean;
  readonly longest: number;
}

/**
 * Returns whether some order of the operations explains all results, and agrees with the times of calls and returns. An
 * operation with an unknown result may take effect at any time after its call, or never. This is the search by Wing and
 * Gong ("Testing and verifying concurrent objects", 1993), which tries each operation that may be next, with the cache
 * by Lowe ("Testing for linearizability", 2017), which skips a set of operations that has already led to the same
 * state.
 */
export function checkLinearizable<State, Input, Output>(
  model: SequentialModel<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
): LinearizabilityResult {
  const head = listMoments(operations);
  const done = new Uint8Array(operations.length);
  const tried = new Set<string>();
  const stack: { readonly call: Moment; readonly state: State }[] = [];
  let state = model.initial;
  let missing = operations.filter(({ returned }) => returned !== undefined).length;
  let longest = 0;
  let at = head.next;

  while (missing > 0) {
    if (at === undefined || at.match === undefined) {
      // This is the end, or a return whose call is not ordered yet, so the last choice was wrong.
      const last = stack.pop();
      if (last === undefined) return { isLinearizable: false, longest };
      const { operation } = last.call;
      restore(last.call);
      done[operation] = 0;
      if (operations[operation]?.returned !== undefined) missing++;
      state = last.state;
      at = last.call.next;
      continue;
    }
    const { operation } = at;
    const { input, returned } = operations[operation] as Operation<Input, Output>;
    const after = model.step(state, input, returned?.output);
    if (after !== undefined) {
      done[operation] = 1;
      const key = `${Buffer.from(done).toString('latin1')} ${model.keyOf(after)}`;
      if (!tried.has(key)) {
        tried.add(key);
        stack.push({ call: at, state });
        longest = Math.max(longest, stack.length);
        state = after;
        if (returned !== undefined) missing--;
        remove(at);
        at = head.next;
        continue;
      }
      done[operation] = 0;
    }
    at = at.next;
  }
  return { isLinearizable: true, longest };
}

/** Returns the head of a list with all calls and returns, sorted by time. Unknown returns come last. */
function listMoments(operations: readonly Operation<unknown, unknown>[]): Moment {
  const moments: { readonly at: number; readonly isReturn: boolean; readonly moment: Moment }[] = [];
  for (const [operation, { calledAt, returned }] of operations.entries()) {
    const end: Moment = { operation, match: undefined, previous: undefined, next: undefined };
    const call: Moment = { operation, match: end, previous: undefined, next: undefined };
    moments.push({ at: calledAt, isReturn: false, moment: call });
    moments.push({ at: returned?.at ?? Number.POSITIVE_INFINITY, isReturn: true, moment: end });
  }
  // Operations overlap if one returns at the same time as the other is called.
  moments.sort((one, other) =>
    one.at < other.at ? -1 : one.at > other.at ? 1 : Number(one.isReturn) - Number(other.isReturn),
  );
  const head: Moment = { operation: -1, match: undefined, previous: undefined, next: undefined };
  let last = head;
  for (const { moment } of moments) {
    last.next = moment;
    moment.previous = last;
    last = moment;
  }
  return head;
}

/** Removes a call and its return from the list. */
function remove(call: Moment): void {
  unlink(call);
  if (call.match !== undefined) unlink(call.match);
}

/** Inserts a call and its return at their old positions. Must be called in reverse order of the removals. */
function restore(call: Moment): void {
  if (call.match !== undefined) link(call.match);
  link(call);
}

function unlink({ previous, next }: Moment): void {
  if (previous !== undefined) previous.next = next;
  if (next !== undefined) next.previous = previous;
}

function link(moment: Moment): void {
  if (moment.previous !== undefined) moment.previous.next = moment;
  if (moment.next !== undefined) moment.next.previous = moment;
}
