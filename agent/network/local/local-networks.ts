import { rm } from 'node:fs/promises';
import type { NetworkItem } from '../../../lib/domain/assignment.ts';
import type { Network, NetworkSpec } from '../../../lib/domain/objects.ts';
import { describeError, failedPrecondition } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import type { Log, Seams } from '../../../lib/seams.ts';
import { hexOf } from '../../../lib/text/units.ts';
import { readRecordFolder, recordPath, replaceFile, syncFolder } from '../../../platform/files.ts';
import { type HostRoute, planLocalNetwork } from './core/network-rules.ts';

const ID_BYTES = 32;

export interface LocalNetworksOptions extends Seams {
  readonly folder: string;
  /** The swarm's networks, as far as the node knows them. */
  readonly cluster: () => readonly NetworkItem[];
  readonly hostRoutes: () => Promise<readonly HostRoute[]>;
  readonly usersOf: (networkId: string) => readonly string[];
  /** Called after a network was created or removed, before the request ends. */
  readonly changed: (network: Network, exists: boolean) => void;
  /** Called after a removal, to clean up the kernel. */
  readonly removed: (network: Network, others: readonly Network[]) => Promise<void>;
}

function requireUnused(network: Network, users: readonly string[]): void {
  if (users.length === 0) return;
  throw failedPrecondition(`network ${network.spec.name} is in use by container ${shortList(users)}`, {
    help: 'stop the containers, or disconnect them: skep network disconnect NETWORK CONTAINER',
  });
}

export type LocalNetworks = Awaited<ReturnType<typeof openLocalNetworks>>;

export async function openLocalNetworks(options: LocalNetworksOptions) {
  const { cluster, hostRoutes, usersOf, changed, removed, clock, random, log } = options;
  const files = openNetworkFiles(options.folder, log);
  const networks = new Map<string, Network>();
  for (const network of await files.load()) networks.set(network.id, network);
  /** Returns the networks, oldest first, without the built-in ones. */
  const list = () =>
    [...networks.values()].sort(
      (left, right) => left.createdAtMs - right.createdAtMs || (left.id < right.id ? -1 : 1),
    );

  /** Throws FAILED_PRECONDITION when containers use the network. */
  async function remove(network: Network): Promise<void> {
    requireUnused(network, usersOf(network.id));
    networks.delete(network.id);
    changed(network, false);
    await files.remove(network.id);
    await removed(network, list());
  }

  return {
    list,
    get: (id: string): Network | undefined => networks.get(id),
    /** Resolves when the network is on disk. Throws the errors of `planLocalNetwork`. */
    async create(spec: NetworkSpec): Promise<Network> {
      const routes = await hostRoutes();
      const creation = { id: hexOf(random.bytes(ID_BYTES)), nowMs: clock.nowMs() };
      const inputs = { own: list(), cluster: cluster(), hostRoutes: routes };
      const network = planLocalNetwork(spec, inputs, creation);
      // Stored before the next `await`, so that a simultaneous request sees the name and subnet.
      networks.set(network.id, network);
      try {
        await files.save(network);
      } catch (thrown) {
        networks.delete(network.id);
        throw thrown;
      }
      changed(network, true);
      return network;
    },
    remove,
    /** Removes matching unused networks and returns their names. */
    async prune(matches: (network: Network) => boolean): Promise<readonly string[]> {
      const names: string[] = [];
      for (const network of list()) {
        if (!matches(network) || usersOf(network.id).length > 0) continue;
        await remove(network);
        names.push(network.spec.name);
      }
      return names;
    },
  };
}

/** Uses the files in `folder`, which `load` creates if it is missing. */
function openNetworkFiles(folder: string, log: Log) {
  return {
    /** Resolves when the network is on disk. */
    save: (network: Network) => replaceFile(recordPath(folder, network.id), `${JSON.stringify(network)}\n`),
    async remove(id: string) {
      await rm(recordPath(folder, id), { force: true });
      await syncFolder(folder);
    },
    /** Returns the saved networks. Unreadable files are logged and skipped. */
    load: (): Promise<readonly Network[]> =>
      readRecordFolder(folder, (path, thrown) =>
        log('error', 'Cannot read a network; it is ignored.', { path, error: describeError(thrown) }),
      ),
  };
}
