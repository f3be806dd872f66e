import type { Command } from 'commander';
import { failedPrecondition } from '../lib/errors.ts';
import { DEFAULT_HOST, type Terminal } from './context.ts';
import { requireWholeSkep } from './only-client.ts';
import { addressOfCluster, clusterTitle, readSavedClusters } from './remote/saved-clusters.ts';
import { commandPath } from './usage.ts';

/**
 * Commands about the machine on which they run. Units and hooks that earlier versions installed call `system stop` and
 * `git receive` without `--host`.
 */
const ABOUT_THIS_MACHINE: readonly string[] = [
  'skep git init',
  'skep git receive',
  'skep swarm init',
  'skep swarm join',
  'skep swarm snapshot restore',
  'skep system check',
  'skep system stop',
];

/** Commands about this machine that cannot be undone, and that a user may have meant for the cluster. */
const NEEDS_CHOICE: readonly string[] = ['skep swarm leave', 'skep system reset'];

/** Commands that read or change this machine themselves, whichever daemon they call. */
const WORKS_HERE = /^skep (git (init|receive)|system (check|reset))$/;

/** These groups do not call the selected daemon. */
const OWN_TARGET = /^skep (cluster|machine|playground) /;

const DESTROYING_NAMES: readonly string[] =
  'abort adopt cancel cp demote deploy down kill maintenance prune reset restart restore rm rmi rollback scale stop up update'.split(
    ' ',
  );
const DESTROYING_FLAGS: readonly string[] = ['prune', 'rotate', 'removeOrphans'];

function destroys(command: Command): boolean {
  const flags = command.opts();
  return DESTROYING_NAMES.includes(command.name()) || DESTROYING_FLAGS.some((key) => flags[key] === true);
}

function currentCluster({ environment }: Terminal) {
  const { current: name, clusters } = readSavedClusters(environment);
  const cluster = name === undefined ? undefined : clusters[name];
  return name === undefined || cluster === undefined ? undefined : { name, cluster };
}

function noteUnusedCluster(terminal: Terminal, path: string): void {
  try {
    const current = currentCluster(terminal);
    if (current !== undefined)
      terminal.writeError(`Note: ${path} applies to this machine, not to cluster ${current.name}\n`);
  } catch {
    // A damaged list of clusters must not prevent an orderly shutdown.
  }
}

/**
 * Returns a function for the address of the daemon that the running command calls: `--host`, `SKEP_HOST`, the current
 * cluster, or this machine. Before a command destroys something on the current cluster, the cluster is named.
 */
export function chooseDaemon(program: Command, terminal: Terminal): () => string {
  const requested = () => program.opts<{ host?: string }>().host ?? terminal.environment.SKEP_HOST;
  let isAboutThisMachine = false;
  program.hook('preAction', (_, command) => {
    const path = commandPath(command);
    if (path.startsWith('skep playground ')) requireWholeSkep(path);
    if (WORKS_HERE.test(path)) requireWholeSkep(path, `for a server, run: ssh USER@HOST ${path}`);
    if (requested() !== undefined || OWN_TARGET.test(path)) return;
    isAboutThisMachine = ABOUT_THIS_MACHINE.includes(path);
    if (isAboutThisMachine) {
      requireWholeSkep(path, `for a server, run: ${path.replace('skep', 'skep --host ssh://USER@HOST')}`);
      return noteUnusedCluster(terminal, path);
    }
    const needsChoice = NEEDS_CHOICE.includes(path);
    const current = needsChoice || destroys(command) ? currentCluster(terminal) : undefined;
    if (current === undefined) return;
    if (needsChoice) {
      throw failedPrecondition(`${path} applies to one machine, but cluster ${current.name} is selected`, {
        help: `for this machine: ${path.replace('skep', `skep --host ${DEFAULT_HOST}`)}; to remove a server of the cluster: skep machine rm USER@HOST`,
      });
    }
    terminal.writeError(`On ${clusterTitle(current.name, current.cluster)}\n`);
  });
  return () => {
    const host = requested();
    if (host !== undefined) return host;
    const current = isAboutThisMachine ? undefined : currentCluster(terminal);
    return current === undefined ? DEFAULT_HOST : addressOfCluster(current.cluster);
  };
}
