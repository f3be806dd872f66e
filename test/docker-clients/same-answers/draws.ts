import * as fc from 'fast-check';

/**
 * A request for both engines. `{exec}` is replaced with the ID of the last exec on each side, `{since}` with the start
 * time of the sequence, and `{now}` with the current time.
 */
export interface DrawnRequest {
  readonly method: 'GET' | 'HEAD' | 'POST' | 'PUT' | 'DELETE';
  /** The path without the API version. */
  readonly path: string;
  /** Objects are sent as JSON, and strings unchanged. */
  readonly body?: unknown;
  /** The format of the response. Absent: JSON or empty. */
  readonly answer?: 'frames' | 'archive' | 'processes' | 'events' | 'changes';
  /** The name of a service to read first. Its version replaces `{version}`, and `body` replaces some of its fields. */
  readonly changes?: string;
  /** Containers may start or end after this request, so wait for a stable state. */
  readonly settles?: boolean;
}

/** A kind of request with its relative frequency. */
export interface RequestKind {
  readonly weight: number;
  readonly request: fc.Arbitrary<DrawnRequest>;
}

/** Few different names, so that requests affect the same objects. One of them never exists. */
export const container = fc.constantFrom('k1', 'k1', 'k1', 'k1', 'k2', 'k2', 'k2', 'k3', 'nosuch');
export const network = fc.constantFrom('n1', 'n1', 'n2', 'bridge', 'nosuch');
export const volume = fc.constantFrom('v1', 'v2', 'nosuch');
export const image = fc.constantFrom('box', 'box', 'box', 'shop', 'kept', 'nosuch');
export const labels = fc.constantFrom<Readonly<Record<string, string>>>({}, { a: 'b' }, { a: 'c', d: '' });
export const flag = fc.constantFrom('0', '1');

/** Programs that print something and end, either immediately or after the stop signal. */
export const PROGRAMS = {
  lasts: 'echo out; trap "exit 7" TERM; sleep 1000 & wait',
  ends: 'echo out; echo err >&2; echo x > /made',
  fails: 'exit 3',
} as const;

/** Generates objects with a few of these fields. */
export function randomFields<Value extends object>(
  fields: {
    readonly [Name in keyof Value]: fc.Arbitrary<Value[Name]>;
  },
): fc.Arbitrary<Partial<Value>> {
  const names = Object.keys(fields) as (keyof Value)[];
  return fc
    .tuple(fc.record(fields), fc.uniqueArray(fc.constantFrom(...names), { maxLength: 4 }))
    .map(([all, kept]) => Object.fromEntries(kept.map((name) => [name, all[name]])) as Partial<Value>);
}

/** Generates requests with a fixed method and a random path. */
export function pathRequest(
  method: DrawnRequest['method'],
  path: fc.Arbitrary<string>,
  more: Partial<DrawnRequest> = {},
): fc.Arbitrary<DrawnRequest> {
  return path.map((drawn) => ({ method, path: drawn, ...more }));
}

export function query(values: Readonly<Record<string, string | undefined>>): string {
  const defined = Object.entries(values).filter((pair): pair is [string, string] => pair[1] !== undefined);
  return defined.length === 0 ? '' : `?${new URLSearchParams(defined)}`;
}

export const maybe = <Value>(value: fc.Arbitrary<Value>) => fc.option(value, { nil: undefined });
export const filters = (values: Readonly<Record<string, readonly string[]>>) => JSON.stringify(values);
