import { networkInterfaces } from 'node:os';
import type { ImageExchange } from '../../agent/images/store/image-exchange.ts';
import type { ImageStore } from '../../agent/images/store/image-store.ts';
import { createImageFetcher } from '../../agent/images/transfer/create-image-fetcher.ts';
import {
  createImageBrokerLink,
  type ImageBrokerLink,
} from '../../agent/images/transfer/image-broker-link.ts';
import type { ImageFetcher } from '../../agent/images/transfer/image-fetcher.ts';
import { createPeerClient, type PeerClient } from '../../agent/images/transfer/peer-client.ts';
import {
  startTransferServer,
  type TransferServer,
  type TransferServerOptions,
} from '../../agent/images/transfer/transfer-server.ts';
import { overlayDestination } from '../../agent/network/core/underlay.ts';
import type { Encryption } from '../../agent/network/encryption/encryption.ts';
import { DEFAULT_API_PORT } from '../../lib/defaults.ts';
import { describeError } from '../../lib/errors.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import { encryptionStageOf } from '../../lib/network/node-encryption.ts';
import type { Clock, Seams } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { authenticatePeer } from '../../manager/ca/authenticate.ts';
import type { NodeSeams } from '../engine/engine.ts';
import type { IdentityHolder } from '../identity/node-identity.ts';
import type { DaemonOptions } from '../options/options.ts';
import { isOnInterface } from './addresses.ts';
import { transferPortOf } from './entry-ports.ts';
import type { NodeState } from './node-state.ts';

/** The compression of layers between nodes; see docs/decisions/0012-images-between-nodes.md. */
const COMPRESSION = 'zstd';
const ASK_PEERS_PERIOD_MS = 5_000;
const MAX_ASKED_PEERS = 5;
/** Nodes find a new leader at different times. */
const LEFT_OUT_ROUNDS = 3;

export interface NodeTransferOptions extends Seams, Pick<TransferServerOptions, 'sendVolume' | 'isMember'> {
  readonly options: DaemonOptions;
  readonly state: NodeState;
  readonly engine: Pick<NodeSeams['engine'], 'network' | 'ingress'>;
  readonly images: ImageStore & ImageExchange;
  readonly identities: IdentityHolder;
  readonly encryption: Pick<Encryption, 'innerAddress' | 'onChange'> | null;
}

/** Exchanges images with other nodes of the cluster. */
export interface NodeTransfer {
  readonly fetcher: ImageFetcher;
  readonly broker: ImageBrokerLink;
  /** The port on which this node serves images; undefined if it does not serve them. */
  readonly port: number | undefined;
  /** Asks another node to test whether it can connect to ports of this node. */
  readonly reach: PeerClient['reach'];
  /** Returns the bytes of layers that were exchanged since the node joined. */
  exchangedBytes(): { readonly sent: number; readonly received: number };
  close(): Promise<void>;
}

/** Returns the data path address, unless the cluster API listens on all addresses or NAT translates that address. */
function listenHost({ listenAddress, dataPathAddress }: NodeState): string {
  const { host } = splitHostPort(listenAddress, DEFAULT_API_PORT);
  return host !== '0.0.0.0' && isOnInterface(dataPathAddress, networkInterfaces()) ? dataPathAddress : host;
}

/** Starts the transfer server. Returns null if it is disabled or fails to start, because a node can run without it. */
async function startServer(
  dependencies: NodeTransferOptions,
  hasSession: () => boolean,
): Promise<TransferServer | null> {
  const { options, state, images, identities, sendVolume, isMember, clock, log } = dependencies;
  if (options.transferPort === 0) return null;
  const { clusterId } = identities.current();
  try {
    return await startTransferServer({
      exchange: images,
      images,
      sendVolume,
      isMember,
      hasSession,
      tls: identities.current,
      onTlsChange: identities.watch,
      authenticate: (certificate) =>
        authenticatePeer(certificate, identities.current().rootCertificatePem, clock.nowMs(), clusterId),
      listen: { host: listenHost(state), port: transferPortOf(options, state) },
      rateBytesPerSecond: options.transferRateBytes,
      clock,
      log,
    });
  } catch (thrown) {
    log('warn', 'This node cannot serve images to other nodes.', { error: describeError(thrown) });
    return null;
  }
}

/** With encryption, other nodes connect to the inner address. Returns a function that stops following it. */
function followInnerAddress(
  { state, encryption }: NodeTransferOptions,
  server: TransferServer | null,
): () => void {
  if (server === null || encryption === null || listenHost(state) === '0.0.0.0') return () => undefined;
  return encryption.onChange(() => server.listenAlsoOn(encryption.innerAddress()));
}

/**
 * Fails the health path while most other nodes have a session and this one has none, because its routes grow old. A
 * single one does not count: it may be a manager that nobody reaches. Returns a function that stops asking.
 */
function followSessionsOfPeers(
  { options, state, engine, clock }: NodeTransferOptions,
  client: PeerClient,
  hasSession: () => boolean,
): () => void {
  const areOthersConnected = async (): Promise<boolean> => {
    const { peers } = engine.network.networkState();
    const own = peers.findIndex(({ id }) => id === state.nodeId);
    const asked = [...peers.slice(own + 1), ...peers.slice(0, own)].slice(0, MAX_ASKED_PEERS);
    const stage = encryptionStageOf(peers[own]?.encryptionStage);
    const answers = asked.map((peer) => {
      const { id: nodeId, hostname } = peer;
      const address = `${overlayDestination(peer, stage)}:${transferPortOf(options, state)}`;
      return client.hasSession({ nodeId, hostname, address }, AbortSignal.timeout(ASK_PEERS_PERIOD_MS));
    });
    return (await Promise.all(answers)).filter(Boolean).length > Math.max(1, asked.length / 2);
  };
  const looksLeftOut = async () => !hasSession() && (await areOthersConnected().catch(() => false));
  return followLeftOut(clock, looksLeftOut, engine.ingress.health.setLeftOut);
}

/** Returns a function that stops, and takes the report back: the health path outlasts the node's time in a swarm. */
export function followLeftOut(
  clock: Clock,
  looksLeftOut: () => Promise<boolean>,
  report: (isLeftOut: boolean) => void,
): () => void {
  let rounds = 0;
  let isStopped = false;
  const stop = runPeriodically(clock, ASK_PEERS_PERIOD_MS, async () => {
    rounds = (await looksLeftOut()) ? rounds + 1 : 0;
    if (!isStopped) report(rounds >= LEFT_OUT_ROUNDS);
  });
  return () => {
    isStopped = true;
    stop();
    report(false);
  };
}

function countingClient(client: PeerClient): { readonly client: PeerClient; receivedBytes(): number } {
  let receivedBytes = 0;
  return {
    receivedBytes: () => receivedBytes,
    client: {
      ...client,
      part: async (...args) => {
        const answer = await client.part(...args);
        if (answer.kind === 'part') receivedBytes += answer.bytes.byteLength;
        return answer;
      },
    },
  };
}

export async function startNodeTransfer(dependencies: NodeTransferOptions): Promise<NodeTransfer> {
  const { images, identities, clock, random, log } = dependencies;
  const broker = createImageBrokerLink();
  const hasSession = () => broker.current() !== null;
  const server = await startServer(dependencies, hasSession);
  const stopFollowing = followInnerAddress(dependencies, server);
  const { clusterId } = identities.current();
  const { client, receivedBytes } = countingClient(
    createPeerClient({ clusterId, tls: identities.current, onTlsChange: identities.watch }),
  );
  const stopAsking = followSessionsOfPeers(dependencies, client, hasSession);
  const fetcher = createImageFetcher({
    exchange: images,
    client,
    locate: async (wanted) => (await broker.locate(wanted)).sources,
    compression: COMPRESSION,
    clock,
    random,
    log,
  });
  return {
    fetcher,
    broker,
    port: server?.port,
    reach: client.reach,
    exchangedBytes: () => ({ sent: server?.sentBytes() ?? 0, received: receivedBytes() }),
    async close() {
      stopFollowing();
      stopAsking();
      fetcher.close();
      client.close();
      await server?.close();
    },
  };
}
