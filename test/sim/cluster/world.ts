import type { NodeAddresses } from '../../../agent/network/addresses/node-addresses.ts';
import type { Mirrors } from '../../../agent/volumes/mirrors/mirrors.ts';
import type { VolumeStore } from '../../../agent/volumes/volume-store.ts';
import type { Snapshot } from '../../../lib/backups/snapshots.ts';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import type {
  Change,
  ClusterSpec,
  NodeDescription,
  Service,
  ServiceSpec,
  Volume,
} from '../../../lib/domain/objects.ts';
import type { Listeners } from '../../../lib/listeners.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { BackupOracle } from '../checks/backup-oracle.ts';
import type { Counts } from '../checks/volume-cases.ts';
import type { Oracle } from '../checks/volume-oracle.ts';
import type { Content } from '../node/folders.ts';
import type { Container, NodeMachine } from '../node/machine.ts';
import type { Cluster, ClusterOptions } from './cluster.ts';
import type { Shell } from './shell.ts';
import type { Versions } from './versions.ts';

/** A snapshot in the storage of backups. */
export interface SavedRows extends Snapshot {
  readonly rows: ReadonlySet<number>;
  /** The files of a snapshot that is not of a volume, by their names. */
  readonly files?: ReadonlyMap<string, readonly Uint8Array[]>;
}

/** Is told what restic does with the repository `name`. */
export interface RepositoryWatcher {
  noteRead(name: string, id: string, content: Content): void;
  noteRestored(name: string, id: string, content: Content): void;
  noteForgotten(name: string, ids: readonly string[], left: readonly SavedRows[]): void;
  noteSavedFiles?(snapshot: SavedRows): void;
}

/** A swarm with its machines and its users. */
export interface World extends Cluster {
  readonly plan: SwarmPlan;
  /** What the features of the plan contribute, in their order. */
  readonly parts: Part[];
  readonly shell: Shell;
  readonly versions: Versions;
  /** Includes machines that are lost. */
  readonly nodes: NodeMachine[];
  /** Other storage, by the option `device`. */
  readonly devices: Map<string, Content>;
  /** The storage of backups, which every node reaches: the snapshots of each volume, or of each path. */
  readonly repositories: Map<string, SavedRows[]>;
  readonly oracle: Oracle;
  readonly backupOracle: BackupOracle;
  /** For the repositories of backups of the swarm; absent = nobody makes any. */
  swarmOracle?: RepositoryWatcher;
  /** The cases of the rules of volumes. Features count their other cases themselves. */
  readonly counts: Counts;
  /** The newest state that any manager has applied. */
  view: StoreView | undefined;
  /** Called after each entry of the log. */
  readonly entries: Listeners<[StoreView]>;
  /** True once the swarm has recovered for good, and only one user is left. */
  isCalm: boolean;
  /** Called for each volume that the managers store. */
  readonly volumeChanges: Listeners<[Volume]>;
  /** Called before a container starts. */
  readonly containerStarts: Listeners<[NodeMachine, Container]>;
  lastRow: number;
}

/** Everything that is decided before a swarm starts. */
export interface SwarmPlan extends Pick<ClusterOptions, 'seed' | 'scale' | 'managerCounts'> {
  readonly features: readonly Feature[];
  readonly nodeNames: readonly string[];
  /** Whether the first copy of a move takes long enough for whole updates to happen during it. */
  readonly hasLargeVolumes?: boolean;
  /** How long there are commands and faults. */
  readonly length: { readonly steps: number } | { readonly durationMs: number };
  /** What outlives an earlier swarm. */
  readonly inherited?: Pick<World, 'repositories' | 'versions' | 'lastRow'>;
}

/** Something that users do with a swarm. Each has a row in `features/features.ts`. */
export interface Feature {
  readonly name: string;
  /** The features without which it cannot run. */
  readonly needs?: readonly Feature[];
  /** Whether its commands take less than seconds. A swarm with only such features has many more faults. */
  readonly isBrisk?: boolean;
  /** The seed chooses one of these numbers. */
  readonly managerCounts?: readonly number[];
  readonly nodeCounts?: readonly number[];
  /** Called before any machine starts. */
  join(world: World): Part;
}

export type Command = readonly [weight: number, run: () => Promise<unknown>];
export type Fault = readonly [weight: number, name: string, happen: (world: World, undo: Undo) => void];
/** Ends a fault after a random time, or when all faults end. */
export type Undo = (maxMs: number, end: () => void) => void;

export interface SimulatedUser {
  readonly commands: readonly Command[];
  readonly meanPauseMs: number;
  /** Whether the user gives the next command without waiting for the last one. */
  readonly isImpatient?: boolean;
}

/** What a feature contributes to one swarm. A rule throws when it is broken. */
export interface Part {
  /** Settings with which the swarm is formed. */
  readonly settings?: Partial<ClusterSpec>;
  /** Adds the feature to an application, whichever feature deploys it. */
  shape?(spec: ServiceSpec): ServiceSpec;
  /** Reports whether a service has the feature. Two features with this function only meet in one service. */
  concerns?(spec: ServiceSpec): boolean;
  /** The first commands. Their services run before any fault. */
  setUp?(): Promise<unknown>;
  readonly users?: readonly SimulatedUser[];
  readonly faults?: readonly Fault[];

  /** Adds to the description that a node sends. */
  describe?(machine: NodeMachine): Partial<NodeDescription>;
  /** Called when a task needs an image by its ID. Throws if the node cannot get it. */
  obtainImage?(machine: NodeMachine, imageId: string): void;
  /** Returns the addresses that lead only to machines that answer at them. */
  servedAddresses?(): readonly string[];
  /** Gives a daemon replicated volumes. */
  startMirrors?(machine: NodeMachine, volumes: VolumeStore): Mirrors;
  /** Lets a daemon have addresses of the swarm. */
  startAddresses?(machine: NodeMachine): NodeAddresses;
  onReboot?(machine: NodeMachine): void;
  /** Called in the daemon with each network state. */
  onNetwork?(machine: NodeMachine, state: NetworkState): void;
  /** The rule for each entry of the log. */
  onEntry?(view: StoreView, changes: readonly Change[]): void;
  /** The rule for each state that the proxy of a node applies. */
  onRoutes?(machine: NodeMachine): void;
  /** The rule for each row that a container acknowledges. */
  onRow?(container: Container, volume: string, row: number): void;
  /** The rule for each container that starts. */
  onStart?(machine: NodeMachine, container: Container): void;

  /** Called when the faults and commands have ended. */
  rest?(): void;
  /** The commands with which a user repairs the swarm. They are repeated until nothing is unfinished. */
  repair?(): Promise<unknown>;
  /** Describes the first thing that still has to happen after the faults. */
  unfinished?(view: StoreView): string | undefined;
  /** Reports whether a service may stay without its tasks. */
  excuses?(view: StoreView, service: Service): boolean;
  /** Commands for the calm swarm, in which rules need no exceptions for faults. It recovers after each. */
  readonly calmCommands?: readonly Command[1][];
  /** The last rules, in a swarm that has recovered. */
  finish?(): Promise<void>;
  /** For a feature that ends the swarm: whether this happens in the middle of the faults, and what follows. */
  readonly loss?: { isSudden(): boolean; nextSwarm(): Promise<SwarmPlan> };
  /** The cases that many seeds have to reach. */
  counts?(): Readonly<Record<string, number>>;
}

/** Returns the machines that belong to the swarm. */
export function members({ nodes }: World): readonly NodeMachine[] {
  return nodes.filter(({ membership }) => membership === 'member');
}

export function servicesOf({ view }: World): readonly Service[] {
  return [...(view?.services.values() ?? [])];
}

export function serviceNamed(world: World, name: string): Service | undefined {
  return servicesOf(world).find(({ spec }) => spec.name === name);
}
