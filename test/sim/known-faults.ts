/**
 * The reasons for which the product is known to break a rule. Such a violation is counted and printed, and only fails a
 * seed with `--strict`. The change that removes a reason removes its row.
 */
export const KNOWN_FAULTS = [] as const;

export type KnownFault = (typeof KNOWN_FAULTS)[number];
