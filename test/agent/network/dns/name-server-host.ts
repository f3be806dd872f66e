import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { resolvConfText } from '../../../../agent/launch/request/container-request.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import { makeFolder } from '../../../harness/folder.ts';
import type { NameServerSetting } from './name-server-process.ts';

const ADDRESS = '169.254.1.1';
const ADDRESS6 = 'fd00:99::1';
/** A resolver address where nothing listens. */
const UNUSED_ADDRESS = '127.0.0.99';
const PROGRAMS = ['/usr/bin/dig', '/usr/sbin/dnsmasq', '/usr/bin/getent', '/usr/bin/unshare'];
const TIMEOUT_MS = 60_000;

/** A network namespace with the name server of a node, dnsmasq for external names, and client addresses. */
export interface NameServerHost {
  /** Returns the output of dig for a query from the client address. */
  dig(client: string, ...args: readonly string[]): Promise<string>;
  /** Returns the addresses that libc finds for a name in a container with the search domains, or `null`. */
  addresses(name: string, search: readonly string[]): Promise<readonly string[] | null>;
  setNetworkState(networkState: NetworkState): Promise<void>;
  /** Returns the names that dnsmasq was asked for. */
  externalQueries(): Promise<readonly string[]>;
  remove(): Promise<void>;
}

/** Returns why these tests cannot run on this machine, or false. */
export function skipReason(): string | false {
  if (process.getuid?.() !== 0) return 'needs root';
  return PROGRAMS.map((program) => (existsSync(program) ? '' : `needs ${program}`)).find(Boolean) ?? false;
}

function run(program: string, args: readonly string[]): Promise<{ code: number; output: string }> {
  return new Promise((resolve) => {
    execFile(program, args, { timeout: TIMEOUT_MS }, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1;
      resolve({ code, output: code === 0 ? stdout.trim() : `${stdout.trim()}${stderr.trim()}` });
    });
  });
}

async function succeed(program: string, ...args: readonly string[]): Promise<string> {
  const { code, output } = await run(program, args);
  if (code !== 0) throw new Error(`${program} ${args.join(' ')}: ${code} ${output}`);
  return output;
}

async function readyLine(child: ChildProcess): Promise<void> {
  if (child.stdout === null) throw new Error('no output');
  const lines = createInterface({ input: child.stdout });
  await Promise.race([
    once(lines, 'line'),
    once(child, 'exit').then(([code]) => Promise.reject(new Error(`the name server ended: ${code}`))),
  ]);
  lines.close();
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill('SIGKILL');
  await once(child, 'exit');
}

/** Creates the namespace, with the addresses of the resolvers on its loopback interface. */
export async function createNameServerHost(
  networkState: NetworkState,
  resolvers: readonly string[],
  dnsmasqOptions: readonly string[],
): Promise<NameServerHost> {
  const folder = makeFolder();
  const namespace = `skep-names-${process.pid}`;
  const inside = ['nsenter', `--net=/run/netns/${namespace}`];
  const children: ChildProcess[] = [];
  const settingPath = join(folder, 'setting.json');
  const logPath = join(folder, 'outside.log');
  const write = (next: NetworkState): Promise<void> => {
    const resolvers = [UNUSED_ADDRESS, '::1', '127.0.0.53'].map((address) => ({ address, port: 53 }));
    const setting: NameServerSetting = { address: ADDRESS, networkState: next, resolvers };
    return writeFile(settingPath, JSON.stringify(setting));
  };
  const remove = async (): Promise<void> => {
    for (const child of children) await end(child);
    await run('ip', ['netns', 'delete', namespace]);
  };
  const start = (...argv: readonly string[]): ChildProcess => {
    const [program = '', ...args] = [...inside, ...argv];
    const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    children.push(child);
    return child;
  };

  try {
    await succeed('ip', 'netns', 'add', namespace);
    await succeed('ip', '-n', namespace, 'link', 'set', 'lo', 'up');
    for (const address of [ADDRESS, ...resolvers]) {
      await succeed('ip', '-n', namespace, 'address', 'add', `${address}/32`, 'dev', 'lo');
    }
    // libc omits addresses of a family that the host itself has no address of.
    await succeed('ip', '-n', namespace, 'address', 'add', `${ADDRESS6}/128`, 'dev', 'lo', 'nodad');
    const listen = ['--listen-address=127.0.0.53', '--listen-address=::1', '--bind-interfaces'];
    const quiet = ['--no-resolv', '--no-hosts', '--conf-file=/dev/null', '--pid-file=', '--user=root'];
    start(
      'dnsmasq',
      '--keep-in-foreground',
      ...listen,
      ...quiet,
      '--log-queries',
      `--log-facility=${logPath}`,
      ...dnsmasqOptions,
    );
    await write(networkState);
    const suffix = extname(import.meta.filename);
    const script = join(import.meta.dirname, `name-server-process${suffix}`);
    const server = start(process.execPath, script, settingPath);
    await readyLine(server);
    return {
      dig: (client, ...args) =>
        succeed(
          ...(inside as [string, string]),
          'dig',
          `@${ADDRESS}`,
          '-b',
          client,
          '+tries=1',
          '+time=5',
          ...args,
        ),
      addresses: async (name, search) => {
        const path = join(folder, 'resolv.conf');
        const spec = { nameServers: [ADDRESS], search, options: [] };
        await writeFile(path, resolvConfText(spec, 'nameserver 192.0.2.1\noptions edns0\n'));
        const shell = 'mount --bind "$0" /etc/resolv.conf && exec getent ahosts "$1"';
        const args = [...inside.slice(1), 'unshare', '-m', 'sh', '-c', shell, path, name];
        const { code, output } = await run('nsenter', args);
        // getent(1): 2 = one or more of the keys could not be found.
        if (code === 2) return null;
        if (code !== 0) throw new Error(`getent ahosts ${name}: ${code} ${output}`);
        return [...new Set(output.split('\n').map((line) => line.split(/\s+/)[0] ?? ''))].sort();
      },
      setNetworkState: async (next) => {
        await write(next);
        const ready = readyLine(server);
        server.stdin?.write('again\n');
        await ready;
      },
      externalQueries: async () => {
        const log = await readFile(logPath, 'utf8').catch(() => '');
        return [...log.matchAll(/query\[\w+\] (\S+) from/g)].map(([, name = '']) => name);
      },
      remove,
    };
  } catch (error) {
    await remove();
    throw error;
  }
}
