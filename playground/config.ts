import { mkdir, readdir, readFile, rm, rmdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { failedPrecondition, invalidArgument, notFound, SkepError } from '../lib/errors.ts';
import { replaceFile } from '../platform/files.ts';
import {
  DEFAULT_PLAYGROUND,
  FIRST_SUBNET,
  hostNames,
  LAST_SUBNET,
  MAX_HOSTS,
  RUN_ROOT,
  requirePlaygroundName,
} from './core/names.ts';
import { checkRouters, type Layout, type Routers } from './core/nat.ts';
import type { DiskConfig } from './disks.ts';
import { usedSubnets } from './wires.ts';

/** The requested configuration of a playground, stored in a file. */
export interface PlaygroundConfig extends Layout, DiskConfig {
  readonly name: string;
  readonly managers: number;
  readonly workers: number;
  /** A command that the hosts run instead of skepd; empty for skepd. `{host}` is replaced by the host's name. */
  readonly daemon: readonly string[];
  readonly daemonOptions?: readonly string[];
}

export interface ConfigOptions extends DiskConfig {
  readonly nat?: Routers;
  readonly isOffline?: boolean;
  readonly managers?: number;
  readonly workers?: number;
  readonly daemon?: readonly string[];
  /** Additional flags for skepd; ignored for an existing playground. */
  readonly daemonOptions?: readonly string[];
}

/** A daemon needs disk space for its identity and its log. */
export const MIN_DATA_LIMIT_BYTES = 1024 * 1024;

function configFile(name: string): string {
  return join(RUN_ROOT, name, 'playground.json');
}

async function loadConfig(name: string): Promise<PlaygroundConfig | undefined> {
  const text = await readFile(configFile(name), 'utf8').catch(() => undefined);
  return text === undefined ? undefined : (JSON.parse(text) as PlaygroundConfig);
}

/** Throws NOT_FOUND when the playground does not exist. */
export async function requireConfig(name: string): Promise<PlaygroundConfig> {
  requirePlaygroundName(name);
  const config = await loadConfig(name);
  if (config === undefined) {
    throw notFound(`no such playground: ${name}`, {
      help: `start it with skep playground up --name ${name}`,
    });
  }
  return config;
}

/** Throws NOT_FOUND unless the playground has the host. */
export async function requireHost(name: string, host: string): Promise<PlaygroundConfig> {
  const config = await requireConfig(name);
  const hosts = hostNames(config.managers + config.workers);
  if (!hosts.includes(host)) {
    throw notFound(`no such host in the playground ${name}: ${host}`, {
      help: `available hosts: ${hosts.join(', ')}`,
    });
  }
  return config;
}

/** Writes a configuration atomically. */
export async function savePlaygroundConfig(config: PlaygroundConfig): Promise<void> {
  await mkdir(join(RUN_ROOT, config.name), { recursive: true });
  await replaceFile(configFile(config.name), JSON.stringify(config), { durably: false, mode: 0o644 });
}

function checkOptions(managers: number, workers: number, dataLimitBytes: number | undefined): void {
  if (managers < 1) throw invalidArgument('a playground needs at least one manager');
  if (managers + workers > MAX_HOSTS) {
    throw invalidArgument(`a playground can have at most ${MAX_HOSTS} hosts`);
  }
  if (dataLimitBytes !== undefined && dataLimitBytes < MIN_DATA_LIMIT_BYTES) {
    throw invalidArgument('the data directory needs at least 1 MiB');
  }
}

/** Returns the target configuration for `up`: the existing one, with workers added if requested. */
export async function planConfig(name: string, options: ConfigOptions): Promise<PlaygroundConfig> {
  const existing = await loadConfig(name);
  const managers = options.managers ?? existing?.managers ?? 1;
  const workers = options.workers ?? existing?.workers ?? 2;
  const dataLimitBytes = options.dataLimitBytes ?? existing?.dataLimitBytes;
  checkOptions(managers, workers, dataLimitBytes);
  const { nat } = options;
  checkRouters(nat ?? {}, hostNames(managers + workers));
  const limit = dataLimitBytes === undefined ? {} : { dataLimitBytes };
  if (existing === undefined) {
    const subnet = await claimSubnet(name);
    const daemonOptions = options.daemonOptions ?? [];
    const routers = nat === undefined ? {} : { nat };
    return {
      name,
      managers,
      workers,
      subnet,
      daemon: options.daemon ?? [],
      daemonOptions,
      isOffline: options.isOffline ?? false,
      ...limit,
      ...(options.hasDisks === true && { hasDisks: true }),
      ...routers,
    };
  }
  if (nat !== undefined && !isDeepStrictEqual(nat, existing.nat)) {
    throw failedPrecondition(`the playground "${name}" is already running, and its routers cannot change`, {
      help: 'remove it first: skep playground down',
    });
  }
  for (const [field, flag] of [
    ['isOffline', '--offline'],
    ['hasDisks', '--disks'],
  ] as const) {
    if (options[field] !== true || existing[field] === true) continue;
    throw failedPrecondition(`the playground "${name}" is already running without ${flag}`, {
      help: 'remove it first: skep playground down',
    });
  }
  const sameDisks = dataLimitBytes === existing.dataLimitBytes;
  if (managers !== existing.managers || workers < existing.workers || !sameDisks) {
    const disks =
      existing.dataLimitBytes === undefined ? '' : `, ${existing.dataLimitBytes} bytes of data each`;
    const description = `${existing.managers} managers and ${existing.workers} workers${disks}`;
    throw failedPrecondition(`the playground "${name}" is already running with ${description}`, {
      help: 'you can only add workers; for other changes, remove it first: skep playground down',
    });
  }
  return { ...existing, managers, workers };
}

/** One file per subnet in use, named after its third byte and containing the playground's name. */
const CLAIMS = join(RUN_ROOT, '.subnets');

/** Tries to reserve a subnet. The file is created exclusively, so that two playgrounds never share a subnet. */
async function claim(subnet: number, name: string): Promise<boolean> {
  const path = join(CLAIMS, String(subnet));
  await mkdir(CLAIMS, { recursive: true });
  try {
    await writeFile(path, name, { flag: 'wx' });
    return true;
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    // A concurrent `down` removed the empty directory between mkdir and writeFile. Try again.
    if (code === 'ENOENT') return claim(subnet, name);
    if (code !== 'EEXIST') throw thrown;
    return (await readFile(path, 'utf8').catch(() => '')) === name;
  }
}

/** Claims the next free subnet for a playground; the default playground always has the first. */
async function claimSubnet(name: string): Promise<number> {
  if (name === DEFAULT_PLAYGROUND) return FIRST_SUBNET;
  const taken = new Set(await usedSubnets());
  for (let subnet = FIRST_SUBNET + 1; subnet <= LAST_SUBNET; subnet++) {
    if (!taken.has(subnet) && (await claim(subnet, name))) return subnet;
  }
  throw new SkepError('RESOURCE_EXHAUSTED', 'no subnet is left for another playground', {
    help: 'remove a playground: skep playground ls, skep playground down --name NAME',
  });
}

export async function releaseSubnet(name: string): Promise<void> {
  for (const entry of await readdir(CLAIMS).catch((): string[] => [])) {
    const path = join(CLAIMS, entry);
    if ((await readFile(path, 'utf8').catch(() => '')) === name) await rm(path, { force: true });
  }
  await rmdir(CLAIMS).catch(() => undefined);
}
