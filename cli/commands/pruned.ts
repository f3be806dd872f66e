import type { Labels } from '../../lib/domain/objects.ts';
import { matchesLabel } from '../../lib/text/labels.ts';
import { formatByteSize } from '../../lib/text/units.ts';
import type { Context } from '../context.ts';
import type { FilterTests } from '../format/list.ts';
import { parseSince } from './options.ts';

/** The objects of one kind that a prune removed. */
export interface Pruned {
  /** The heading of the list, such as `Deleted Volumes`. */
  readonly heading: string;
  readonly lines: readonly string[];
  readonly reclaimedBytes: number;
}

export function printPruned(context: Context, kinds: readonly Pruned[]): void {
  const lists = kinds
    .filter(({ lines }) => lines.length > 0)
    .map(({ heading, lines }) => `${heading}:\n${lines.map((line) => `${line}\n`).join('')}\n`);
  const bytes = kinds.reduce((sum, { reclaimedBytes }) => sum + reclaimedBytes, 0);
  context.terminal.writeOut(`${lists.join('')}Total reclaimed space: ${formatByteSize(bytes)}\n`);
}

/** Returns predicates for the filters `until=`, `label=` and `label!=`. `read` gets the fields that they test. */
export function pruneTests<Item>(
  nowMs: number,
  read: (item: Item) => { readonly createdAtMs: number; readonly labels: Labels },
): FilterTests<Item> {
  return {
    until: (item, value) => read(item).createdAtMs < parseSince(value, nowMs),
    label: (item, value) => matchesLabel(read(item).labels, value),
    'label!': (item, value) => !matchesLabel(read(item).labels, value),
  };
}
