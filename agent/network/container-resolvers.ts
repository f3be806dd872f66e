import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Task, TaskAttachment } from '../../lib/domain/objects.ts';
import type { Clock } from '../../lib/seams.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { DOCKER_RESOLVER_ADDRESS } from './core/names.ts';
import { parseResolvers, type Resolver, resolversAt, type Upstreams } from './dns/core/resolvers.ts';
import type { NetworkedContainer } from './local/core/merge-network-state.ts';

/** How often resolv.conf is read again. The file changes when the node moves to another network. */
const REREAD_MS = 10_000;

export interface ContainerResolversOptions {
  /** The last known resolv.conf of the node, and its path. */
  readonly hostResolvConf: string;
  readonly path: string;
  /** The address of Skep's name server, which must not forward queries to itself. */
  readonly ownAddress: string;
  /** Called when the servers of the node or of its tasks have changed. */
  readonly onChange?: () => void;
  readonly clock: Clock;
}

interface ContainerDns {
  readonly addresses: readonly string[];
  readonly resolvers: readonly Resolver[];
}

/** The name servers for a container's queries: its own (`--dns`), or the node's. */
export type ContainerResolvers = ReturnType<typeof createContainerResolvers>;

/** Follows the node's resolv.conf until `close`. */
export function createContainerResolvers(options: ContainerResolversOptions) {
  const { path, ownAddress, clock } = options;
  let { hostResolvConf } = options;
  let hostResolvers = parseResolvers(hostResolvConf, ownAddress);
  let ofTasks: ReadonlyMap<string, readonly Resolver[]> = new Map();
  let ofContainers: ReadonlyMap<string, readonly Resolver[]> = new Map();

  async function reread(): Promise<void> {
    // The file may be missing for a moment while it is replaced.
    const text = await readFile(path, 'utf8').catch(() => null);
    if (text !== null && text !== hostResolvConf) {
      hostResolvConf = text;
      hostResolvers = parseResolvers(text, ownAddress);
      options.onChange?.();
    }
  }

  return {
    upstreams: (): Upstreams => ({
      ofNode: hostResolvers,
      ofClients: new Map([...ofContainers, ...ofTasks]),
    }),
    setTasks: (tasks: Iterable<Task>) => {
      const before = ofTasks;
      ofTasks = byAddress([...tasks].map((task) => dnsOfTask(task, ownAddress)));
      if (!isDeepStrictEqual(before, ofTasks)) options.onChange?.();
    },
    setContainers: (containers: readonly Pick<NetworkedContainer, 'attachments' | 'dns'>[]) => {
      ofContainers = byAddress(
        containers.map(({ attachments, dns = [] }) => dnsOf(attachments, dns, ownAddress)),
      );
    },
    /** Returns the last known resolv.conf of the node. */
    hostResolvConf: () => hostResolvConf,
    close: runPeriodically(clock, REREAD_MS, reread),
  };
}

function dnsOfTask(task: Task, ownAddress: string): ContainerDns {
  // Skip the addresses of an ended task, because they may have been reassigned.
  const addresses =
    task.status.state === 'RUNNING' || task.desiredState === 'RUNNING' ? task.attachments : [];
  return dnsOf(addresses, mainContainerOf(task.spec).dns, ownAddress);
}

function dnsOf(
  attachments: readonly TaskAttachment[],
  servers: readonly string[],
  ownAddress: string,
): ContainerDns {
  // Inside a container, Docker's address also stands for Skep's name server.
  const others = servers.filter((server) => server !== DOCKER_RESOLVER_ADDRESS);
  return { addresses: attachments.map(({ address }) => address), resolvers: resolversAt(others, ownAddress) };
}

function byAddress(all: readonly ContainerDns[]): ReadonlyMap<string, readonly Resolver[]> {
  return new Map(
    all
      .filter(({ resolvers }) => resolvers.length > 0)
      .flatMap(({ addresses, resolvers }) =>
        addresses.map((address): [string, readonly Resolver[]] => [address, resolvers]),
      ),
  );
}
