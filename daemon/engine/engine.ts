import { mkdir } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { createExecutor } from '../../agent/containers/executor/executor-factory.ts';
import { createLogForwarding } from '../../agent/containers/logs/forward/forwarding.ts';
import type { Engine } from '../../agent/engine.ts';
import { createImagePuller } from '../../agent/images/pull/create-image-puller.ts';
import { createImageStore } from '../../agent/images/store/create-image-store.ts';
import { UNPACK_BINARY } from '../../agent/images/store/layer-program.ts';
import { createNodeNetwork, RESOLVER_ADDRESS } from '../../agent/network/node-network.ts';
import { createUsageReader } from '../../agent/standalone/usage-reader.ts';
import { resumeLeftovers } from '../../agent/volumes/backup/volume-users.ts';
import { createVolumeStore } from '../../agent/volumes/volume-store.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Log, Seams } from '../../lib/seams.ts';
import type { AskAuthority } from '../../manager/ca/sites/acme-client.ts';
import { projectRoot } from '../../platform/project.ts';
import { systemClock, systemRandom } from '../../platform/system-clock.ts';
import { createRegistryClient } from '../../registry/create-registry-client.ts';
import type { RegistrySettings } from '../../registry/registry-client.ts';
import { createTransport, NoAnswer, type Transport } from '../../registry/transport.ts';
import { registrySettings } from '../options/image-options.ts';
import type { DaemonOptions } from '../options/options.ts';
import { readContainerDefaults } from './container-defaults.ts';
import { createNodeIngress, type NodeIngress } from './node-ingress.ts';

/** The engine with the parts that only the daemon uses. */
export interface StartedEngine extends Engine {
  /** The client for ACME certificate authorities. Opens no connection before the first use. */
  readonly authorities: AuthorityConnection;
  readonly ingress: NodeIngress;
  readonly keeperBinaryPath: string;
  close(): Promise<void>;
}

/** Returns the folder in which the keeper, the process that supervises containers, stores their runtime state. */
export function stateFolder({ runRoot }: DaemonOptions): string {
  return join(runRoot, 'containers');
}

export function imageFolder({ dataRoot }: DaemonOptions): string {
  return join(dataRoot, 'image');
}

export function writableFolder({ dataRoot }: DaemonOptions): string {
  return join(dataRoot, 'containers');
}

const KEEPER_BINARY = join(projectRoot(), 'build', 'skep-keeper');

/** Returns the folder that records which containers are paused while their volume is copied. */
export function pausedFolder({ runRoot }: Pick<DaemonOptions, 'runRoot'>): string {
  return join(runRoot, 'paused');
}

/** Opens the image and volume stores, and connects to the node's keeper or starts it. */
export async function startEngine(options: DaemonOptions, log: Log): Promise<StartedEngine> {
  const { dataRoot, runRoot, cgroupParent } = options;
  await Promise.all([dataRoot, runRoot].map((folder) => mkdir(folder, { recursive: true, mode: 0o700 })));
  const defaults = await readContainerDefaults(options);
  const images = await createImageStore({
    folder: imageFolder(options),
    unpackBinaryPath: UNPACK_BINARY,
    nowMs: systemClock.nowMs,
    log,
  });
  const volumes = await createVolumeStore({
    folder: join(dataRoot, 'volumes'),
    copyBinaryPath: UNPACK_BINARY,
    nowMs: systemClock.nowMs,
    log,
  });
  const executor = await createExecutor({
    keeperSocketPath: join(runRoot, 'keeper.sock'),
    keeperBinaryPath: KEEPER_BINARY,
    stateFolder: stateFolder(options),
    writableFolder: writableFolder(options),
    cgroupParent,
    log,
  });
  // Remove containers that the keeper does not know. Standalone containers keep their permanent files elsewhere.
  await executor.cleanLeftovers([]);
  await resumeLeftovers(executor, pausedFolder(options), log);
  const forwarding = createLogForwarding({ hostname: options.hostname, clock: systemClock, log });
  const network = await createNodeNetwork({
    executor,
    keeperBinaryPath: KEEPER_BINARY,
    runRoot,
    clock: systemClock,
    log,
  });
  const facts = {
    hostname: options.hostname,
    resolverAddress: RESOLVER_ADDRESS,
    // A getter, so that each new container gets the current content.
    memoryBytes: totalmem(),
    get hostResolvConf() {
      return network.resolvers.hostResolvConf();
    },
    genericDevices: options.genericDevices,
    logDriver: options.logDriver,
    defaults,
  };
  const seams = { clock: systemClock, random: systemRandom, log };
  const ingress = await createNodeIngress({
    options,
    peers: network.peers,
    networkApplied: () => Promise.all([network.applied(), network.encryption()?.applied()]),
    keeperBinaryPath: KEEPER_BINARY,
    ...seams,
  });
  const registry = createRegistryClient(registrySettings(options), seams);
  const authorities = connectAuthorities(registrySettings(options));
  const puller = createImagePuller({ client: registry, exchange: images, ...seams });
  const usage = createUsageReader(systemClock);
  const close = async () => {
    const parts = [network, ingress, forwarding, registry, authorities, usage];
    await Promise.all(parts.map((part) => part.close()));
    executor.close();
  };
  return {
    executor,
    images,
    registry,
    authorities,
    puller,
    volumes,
    usage,
    forwarding,
    facts,
    network,
    ingress,
    unpackBinaryPath: UNPACK_BINARY,
    keeperBinaryPath: KEEPER_BINARY,
    close,
  };
}

/** The dependencies of most parts of the daemon: the options, the engine, and the clock, randomness and log. */
export interface NodeSeams extends Seams {
  readonly options: DaemonOptions;
  readonly engine: StartedEngine;
}

/** How long a response may go without data. */
const STALL_TIMEOUT_MS = 30_000;
/** A chain of certificates has a few kilobytes. */
const MAX_ANSWER_BYTES = 1024 * 1024;

interface AuthorityConnection {
  readonly ask: AskAuthority;
  close(): Promise<void>;
}

/**
 * Connects to ACME certificate authorities in the same way as to registries: through the proxies set in the
 * environment, trusting the system's root certificates and those in `certificateFolders`.
 */
export function connectAuthorities({
  certificateFolders,
}: Pick<RegistrySettings, 'certificateFolders'>): AuthorityConnection {
  let transport: Transport | undefined;
  return {
    async ask({ method, url, headers, body }, signal) {
      transport ??= createTransport({ insecure: [], mirrors: [], certificateFolders }, STALL_TIMEOUT_MS);
      const target = new URL(url);
      try {
        const request = { method, url: target, trust: 'checked', headers, signal } as const;
        const answer = await transport.send(body === undefined ? request : { ...request, body });
        const text = new TextDecoder().decode(await answer.collect(MAX_ANSWER_BYTES));
        return { status: answer.status, text, header: answer.header };
      } catch (thrown) {
        if (!(thrown instanceof NoAnswer)) throw thrown;
        throw new SkepError('UNAVAILABLE', `${target.host} does not answer`, { cause: thrown.failure });
      }
    },
    close: async () => transport?.close(),
  };
}
