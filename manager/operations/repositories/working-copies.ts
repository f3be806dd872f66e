import { lookup } from 'node:dns/promises';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { BlockList } from 'node:net';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { isLimitedRepository, serverOfRepository } from '../../../lib/access/repositories.ts';
import { SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import type { RepositorySpec } from '../../../lib/domain/objects.ts';
import { formatErrorFields, SkepError, tryOr } from '../../../lib/errors.ts';
import { nullIfMissing, replaceFile } from '../../../platform/files.ts';
import { gitProblem, runGit, tryGit } from '../../../platform/git.ts';
import { type ProgramResult, runUntilExit } from '../../../platform/run-program.ts';
import { createSerialQueue } from '../../../platform/slots.ts';
import type { ComparedStack, GitopsResult } from '../../../proto/gitops-result.ts';
import { AS_DEPLOYER, REPOSITORY_VARIABLE } from '../../../proto/local/local-call.ts';
import type { RepositoryDeploy } from '../../../proto/messages.ts';
import { type GitAccess, gitAccess, isSshKey } from './core/git-access.ts';
import type { Comparison } from './core/sync-step.ts';

const GIT_TIMEOUT_MS = 10 * 60_000;
const COMPARE_TIMEOUT_MS = 2 * 60_000;
/** A deploy may build images. */
const DEPLOY_TIMEOUT_MS = 60 * 60_000;
const MAX_OUTPUT_CHARACTERS = 4 * 1_024 * 1_024;
const MAX_TRIED_ADDRESSES = 4;
/** `git ls-remote` found no such branch. */
const NO_REF_CODE = 2;

export interface WorkingCopiesOptions {
  /** Contains a folder for each repository. */
  readonly folder: string;
  /** Contains the SSH keys while git runs. */
  readonly keyFolder: string;
  /** How to run the `skep` command: the executable and its leading arguments. */
  readonly program: readonly [string, ...string[]];
  /** The socket of this node. */
  readonly socket: string;
}

/** The information needed to read a repository. */
export interface RepositorySource {
  readonly id: string;
  readonly spec: RepositorySpec;
  readonly knownHosts: string;
  /** The content of the repository's secret; empty if it has none. */
  readonly secret: string;
}

export interface Reading {
  readonly comparison: Comparison;
  readonly knownHosts: string;
}

export interface DeployOptions {
  readonly comparison: Pick<Comparison, 'commit' | 'fingerprint'>;
  readonly asksRegistries: boolean;
  readonly failedVersions: RepositoryDeploy['failedVersions'];
  readonly signal: AbortSignal;
  readonly onWarning: (text: string) => void;
}

/** The local copies of the repositories that stacks follow. */
export interface WorkingCopies {
  /** Fetches the newest commit and compares its stack with the cluster. Throws when either fails. */
  read(source: RepositorySource, signal: AbortSignal): Promise<Reading>;
  /** Deploys the last fetched commit. Throws the reason of a failure. */
  deploy(source: Pick<RepositorySource, 'id' | 'spec'>, options: DeployOptions): Promise<void>;
  remove(id: string): Promise<void>;
  /** Removes all copies, also those of an earlier run. */
  clear(): Promise<void>;
}

const MAX_SHOWN_ERRORS = 3;
const MAX_CRASH_CHARACTERS = 500;

/** Returns the result that a `skep gitops` command printed. Throws its errors as one. */
function resultOf({ signal, stdout, stderr, code }: ProgramResult): GitopsResult {
  if (signal !== null) throw new SkepError('FAILED_PRECONDITION', 'it took too long');
  const result = tryOr(() => JSON.parse(stdout) as GitopsResult | null, null);
  const errors = result?.errors ?? [];
  const [first] = errors;
  if (first === undefined) {
    if (code === 0 && result !== null) return result;
    const cause = new Error(stderr.trim().slice(-MAX_CRASH_CHARACTERS));
    throw new SkepError('INTERNAL', `skep ended with exit code ${code} and no result`, { cause });
  }
  if (errors.length === 1) throw new SkepError(first.code, first.message, { help: first.help });
  const shown = errors.slice(0, MAX_SHOWN_ERRORS).map(formatErrorFields);
  if (errors.length > shown.length) shown.push(`and ${errors.length - shown.length} more`);
  throw new SkepError(first.code, shown.join('; '));
}

/** Returns the few variables of the daemon that git and `skep` need. */
function minimalEnvironment(): NodeJS.ProcessEnv {
  const names = Object.keys(process.env).filter(
    (name) => name === 'PATH' || /^(?:https?|no|all)_proxy$/i.test(name),
  );
  return {
    ...Object.fromEntries(names.map((name) => [name, process.env[name]])),
    HOME: homedir(),
    LC_ALL: 'C',
  };
}

/** Returns the variables of `skep`. A stack file can read them, and the logins to registries are below HOME. */
function skepEnvironment(spec: RepositorySpec): NodeJS.ProcessEnv {
  const all = minimalEnvironment();
  if (!isLimitedRepository(spec)) return { ...all, [REPOSITORY_VARIABLE]: spec.name };
  return { HOME: '/nonexistent', LC_ALL: all.LC_ALL, [REPOSITORY_VARIABLE]: `${spec.name}${AS_DEPLOYER}` };
}

/** The addresses that a manager reaches, but not a task: this host, loopback and link-local (RFC 6890). */
function localAddresses(): BlockList {
  const list = new BlockList();
  list.addSubnet('0.0.0.0', 8);
  list.addSubnet('127.0.0.0', 8);
  list.addSubnet('169.254.0.0', 16);
  list.addSubnet('::', 127, 'ipv6');
  list.addSubnet('fe80::', 10, 'ipv6');
  return list;
}

function hasProxy(url: string): boolean {
  const { http_proxy, https_proxy, HTTPS_PROXY, all_proxy, ALL_PROXY } = process.env;
  const own = url.startsWith('https:') ? https_proxy || HTTPS_PROXY : http_proxy;
  return /^https?:/.test(url) && Boolean(own || all_proxy || ALL_PROXY);
}

/** Returns no address for a name that only a proxy may know. */
function lookUpServer(host: string, url: string) {
  return lookup(host, { all: true }).catch((cause: unknown) => {
    // curl itself takes these names for loopback.
    if (hasProxy(url) && !/(^|\.)localhost\.?$/i.test(host)) return [];
    throw new SkepError('UNAVAILABLE', `cannot read the repository: cannot resolve ${host}`, { cause });
  });
}

/** Returns the IP addresses of a repository. Throws PERMISSION_DENIED if one leads to the inside of this manager. */
async function requireOtherMachine(url: string): Promise<readonly string[]> {
  const host = serverOfRepository(url);
  const found = host === undefined ? undefined : await lookUpServer(host, url);
  const local = localAddresses();
  if (found?.every(({ address, family }) => !local.check(address, family === 6 ? 'ipv6' : 'ipv4')))
    return found.map(({ address }) => address);
  throw new SkepError(
    'PERMISSION_DENIED',
    `a repository with the role deployer may not be at a local address of the manager: that needs ${SWARM_OPERATOR}`,
    { help: 'use an address that other machines reach too' },
  );
}

/** Tries one address after the other, as git does for a name. Throws the error of the first. */
async function atAnyAddress(
  [address, ...others]: readonly string[],
  attempt: (address: string | undefined) => Promise<string>,
): Promise<string> {
  try {
    return await attempt(address);
  } catch (thrown) {
    if (others.length === 0 || !(thrown instanceof SkepError) || thrown.code !== 'UNAVAILABLE') throw thrown;
    return atAnyAddress(others, attempt).catch(() => Promise.reject(thrown));
  }
}

interface CopyPaths {
  /** Does not exist. */
  readonly home: string;
  readonly repository: string;
  readonly files: string;
  readonly index: string;
  readonly knownHosts: string;
  readonly key: string;
}

export function createWorkingCopies(options: WorkingCopiesOptions): WorkingCopies {
  const { folder, keyFolder, program, socket } = options;
  /** The commit whose files are checked out, by ID of the repository. */
  const commits = new Map<string, string>();
  /** The stack file of that commit. */
  const stackFiles = new Map<string, string>();
  const environment = minimalEnvironment();
  const runSerially = createSerialQueue();
  const pathsOf = (id: string): CopyPaths => ({
    home: join(folder, id, 'home'),
    repository: join(folder, id, 'repository'),
    files: join(folder, id, 'files'),
    index: join(folder, id, 'index'),
    knownHosts: join(folder, id, 'known_hosts'),
    key: join(keyFolder, id),
  });

  const runSkep = async (
    { spec }: Pick<RepositorySource, 'spec'>,
    args: readonly string[],
    timeoutMs: number,
    signal: AbortSignal,
  ) => {
    const [path, ...first] = program;
    const result = await runUntilExit(path, [...first, ...args, spec.name], {
      env: { ...skepEnvironment(spec), SKEP_HOST: `unix://${socket}` },
      cwd: folder,
      maxCharacters: MAX_OUTPUT_CHARACTERS,
      timeoutMs,
      signal,
    });
    return resultOf(result);
  };

  /** Checks out the newest commit in the folder, and returns its ID. */
  const checkOut = async (
    { id, spec: { url, branch } }: RepositorySource,
    paths: CopyPaths,
    access: GitAccess,
    signal: AbortSignal,
  ): Promise<string> => {
    const env = { ...environment, ...access.environment };
    const settings = { env, timeoutMs: GIT_TIMEOUT_MS, signal, mayLeaveProcesses: true };
    const ref = branch === '' ? 'HEAD' : `refs/heads/${branch}`;
    const listed = await tryGit([...access.flags, 'ls-remote', '--exit-code', '--', url, ref], settings);
    if (listed.code === NO_REF_CODE) {
      const missing = branch === '' ? 'no commits on its default branch' : `no branch ${branch}`;
      throw new SkepError('NOT_FOUND', `the repository has ${missing}`);
    }
    if (listed.code !== 0)
      throw new SkepError('UNAVAILABLE', `cannot read the repository: ${gitProblem(listed)}`);
    const newest = listed.stdout.split('\t')[0] ?? '';
    if (commits.get(id) === newest) return newest;
    commits.delete(id);
    const git = ['--git-dir', paths.repository];
    try {
      const fetchFlags = ['--quiet', '--depth=1', '--no-tags'];
      await runGit(['init', '--quiet', '--bare', paths.repository], settings);
      await runGit([...access.flags, ...git, 'fetch', ...fetchFlags, '--', url, ref], settings);
      const commit = (await runGit([...git, 'rev-parse', 'FETCH_HEAD^{commit}'], settings)).trim();
      await rm(paths.files, { recursive: true, force: true });
      await rm(paths.index, { force: true });
      await mkdir(paths.files);
      await runGit([...git, '--work-tree', paths.files, 'read-tree', '--reset', '-u', commit], {
        ...settings,
        env: { ...env, GIT_INDEX_FILE: paths.index },
      });
      commits.set(id, commit);
      return commit;
    } catch (thrown) {
      // Remove the clone, because an interrupted git leaves lock files in it.
      await rm(paths.repository, { recursive: true, force: true });
      throw thrown;
    }
  };

  return {
    async read(source, signal) {
      const { id, spec, secret } = source;
      const paths = pathsOf(id);
      await mkdir(join(folder, id), { recursive: true, mode: 0o700 });
      await writeFile(paths.knownHosts, source.knownHosts);
      const isLimited = isLimitedRepository(spec);
      const addresses = isLimited ? await requireOtherMachine(spec.url) : [];
      let commit: string;
      try {
        if (isSshKey(secret)) {
          await mkdir(keyFolder, { recursive: true, mode: 0o700 });
          await replaceFile(paths.key, `${secret.trim()}\n`, { durably: false });
        }
        commit = await atAnyAddress(addresses.slice(0, MAX_TRIED_ADDRESSES), (address) => {
          const limits = isLimited ? { emptyHome: paths.home, address } : undefined;
          return checkOut(source, paths, gitAccess(spec.url, secret, paths, limits), signal);
        });
      } finally {
        await rm(paths.key, { force: true });
      }
      const args = ['--root', paths.files, '--path', spec.path, '--commit', commit];
      if (spec.prune) args.push('--prune');
      const result = await runSkep(source, ['gitops', 'compare', ...args], COMPARE_TIMEOUT_MS, signal);
      const { file, errors: _, ...comparison } = result as GitopsResult & ComparedStack;
      stackFiles.set(id, file);
      const knownHosts = (await nullIfMissing(readFile(paths.knownHosts, 'utf8'))) ?? '';
      return { comparison: { ...comparison, commit }, knownHosts };
    },
    async deploy({ id, spec }, { comparison, asksRegistries, failedVersions, signal, onWarning }) {
      const flags = [
        ...['--commit', comparison.commit, '--fingerprint', comparison.fingerprint],
        ...['--failed-versions', failedVersions],
        ...['--resolve-image', asksRegistries ? 'always' : 'changed'],
        ...(spec.prune ? ['--prune'] : []),
        ...['--root', pathsOf(id).files, '--compose-file', stackFiles.get(id) ?? ''],
      ];
      const { warnings } = await runSkep({ spec }, ['gitops', 'deploy', ...flags], DEPLOY_TIMEOUT_MS, signal);
      for (const warning of warnings) onWarning(warning);
    },
    async remove(id) {
      commits.delete(id);
      stackFiles.delete(id);
      await rm(join(folder, id), { recursive: true, force: true });
    },
    clear: () =>
      runSerially(async () => {
        commits.clear();
        for (const path of [folder, keyFolder]) await rm(path, { recursive: true, force: true });
      }),
  };
}
