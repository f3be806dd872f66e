import { execFileSync } from 'node:child_process';
import { copyFileSync, readdirSync, readFileSync, renameSync } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKeeper, type KeeperClient } from '../../../../agent/containers/executor/keeper-client.ts';
import { greet, type KeeperGreeting } from '../../../../agent/containers/executor/keeper-process.ts';
import {
  FIELDS,
  type KeeperFailure,
  numberField,
  stringField,
} from '../../../../agent/containers/executor/protocol.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { keeperBinaryPath, startTestNode, type TestNode } from './test-node.ts';

/** A node whose keeper program can be replaced like in an upgrade. */
export interface UpgradeableNode {
  readonly node: TestNode;
  /** The path of the keeper program. */
  readonly programPath: string;
  /** Installs a copy of `source`. `tail` is added to it, so that it counts as another build. */
  install(source: string, tail?: string): Promise<void>;
  /** Requests an upgrade of the keeper to the program at `path`. Returns null after it has succeeded. */
  takeOver(path?: string, force?: boolean): Promise<KeeperFailure | null>;
  greet(): Promise<KeeperGreeting>;
  close(): Promise<void>;
}

const silent = { onExit: () => {}, onLost: () => {} };
const TIMEOUT_MS = 60_000;

/** Returns the output of `--build`. */
export function buildOf(path: string): string {
  return execFileSync(path, ['--build'], { encoding: 'utf8' }).trim();
}

/** Returns the number of file descriptors of a process. */
export function descriptorsOf(pid: number): number {
  return readdirSync(`/proc/${pid}/fd`).length;
}

/** Returns null if the process has closed the descriptor meanwhile. */
function factsOf(path: string): string | null {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return null;
    throw error;
  }
}

/** Returns the flags of all descriptors except the standard streams. */
export function descriptorFlagsOf(pid: number): number[] {
  return readdirSync(`/proc/${pid}/fd`)
    .filter((name) => Number(name) > 2)
    .flatMap((name) => {
      const text = factsOf(`/proc/${pid}/fdinfo/${name}`);
      return text === null ? [] : [Number.parseInt(/^flags:\s+(\d+)/m.exec(text)?.[1] ?? '0', 8)];
    });
}

/** Returns the size of the modified private memory of a process. */
export function privateBytesOf(pid: number): number {
  const rollup = readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8');
  return Number(/^Private_Dirty:\s+(\d+) kB$/m.exec(rollup)?.[1]) * 1024;
}

async function ask(client: KeeperClient, path: string, force: boolean): Promise<KeeperFailure | null> {
  const fields = [stringField(FIELDS.program, path), numberField(FIELDS.force, force ? 1 : 0)];
  try {
    const reply = await client.request('takeOver', fields, TIMEOUT_MS);
    if ('refused' in reply) return reply.refused;
    throw new Error('a successful upgrade sends no response');
  } catch (error) {
    if (error instanceof SkepError && error.code === 'UNAVAILABLE') return null;
    throw error;
  }
}

/** Starts a test node with the keeper `source`. */
export async function startUpgradeableNode(source: string = keeperBinaryPath): Promise<UpgradeableNode> {
  const folder = makeFolder();
  const programPath = join(folder, 'skep-keeper');
  const install = async (from: string, tail = ''): Promise<void> => {
    copyFileSync(from, `${programPath}.new`);
    await appendFile(`${programPath}.new`, tail);
    renameSync(`${programPath}.new`, programPath);
  };
  await install(source);
  const node = await startTestNode(programPath);
  const withClient = async <T>(use: (client: KeeperClient) => Promise<T>): Promise<T> => {
    const client = await connectKeeper(node.socketPath, silent);
    try {
      return await use(client);
    } finally {
      client.close();
    }
  };
  // The agent of the node did not request the upgrade, and may use the old connection once more.
  const reconnected = () =>
    eventually('an answer of the keeper', () =>
      node.executor.list().then(
        () => true,
        () => false,
      ),
    );
  return {
    node,
    programPath,
    install,
    takeOver: async (path = programPath, force = false) => {
      for (;;) {
        const refused = await withClient((client) => ask(client, path, force));
        // The agent of the node also detects the new program.
        if (refused === null) await reconnected();
        if (refused?.text !== 'another takeover is in progress') return refused;
        await sleep(10);
      }
    },
    greet: () => withClient(greet),
    close: async () => {
      await reconnected();
      await node.close();
    },
  };
}
