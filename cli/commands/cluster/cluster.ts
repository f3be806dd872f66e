import { SkepError } from '../../../lib/errors.ts';
import type { Context } from '../../context.ts';
import { countFlag, type Flags, textFlag } from '../../flag-values.ts';
import { formatList } from '../../format/list.ts';
import {
  readSavedClusters,
  type SavedCluster,
  tlsAddressOf,
  writeSavedClusters,
} from '../../remote/saved-clusters.ts';
import { saveLogin } from '../../remote/saved-logins.ts';
import { parseSshTarget } from '../../remote/ssh.ts';
import { originOf } from '../../remote/tls-manager.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { forEachReference } from '../each.ts';
import { addListCommand, addListOption, addSwitchOption, type ListOptions } from '../options.ts';
import { awaitEncryption } from './encryption.ts';
import { warnOfExposure } from './exposure.ts';
import { logIn, logOut } from './login.ts';
import { type ClusterUp, setUpServers } from './up.ts';

const DEFAULT_NAME = 'main';
/** The reserved cluster name that selects the daemon of this machine. */
const LOCAL_NAME = 'local';
const NAME_PATTERN = /^[a-z0-9][a-z0-9_.-]*$/i;

function requireName(name: string): string {
  if (name !== LOCAL_NAME && NAME_PATTERN.test(name)) return name;
  throw new UsageError(
    `invalid name "${name}" for a cluster`,
    'use letters, digits, dots and hyphens, but not "local"',
  );
}

/** Returns a saved cluster, by default the current cluster. Throws NOT_FOUND, listing the available clusters. */
function findCluster(
  { terminal }: Context,
  requestedName?: string,
): { readonly name: string; readonly cluster: SavedCluster } {
  const { current, clusters } = readSavedClusters(terminal.environment);
  const name = requestedName ?? current ?? DEFAULT_NAME;
  const cluster = clusters[name];
  if (cluster !== undefined) return { name, cluster };
  const names = Object.keys(clusters);
  throw new SkepError('NOT_FOUND', `cluster ${name} not found`, {
    help:
      names.length === 0
        ? 'set one up with skep cluster up USER@HOST…'
        : `available clusters: ${names.join(', ')}`,
  });
}

/** Like `findCluster`, for commands that work on the servers. */
export function requireCluster(context: Context, requestedName?: string): ReturnType<typeof findCluster> {
  const found = findCluster(context, requestedName);
  if (tlsAddressOf(found.cluster) === undefined) return found;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `cluster ${found.name} is a login over TLS, and this needs SSH`,
    {
      help: 'select a cluster that skep cluster up has set up',
    },
  );
}

/** Saves the servers of a cluster. The current cluster only changes with `makeCurrent`. */
export async function saveCluster(
  { terminal }: Context,
  name: string,
  cluster: SavedCluster,
  makeCurrent = false,
): Promise<void> {
  const saved = readSavedClusters(terminal.environment);
  await writeSavedClusters(terminal.environment, {
    ...saved,
    ...(makeCurrent ? { current: name } : {}),
    clusters: { ...saved.clusters, [name]: cluster },
  });
}

/** Warns of servers that have joined again, while the swarm still lists their earlier node. */
async function warnOfEarlierNodes(
  { terminal }: Context,
  { manager, nodeIds }: ClusterUp,
  earlierIds: Readonly<Record<string, string>>,
): Promise<void> {
  const replaced = Object.entries(earlierIds).filter(([name, id]) => (nodeIds[name] ?? id) !== id);
  if (replaced.length === 0) return;
  const { nodes } = await manager.node.control().listNodes({});
  for (const [name, id] of replaced) {
    const earlier = nodes.find((node) => node.id === id);
    if (earlier === undefined) continue;
    const demotion = earlier.spec.role === 'manager' ? `skep node demote ${id}, then ` : '';
    terminal.writeError(
      `Warning: ${name} has joined as a new node; services with volumes there wait until its earlier entry is removed: ${demotion}skep node rm ${id}\n`,
    );
  }
}

export async function upAndSave(
  context: Context,
  name: string,
  targets: readonly string[],
  flags: Flags,
  makeCurrent = false,
): Promise<ClusterUp> {
  const { terminal } = context;
  const saved = readSavedClusters(terminal.environment).clusters[name];
  const managers = countFlag(flags, 'managers') ?? saved?.managers;
  const servers = [...new Set(targets.map((text) => parseSshTarget(text).text))];
  const allFlags = { ...flags, ...(managers === undefined ? {} : { managers: String(managers) }) };
  const result = await setUpServers(context, servers, allFlags, Object.keys(saved?.nodeIds ?? {}));
  const nodeIds = { ...saved?.nodeIds, ...result.nodeIds };
  // Commands go to the first server that answers, and most of them need a manager.
  const ordered = [...new Set([...result.managers, ...servers])];
  const cluster = { ...saved, servers: ordered, nodeIds, ...(managers === undefined ? {} : { managers }) };
  await saveCluster(context, name, cluster, makeCurrent);
  const count = `${result.servers.length} of ${servers.length} servers`;
  await warnOfEarlierNodes(context, result, saved?.nodeIds ?? {});
  if (result.encrypts) await awaitEncryption(result.manager);
  if (result.isChanged) await warnOfExposure(context, result);
  terminal.writeOut(`Cluster ${name} has ${count}\n`);
  if (!result.isNew || !makeCurrent) return result;
  terminal.writeOut(
    'skep on this machine controls it now. skep deploy runs the application in the current folder; ' +
      'add --domain with your domain for HTTPS.\n',
  );
  return result;
}

async function up(context: Context, servers: readonly string[], flags: Flags): Promise<void> {
  const name = requireName(textFlag(flags, 'name') ?? DEFAULT_NAME);
  const saved = readSavedClusters(context.terminal.environment).clusters[name]?.servers ?? [];
  if (servers.length === 0) requireCluster(context, name);
  const requested = servers.map((text) => parseSshTarget(text).text);
  if (requested.length > 0 && saved.length > 0 && !requested.some((text) => saved.includes(text))) {
    throw new SkepError(
      'ALREADY_EXISTS',
      `cluster ${name} already exists with different servers: ${saved.join(', ')}`,
      {
        help: 'choose another name with --name, or add servers with skep machine add',
      },
    );
  }
  await upAndSave(context, name, [...saved, ...requested], flags, true);
}

function list({ terminal }: Context, options: ListOptions): void {
  const { current, clusters } = readSavedClusters(terminal.environment);
  const rows = [
    { name: LOCAL_NAME, isCurrent: current === undefined, servers: ['this machine'] },
    ...Object.entries(clusters).map(([name, { servers }]) => ({
      name,
      isCurrent: name === current,
      servers,
    })),
  ];
  const columns = [
    { title: 'NAME', field: 'Name', cell: (row: (typeof rows)[0]) => row.name },
    { title: 'CURRENT', field: 'Current', cell: (row: (typeof rows)[0]) => (row.isCurrent ? '*' : '') },
    { title: 'SERVERS', field: 'Servers', cell: (row: (typeof rows)[0]) => row.servers.join(', ') },
  ];
  terminal.writeOut(formatList(columns, rows, options, ({ name }) => name));
}

async function use(context: Context, name: string): Promise<void> {
  const { terminal } = context;
  const { clusters } = readSavedClusters(terminal.environment);
  if (name === LOCAL_NAME) await writeSavedClusters(terminal.environment, { clusters });
  else await saveCluster(context, name, findCluster(context, name).cluster, true);
  terminal.writeOut(`${name}\n`);
}

async function remove(context: Context, names: readonly string[]): Promise<void> {
  const { terminal } = context;
  await forEachReference(context, names, async (name) => {
    const origin = tlsAddressOf(findCluster(context, name).cluster);
    const { current, clusters } = readSavedClusters(terminal.environment);
    const { [name]: _, ...others } = clusters;
    const selection = current === undefined || current === name ? {} : { current };
    await writeSavedClusters(terminal.environment, { ...selection, clusters: others });
    if (origin !== undefined && !Object.values(others).some((other) => tlsAddressOf(other) === origin)) {
      await logOut(context, origin).finally(() => saveLogin(terminal.environment, origin, {}));
    }
    terminal.writeOut(`${name}\n`);
  });
}

function requireTlsCluster(context: Context, requestedName: string | undefined) {
  const { name, cluster } = findCluster(context, requestedName);
  const origin = tlsAddressOf(cluster);
  if (origin !== undefined) return { name, origin };
  throw new SkepError('FAILED_PRECONDITION', `cluster ${name} is controlled over SSH, and has no login`, {
    help: 'skep cluster login URL creates one',
  });
}

async function login(context: Context, address: string | undefined, flags: Flags): Promise<void> {
  const requested = textFlag(flags, 'name');
  const { current, clusters } = readSavedClusters(context.terminal.environment);
  if (address === undefined) {
    if ((requested ?? current) === undefined)
      throw new UsageError('the first login needs an address', 'for example https://swarm.example:8443');
    const { name, origin } = requireTlsCluster(context, requested);
    return logIn(context, origin, name, flags);
  }
  const origin = originOf(address.includes('://') ? address : `https://${address}`);
  const [known] = Object.entries(clusters).find(([, cluster]) => tlsAddressOf(cluster) === origin) ?? [];
  const ofHost = new URL(origin).hostname.replaceAll(/^\[:*|\]$/g, '').replaceAll(':', '-');
  return logIn(context, origin, requireName(requested ?? known ?? ofHost), flags);
}

function addLogin(parent: SkepCommand, context: Context): void {
  parent
    .command('login')
    .description('Log in to a manager over TLS, and select it for all commands')
    .argument('[url]', 'address of the dashboard (default that of the current cluster)')
    .option('-u, --user <name>', 'Log in with a password, which is entered or read from standard input')
    .option('--fingerprint <sha256>', "Fingerprint of the swarm's own authority (default SKEP_FINGERPRINT)")
    .option('--name <name>', 'Name of the cluster on this machine (default the host in the address)')
    .action((address: string | undefined, flags: Flags) => login(context, address, flags));
  parent
    .command('logout')
    .description('End the login to a cluster')
    .argument('[name]', 'a cluster (default the current one)')
    .action(async (requested: string | undefined) => {
      const { name, origin } = requireTlsCluster(context, requested);
      await logOut(context, origin);
      context.terminal.writeOut(`Logged out of cluster ${name}\n`);
    });
}

export function addInstallOptions(command: SkepCommand): void {
  addListOption(command, '--package <file>', 'Debian package to install (default: this version of Skep)');
  command.option('--sudo-password-stdin', 'Read the password for sudo from standard input');
}

export function addSetUpOptions(command: SkepCommand): void {
  addInstallOptions(command);
  command.option('--open-firewall', 'Allow the servers to reach the manager port through ufw');
  addListOption(
    command,
    '--advertise-addr <server=address>',
    'IPv4 address at which the other servers reach a server',
  );
  addSwitchOption(
    command,
    '--encrypt',
    'Encrypt all traffic between the servers (default: if they use public addresses)',
  );
}

const EXAMPLES = `
Examples:
  skep cluster up root@a.example.com root@b.example.com root@c.example.com
  skep cluster up --name staging admin@192.0.2.10
  skep cluster up          repeats the setup of the same servers
`;

export function addCluster(program: SkepCommand, context: Context): void {
  const parent = program
    .command('cluster')
    .description('Set up servers over SSH, and control their swarm from here');
  const upCommand = parent.command('up').description('Install Skep on servers, and make them one swarm');
  upCommand
    .argument('[user@host...]', 'servers, as for ssh')
    .option('--name <name>', `Name of the cluster on this machine (default ${DEFAULT_NAME})`)
    .option('--managers <number>', 'Number of managers (default 3, or 1 with fewer than three servers)');
  addListOption(
    upCommand,
    '--default-addr-pool <cidr>',
    'Addresses for the networks of a new swarm, as for swarm init',
  );
  addSetUpOptions(upCommand);
  upCommand.addHelpText('after', EXAMPLES);
  upCommand.action((servers: string[], flags: Flags) => up(context, servers, flags));
  addLogin(parent, context);
  addListCommand(parent, 'List the clusters that this machine can control', (options) =>
    list(context, options),
  );
  parent
    .command('use')
    .description('Select the cluster for all commands')
    .argument('<name>', `a cluster, or ${LOCAL_NAME} for the daemon of this machine`)
    .action((name: string) => use(context, name));
  parent
    .command('rm')
    .alias('remove')
    .description('Remove a cluster from the list on this machine; its servers are not changed')
    .argument('<name...>')
    .action((names: string[]) => remove(context, names));
}
