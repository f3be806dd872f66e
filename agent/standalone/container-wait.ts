import { SkepError } from '../../lib/errors.ts';
import { isRunningOrRestarting, type LocalRecord } from './local-context.ts';

const MAX_WAITERS = 1_024;

/** Resolves once `condition` holds. Rejects with CANCELLED, or RESOURCE_EXHAUSTED if too many clients are waiting. */
export function untilTrue(
  record: LocalRecord,
  condition: () => boolean,
  signal?: AbortSignal,
): Promise<void> {
  if (condition()) return Promise.resolve();
  const { name } = record.stored.spec;
  if (record.listeners.size >= MAX_WAITERS) {
    const message = `too many clients are waiting for container ${name}: the limit is ${MAX_WAITERS}`;
    return Promise.reject(new SkepError('RESOURCE_EXHAUSTED', message));
  }
  return new Promise((resolve, reject) => {
    const check = () => {
      if (!condition()) return;
      release();
      resolve();
    };
    const onAbort = () => {
      release();
      reject(new SkepError('CANCELLED', `the wait for container ${name} was cancelled`));
    };
    const release = () => {
      record.listeners.delete(check);
      signal?.removeEventListener('abort', onAbort);
    };
    record.listeners.add(check);
    if (signal?.aborted) onAbort();
    else signal?.addEventListener('abort', onAbort);
  });
}

/**
 * Returns a predicate for a wait condition. An exit after this call satisfies `not-running` and `next-exit`, even
 * if a restart follows. Throws INVALID_ARGUMENT for an unknown condition.
 */
export function waitCondition(record: LocalRecord, condition: string): () => boolean {
  const { exits } = record;
  const hasExited = () => record.isGone || record.exits > exits;
  switch (condition) {
    case '':
    case 'not-running':
      return () => hasExited() || !isRunningOrRestarting(record);
    case 'next-exit':
      return hasExited;
    case 'removed':
      return () => record.isGone;
    default:
      throw new SkepError('INVALID_ARGUMENT', `unknown wait condition "${condition}"`, {
        help: 'use not-running, next-exit or removed',
      });
  }
}
