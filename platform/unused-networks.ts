import type { Network } from '../lib/domain/objects.ts';
import { SkepError } from '../lib/errors.ts';

/** Errors for a network that is in use or was removed meanwhile. */
const EXPECTED_ERRORS: ReadonlySet<string> = new Set(['FAILED_PRECONDITION', 'NOT_FOUND']);

/** Tries to remove each network and returns the names of those removed. The managers refuse networks in use. */
export async function removeUnused(
  candidates: readonly Network[],
  remove: (reference: string) => Promise<unknown>,
): Promise<readonly string[]> {
  const removed: string[] = [];
  for (const { id, spec } of candidates) {
    try {
      await remove(id);
      removed.push(spec.name);
    } catch (thrown) {
      if (!(thrown instanceof SkepError && EXPECTED_ERRORS.has(thrown.code))) throw thrown;
    }
  }
  return removed;
}
