// A node that is away keeps its last rules, and goes on sending to the addresses of tasks that have ended since. The
// store forgets those tasks, so each such node records the addresses, and nobody else gets them before it returns.

import { isAbsent } from '../../lib/cluster/nodes.ts';
import type { Node } from '../../lib/domain/objects.ts';
import type { Span } from './subnets.ts';

/** Bounds the size of a node's object. */
const MAX_SPANS = 500;

/** Returns the fewest sorted spans that contain the given ones and their gaps of up to `maxGap` numbers. */
function joined(spans: readonly Span[], maxGap: number): readonly Span[] {
  const result: { first: number; last: number }[] = [];
  for (const { first, last } of spans.toSorted((one, other) => one.first - other.first)) {
    const previous = result.at(-1);
    if (previous === undefined || first - previous.last - 1 > maxGap) result.push({ first, last });
    else previous.last = Math.max(previous.last, last);
  }
  return result;
}

function spansAround(addresses: readonly number[]): readonly Span[] {
  let spans = joined(
    addresses.map((address) => ({ first: address, last: address })),
    0,
  );
  for (let maxGap = 1; spans.length > MAX_SPANS; maxGap *= 2) spans = joined(spans, maxGap);
  return spans;
}

/** Returns the nodes whose record begins or ends. `assigned` lists the addresses of all stored objects. */
export function withKnownAddresses(
  nodes: Iterable<Node>,
  assigned: () => readonly number[],
): readonly Node[] {
  let items: readonly Span[] | undefined;
  return [...nodes].flatMap(({ knownAddresses, ...node }) => {
    if (knownAddresses !== undefined) return node.status.state === 'ready' ? node : [];
    if (!isAbsent(node) || node.routerAddress === '') return [];
    items ??= spansAround(assigned());
    return { ...node, knownAddresses: { items } };
  });
}

/** Returns the addresses to which some node may still send. */
export function knownSpans(nodes: Iterable<Node>): readonly Span[] {
  return joined(
    [...nodes].flatMap(({ knownAddresses }) => knownAddresses?.items ?? []),
    0,
  );
}
