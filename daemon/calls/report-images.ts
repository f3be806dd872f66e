// Managers pin the images of services by the names that the nodes report. So a call that changes a name only ends once
// they know it: the next command of a script may deploy that name through another node.

import type { Image } from '../../agent/images/store/image-store.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { pause } from '../../platform/system-clock.ts';
import { handlersOf } from '../../proto/gate.ts';
import type { Handlers, Method, MethodTable } from '../../proto/method.ts';

/** The images of a node can also be changed while the managers do not answer. */
export const REPORT_TIMEOUT_MS = 2_000;
/** Long enough for an election and a new session. */
export const NAMING_TIMEOUT_MS = 15_000;
const RETRY_MS = 250;

type NamedImage = Pick<Image, 'id' | 'references' | 'localReferences' | 'localNamedAtMs'>;

interface ReportDependencies {
  readonly images: () => readonly NamedImage[];
  /** Sends the node's images, and resolves with whether the managers have stored them. Does not reject. */
  readonly report: () => Promise<boolean>;
  readonly clock: Clock;
}

/**
 * Called before a change. Its result is called afterwards, and throws UNAVAILABLE if the managers may still know
 * another image by a name that was given meanwhile.
 */
export type ImageReporting = () => () => Promise<void>;

async function isReported({ report, clock }: ReportDependencies, isNaming: boolean): Promise<boolean> {
  const done = new AbortController();
  const attempts = async () => {
    while (!done.signal.aborted) {
      const isStored = await report();
      if (isStored || !isNaming) return isStored;
      await pause(clock, RETRY_MS, done.signal);
    }
    return false;
  };
  const timeoutMs = isNaming ? NAMING_TIMEOUT_MS : REPORT_TIMEOUT_MS;
  const result = await Promise.race([attempts(), pause(clock, timeoutMs, done.signal)]);
  done.abort();
  return result === true;
}

function namingsOf(images: readonly NamedImage[]) {
  return images.flatMap(({ id, localReferences, localNamedAtMs }) =>
    localReferences.map((name, at) => ({ id, name, key: `${id} ${name} ${localNamedAtMs[at]}` })),
  );
}

export function createImageReporting(dependencies: ReportDependencies): ImageReporting {
  /** The images before the first change that the managers have missed. */
  let lastKnown: readonly NamedImage[] | undefined;
  return () => {
    const before = dependencies.images();
    return async () => {
      const keys = new Set(namingsOf(before).map(({ key }) => key));
      const given = namingsOf(dependencies.images()).filter(({ key }) => !keys.has(key));
      if (await isReported(dependencies, given.length > 0)) {
        lastKnown = undefined;
        return;
      }
      lastKnown ??= before;
      const known = [...lastKnown, ...before];
      const moved = given.find(({ id, name }) =>
        known.some((old) => old.id !== id && old.references.includes(name)),
      );
      if (moved === undefined) return;
      throw new SkepError(
        'UNAVAILABLE',
        `${moved.name} names the new image on this node, but the managers do not answer, and a deploy could get the old one`,
        {
          help: 'containers of this node can use it; for a service, repeat the command when the managers answer, or use a new tag',
        },
      );
    };
  };
}

/** Returns the handlers, of which those in `naming` end after the node has reported its images. */
export function reportImagesAfter<Table extends MethodTable, Context>(
  reporting: ImageReporting,
  table: Table,
  handlers: Handlers<Table, Context>,
  naming: readonly (keyof Table)[],
): Handlers<Table, Context> {
  return handlersOf<Table, Context>(table, ({ kind }: Method, name) => {
    const handler = handlers[name] as (input: unknown, call: Context) => unknown;
    if (!naming.includes(name)) return handler;
    if (kind === 'serverStream' || kind === 'bidi') {
      return async function* (input, call) {
        const untilReported = reporting();
        yield* handler(input, call) as AsyncIterable<unknown>;
        await untilReported();
      };
    }
    return async (input, call) => {
      const untilReported = reporting();
      const response = await handler(input, call);
      await untilReported();
      return response;
    };
  });
}
