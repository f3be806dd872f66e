import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { projectRoot } from '../../../platform/project.ts';
import { inspectHost } from '../../../playground/boot.ts';
import { readHierarchies } from '../../../playground/cgroup.ts';
import { requireCommand } from '../../../playground/command.ts';
import { CLIENT_HOST, hostPaths } from '../../../playground/core/names.ts';
import type { Routers } from '../../../playground/core/nat.ts';
import { awaitAnswer, awaitReady, formSwarm } from '../../../playground/form.ts';
import { down, execInHost, killDaemon, up } from '../../../playground/playground.ts';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { eventually, type TestCluster } from '../test-cluster.ts';
import { PRESENT, type Release } from './release.ts';

const SCRIPT_TIMEOUT_MS = 300_000;

/** Starts the daemon of the release that is currently installed on a host. */
const LAUNCHER = `
folder=$1 host=$2 group=$3
shift 3
if [ -e "$folder/$host.cjs" ]; then export NODE_OPTIONS="--require $folder/$host.cjs"; fi
exec "$(cat "$folder/$host.release")/bin/skepd" --hostname "$host" --cgroup-parent "/$group/containers" "$@"
`;

/** A cluster in which each host can run a different release. */
export interface MixedCluster extends TestCluster {
  /** Runs `skep` of the installed release on a host. Throws if it fails. */
  run(host: string, ...words: string[]): Promise<string>;
  /** Runs `skep` of the current version on a host. Throws if it fails. */
  runPresent(host: string, ...words: string[]): Promise<string>;
  /** Installs a release on a host as a package does: replaces the files and restarts the daemon. */
  install(host: string, release: Release): Promise<void>;
}

/** Runs a script on a host, in the folder of the cluster and with the `skep` of a release. */
export async function runScript(
  cluster: MixedCluster,
  host: string,
  { root }: Release,
  script: string,
): Promise<string> {
  const start = 'cd "$0"; export HOME="$0" PATH="$1/bin:$PATH"';
  const words = ['sh', '-ec', `${start}; ${script}`, cluster.folder, root];
  const { exitCode, stdout, stderr } = await execInHost(cluster.name, host, words, {
    timeoutMs: SCRIPT_TIMEOUT_MS,
  });
  assert.equal(exitCode, 0, stderr);
  return stdout;
}

/** Returns the command line of a host's daemon from the kernel. */
async function daemonProgram(name: string, host: string): Promise<string> {
  const { daemon } = await inspectHost(await readHierarchies(), hostPaths(name, host));
  return daemon === undefined ? '' : readFile(`/proc/${daemon.pid}/cmdline`, 'utf8').catch(() => '');
}

/** Creates a swarm with one release on all hosts, and `hello-web:1` on each. Daemons first run their `preloads`. */
export async function bringUpRelease(
  purpose: string,
  shape: { readonly managers: number; readonly workers: number; readonly nat?: Routers },
  release: Release,
  daemonFlags: readonly string[] = [],
  preloads: Readonly<Record<string, string>> = {},
): Promise<MixedCluster> {
  const name = `t-${purpose}-${process.pid}`;
  const folder = await mkdtemp(join(tmpdir(), `skep-${name}-`));
  const close = closeInAnyCase(async () => {
    await down(name);
    await rm(folder, { recursive: true, force: true });
  });
  const releases = new Map<string, Release>();
  const setRelease = async (host: string, next: Release) => {
    await writeFile(join(folder, `${host}.release`), next.root);
    releases.set(host, next);
  };
  const runOf = async ({ root }: Release, host: string, words: readonly string[]) => {
    const program = join(root, 'bin', 'skep');
    const { exitCode, stdout, stderr } = await execInHost(name, host, [program, ...words]);
    if (exitCode === 0) return stdout;
    throw new Error(`on ${host}, skep ${words.join(' ')} ended with ${exitCode}: ${stderr.trim()}`);
  };
  const run = (host: string, ...words: string[]) => runOf(releases.get(host) ?? release, host, words);
  const runPresent = (host: string, ...words: string[]) => runOf(PRESENT, host, words);
  try {
    const hosts = Array.from({ length: shape.managers + shape.workers }, (_, index) => `h${index + 1}`);
    for (const host of hosts) await setRelease(host, release);
    for (const [host, script] of Object.entries(preloads))
      await writeFile(join(folder, `${host}.cjs`), script);
    const group = hostPaths(name, '{host}').cgroup;
    const state = await up({
      isOffline: true,
      name,
      ...shape,
      daemon: ['sh', '-c', LAUNCHER, 'launch', folder, '{host}', group, ...daemonFlags],
    });
    await formSwarm({ name, layout: state, hosts, managers: shape.managers });
    const archive = join(folder, 'hello-web.tar');
    const script = join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh');
    await requireCommand(['sh', script, archive, '1']);
    const change = ['--change', 'CMD ["/bin/hello-web"]'];
    await Promise.all(hosts.map((host) => run(host, 'image', 'import', archive, 'hello-web:1', ...change)));
    const install = async (host: string, next: Release) => {
      await setRelease(host, next);
      await killDaemon(name, host, { signal: 'TERM' });
      await eventually(`${host} runs ${next.name}`, async () => {
        const program = await daemonProgram(name, host);
        return program.includes(`${next.root}/`) ? '' : program.replaceAll('\0', ' ') || 'no daemon';
      });
      await awaitAnswer(name, host);
      await awaitReady(name, host === 'h1' && shape.managers > 1 ? 'h2' : 'h1', hosts);
    };
    const inside = state.hosts.filter(({ host }) => host !== CLIENT_HOST).map(({ host }) => host);
    return { name, state, hosts: inside, folder, close, run, runPresent, install };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}
