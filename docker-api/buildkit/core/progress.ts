import type { ImageProgress } from '../../../lib/domain/image.ts';
import type { SkepError } from '../../../lib/errors.ts';
import { shortId } from '../../../lib/identifiers.ts';
import { digestOf } from '../../../lib/images/digest.ts';
import { MS_PER_SECOND } from '../../../lib/text/units.ts';
import type {
  BuildkitStatus,
  BuildkitTime,
  BuildkitTransfer,
  BuildkitVertex,
  BuildMessage,
} from '../../../proto/messages.ts';

export function timeOf(timeMs: number): BuildkitTime {
  return { seconds: Math.floor(timeMs / MS_PER_SECOND), nanos: Math.floor((timeMs % MS_PER_SECOND) * 1e6) };
}

const NOTHING: BuildkitStatus = { vertexes: [], transfers: [], logs: [], warnings: [] };
/** Clients show a step with this error as canceled, not as failed. */
const CANCELED = 'context canceled';

/** Translates the progress of one build. `bake` shows several builds together, so their steps need different names. */
export function createProgress(jobId: string, nowMs: () => number) {
  const digestFor = (key: string | number) => digestOf(Buffer.from(`${jobId} ${key}`));
  /** A failed step stays open until its error is known. */
  const open = new Map<string, BuildkitVertex>();
  const failed = new Set<string>();
  const transferStarts = new Map<string, BuildkitTime>();
  let first = '';
  let newest = '';

  const start = (key: string | number, name: string, atMs = nowMs()): BuildkitVertex => {
    const vertex = { digest: digestFor(key), name, cached: false, started: timeOf(atMs), error: '' };
    open.set(vertex.digest, vertex);
    first ||= vertex.digest;
    return vertex;
  };
  const end = (digest: string, changes: Partial<BuildkitVertex> = {}): readonly BuildkitVertex[] => {
    const vertex = open.get(digest);
    open.delete(digest);
    return vertex === undefined ? [] : [{ ...vertex, completed: timeOf(nowMs()), ...changes }];
  };
  const transfer = (vertex: string, id: string, bytes: readonly [number, number], isDone: boolean) => {
    const time = timeOf(nowMs());
    const started = transferStarts.get(`${vertex} ${id}`) ?? time;
    transferStarts.set(`${vertex} ${id}`, started);
    const [currentBytes, totalBytes] = bytes;
    return { id, vertex, currentBytes, totalBytes, time, started, ...(isDone ? { completed: time } : {}) };
  };
  const pulled = ({ layer, phase, currentBytes, totalBytes }: ImageProgress): readonly BuildkitTransfer[] =>
    layer === '' || phase === 'present'
      ? []
      : [transfer(newest, `pulling ${shortId(layer)}`, [currentBytes, totalBytes], phase === 'done')];
  const vertexesOf = ({ number, name, state, startedAtMs, endedAtMs }: NonNullable<BuildMessage['step']>) => {
    const digest = digestFor(number);
    if (state === 'started') {
      newest = digest;
      return [start(number, name, startedAtMs)];
    }
    if (state === 'failed') failed.add(digest);
    if (state === 'failed' || state === 'canceled') return [];
    return end(digest, { cached: state === 'cached', completed: timeOf(endedAtMs) });
  };
  const warningsOf = (texts: readonly string[]) => texts.map((text) => ({ vertex: first, level: 1, text }));

  return {
    /** Starts a step that the builder does not report. */
    start: (key: string, name: string): BuildkitStatus => ({ ...NOTHING, vertexes: [start(key, name)] }),
    end: (key: string): BuildkitStatus => ({ ...NOTHING, vertexes: end(digestFor(key)) }),
    transfer: (key: string, id: string, bytes: number, isDone: boolean): BuildkitStatus => ({
      ...NOTHING,
      transfers: [transfer(digestFor(key), id, [bytes, 0], isDone)],
    }),
    warn: (texts: readonly string[]): BuildkitStatus => ({ ...NOTHING, warnings: warningsOf(texts) }),
    translate({ step, output, progress, warnings }: BuildMessage): BuildkitStatus {
      const logs = (output === undefined ? [] : [output]).map(({ step: number, stream, data }) => ({
        vertex: digestFor(number),
        time: timeOf(nowMs()),
        stream: stream === 'stderr' ? 2 : 1,
        data,
      }));
      const vertexes = step === undefined ? [] : vertexesOf(step);
      return { vertexes, transfers: progress.flatMap(pulled), logs, warnings: warningsOf(warnings) };
    },
    /** Ends all steps. Clients repeat the last output of those that have failed. */
    fail({ code, message }: SkepError): BuildkitStatus {
      const [error = ''] = message.split('\n');
      const isCause = (digest: string) => code !== 'CANCELLED' && (failed.size === 0 || failed.has(digest));
      const vertexes = [...open.keys()].flatMap((digest) =>
        end(digest, { error: isCause(digest) ? error : CANCELED }),
      );
      return { ...NOTHING, vertexes };
    },
  };
}

export type Progress = ReturnType<typeof createProgress>;
