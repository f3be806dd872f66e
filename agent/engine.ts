import { failedPrecondition } from '../lib/errors.ts';
import type { RegistryClient } from '../registry/registry-client.ts';
import { isLocalContainerId } from './containers/core/container-ids.ts';
import type { createExecutor } from './containers/executor/executor-factory.ts';
import type { LogForwarding } from './containers/logs/forward/forwarding.ts';
import type { KeptLogs } from './containers/logs/kept/kept-logs.ts';
import type { LoadHistory } from './history/load-history.ts';
import type { CountingPuller } from './images/pull/create-image-puller.ts';
import type { ImageExchange } from './images/store/image-exchange.ts';
import type { ImageStore } from './images/store/image-store.ts';
import type { StandbyImages } from './images/supply/standby-images.ts';
import type { NodeFacts } from './launch/request/container-request.ts';
import type { NodeAddresses } from './network/addresses/node-addresses.ts';
import type { HealthPath } from './network/ingress/health-path.ts';
import type { NetworkBrokerClient } from './network/local/network-broker-client.ts';
import type { NodeNetwork } from './network/node-network.ts';
import type { UsageReader } from './standalone/usage-reader.ts';
import type { Worker } from './swarm/worker/worker.ts';
import type { Mirrors } from './volumes/mirrors/mirrors.ts';
import type { VolumeClaims } from './volumes/volume-claims.ts';
import type { VolumeStore } from './volumes/volume-store.ts';

/** The components that a node runs whether or not it is in a cluster: images, volumes and containers. */
export interface Engine {
  readonly ingress: { readonly health: Pick<HealthPath, 'status'> };
  readonly executor: Awaited<ReturnType<typeof createExecutor>>;
  readonly images: ImageStore & ImageExchange;
  /** Opens no connection before the first use. */
  readonly registry: RegistryClient;
  readonly puller: CountingPuller;
  readonly volumes: VolumeStore;
  readonly usage: UsageReader;
  /** Ships logs to the destinations of their drivers. */
  readonly forwarding: LogForwarding;
  readonly facts: Omit<NodeFacts, 'logPath' | 'volumeFolders'>;
  readonly network: NodeNetwork;
  /** The program that unpacks layers, fills volumes and reads the files of containers. */
  readonly unpackBinaryPath: string;
}

/** The components that a node only runs in a cluster. */
export interface SwarmAgent {
  readonly worker: Worker;
  readonly keptLogs: KeptLogs;
  readonly history: LoadHistory;
  /** Connects containers of this node to networks of the cluster. */
  readonly networkBroker: NetworkBrokerClient;
  readonly volumeClaims: VolumeClaims;
  readonly mirrors: Pick<Mirrors, 'leave'>;
  readonly addresses: Pick<NodeAddresses, 'handOver'>;
  readonly standbyImages: Pick<StandbyImages, 'has' | 'mayBeDeployed'>;
}

/** Finds these components, which come and go as the node joins and leaves. */
export interface SwarmLink {
  /** Returns null outside a cluster, and while the node is locked. */
  active(): { readonly agent: SwarmAgent } | null;
}

/**
 * Throws FAILED_PRECONDITION if task containers exist while the node is locked or not in a cluster. The node then does
 * not know which volumes and images these containers use, so it must not remove any. `kind` is `volume` or `image`.
 */
export async function requireUsageKnown(
  { executor }: Pick<Engine, 'executor'>,
  membership: SwarmLink,
  kind: string,
): Promise<void> {
  if (membership.active() !== null) return;
  // Standalone containers are no obstacle, because the node always knows what they use.
  if ((await executor.list()).every(({ id }) => isLocalContainerId(id))) return;
  throw failedPrecondition(
    `cannot remove ${kind}s yet: this node does not know which ${kind}s its running containers use`,
    { help: 'try again when the manager is unlocked, or when the node has joined its swarm' },
  );
}
