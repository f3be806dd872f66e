// Managers pin the images of services by the names that the nodes report. So a call that changes a name only ends once
// they know it: the next command of a script may deploy that name through another node. If they do not answer, the
// call fails for the name of a service's image. For other names, a deploy through this node waits instead.

import type { Image } from '../../agent/images/store/image-store.ts';
import type { NodeImage } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { formatReference, parseReferenceOrNull } from '../../lib/images/image-reference.ts';
import type { Clock } from '../../lib/seams.ts';
import { pause } from '../../platform/system-clock.ts';
import { handlersOf } from '../../proto/gate.ts';
import type { Handlers, Method, MethodTable } from '../../proto/method.ts';

/** The images of a node can also be changed while the managers do not answer. */
export const REPORT_TIMEOUT_MS = 2_000;
/** Long enough for an election and a new session. */
export const NAMING_TIMEOUT_MS = 15_000;
const RETRY_MS = 250;

type NamedImage = Pick<Image, 'id' | 'localReferences' | 'localNamedAtMs'>;

interface ReportDependencies {
  readonly images: () => readonly NamedImage[];
  /** Sends the node's images, and resolves with whether the managers have stored them. Does not reject. */
  readonly report: () => Promise<boolean>;
  readonly clock: Clock;
}

/** Called before a change. Its result is called afterwards, and waits a limited time for the managers. */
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
    localReferences.map((name, at) => ({ name, key: `${id} ${name} ${localNamedAtMs[at]}` })),
  );
}

function namesGivenSince(before: readonly NamedImage[], now: readonly NamedImage[]): readonly string[] {
  const keys = new Set(namingsOf(before).map(({ key }) => key));
  return namingsOf(now).flatMap(({ name, key }) => (keys.has(key) ? [] : name));
}

export function createImageReporting(
  dependencies: ReportDependencies & { readonly mayBeDeployed: (name: string) => boolean },
): ImageReporting {
  return () => {
    const before = dependencies.images();
    return async () => {
      const given = namesGivenSince(before, dependencies.images());
      if (await isReported(dependencies, given.length > 0)) return;
      const name = given.find(dependencies.mayBeDeployed);
      if (name === undefined) return;
      throw new SkepError(
        'UNAVAILABLE',
        `this node has ${name} now, but cannot tell the managers, so a deploy could get an older image`,
        { help: 'deploy it when skep node ls shows this node as ready' },
      );
    };
  };
}

/**
 * Waits until the managers know what the `wanted` names mean on this node. `stored` are its images in their state. Throws
 * UNAVAILABLE.
 */
export async function requireReported(
  dependencies: ReportDependencies,
  stored: readonly NodeImage[],
  wanted: readonly string[],
): Promise<void> {
  // Docker's clients put the ID in place of the digest.
  const names = wanted
    .flatMap((image) => parseReferenceOrNull(image.split('@')[0] ?? '') ?? [])
    .map(formatReference);
  const known = stored.map((image) => ({ ...image, id: image.imageId }));
  const missed = namesGivenSince(known, dependencies.images()).find((name) => names.includes(name));
  if (missed === undefined || (await isReported(dependencies, true))) return;
  throw new SkepError(
    'UNAVAILABLE',
    `cannot deploy ${missed}: this node could not yet tell the managers which image has that name`,
    {
      help: 'try again when skep node ls shows this node as ready',
    },
  );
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
