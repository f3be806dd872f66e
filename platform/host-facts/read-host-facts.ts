import { readdir, readFile } from 'node:fs/promises';
import { release } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { tryOr } from '../../lib/errors.ts';
import { isForeign } from '../../lib/host-check/firewall-check.ts';
import { WEB_PORTS } from '../../lib/host-check/firewall-needs.ts';
import type {
  ControlGroupFacts,
  FilterChain,
  FirewallFacts,
  HostFacts,
  KernelFacts,
  OtherProgramFacts,
} from '../../lib/host-check/host-facts.ts';
import { controlGroupsOf, kernelFactsOf } from '../../lib/host-check/kernel-texts.ts';
import {
  acceptedPorts,
  firewallOf,
  networkdKeepsRules,
  networkManagerIgnoresTasks,
} from '../../lib/host-check/machine-texts.ts';
import { parseNftTable } from '../../lib/host-check/nft-verdict.ts';
import { type ChosenPorts, nodePorts } from '../../lib/network/ports.ts';
import { isInstalled, type ProgramResult, runUntilExit } from '../run-program.ts';
import { readDiskFacts } from './disk-facts.ts';
import { readHostRoutes } from './host-routes.ts';
import { readPids, readPortHolders, withOtherDevice } from './port-holders.ts';
import { readAppArmor, readSelinux } from './security-facts.ts';
import { textOrNull } from './text-or-null.ts';

/** A program that does not answer in time counts as missing. */
const PROGRAM_TIMEOUT_MS = 10_000;
/** The nft listing can be large, because Docker creates several chains for each network. */
const MAX_LISTING_CHARACTERS = 16 * 1024 * 1024;

/** Runs a program and returns its result; null if it is not installed. */
async function tryRun(program: string, ...args: string[]): Promise<ProgramResult | null> {
  const options = { timeoutMs: PROGRAM_TIMEOUT_MS, maxCharacters: MAX_LISTING_CHARACTERS };
  return runUntilExit(program, args, options).catch(() => null);
}

async function withContent(chain: FilterChain): Promise<FilterChain> {
  if (!isForeign(chain)) return chain;
  const listing = await tryRun('nft', '-j', 'list', 'table', chain.family, chain.table);
  try {
    return { ...chain, content: parseNftTable(listing?.stdout ?? '') };
  } catch {
    // The table is gone or too large, so only the policy is known.
    return chain;
  }
}

/** nft 1.0.6 garbles the flags of a table in JSON. */
async function isDormant({ family, table }: FilterChain): Promise<boolean> {
  const listing = await tryRun('nft', '--terse', 'list', 'table', family, table);
  return /^\tflags .*\bdormant\b/m.test(listing?.stdout ?? '');
}

/** Returns the active forward chains to which Skep adds no rules; none if they cannot be read. */
export async function readForeignForwardChains(): Promise<readonly FilterChain[]> {
  const listing = await tryRun('nft', '-j', 'list', 'chains');
  const chains = tryOr(() => firewallOf(listing?.stdout ?? '').chains, []);
  const foreign = chains.filter((chain) => chain.hook === 'forward' && isForeign(chain));
  const dormant = await Promise.all(foreign.map(isDormant));
  return Promise.all(foreign.filter((_, at) => !dormant[at]).map(withContent));
}

export async function readFirewall(): Promise<FirewallFacts> {
  const [nftVersion, listing, iptables] = await Promise.all([
    readNftVersion(),
    tryRun('nft', '-j', 'list', 'chains'),
    tryRun('iptables', '--version'),
  ]);
  const programs = { nftVersion, hasIptables: iptables?.code === 0 };
  if (listing?.code !== 0) return { ...programs, chains: null, hasUfw: false };
  const { chains, hasUfw } = firewallOf(listing.stdout);
  const dropsInput = chains.some(
    (chain) =>
      chain.family === 'ip' && chain.name === 'INPUT' && chain.policy === 'drop' && !isForeign(chain),
  );
  const rules = dropsInput ? await tryRun('iptables', '-w', '5', '-S') : null;
  return {
    ...programs,
    hasUfw,
    chains: await Promise.all(chains.map(withContent)),
    ...(rules?.code === 0 ? { openPorts: acceptedPorts(rules.stdout) } : {}),
  };
}

async function isClockSynced(): Promise<boolean | null> {
  const answer = await tryRun('timedatectl', 'show', '--property=NTPSynchronized', '--value');
  return answer?.code === 0 ? answer.stdout.trim() === 'yes' : null;
}

/** Returns the configuration files of a program: the main file, then the drop-ins of all folders by name. */
async function readConfiguration(main: string, folders: readonly string[]): Promise<readonly string[]> {
  const names = await Promise.all(
    folders.map(async (folder) =>
      (await readdir(folder).catch(() => [])).map((name) => ({ name, path: join(folder, name) })),
    ),
  );
  const dropIns = names.flat().filter(({ name }) => name.endsWith('.conf'));
  const ordered = dropIns.sort((left, right) => (left.name < right.name ? -1 : 1)).map(({ path }) => path);
  const texts = await Promise.all([main, ...ordered].map(textOrNull));
  return texts.flatMap((text) => text ?? []);
}

/** Returns other programs that manage the same parts of this machine. */
export async function readOtherPrograms(): Promise<OtherProgramFacts> {
  const names = await Promise.all((await readPids()).map((pid) => textOrNull(`/proc/${pid}/comm`)));
  const running = new Set(names.map((name) => name?.trim()));
  const dropInFolders = (name: string) => ['/usr/lib', '/run', '/etc'].map((root) => `${root}/${name}`);
  const networkd = await readConfiguration(
    '/etc/systemd/networkd.conf',
    dropInFolders('systemd/networkd.conf.d'),
  );
  const manager = await readConfiguration(
    '/etc/NetworkManager/NetworkManager.conf',
    dropInFolders('NetworkManager/conf.d'),
  );
  return {
    docker: running.has('dockerd'),
    // The kernel truncates process names to 15 characters, so systemd-networkd loses its last letter.
    networkdRemovesRules: running.has('systemd-network') && !networkdKeepsRules(networkd),
    networkManagerTakesInterfaces: running.has('NetworkManager') && !networkManagerIgnoresTasks(manager),
  };
}

export async function readHostFacts(dataRoot: string, ports: ChosenPorts): Promise<HostFacts> {
  const webPorts = WEB_PORTS.map((port) => ({ protocol: 'tcp' as const, port }));
  const holders = await readPortHolders([...nodePorts(ports), ...webPorts]);
  return {
    isRoot: process.getuid?.() === 0,
    kernel: await readKernelFacts(),
    controlGroups: await readControlGroups(),
    isClockSynchronized: await isClockSynced(),
    disk: await readDiskFacts(dataRoot),
    portHolders: await Promise.all(holders.map((holder) => withOtherDevice(holder, ports.dataPath))),
    firewall: await readFirewall(),
    otherPrograms: await readOtherPrograms(),
    appArmor: await readAppArmor(),
    selinux: await readSelinux(),
    haproxyVersion: await readHaproxyVersion(),
    hasRsync: await isInstalled('rsync'),
    hasRestic: await isInstalled('restic'),
    routes: await readHostRoutes(),
  };
}

const decompress = promisify(gunzip);

/** Reads the kernel configuration from the kernel, or from Debian's file. */
async function readConfig(name: string): Promise<string | null> {
  const packed = await readFile('/proc/config.gz').catch(() => null);
  return packed === null ? textOrNull(`/boot/config-${name}`) : (await decompress(packed)).toString();
}

async function readKernelFacts(): Promise<KernelFacts> {
  const name = release();
  const [config, modules, builtin, loaded, fileSystems] = await Promise.all([
    readConfig(name),
    textOrNull(`/lib/modules/${name}/modules.dep`),
    textOrNull(`/lib/modules/${name}/modules.builtin`),
    textOrNull('/proc/modules'),
    textOrNull('/proc/filesystems'),
  ]);
  const inUse = { loaded: loaded ?? '', fileSystems: fileSystems ?? '' };
  return kernelFactsOf({ release: name, config, modules, builtin, ...inUse });
}

async function readControlGroups(): Promise<ControlGroupFacts> {
  const mountinfo = (await textOrNull('/proc/self/mountinfo')) ?? '';
  return controlGroupsOf(mountinfo, await textOrNull('/sys/fs/cgroup/cgroup.controllers'));
}

/** Returns the version of HAProxy, such as `2.6.12-1+deb12u3`; empty when unknown, null when it cannot run. */
export async function readHaproxyVersion(): Promise<string | null> {
  const end = await runUntilExit('haproxy', ['-v'], { timeoutMs: PROGRAM_TIMEOUT_MS }).catch(() => null);
  return end === null ? null : (/\bversion (\d\S*)/.exec(end.stdout)?.[1] ?? '');
}

/** Returns the version of `nft`, such as `1.0.6`; empty when unknown, null when it cannot run. */
export async function readNftVersion(): Promise<string | null> {
  const end = await runUntilExit('nft', ['--version'], { timeoutMs: PROGRAM_TIMEOUT_MS }).catch(() => null);
  return end === null ? null : (/\bv(\d[\d.]*)/.exec(end.stdout)?.[1] ?? '');
}
