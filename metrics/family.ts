import type { Distribution } from '../lib/time/histogram.ts';

/** Who reports a family: every node, every manager, or only the leader. */
export type Reporter = 'node' | 'manager' | 'leader';

/** A metric family, as described in scrapes and in the manual. */
export interface FamilyDefinition {
  /** Ends with the unit, if any, and not with a suffix of the text format: `_total`, `_info`, `_bucket`. */
  readonly name: string;
  readonly type: 'gauge' | 'counter' | 'histogram' | 'info';
  readonly help: string;
  readonly labels: readonly string[];
  readonly reportedBy: Reporter;
}

export interface Sample {
  /** Label values, in the order of the definition's labels. An empty value omits the label. */
  readonly labels: readonly string[];
  readonly value: number | Distribution;
}

export interface Family {
  readonly definition: FamilyDefinition;
  readonly samples: readonly Sample[];
}

/** Returns a family without labels; undefined as the value means no sample. */
export function single(definition: FamilyDefinition, value: number | Distribution | undefined): Family {
  return { definition, samples: value === undefined ? [] : [{ labels: [], value }] };
}

/** Returns a family with a sample for each item that has a value. */
export function each<Item>(
  definition: FamilyDefinition,
  items: Iterable<Item>,
  read: (item: Item) => { readonly labels: readonly string[]; readonly value: number | undefined },
): Family {
  const samples: Sample[] = [];
  for (const item of items) {
    const { labels, value } = read(item);
    if (value !== undefined) samples.push({ labels, value });
  }
  return { definition, samples };
}
