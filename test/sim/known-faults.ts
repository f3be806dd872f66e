/**
 * The reasons for which the product is known to break a rule. Such a violation is counted and printed, and only fails a
 * seed with `--strict`. The change that removes a reason removes its row.
 */
export const KNOWN_FAULTS = [
  'a command succeeds before all nodes have its routes',
  'a repeated deploy succeeds although its version has failed',
  'a deploy succeeds between two crashes of its version',
  'a pruned service that is deployed again shares its address with its successor',
  'a refused push keeps its new services',
  'a refused push keeps the config of an earlier refused one',
  'a refused push cannot return to what another service has taken',
  "a deployer's refused push cannot return to what only an admin may give",
  'a push is not taken back if its client loses the leader',
] as const;

export type KnownFault = (typeof KNOWN_FAULTS)[number];
