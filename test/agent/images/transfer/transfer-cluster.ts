import type { Duplex } from 'node:stream';
import type { ImageExchange } from '../../../../agent/images/store/image-exchange.ts';
import type { ImageStore } from '../../../../agent/images/store/image-store.ts';
import { createImageFetcher } from '../../../../agent/images/transfer/create-image-fetcher.ts';
import type { ImageFetcher, ImageSource } from '../../../../agent/images/transfer/image-fetcher.ts';
import { createPeerClient } from '../../../../agent/images/transfer/peer-client.ts';
import {
  startTransferServer,
  type TransferServer,
} from '../../../../agent/images/transfer/transfer-server.ts';
import { createFirstIdentity } from '../../../../daemon/identity/identity-file.ts';
import { createIdentityHolder, type IdentityHolder } from '../../../../daemon/identity/node-identity.ts';
import type { RootAuthority } from '../../../../lib/domain/objects.ts';
import type { Clock } from '../../../../lib/seams.ts';
import { authenticatePeer } from '../../../../manager/ca/authenticate.ts';
import { createRootAuthority } from '../../../../manager/ca/root-authority.ts';
import { systemClock, systemRandom } from '../../../../platform/system-clock.ts';
import { createLogRecord } from '../../../manager/dispatcher/cluster-fixture.ts';
import { type MemoryExchange, memoryExchange } from './memory-exchange.ts';

export const CLUSTER_ID = 'cluster1';

/** A node that can send and fetch images. */
export interface TransferNode {
  readonly exchange: MemoryExchange;
  readonly identities: IdentityHolder;
  readonly server: TransferServer;
  readonly source: ImageSource;
  readonly fetcher: ImageFetcher;
  readonly log: ReturnType<typeof createLogRecord>;
  /** Closes all connections immediately. */
  close(): Promise<void>;
}

export interface NodeOptions {
  readonly rateBytesPerSecond?: number;
  readonly isMember?: (nodeId: string) => boolean;
  /** The clock of the server. */
  readonly clock?: Clock;
  /** A real store instead of `exchange`. */
  readonly store?: ImageStore & ImageExchange;
  readonly sendVolume?: (path: string, nodeId: string, socket: Duplex) => Promise<void>;
}

/** The nodes of a swarm on the loopback interface, with real TLS. */
export interface TransferCluster {
  readonly authority: RootAuthority;
  /** The sources that the managers return. */
  located: readonly ImageSource[];
  addNode(nodeId: string, options?: NodeOptions): Promise<TransferNode>;
  close(): Promise<void>;
}

export async function identityOf(authority: RootAuthority, nodeId: string, clusterId = CLUSTER_ID) {
  const times = { nowMs: Date.now(), expiryMs: 3_600_000 };
  return createFirstIdentity({ authority, clusterId, nodeId, ...times, random: systemRandom });
}

export async function startTransferCluster(): Promise<TransferCluster> {
  const authority = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
  const nodes: TransferNode[] = [];
  const cluster: TransferCluster = {
    authority,
    located: [],
    async addNode(nodeId, options = {}) {
      const identities = createIdentityHolder(await identityOf(authority, nodeId));
      const exchange = memoryExchange();
      const log = createLogRecord();
      const tls = { tls: identities.current, onTlsChange: identities.watch };
      const server = await startTransferServer({
        exchange: options.store ?? exchange,
        images: options.store ?? exchange.images,
        sendVolume: options.sendVolume ?? (async () => undefined),
        ...tls,
        authenticate: (certificate) =>
          authenticatePeer(certificate, identities.current().rootCertificatePem, Date.now(), CLUSTER_ID),
        isMember: options.isMember ?? (() => true),
        listen: { host: '127.0.0.1', port: 0 },
        rateBytesPerSecond: options.rateBytesPerSecond ?? 0,
        clock: options.clock ?? systemClock,
        log: log.log,
      });
      const client = createPeerClient({ clusterId: CLUSTER_ID, ...tls });
      const fetcher = createImageFetcher({
        exchange: options.store ?? exchange,
        client,
        locate: async () => cluster.located.filter((source) => source.nodeId !== nodeId),
        compression: 'none',
        clock: systemClock,
        random: systemRandom,
        log: log.log,
      });
      const source = { nodeId, hostname: `host-${nodeId}`, address: `127.0.0.1:${server.port}` };
      const close = async () => {
        fetcher.close();
        client.close();
        await server.close();
      };
      const node: TransferNode = { exchange, identities, server, source, fetcher, log, close };
      nodes.push(node);
      return node;
    },
    close: async () => void (await Promise.all(nodes.map((node) => node.close()))),
  };
  return cluster;
}
