import { credentials } from '@grpc/grpc-js';
import type { HealthCheck } from '../lib/domain/container-spec.ts';
import type { LocalContainerSpec } from '../lib/domain/local-container.ts';
import { blankTaskSpec } from '../lib/services/blank-service.ts';
import { type Connection, connect } from '../proto/rpc.ts';
import { containerMethods, localMethods } from '../proto/services.ts';
import { findProcess, findProcesses } from './memory/processes.ts';
import { startSkepDaemon } from './skep-daemon.ts';

/** A daemon without a swarm that is used over its socket. */
export interface SkepNode {
  readonly calls: Connection<typeof containerMethods>['call'];
  readonly daemonPid: number;
  readonly keeperPid: number;
  /** Empty in 0.4.0 and earlier. */
  nameServerPids(): Promise<readonly number[]>;
  /** Runs a container on the bridge network, and waits for its removal. */
  run(argv: readonly string[]): Promise<void>;
  /** Starts a container in the background, and returns its ID. */
  start(argv: readonly string[], health?: HealthCheck): Promise<string>;
  /** Runs a program in a container. */
  exec(id: string, argv: readonly string[]): Promise<void>;
  /** Stops and removes a container. */
  remove(id: string): Promise<void>;
  close(): Promise<void>;
}

const IMAGE = 'bench:latest';
const NO_TIMEOUT = { timeoutMs: Number.POSITIVE_INFINITY };

function specOf(argv: readonly string[], autoRemove: boolean, health?: HealthCheck): LocalContainerSpec {
  const container = { ...blankTaskSpec(IMAGE).container, command: argv };
  return {
    name: '',
    container: health === undefined ? container : { ...container, health },
    limits: {},
    reservations: {},
    restart: { name: 'no', maxRetries: 0 },
    network: '',
    ports: [],
    publishAll: false,
    autoRemove,
  };
}

async function exec(calls: SkepNode['calls'], id: string, argv: readonly string[]): Promise<void> {
  const header = { reference: id, argv, env: [], workdir: '', user: '', tty: false, stdin: false };
  const first = { exec: { ...header, privileged: false, detach: false }, data: new Uint8Array(), end: false };
  let exitCode: number | undefined;
  for await (const message of calls.exec(
    (async function* () {
      yield first;
    })(),
  )) {
    if (message.closed) exitCode = message.exitCode;
  }
  if (exitCode !== 0) throw new Error(`the program ended with ${exitCode}`);
}

/** Starts a separate node with an image of this root file system. */
export async function startSkepNode(folder: string, rootfsTar: Uint8Array): Promise<SkepNode> {
  const daemon = await startSkepDaemon(folder, true);
  const { address } = daemon;
  const local = connect(localMethods, address, credentials.createInsecure());
  const { call: calls, close: disconnect } = connect(containerMethods, address, credentials.createInsecure());
  const started = new Set<string>();
  const remove = async (id: string): Promise<void> => {
    started.delete(id);
    await calls.remove({ reference: id, force: true, volumes: true });
  };
  const close = async (): Promise<void> => {
    for (const id of started) await remove(id);
    local.close();
    disconnect();
    await daemon.close();
  };

  try {
    await local.call.importImage(
      (async function* () {
        yield { header: { reference: IMAGE, changes: [], message: '' }, data: new Uint8Array() };
        yield { data: rootfsTar };
      })(),
    );
    return {
      calls,
      daemonPid: daemon.pid,
      keeperPid: await findProcess(['skep-keeper', daemon.runRoot]),
      nameServerPids: () => findProcesses(['skep-dns', daemon.runRoot]),
      run: async (argv) => {
        const { id } = await calls.create({ spec: specOf(argv, true) });
        const removed = calls.wait({ reference: id, condition: 'removed' }, NO_TIMEOUT);
        await calls.start({ reference: id });
        await removed;
      },
      start: async (argv, health) => {
        const { id } = await calls.create({ spec: specOf(argv, false, health) });
        started.add(id);
        await calls.start({ reference: id });
        return id;
      },
      exec: (id, argv) => exec(calls, id, argv),
      remove,
      close,
    };
  } catch (thrown) {
    await close().catch(() => undefined);
    throw thrown;
  }
}
