import { type ChildProcess, spawn } from 'node:child_process';
import { mkdir, open, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode, SkepError } from '../../../lib/errors.ts';
import { connectKeeper, type KeeperClient, type KeeperClientEvents } from './keeper-client.ts';
import { FIELDS, fieldNumber, fieldText, KEEPER_VERSION } from './protocol.ts';

export interface KeeperPaths {
  readonly binaryPath: string;
  readonly socketPath: string;
  /** The parent of the containers' folders; created when missing. */
  readonly stateFolder: string;
}

export interface KeeperGreeting {
  readonly pid: number;
  /** Unique for each run of a keeper. */
  readonly instance: string;
  readonly stateFolder: string;
  readonly build: string;
}

export interface RunningKeeper {
  readonly client: KeeperClient;
  readonly greeting: KeeperGreeting;
}

/** The time limit for a keeper's start, which takes milliseconds unless the machine is under load. */
const START_TIMEOUT_MS = 10_000;
const POLL_MS = 5;
const HELLO_TIMEOUT_MS = 10_000;

/** Throws FAILED_PRECONDITION when the keeper has an incompatible version. */
export async function greet(client: KeeperClient): Promise<KeeperGreeting> {
  const reply = await client.request('hello', [], HELLO_TIMEOUT_MS);
  if ('refused' in reply)
    throw new SkepError('FAILED_PRECONDITION', `the keeper refused the connection: ${reply.refused.text}`);
  const version = fieldNumber(reply.fields, FIELDS.version);
  if (version !== KEEPER_VERSION) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `the keeper has protocol version ${version}, but this agent needs version ${KEEPER_VERSION}`,
      { help: 'stop the containers of this node and its keeper, then start the agent again' },
    );
  }
  return {
    pid: fieldNumber(reply.fields, FIELDS.pid),
    instance: fieldText(reply.fields, FIELDS.instance),
    stateFolder: fieldText(reply.fields, FIELDS.stateFolder),
    build: fieldText(reply.fields, FIELDS.build),
  };
}

async function connectAndGreet(paths: KeeperPaths, events: KeeperClientEvents): Promise<RunningKeeper> {
  const client = await connectKeeper(paths.socketPath, events);
  try {
    const greeting = await greet(client);
    if (greeting.stateFolder !== paths.stateFolder) {
      throw new SkepError(
        'FAILED_PRECONDITION',
        `the keeper on ${paths.socketPath} uses the folder ${greeting.stateFolder}, not ${paths.stateFolder}`,
      );
    }
    return { client, greeting };
  } catch (error) {
    client.close();
    throw error;
  }
}

function keeperLogPath(paths: KeeperPaths): string {
  return `${paths.socketPath}.log`;
}

/** Starts the keeper in a new session and without inherited descriptors, so that it outlives the daemon. */
async function spawnKeeper(paths: KeeperPaths): Promise<ChildProcess> {
  await mkdir(paths.stateFolder, { recursive: true, mode: 0o711 });
  await mkdir(dirname(paths.socketPath), { recursive: true });
  const log = await open(keeperLogPath(paths), 'w', 0o600);
  try {
    const child = spawn(paths.binaryPath, ['--socket', paths.socketPath, '--state', paths.stateFolder], {
      detached: true,
      stdio: ['ignore', 'ignore', log.fd],
      cwd: '/',
      env: {},
    });
    await new Promise<void>((resolve, reject) => {
      child.once('spawn', resolve);
      child.once('error', (cause) => {
        reject(
          new SkepError('FAILED_PRECONDITION', `cannot start the keeper ${paths.binaryPath}`, {
            cause,
            help: 'build it with: make -C agent/containers/keeper',
          }),
        );
      });
    });
    child.unref();
    return child;
  } finally {
    await log.close();
  }
}

async function describeEnd(paths: KeeperPaths, child: ChildProcess): Promise<string> {
  const text = await readFile(keeperLogPath(paths), 'utf8').catch(() => '');
  const lastLine = text.trim().split('\n').at(-1) ?? '';
  const ending = child.signalCode ?? `exit code ${child.exitCode}`;
  return lastLine === '' ? ending : `${ending}: ${lastLine}`;
}

/** Connects to the keeper, starting it if needed. Rejects with UNAVAILABLE if that fails or `isWanted` turns false. */
export async function ensureKeeper(
  paths: KeeperPaths,
  events: KeeperClientEvents,
  isWanted: () => boolean,
): Promise<RunningKeeper> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  let child: ChildProcess | null = null;
  for (;;) {
    try {
      return await connectAndGreet(paths, events);
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE')) throw error;
      if (child !== null && (child.exitCode !== null || child.signalCode !== null)) {
        const ending = await describeEnd(paths, child);
        throw new SkepError('UNAVAILABLE', `the keeper exited during startup (${ending})`, { cause: error });
      }
      if (performance.now() > deadline || !isWanted()) throw error;
    }
    child ??= await spawnKeeper(paths);
    await sleep(POLL_MS);
  }
}
