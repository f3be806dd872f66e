import type { ContainerState } from '../../../agent/containers/executor/executor.ts';
import type { NodeAddresses } from '../../../agent/network/addresses/node-addresses.ts';
import type { Session } from '../../../agent/swarm/session/session.ts';
import type { Worker } from '../../../agent/swarm/worker/worker.ts';
import type { Mirrors } from '../../../agent/volumes/mirrors/mirrors.ts';
import type { VolumeClaims } from '../../../agent/volumes/volume-claims.ts';
import type { VolumeMoves } from '../../../agent/volumes/volume-moves.ts';
import type { VolumeStore } from '../../../agent/volumes/volume-store.ts';
import type { IngressState } from '../../../lib/domain/assignment.ts';
import type { NodeImage, Task } from '../../../lib/domain/objects.ts';
import type { Listeners } from '../../../lib/listeners.ts';
import type { TaskAnswers } from '../../../proto/messages.ts';
import type { Endpoint } from '../world/rpc.ts';
import type { SimProcess } from '../world/schedule.ts';
import type { Content, VolumeDisk } from './folders.ts';

/** The machine of a node. Its containers continue when its daemon ends. */
export interface NodeMachine extends Endpoint {
  /** Changes when the machine joins again. */
  nodeId: string;
  readonly volumes: VolumeDisk;
  images: readonly NodeImage[];
  /** The memory that the daemon finds when it starts. */
  memoryBytes: number;
  /** The node of a manager never leaves the swarm. */
  hasManager: boolean;
  keeper: Keeper;
  readonly proxy: WebProxy;
  daemon: Daemon | undefined;
  /** A lost machine never starts again. One that has left may join under a new ID. */
  membership: 'member' | 'left' | 'lost';
}

/** The HAProxy of a machine, which outlives the daemon. */
export interface WebProxy {
  received: IngressState | undefined;
  /** Undefined while it is not running. */
  served: IngressState | undefined;
  health: 'good' | 'late' | 'failing';
}

export interface Daemon {
  readonly process: SimProcess;
  /** Undefined during the start. */
  parts: DaemonParts | undefined;
}

export interface DaemonParts {
  readonly volumes: VolumeStore;
  readonly claims: VolumeClaims;
  readonly moves: VolumeMoves;
  readonly mirrors: readonly Mirrors[];
  readonly addresses: NodeAddresses | undefined;
  readonly worker: Worker;
  readonly session: Session;
}

/** A container of a task. It writes rows into its volumes, also while it stops and while no daemon is running. */
export interface Container {
  readonly task: Task;
  state: ContainerState;
  /** By the name of the volume. */
  readonly mounts: ReadonlyMap<string, Content>;
  /** True once its node has been told to stop it, which is before it gets a signal. */
  isToldToStop: boolean;
}

/** What the keeper of a machine has. A reboot replaces it. */
export interface Keeper {
  readonly instance: string;
  readonly containers: Map<string, Container>;
  /** The web requests that its containers have answered, by task. They outlast the containers. */
  readonly answers: Map<string, TaskAnswers & { readonly serviceId: string }>;
  /** A starved machine sends heartbeats, but reads no load before this time. */
  starvedUntilMs: number;
  /** The connection of the current daemon. */
  link: { readonly process: SimProcess; readonly exits: Listeners<[ContainerState]> } | undefined;
}

export function createKeeper(instance: string): Keeper {
  return { instance, containers: new Map(), answers: new Map(), starvedUntilMs: 0, link: undefined };
}

export function runningContainers({ containers }: Keeper): readonly Container[] {
  return [...containers.values()].filter(({ state }) => state.exit === null);
}
