/**
 * The reasons for which the product is known to break a rule. Such a violation is counted and printed, and only fails a
 * seed with `--strict`. The change that removes a reason removes its row.
 */
export const KNOWN_FAULTS = [
  'a deploy succeeds between two crashes of its version',
  'a pruned service that is deployed again shares its address with its successor',
  'a refused push keeps its new services',
  'a refused push keeps the config of an earlier refused one',
  'a refused push cannot return to what another service has taken',
  "a deployer's refused push cannot return to what only an admin may give",
] as const;

export type KnownFault = (typeof KNOWN_FAULTS)[number];
