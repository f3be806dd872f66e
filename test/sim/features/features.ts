import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import type { Chance } from '../../manager/raft/core/simulation/chance.ts';
import { createChance } from '../../manager/raft/core/simulation/chance.ts';
import { BRISK, SLOW, STEADY } from '../cluster/inputs.ts';
import type { Feature, Part, SwarmPlan, World } from '../cluster/world.ts';
import { ADDRESSES } from './addresses.ts';
import { CLOCKS } from './clocks.ts';
import { CONSENSUS } from './consensus/consensus.ts';
import { DEPLOYERS } from './deployers.ts';
import { EDITS } from './edits/edits.ts';
import { ENCRYPTION } from './encryption.ts';
import { STACK_LIMITS } from './limits/limits.ts';
import { LOSSES } from './losses/losses.ts';
import { MIGRATIONS } from './migrations/migrations.ts';
import { MIRRORS } from './mirrors/mirrors.ts';
import { PROTECTION } from './protection.ts';
import { PUSHES } from './pushes.ts';
import { RECOVERY } from './recovery/recovery.ts';
import { RELEASES } from './releases/releases.ts';
import { SCHEDULES } from './schedules.ts';
import { SCHEDULING } from './scheduling/scheduling.ts';
import { STACKS } from './stacks/stacks.ts';
import { VOLUMES } from './volumes/volumes.ts';

/** They shape applications and set them up in this order. Each name is also a flag of `npm run sim`. */
export const FEATURES: readonly Feature[] = [
  CONSENSUS,
  CLOCKS,
  ENCRYPTION,
  SCHEDULING,
  SCHEDULES,
  RELEASES,
  VOLUMES,
  STACKS,
  PUSHES,
  PROTECTION,
  DEPLOYERS,
  MIGRATIONS,
  EDITS,
  STACK_LIMITS,
  LOSSES,
  MIRRORS,
  ADDRESSES,
  RECOVERY,
];

/** The chance of each feature to join the pair of a seed. */
const FEATURE_RATE = 0.04;
/** The share of seeds with one of these numbers of nodes. */
const LARGE_RATE = 0.05;
const LARGE_NODE_COUNTS = [12, 20, 20];
const LARGE_VOLUMES_RATE = 0.3;
const NODES_PER_SIZE = 20;
const BRISK_TURNS = 12;
const BRISK_STEPS = 4_000;
/** The features share this time, so that all seeds cost about the same. */
const STEADY_MS = 36_000;
const MIN_STEADY_MS = 12_000;

/** What the user of the simulation decides instead of the seed. */
export interface SimulationScope {
  /** The names of features that every seed has. */
  readonly features?: readonly string[];
  /** Whether the seeds have no other features. */
  readonly only?: boolean;
  /** The number of events while there are faults. */
  readonly steps?: number;
  /** Minutes of virtual time with faults, instead of `steps`. */
  readonly minutes?: number;
  readonly nodes?: number;
  /** Whether known faults fail a seed too. */
  readonly isStrict?: boolean;
}

export function pairsOf<Item>(items: readonly Item[]): readonly (readonly [Item, Item])[] {
  return items.flatMap((first, place) => items.slice(place + 1).map((second) => [first, second] as const));
}

export function pairName(pair: readonly Feature[]): string {
  return pair.map(({ name }) => name).join(' + ');
}

/** Consecutive seeds take the pairs in turn. Elections and placement get more turns, because their races are rare. */
function drawFeatures(seed: number, chance: Chance): readonly Feature[] {
  const pairs = [...pairsOf(FEATURES), ...Array.from({ length: BRISK_TURNS }, () => [CONSENSUS, SCHEDULING])];
  return [...(pairs[seed % pairs.length] ?? []), ...FEATURES.filter(() => chance.happens(FEATURE_RATE))];
}

export function planSwarm(
  seed: number,
  { features: names = [], only, steps, minutes, nodes }: SimulationScope,
): SwarmPlan {
  const chance = createChance(~seed);
  const named = FEATURES.filter(({ name }) => names.includes(name));
  const chosen = only === true ? named : [...named, ...drawFeatures(seed, chance)];
  const features = FEATURES.filter((feature) =>
    chosen.some((one) => one === feature || one.needs?.includes(feature)),
  );
  const usualCount = chance.pick(features.find((one) => one.nodeCounts)?.nodeCounts ?? [3, 3, 4]);
  const nodeCount = nodes ?? (chance.happens(LARGE_RATE) ? chance.pick(LARGE_NODE_COUNTS) : usualCount);
  const size = Math.ceil(nodeCount / NODES_PER_SIZE);
  const shortPace = features.every(({ isBrisk }) => isBrisk) ? BRISK : STEADY;
  const longPace = size > 1 ? SLOW : STEADY;
  const pace = minutes === undefined ? shortPace : longPace;
  const isInSteps = minutes === undefined && (steps !== undefined || pace === BRISK);
  return {
    seed,
    features,
    scale: { ...pace, size },
    managerCounts: features.find((one) => one.managerCounts)?.managerCounts ?? [1, 1, 1, 3],
    nodeNames: Array.from({ length: nodeCount }, (_, place) => `n${place + 1}`),
    hasLargeVolumes: chance.happens(LARGE_VOLUMES_RATE),
    length: isInSteps
      ? { steps: steps ?? BRISK_STEPS }
      : {
          durationMs:
            minutes === undefined ? Math.max(MIN_STEADY_MS, STEADY_MS / features.length) : minutes * 60_000,
        },
  };
}

/**
 * Returns a function that lists the pairs of features that have met. Two features of services meet when a container of
 * a service with both starts. Others meet in a swarm in which both have reached one of their cases.
 */
export function watchPairs(world: World): () => readonly string[] {
  const joined = world.plan.features.map((feature, place) => ({ feature, part: world.parts[place] ?? {} }));
  const started = new Set<ServiceSpec>();
  world.containerStarts.add((_machine, { task }) => {
    const service = world.view?.services.get(task.serviceId);
    if (service !== undefined) started.add(service.spec);
  });
  const haveMet = (parts: readonly Part[]): boolean => {
    const ofServices = parts.filter(({ concerns }) => concerns !== undefined);
    const isActive = ({ counts }: Part) =>
      counts === undefined || Object.values(counts()).some((count) => count > 0);
    const isShared = (spec: ServiceSpec) => ofServices.every((part) => part.concerns?.(spec));
    return parts.every(isActive) && (ofServices.length === 0 || [...started].some(isShared));
  };
  return () =>
    pairsOf(joined)
      .filter((pair) => haveMet(pair.map(({ part }) => part)))
      .map((pair) => pairName(pair.map(({ feature }) => feature)));
}
