import { hasWireGuard, stageOfSwarm } from '../../lib/cluster/encryption-progress.ts';
import { DISK_FAULT_TEXTS, isActive } from '../../lib/cluster/nodes.ts';
import { changesSecurityModules } from '../../lib/containers/security-modules.ts';
import type { Ability } from '../../lib/domain/abilities.ts';
import { nodeHas } from '../../lib/domain/abilities.ts';
import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { GenericResource, Node, Resources, Task } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { isDigest } from '../../lib/images/image-reference.ts';
import { sendsEncrypted } from '../../lib/network/node-encryption.ts';
import { type Constraint, nodeMatches, parseConstraints } from '../../lib/placement/placement.ts';
import { filesOfSpec } from '../../lib/services/file-versions.ts';
import {
  formatNeed,
  type PlatformNeed,
  platformNeeds,
  unmetNeed,
} from '../../lib/services/image-platforms.ts';
import { containersOf, mainContainerOf } from '../../lib/services/sidecars.ts';
import { counted } from '../../lib/text/units.ts';
import { foreignVolumeCheck } from '../rules/owners/foreign-volumes.ts';
import { hasEmulated } from '../rules/placement/emulation.ts';
import { hostPortKeys } from '../store/core/node-use.ts';
import { missingGeneric } from './generic-resources.ts';
import type { NodeRow } from './node-row.ts';
import type { NodeRows } from './node-rows.ts';
import { type DemandContext, type PlacementRule, rulesFor } from './placement-rules.ts';

/** Why a node cannot accept a task; undefined if it can. `{count}` is later replaced by a text such as `2 nodes`. */
export type Refusal = string | undefined;

/** The requirements of a group of identical tasks. */
export interface Demand {
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: readonly GenericResource[];
  /** The nodes that have the image of the main container, which is usually the largest. */
  readonly imageHolders: ReadonlySet<string>;
  /** The images that are in no registry and that no node can share, so only nodes that have them can run the task. */
  readonly unsharedImages: readonly { readonly image: string; readonly holders: ReadonlySet<string> }[];
  /** Returns an image that the node cannot run. Absent if no platforms are known. */
  readonly foreignImage: ((node: Node) => PlatformNeed | undefined) | undefined;
  /** Refuses a node on which a template names the volume of another stack. */
  readonly foreignVolume: ((node: Node) => Refusal) | undefined;
  readonly constraints: readonly { readonly text: string; readonly parsed: Constraint }[];
  /** Set when a stored constraint is invalid; no node is suitable then. */
  readonly constraintProblem: string | undefined;
  readonly hostPorts: readonly string[];
  readonly maxReplicasPerNode: number;
  /** True when the swarm or one of the tasks' networks encrypts. */
  readonly isEncrypted: boolean;
  /** True when the tasks use secrets or configs. */
  readonly hasFiles: boolean;
  readonly hasSidecars: boolean;
  /** True when a container needs a custom AppArmor profile or SELinux label. */
  readonly needsSecurityModules: boolean;
  /** Rules that depend on tasks already placed. */
  readonly rules: readonly PlacementRule[];
  /** True for binpack: the fullest suitable node comes first. */
  readonly isPacked: boolean;
}

export function demandOf(task: Task, context: DemandContext): Demand {
  const { view, table } = context;
  const { reservations, placement } = task.spec;
  const [main, containers] = [mainContainerOf(task.spec), containersOf(task.spec)];
  const foreignImage = platformCheck(task, context);
  const foreignVolume = foreignVolumeCheck(view, task);
  let constraints: readonly Constraint[] = [];
  let rules: readonly PlacementRule[] = [];
  let constraintProblem: string | undefined;
  try {
    constraints = parseConstraints(placement.constraints);
    const isEligible = ({ isOpen, node }: NodeRow): boolean =>
      isOpen &&
      nodeMatches(constraints, node) &&
      (foreignImage?.(node) ?? foreignVolume?.(node)) === undefined;
    rules = rulesFor(task, { ...context, isEligible });
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    constraintProblem = thrown.message;
  }
  return {
    nanoCpus: reservations.nanoCpus ?? 0,
    memoryBytes: reservations.memoryBytes ?? 0,
    generic: reservations.generic?.items ?? [],
    imageHolders: imageHolders(main, table),
    unsharedImages: containers
      .filter(({ imageId }) => imageId !== undefined)
      .map((container) => ({ image: container.image, holders: imageHolders(container, table) }))
      .filter(({ holders }) => ![...holders].some((id) => canShareImages(table.byId.get(id)))),
    constraints: constraints.map((parsed, index) => ({
      text: placement.constraints[index] ?? '',
      parsed,
    })),
    constraintProblem,
    foreignImage,
    foreignVolume,
    hostPorts: hostPortKeys(task.ports),
    maxReplicasPerNode: placement.maxReplicasPerNode,
    isEncrypted:
      sendsEncrypted(stageOfSwarm(view.cluster)) ||
      task.spec.networks.some(({ target }) => view.networks.get(target)?.spec.encrypted === true),
    hasFiles: [...filesOfSpec(main, 'secret'), ...filesOfSpec(main, 'config')].length > 0,
    hasSidecars: containers.length > 1,
    needsSecurityModules: containers.some(changesSecurityModules),
    rules,
    isPacked: placement.strategy === 'binpack' && reservesAny(reservations),
  };
}

function platformCheck(task: Task, { view }: DemandContext): Demand['foreignImage'] {
  const needs = platformNeeds(view.services.get(task.serviceId), task.spec);
  if (needs.length === 0) return undefined;
  return (node) => {
    const unmet = unmetNeed(needs, node);
    return unmet === undefined || hasEmulated(view, node, task.spec) ? undefined : unmet;
  };
}

/** Without reservations, binpack has nothing to compare. */
function reservesAny({ nanoCpus = 0, memoryBytes = 0 }: Resources): boolean {
  return nanoCpus > 0 || memoryBytes > 0;
}

/** A requirement that a node must meet. */
export interface Filter {
  /** Reports whether the filter applies to these tasks. */
  readonly concerns: (demand: Demand) => boolean;
  readonly refusalOf: (demand: Demand, row: NodeRow) => Refusal;
}

const availability: Filter = {
  concerns: () => true,
  refusalOf: (_demand, { isOpen, node }) => {
    if (isOpen) return undefined;
    const fault = isActive(node) ? node.description?.diskFault : undefined;
    return fault === undefined
      ? '{count} not available for new tasks'
      : `the disk ${DISK_FAULT_TEXTS[fault.kind]} on {count}`;
  },
};

const cpu: Filter = {
  concerns: ({ nanoCpus }) => nanoCpus > 0,
  refusalOf: ({ nanoCpus }, { freeNanoCpus }) =>
    freeNanoCpus < nanoCpus ? 'insufficient CPU on {count}' : undefined,
};

const memory: Filter = {
  concerns: ({ memoryBytes }) => memoryBytes > 0,
  refusalOf: ({ memoryBytes }, { freeMemoryBytes }) =>
    freeMemoryBytes < memoryBytes ? 'insufficient memory on {count}' : undefined,
};

const generic: Filter = {
  concerns: (demand) => demand.generic.length > 0,
  refusalOf: (demand, row) => {
    const missing = missingGeneric(row.freeGeneric, demand.generic);
    if (missing === undefined) return undefined;
    return `insufficient ${missing.kind}: ${missing.wanted} requested, ${missing.free} free on {count}`;
  },
};

const image: Filter = {
  concerns: ({ unsharedImages }) => unsharedImages.length > 0,
  refusalOf: ({ unsharedImages }, { node }) => {
    const missing = unsharedImages.find(({ holders }) => !holders.has(node.id));
    return missing === undefined ? undefined : `image ${missing.image} missing on {count}`;
  },
};

const platform: Filter = {
  concerns: ({ foreignImage }) => foreignImage !== undefined,
  refusalOf: ({ foreignImage }, { node }) => {
    const unmet = foreignImage?.(node);
    return unmet && `unsupported platform on {count}: ${formatNeed(unmet)}`;
  },
};

const constraint: Filter = {
  concerns: ({ constraints, constraintProblem }) => constraints.length > 0 || constraintProblem !== undefined,
  refusalOf: ({ constraints, constraintProblem }, { node }) => {
    if (constraintProblem !== undefined) return `${constraintProblem}, so {count} cannot be checked`;
    const violated = constraints.find(({ parsed }) => !nodeMatches([parsed], node));
    return violated === undefined ? undefined : `constraint ${violated.text} not satisfied on {count}`;
  },
};

const hostPort: Filter = {
  concerns: ({ hostPorts }) => hostPorts.length > 0,
  refusalOf: (demand, row) => {
    const taken = demand.hostPorts.find((key) => row.hostPorts.has(key));
    return taken === undefined ? undefined : `host port ${taken} in use on {count}`;
  },
};

const maxReplicas: Filter = {
  concerns: ({ maxReplicasPerNode }) => maxReplicasPerNode > 0,
  refusalOf: ({ maxReplicasPerNode: limit }, { taskCountOfService }) => {
    if (taskCountOfService < limit) return undefined;
    return `limit of ${counted(limit, 'replica')} per node reached on {count}`;
  },
};

const encryption: Filter = {
  concerns: ({ isEncrypted }) => isEncrypted,
  refusalOf: (_demand, { node }) => (hasWireGuard(node) ? undefined : '{count} without WireGuard'),
};

/** Refuses nodes without the ability, which would start the task without `feature`. */
function versionFilter(concerns: Filter['concerns'], feature: string, ability: Ability): Filter {
  const refusal = `{count} with an earlier version of Skep, without ${feature}`;
  return {
    concerns,
    refusalOf: (_demand, { node }) => (nodeHas(node, ability) ? undefined : refusal),
  };
}

const files = versionFilter(({ hasFiles }) => hasFiles, 'secrets and configs', 'secretsAndConfigs');
const securityModules = versionFilter(
  (demand) => demand.needsSecurityModules,
  'AppArmor profiles and SELinux labels',
  'securityModules',
);
const sidecars = versionFilter(({ hasSidecars }) => hasSidecars, 'sidecars', 'sidecars');

function ruleFilter(name: PlacementRule['filter']): Filter {
  const applies = ({ filter, isHard }: PlacementRule): boolean => isHard && filter === name;
  return {
    concerns: ({ rules }) => rules.some(applies),
    refusalOf: ({ rules }, row) => {
      const violated = rules.find((rule) => applies(rule) && rule.excessAt(row) > 0);
      if (violated === undefined) return undefined;
      return violated.refusal?.() ?? `${name} ${violated.text} not satisfied on {count}`;
    },
  };
}

const volumeRules = ruleFilter('volumes');
const volumes: Filter = {
  concerns: (demand) => demand.foreignVolume !== undefined || volumeRules.concerns(demand),
  refusalOf: (demand, row) => demand.foreignVolume?.(row.node) ?? volumeRules.refusalOf(demand, row),
};

/** All filters, by the names shown to users. The first filter that refuses a node determines the reason. */
export const FILTERS = {
  availability,
  platform,
  cpu,
  memory,
  'generic resources': generic,
  image,
  constraints: constraint,
  'host ports': hostPort,
  'replicas per node': maxReplicas,
  encryption,
  files,
  'security modules': securityModules,
  sidecars,
  volumes,
  affinity: ruleFilter('affinity'),
  'anti-affinity': ruleFilter('anti-affinity'),
  spread: ruleFilter('spread'),
  reach: ruleFilter('reach'),
} as const satisfies Readonly<Record<string, Filter>>;

export type FilterName = keyof typeof FILTERS;

const ALL_FILTERS: readonly Filter[] = Object.values(FILTERS);

/** Returns the first reason why a node cannot accept another task. */
export type NodeCheck = (row: NodeRow) => Refusal;

export function nodeCheckFor(demand: Demand): NodeCheck {
  const refusals = ALL_FILTERS.filter(({ concerns }) => concerns(demand)).map(({ refusalOf }) => refusalOf);
  return (row) => {
    for (const refusalOf of refusals) {
      const reason = refusalOf(demand, row);
      if (reason !== undefined) return reason;
    }
    return undefined;
  };
}

export function countRefusals(refusals: Iterable<Refusal>): Map<string, number> {
  const counts = new Map<string, number>();
  for (const reason of refusals) {
    if (reason !== undefined) counts.set(reason, (counts.get(reason) ?? 0) + 1);
  }
  return counts;
}

/** Returns `no suitable node (insufficient memory on 2 nodes; …)`, the most frequent reason first. */
export function explain(counts: ReadonlyMap<string, number>): string {
  if (counts.size === 0) return 'no suitable node (the cluster has no nodes)';
  const parts = [...counts]
    .sort(([leftReason, left], [rightReason, right]) => right - left || (leftReason < rightReason ? -1 : 1))
    .map(([reason, count]) => reason.replace('{count}', counted(count, 'node')));
  return `no suitable node (${parts.join('; ')})`;
}

/** Returns the nodes with a container's image: by its pinned ID or digest, otherwise by name. */
function imageHolders({ image, imageId }: ContainerSpec, rows: NodeRows): ReadonlySet<string> {
  const digestStart = isDigest(image) ? -1 : image.indexOf('@');
  const suffix = digestStart < 0 ? undefined : image.slice(digestStart);
  const key = imageId === undefined ? (suffix ?? image) : `id ${imageId}`;
  const cached = rows.imageHolders.get(key);
  if (cached !== undefined) return cached;
  const holders = new Set<string>();
  for (const { node } of rows.byId.values()) {
    const hasImage = node.description?.images.some((stored) => {
      if (imageId !== undefined) return stored.imageId === imageId;
      if (suffix !== undefined) return stored.digests.some((digest) => digest.endsWith(suffix));
      return stored.references.includes(image);
    });
    if (hasImage === true) holders.add(node.id);
  }
  rows.imageHolders.set(key, holders);
  return holders;
}

function canShareImages(row: NodeRow | undefined): boolean {
  return row?.node.status.state === 'ready' && (row.node.description?.transferPort ?? 0) > 0;
}
