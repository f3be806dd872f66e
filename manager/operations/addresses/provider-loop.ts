import type { SwarmAddress } from '../../../lib/domain/objects.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import { pauseAfterMs, type RetryPauses } from '../../../lib/time/timing.ts';
import { addressNamed, storeAddress } from '../../rules/addresses/address-rules.ts';
import { addressesOf } from '../../rules/addresses/candidates.ts';
import type { StoreView } from '../../store/store.ts';
import { type RunnerOptions, startRunner, whileWanted } from '../runner.ts';
import { afterCall, nextRequest } from './core/provider-steps.ts';
import type { RunProvider } from './run-provider.ts';

/** A call of a former leader may take effect late, so the provider is asked again and again. */
const STATUS_PERIOD_MS = 30_000;
const MOVE_INTERVAL_MS = 5_000;
const RETRIES: RetryPauses = { firstMs: MOVE_INTERVAL_MS, longestMs: STATUS_PERIOD_MS };
const MAX_REQUESTED_PAUSE_MS = 5 * MINUTE_MS;

/** When the provider of an address is called next. */
interface Pace {
  /** `dueAtMs` only applies to this choice. */
  readonly generation: number;
  readonly dueAtMs: number;
  readonly notBeforeMs: number;
  readonly failures: number;
  /** The latest time that the others were counted from. If the clock goes back before it, they mean nothing. */
  readonly readAtMs: number;
}

const AT_ONCE: Pace = { generation: 0, dueAtMs: 0, notBeforeMs: 0, failures: 0, readAtMs: 0 };

/** Keeps what the providers do equal to the choices in the store, until the returned function is called. */
export function startProviderLoop(
  options: RunnerOptions & { readonly runProvider: RunProvider },
): () => void {
  const { store, clock, log, runProvider } = options;
  const paces = new Map<string, Pace>();

  async function call(address: SwarmAddress, signal: AbortSignal): Promise<void> {
    const { name } = address.spec;
    const startedAtMs = clock.nowMs();
    const request = nextRequest(store.view(), address, startedAtMs);
    const { operation } = request;
    const notBeforeMs = startedAtMs + (operation === 'assign' ? MOVE_INTERVAL_MS : 0);
    const before = paces.get(name) ?? AT_ONCE;
    paces.set(name, { ...before, notBeforeMs, readAtMs: startedAtMs });
    const answer = await runProvider(request, signal);
    signal.throwIfAborted();
    const nowMs = clock.nowMs();
    let next = address;
    await store.update((view) => {
      const current = addressNamed(view, name);
      if (current?.generation !== address.generation) return [];
      next = afterCall(view, current, { operation, answer }, nowMs);
      return storeAddress(view, next);
    });
    const hasFailed =
      answer.kind === 'failed' || (operation === 'assign' && next.movingSinceMs !== undefined);
    const failure = hasFailed ? next.failure : undefined;
    const failures = failure === undefined ? 0 : before.failures + 1;
    if (failure !== undefined && failure.reason !== address.failure?.reason)
      log('warn', 'The provider of an address has failed.', {
        address: name,
        operation,
        error: failure.reason,
      });
    const requestedMs = answer.kind === 'failed' ? (answer.retryAfterMs ?? 0) : 0;
    paces.set(name, {
      generation: (failure === undefined ? address : next).generation,
      dueAtMs: nowMs + (failure === undefined ? STATUS_PERIOD_MS : pauseAfterMs(RETRIES, failures)),
      notBeforeMs: Math.max(notBeforeMs, nowMs + Math.min(requestedMs, MAX_REQUESTED_PAUSE_MS)),
      failures,
      readAtMs: Math.max(startedAtMs, nowMs),
    });
  }

  return startRunner(options, {
    failure: 'Cannot store the state of an address.',
    kinds: ['cluster'],
    periodMs: STATUS_PERIOD_MS,
    retryMs: MOVE_INTERVAL_MS,
    *pending(view, nowMs) {
      for (const [name, { readAtMs }] of paces) {
        if (nowMs < readAtMs || addressNamed(view, name) === undefined) paces.delete(name);
      }
      for (const address of addressesOf(view).filter(({ spec }) => spec.way !== 'lan')) {
        const { name } = address.spec;
        const { generation, dueAtMs, notBeforeMs } = paces.get(name) ?? AT_ONCE;
        const isCurrent = (later: StoreView) => addressNamed(later, name)?.generation === address.generation;
        yield {
          id: name,
          dueAtMs: Math.max(notBeforeMs, generation === address.generation ? dueAtMs : 0),
          fields: { address: name },
          run: (signal) => whileWanted(store, isCurrent, signal, (wanted) => call(address, wanted)),
        };
      }
    },
  }).close;
}
