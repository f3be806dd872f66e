// Managers pin the images of services by the names that the nodes report. So a call that changes a name only ends once
// they know it: the next command of a script may deploy that name through another node.

import type { Clock } from '../../lib/seams.ts';
import { pause } from '../../platform/system-clock.ts';
import { handlersOf } from '../../proto/gate.ts';
import type { Handlers, Method, MethodTable } from '../../proto/method.ts';

/** The images of a node can also be changed while the managers do not answer. */
export const REPORT_TIMEOUT_MS = 2_000;

export interface ReportDependencies {
  /** Resolves once the node's images have been sent to the managers. Does not reject. */
  readonly described: () => Promise<void>;
  readonly clock: Clock;
}

export async function untilReported({ described, clock }: ReportDependencies): Promise<void> {
  const done = new AbortController();
  await Promise.race([described(), pause(clock, REPORT_TIMEOUT_MS, done.signal)]);
  done.abort();
}

/** Returns the handlers, of which those in `naming` end after the node has reported its images. */
export function reportImagesAfter<Table extends MethodTable, Context>(
  dependencies: ReportDependencies,
  table: Table,
  handlers: Handlers<Table, Context>,
  naming: readonly (keyof Table)[],
): Handlers<Table, Context> {
  return handlersOf<Table, Context>(table, ({ kind }: Method, name) => {
    const handler = handlers[name] as (input: unknown, call: Context) => unknown;
    if (!naming.includes(name)) return handler;
    if (kind === 'serverStream' || kind === 'bidi') {
      return async function* (input, call) {
        yield* handler(input, call) as AsyncIterable<unknown>;
        await untilReported(dependencies);
      };
    }
    return async (input, call) => {
      const response = await handler(input, call);
      await untilReported(dependencies);
      return response;
    };
  });
}
