import { join } from 'node:path';
import { startTransferServer } from '../../../agent/images/transfer/transfer-server.ts';
import { createVolumeMoves } from '../../../agent/volumes/volume-moves.ts';
import { createVolumeStore, type VolumeStore } from '../../../agent/volumes/volume-store.ts';
import { authenticatePeer } from '../../../manager/ca/authenticate.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import { ADMINISTRATOR, callBy } from '../../samples/call.ts';
import { UNPACK_BINARY } from '../images/store/workspace.ts';
import { memoryExchange } from '../images/transfer/memory-exchange.ts';
import { identityOf } from '../images/transfer/transfer-cluster.ts';

const CLUSTER_ID = 'cluster';
const log = () => undefined;

interface CopyOptions {
  readonly final?: boolean;
  /** Replaces the port of the old node. */
  readonly port?: number;
  /** The next message is not read until this has resolved. */
  readonly onProgress?: () => Promise<void>;
}

export interface MovingNodes {
  readonly from: VolumeStore;
  readonly to: VolumeStore;
  /** Copies the volume once, like a request of the leader. */
  copy(name: string, options?: CopyOptions): Promise<void>;
  close(): Promise<void>;
}

/** Starts two nodes with volumes in `folder`, which communicate with TLS on the loopback interface. */
export async function startMovingNodes(folder: string, toFolder = join(folder, 'to')): Promise<MovingNodes> {
  const authority = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
  const open = async (nodeId: string, place: string) => {
    const volumes = await createVolumeStore({
      folder: place,
      copyBinaryPath: UNPACK_BINARY,
      nowMs: Date.now,
      log,
    });
    const identity = await identityOf(authority, nodeId, CLUSTER_ID);
    const moves = createVolumeMoves({
      nodeName: 'h1',
      volumes,
      identity: () => identity,
      clock: systemClock,
      log,
    });
    const exchange = memoryExchange();
    const server = await startTransferServer({
      ...{ exchange, images: exchange.images, tls: () => identity, onTlsChange: () => () => undefined },
      authenticate: (certificate) =>
        authenticatePeer(certificate, identity.rootCertificatePem, Date.now(), CLUSTER_ID),
      isMember: () => true,
      sendVolume: moves.send,
      listen: { host: '127.0.0.1', port: 0 },
      rateBytesPerSecond: 0,
      ...{ clock: systemClock, log },
    });
    const close = async (): Promise<void> => {
      moves.close();
      await server.close();
    };
    return { volumes, moves, port: server.port, close };
  };
  const [from, to] = [await open('h1', join(folder, 'from')), await open('h2', toFolder)];
  return {
    from: from.volumes,
    to: to.volumes,
    async copy(name, { final = false, port = from.port, onProgress } = {}) {
      const abort = new AbortController();
      const call = callBy(ADMINISTRATOR, { signal: abort.signal });
      const move = { name, moveId: 'move-1' };
      const offers = from.moves.handlers.offerVolume({ ...move, toNodeId: 'h2', exclusive: final }, call);
      const offered = offers[Symbol.asyncIterator]();
      try {
        const { value: offer } = await offered.next();
        const source = { fromNodeId: 'h1', fromAddress: `127.0.0.1:${port}` };
        for await (const _ of to.moves.handlers.receiveVolume({ ...move, ...source, offer, final }, call))
          await onProgress?.();
      } finally {
        const ended = offered.next();
        abort.abort();
        await ended;
      }
    },
    async close() {
      await Promise.all([from.close(), to.close()]);
    },
  };
}
