import type { NodeDescription } from './objects.ts';

/**
 * What not every release of Skep can do, each with the first log format (proto/log-format.ts) that has it. Nodes report
 * only their format. The settings of services have theirs in lib/settings/.
 */
export const ABILITIES = {
  contexts: 6,
  dashboardUsers: 6,
  drainDeadlines: 6,
  rebalancing: 6,
  revisions: 6,
  secretsAndConfigs: 6,
  securityModules: 6,
  stacks: 6,
  taskEdits: 6,

  boundVolumes: 7,
  certificates: 7,
  fullDescriptions: 7,
  nodeNames: 7,
  repositories: 7,
  schedules: 7,
  sidecars: 7,
  traefikAndCronLabels: 7,
  volumeBackups: 7,
  volumeMoves: 7,

  alerts: 8,
  backupOptions: 8,
  domainMoves: 8,
  ingressSettings: 8,
  keptLogs: 8,
  privatePorts: 8,
  roles: 8,
  routeSettings: 8,
  sidecarTracking: 8,
  standIns: 8,
  storageListing: 8,
  swarmBackups: 8,
  swarmEncryption: 8,
  volumeIdentities: 8,
  volumeLabels: 8,
  volumesOfOtherNodes: 8,

  addresses: 9,
  backupProofs: 9,
  clockOffsets: 9,
  brokenLinks: 9,
  closedPaths: 9,
  commonMoments: 9,
  contextLeases: 9,
  deploys: 9,
  hostFolders: 9,
  imagePlatforms: 9,
  knownAddresses: 9,
  comparedFolders: 9,
  imageProofs: 9,
  boundNames: 9,
  innerFolders: 9,
  lateNodes: 9,
  nodeCopies: 9,
  owners: 9,
  ownProxies: 9,
  pastedFiles: 9,
  relayedSessions: 9,
  replicatedVolumes: 9,
  repositoryKeys: 9,
  restoreConsents: 9,
  stackAlerts: 9,
  stackLimits: 9,
  standbyImages: 9,
  verifiedDashboards: 9,
  versionPorts: 9,
  visitors: 9,
  volumesOfSlots: 9,
} as const;

export type Ability = keyof typeof ABILITIES;

export function formatHas(logFormat: number, ability: Ability): boolean {
  return logFormat >= ABILITIES[ability];
}

/** A node that is unknown, or has not described itself yet, has no ability. */
export function nodeHas(
  node: { readonly description?: NodeDescription | undefined } | undefined,
  ability: Ability,
): boolean {
  return formatHas(node?.description?.logFormat ?? 0, ability);
}
