// What a plan is made from.

import type { Node } from '../../../lib/domain/objects.ts';
import type {
  DockerContainer,
  DockerFile,
  DockerImage,
  DockerInfo,
  DockerMount,
  DockerNetwork,
  DockerNode,
  DockerService,
  DockerSpec,
  DockerSwarm,
  DockerTask,
  DockerVolume,
  TextMap,
} from './docker-objects.ts';

export const SERVICE_ID_LABEL = 'com.docker.swarm.service.id';

export interface PathFacts {
  readonly kind: 'folder' | 'file' | 'special';
  /** As in `/proc/mounts`. */
  readonly fileSystem: string;
}

/** What only the engine and the shell of one node know. */
export interface Host {
  readonly info: DockerInfo;
  readonly volumes: readonly DockerVolume[];
  readonly containers: readonly DockerContainer[];
  /** By ID, and by the references of services without tasks. */
  readonly images: ReadonlyMap<string, DockerImage>;
  /** The sources of bind mounts that exist. */
  readonly paths: ReadonlyMap<string, PathFacts>;
  readonly hasRsync: boolean;
  /** The user has rules that may keep clients from published ports, in the chain that Docker has for this. */
  readonly filtersPorts: boolean;
}

/** The node of Skep that takes over from a node of Docker. */
export interface Successor {
  readonly node: Node;
  readonly isSameServer: boolean;
  readonly hasSameProcessor: boolean;
}

/** What the user has decided. Nodes are host names. */
export interface Choices {
  readonly from: string;
  readonly servers: readonly string[];
  /** Skep's node for a node of Docker. */
  readonly nodes: TextMap;
  /** The node that has the data of a volume. */
  readonly volumes: TextMap;
  /** Services that stay in Docker. */
  readonly without: readonly string[];
  /** Services whose anonymous volumes have nothing worth keeping. */
  readonly temporary: readonly string[];
}

export interface Facts {
  readonly choices: Choices;
  readonly swarm: DockerSwarm;
  readonly nodes: readonly DockerNode[];
  readonly services: readonly DockerService[];
  /** By the ID of their service. */
  readonly tasks: ReadonlyMap<string, readonly DockerTask[]>;
  readonly networks: readonly DockerNetwork[];
  readonly files: Readonly<Record<'secret' | 'config', readonly DockerFile[]>>;
  /** By the ID of Docker's node, as the next two. */
  readonly hosts: ReadonlyMap<string, Host>;
  /** Why the other nodes could not be read. */
  readonly failures: ReadonlyMap<string, string>;
  readonly successors: ReadonlyMap<string, Successor>;
}

export function hostnameOf({ nodes }: Pick<Facts, 'nodes'>, nodeId: string): string {
  return nodes.find(({ ID }) => ID === nodeId)?.Description.Hostname ?? nodeId;
}

/** Until Skep is set up, a plan assumes that it will run on the same servers. */
export function successorOf(
  facts: Facts,
  nodeId: string,
): { readonly id: string; readonly hostname: string } {
  const node = facts.successors.get(nodeId)?.node;
  return { id: node?.id ?? nodeId, hostname: node?.description?.hostname ?? hostnameOf(facts, nodeId) };
}

export function dockerMounts({ TaskTemplate }: DockerSpec): readonly DockerMount[] {
  return TaskTemplate.ContainerSpec?.Mounts ?? [];
}

/** Returns the folder of the node to which the options of a volume lead. */
export function boundPathOf({ Options }: DockerVolume): string | undefined {
  return /(^|,)r?bind(,|$)/.test(Options?.o ?? '') ? Options?.device : undefined;
}

const LOCAL_FILE_SYSTEM =
  /^(ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|jfs|reiserfs|overlay|(tmp|ram|root|squash|ecrypt)fs|(v|ex)fat|ntfs3?|fuseblk|fuse\.mergerfs|auto)$/;

/** An unknown file system counts as a share, because a copy onto one would change the files that Docker uses. */
export function isShare({ fileSystem }: Pick<PathFacts, 'fileSystem'>): boolean {
  return !LOCAL_FILE_SYSTEM.test(fileSystem);
}

export function isInside(path: string, folder: string): boolean {
  return path === folder || path.startsWith(`${folder}/`);
}

const ENDS = ['complete', 'failed', 'shutdown', 'rejected', 'orphaned', 'remove'];

/** Reports whether a task runs or is about to. */
export function isAlive({ DesiredState, Status }: DockerTask): boolean {
  return ['ready', 'running', 'complete'].includes(DesiredState) && !ENDS.includes(Status.State);
}

export interface RunningTask {
  /** 0 for a global service. */
  readonly slot: number;
  readonly nodeId: string;
  readonly containerId: string;
}

export function runningTasks(tasks: readonly DockerTask[]): readonly RunningTask[] {
  return tasks
    .filter((task) => isAlive(task) && task.Status.State === 'running')
    .map(({ Slot = 0, NodeID = '', Status }) => ({
      slot: Slot,
      nodeId: NodeID,
      containerId: Status.ContainerStatus?.ContainerID ?? '',
    }))
    .sort((left, right) => left.slot - right.slot || left.nodeId.localeCompare(right.nodeId));
}

export function containerOf(
  { hosts }: Facts,
  { nodeId, containerId }: RunningTask,
): DockerContainer | undefined {
  return hosts.get(nodeId)?.containers.find(({ Id }) => Id === containerId);
}

export function isStarted({ State }: DockerContainer): boolean {
  return ['running', 'paused', 'restarting'].includes(State);
}
