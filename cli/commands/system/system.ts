import { arch, platform } from 'node:os';
import { formatApiVersion, MAX_API_VERSION } from '../../../docker-api/api-version.ts';
import { eventJson } from '../../../docker-api/swarm/event-json.ts';
import { clusterJson, swarmInfoJson } from '../../../docker-api/swarm/swarm-json.ts';
import { infoJson } from '../../../docker-api/system/info-json.ts';
import { versionJson } from '../../../docker-api/system/version-json.ts';
import { encryptionSummary } from '../../../lib/cluster/encryption-texts.ts';
import { managerCountWarning, replaceAfterMs } from '../../../lib/cluster/nodes.ts';
import type { Event, IngressSpec } from '../../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import { EVENT_FILTERS, eventFilter } from '../../../lib/events/event-filter.ts';
import type { TemplateObject } from '../../../lib/go-template/values.ts';
import { firewallFindings, otherProgramFindings } from '../../../lib/host-check/firewall-check.ts';
import { BLANK_INGRESS_SPEC, middlewareNames } from '../../../lib/ingress/swarm-settings.ts';
import { DEFAULT_PORTS } from '../../../lib/network/ports.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import { planUpgrade, type UpgradePlan } from '../../../lib/upgrade/upgrade-plan.ts';
import { readFirewall, readOtherPrograms } from '../../../platform/host-facts/read-host-facts.ts';
import { localMachine } from '../../../platform/machine.ts';
import { localOperatingSystem } from '../../../platform/operating-system.ts';
import { clientVersion } from '../../../platform/project.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import type { NodeInfo } from '../../../proto/messages.ts';
import { type Context, isRemote } from '../../context.ts';
import { type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { formatDiskUsage } from '../../format/disk-usage.ts';
import { encryptionLines } from '../../format/encryption.ts';
import { inspected } from '../../format/inspection/docker-objects.ts';
import { type Column, type Filler, formatList, readObjectFormat } from '../../format/list.ts';
import { quorumLines, quorumProblem } from '../../format/quorum.ts';
import { untilInterrupted } from '../../terminal.ts';
import { FAILURE_EXIT_CODE, type SkepCommand, UsageError } from '../../usage.ts';
import { confirmRemoval } from '../confirm.ts';
import { pruneContainers } from '../container/lifecycle.ts';
import { PRUNE_TIMEOUT_MS, prunedBuilds, prunedImages, pruneRequest } from '../image/remove.ts';
import { pruneNetworks } from '../network/remove.ts';
import { addListOption, parseSince } from '../options.ts';
import { type Pruned, printPruned } from '../pruned.ts';
import { volumesOfCluster } from '../volume/node-volumes.ts';
import { printKept, prunedVolumes, volumeLabelTests } from '../volume/volume.ts';
import { addCheck, formatFindings } from './check.ts';
import { addReset, addStop } from './reset.ts';

/** The timeout for calls to managers that have no leader. By default, such calls would wait for an election. */
const LEADERLESS_TIMEOUT_MS = 2_000;

async function version(context: Context, format: string | undefined): Promise<void> {
  const client = { version: clientVersion(), node: process.version, platform: `${platform()}/${arch()}` };
  const { terminal } = context;
  const clientText = `Client:\n Version:\t${client.version}\n Node:\t\t${client.node}\n Platform:\t${client.platform}\n`;
  const render = format === undefined ? undefined : readObjectFormat(format);
  const write = (info: NodeInfo | undefined) => {
    if (render !== undefined) terminal.writeOut(`${render(versionView(client, info))}\n`);
    else
      terminal.writeOut(
        `${clientText}${info === undefined ? '' : `\nServer:\n Version:\t${info.version}\n`}`,
      );
  };
  let info: NodeInfo;
  try {
    info = await context.local().info({});
  } catch (thrown) {
    // Prints the client version before failing, unless the template refers to the server.
    if (render === undefined || !/server/i.test(format ?? '')) write(undefined);
    throw thrown;
  }
  write(info);
}

function ingressLines(ingress: IngressSpec = BLANK_INGRESS_SPEC): readonly string[] {
  const lists = {
    'Trusted Proxies': ingress.trustedProxies,
    'Entry Points': Object.entries(ingress.entryPoints)
      .map(([name, kind]) => `${name}=${kind}`)
      .sort(),
    Middlewares: middlewareNames(ingress.middlewares),
    'Traefik Labels': ingress.traefikLabels === undefined ? [] : [ingress.traefikLabels],
    'Dashboard Domain': ingress.dashboardDomain === undefined ? [] : [ingress.dashboardDomain],
  };
  return Object.entries(lists).flatMap(([title, items]) =>
    items.length === 0 ? [] : [`  ${title}: ${items.join(', ')}`],
  );
}

/** Returns the cluster lines of `skep info`. When the managers fail to answer, the cluster ID is still shown. */
async function managerLines(context: Context, { clusterId, quorum }: NodeInfo): Promise<readonly string[]> {
  const settings = quorum?.leaderId === '' ? { timeoutMs: LEADERLESS_TIMEOUT_MS } : {};
  try {
    const [{ nodes }, cluster] = await Promise.all([
      context.control().listNodes({}, settings),
      context.control().getCluster({ withoutTokens: true }, settings),
    ]);
    const managers = nodes.filter((node) => node.spec.role === 'manager').length;
    return [
      `  ClusterID: ${clusterId}`,
      `  Managers: ${managers}`,
      `  Nodes: ${nodes.length}`,
      `  Data Path Port: ${cluster.spec.dataPathPort}`,
      `  Task History Retention Limit: ${cluster.spec.taskHistoryLimit}`,
      `  Heartbeat Period: ${formatDuration(cluster.spec.heartbeatPeriodMs)}`,
      `  Replace After: ${formatDuration(replaceAfterMs(cluster.spec))}`,
      `  Encryption: ${encryptionSummary(cluster)}`,
      ...ingressLines(cluster.spec.ingress),
    ];
  } catch (thrown) {
    // Without a leader, the lines about the quorum explain the problem better.
    const showsError = quorum === undefined || quorumProblem(quorum) === undefined;
    return [`  ClusterID: ${clusterId}`, ...(showsError ? [`  Error: ${describeError(thrown)}`] : [])];
  }
}

async function swarmLines(context: Context, info: NodeInfo): Promise<readonly string[]> {
  if (info.swarmState === 'inactive') return [];
  if (info.swarmState === 'locked') {
    return ["  Error: this manager is locked after a restart; unlock it with 'skep swarm unlock'"];
  }
  const isManager = info.role === 'manager';
  return [
    `  NodeID: ${info.nodeId}`,
    ...(info.error === '' ? [] : [`  Error: ${info.error}`]),
    `  Is Manager: ${isManager}`,
    ...(isManager ? await managerLines(context, info) : []),
    ...quorumLines(info),
    `  Node Address: ${info.advertiseAddress}`,
    ...encryptionLines(info),
    '  Manager Addresses:',
    ...info.managers.map((manager) => `   ${manager.address}`),
  ];
}

async function info(context: Context, format: string | undefined): Promise<void> {
  const answer = await context.local().info({});
  if (format !== undefined) {
    const render = readObjectFormat(format);
    context.terminal.writeOut(`${render(await infoView(context, answer, LEADERLESS_TIMEOUT_MS))}\n`);
    return;
  }
  const lines = [
    `Name: ${answer.hostname}`,
    `Server Version: ${answer.version}`,
    `Swarm: ${answer.swarmState}`,
    ...(await swarmLines(context, answer)),
    `Containers Running: ${answer.containersRunning}`,
    `Images: ${answer.images}`,
    `Data Root: ${answer.dataRoot}`,
    `Run Root: ${answer.runRoot}`,
    `Daemon Pid: ${answer.pid}`,
  ];
  context.terminal.writeOut(`${lines.join('\n')}\n`);
  const managers = managerCountWarning(answer.managers.length);
  if (managers !== undefined) context.terminal.writeError(`WARNING: ${managers}\n`);
  if (answer.keptStateFolder !== undefined) {
    context.terminal.writeError(
      `WARNING: ${answer.keptStateFolder} has the state and secrets that this node had as a manager; delete it if the swarm lacks nothing (docs/operate/managers.md)\n`,
    );
  }
  if (isRemote(context.host())) return;
  for (const warning of await hostWarnings(answer)) context.terminal.writeError(`WARNING: ${warning}\n`);
}

/** Returns warnings about other programs on this machine; `system check` tests more. */
async function hostWarnings({ role }: NodeInfo): Promise<readonly string[]> {
  const [firewall, otherPrograms] = await Promise.all([readFirewall(), readOtherPrograms()]);
  const isWorker = role === 'worker';
  return [
    ...firewallFindings(firewall, { ports: DEFAULT_PORTS, isWorker }),
    ...otherProgramFindings(otherPrograms),
  ]
    .filter(({ state }) => state !== 'fine')
    .map(({ subject, text, remedy }) => `${subject}: ${text} (${remedy})`);
}

function addInfo(parent: SkepCommand, context: Context): void {
  const command = parent.command('info').description('Display system-wide information');
  command.option('-f, --format <template>', 'json, or a template');
  command.action((flags: { format?: string }) => info(context, flags.format));
}

export function addSystem(program: SkepCommand, context: Context): void {
  addInfo(program, context);
  addEvents(program, context);
  const versionCommand = program.command('version').description('Show the Skep version information');
  versionCommand.option('-f, --format <template>', 'json, or a template');
  versionCommand.action((flags: { format?: string }) => version(context, flags.format));
  const system = program.command('system').description('Manage this node');
  addCheck(system, context);
  addDiskUsage(system, context);
  addPrune(system, context);
  addReset(system, context);
  addStop(system, context);
  addUpgrade(system, context);
  addInfo(system, context);
  addEvents(system, context);
}

/** The timeout is long, because the daemon measures the writable layers before it answers. */
const MEASURE_TIMEOUT_MS = 5 * 60_000;

async function diskUsage(context: Context, format: string | undefined): Promise<void> {
  const settings = { timeoutMs: MEASURE_TIMEOUT_MS };
  const images = await context.images().diskUsage({}, settings);
  const { containers } = await context.containers().list({ all: true, size: true }, settings);
  const { volumes } = await context.local().listVolumes({ size: true }, settings);
  const used = new Set(
    containers.flatMap(({ spec }) =>
      spec.container.mounts.flatMap((mount) => (mount.kind === 'volume' ? [mount.source] : [])),
    ),
  );
  const usage = {
    images,
    containers,
    volumes: volumes.map((volume) => ({ ...volume, isUsed: used.has(volume.name) })),
  };
  context.terminal.writeOut(formatDiskUsage(usage, { format }));
}

function addDiskUsage(parent: SkepCommand, context: Context): void {
  const command = parent.command('df').description('Show disk usage');
  command.option(
    '--format <template>',
    'Format output as table, json, or with a Go template such as {{.Type}}',
  );
  command.action((flags: { format?: string }) => diskUsage(context, flags.format));
}

async function swarmOf(context: Context, info: NodeInfo, timeoutMs: number): Promise<unknown> {
  if (info.swarmState !== 'active' || info.role !== 'manager') return swarmInfoJson(info, undefined);
  const control = context.control();
  const settings = { timeoutMs };
  try {
    const [cluster, { nodes }, { isRunning }] = await Promise.all([
      control.getCluster({ withoutTokens: true }, settings),
      control.listNodes({}, settings),
      control.getRootRotation({}, settings),
    ]);
    const managers = nodes.filter(({ spec }) => spec.role === 'manager').length;
    return swarmInfoJson(info, { cluster: clusterJson(cluster, isRunning), nodes: nodes.length, managers });
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return swarmInfoJson({ ...info, error: thrown.message }, undefined);
  }
}

/** Returns the data for `info --format`. `timeoutMs` limits the wait for managers. */
async function infoView(context: Context, info: NodeInfo, timeoutMs: number): Promise<TemplateObject> {
  const [{ containers }, swarm, system] = await Promise.all([
    context.containers().list({ all: true, size: false }),
    swarmOf(context, info, timeoutMs),
    info.system ?? localOperatingSystem(),
  ]);
  return inspected(
    'info',
    info,
    infoJson(info, containers, swarm, { machine: info.machine ?? localMachine(), system, nowMs: Date.now() }),
  );
}

interface ClientVersion {
  readonly version: string;
  readonly node: string;
  /** `linux/x64` */
  readonly platform: string;
}

/** Returns the data for `version --format`. `.Server` is missing when the daemon does not answer. */
function versionView(client: ClientVersion, info: NodeInfo | undefined): TemplateObject {
  const machine = localMachine();
  const api = formatApiVersion(MAX_API_VERSION);
  const dockerClient = {
    Version: client.version,
    ApiVersion: api,
    DefaultAPIVersion: api,
    Os: 'linux',
    Arch: machine.architecture,
    Context: 'default',
  };
  const skepFields = { client, ...(info === undefined ? {} : { server: { version: info.version } }) };
  return inspected('version', skepFields, {
    Client: dockerClient,
    Server: info === undefined ? null : versionJson(info, info.machine ?? machine),
  });
}

/** Returns a predicate for `--filter`: an event must match at least one value of each key. Throws UsageError. */
function eventTest(filters: readonly string[]): (event: Event) => boolean {
  const wanted = new Map<string, string[]>();
  for (const filter of filters) {
    const [, key = '', value = ''] = /^([^=]+)=(.+)$/s.exec(filter) ?? [];
    if (!EVENT_FILTERS.includes(key)) {
      throw new UsageError(`invalid filter "${filter}"`, `use KEY=VALUE with ${EVENT_FILTERS.join(', ')}`);
    }
    wanted.set(key, [...(wanted.get(key) ?? []), value]);
  }
  return eventFilter((name) => wanted.get(name) ?? []);
}

/** Formats an event in one line, or with a template using Docker's field names. */
function eventLine(event: Event, render?: Filler): string {
  if (render !== undefined) return render(inspected('event', eventJson(event)));
  const { type, action, id, attributes, timeMs } = event;
  const details = Object.entries(attributes).map(([name, value]) => `${name}=${value}`);
  return `${new Date(timeMs).toISOString()} ${type} ${action} ${id} (${details.sort().join(', ')})`;
}

async function events(context: Context, flags: Flags): Promise<void> {
  const { terminal } = context;
  const isWanted = eventTest(listFlag(flags, 'filter'));
  const since = textFlag(flags, 'since');
  const until = textFlag(flags, 'until');
  const format = textFlag(flags, 'format');
  const period = {
    ...(since === undefined ? {} : { sinceMs: parseSince(since, terminal.nowMs()) }),
    ...(until === undefined ? {} : { untilMs: parseSince(until, terminal.nowMs(), '--until') }),
  };
  const render = format === undefined ? undefined : readObjectFormat(format);
  await untilInterrupted(terminal, async (signal) => {
    for await (const message of context.local().events(period, { signal })) {
      for (const event of message.events.filter(isWanted)) terminal.writeOut(`${eventLine(event, render)}\n`);
    }
  });
}

function addEvents(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('events')
    .description('Get real time events from this node and, on a manager, from the swarm');
  addListOption(
    command,
    '-f, --filter <key=value>',
    'Filter output: type=service, event=update, service=web',
  );
  command
    .option('--since <time>', 'Show all events created since a timestamp or relative time')
    .option('--until <time>', 'Stream events until this timestamp')
    .option('--format <template>', 'Format output as json, or with a Go template such as {{.Action}}')
    .action((flags: Flags) => events(context, flags));
}

type Step = UpgradePlan['steps'][number];

const COLUMNS: readonly Column<Step>[] = [
  { title: 'NODE', field: 'Node', cell: ({ node }) => node },
  { title: 'ROLE', field: 'Role', cell: ({ role }) => role },
  { title: 'VERSION', field: 'Version', cell: ({ version }) => version },
];

export async function readPlan(context: Context): Promise<UpgradePlan> {
  const control = context.control();
  const everything = { serviceReferences: [], nodeReferences: [], desiredRunning: false };
  const [{ quorum }, { nodes }, { services }, { tasks }, { spec }, volumes] = await Promise.all([
    context.local().info({}),
    control.listNodes({}),
    control.listServices({}),
    control.listTasks(everything),
    control.getCluster({ withoutTokens: true }),
    volumesOfCluster(context),
  ]);
  return planUpgrade({
    target: { name: clientVersion(), logFormat: LOG_FORMAT },
    nodes,
    services,
    tasks,
    volumes: volumes.flatMap(({ volume }) => volume ?? []),
    heartbeatPeriodMs: spec.heartbeatPeriodMs,
    replaceAfterMs: replaceAfterMs(spec),
    managersVote: (quorum?.storeAddress ?? '') === '',
  });
}

function planText({ isDone, steps, findings }: UpgradePlan): string {
  const what = isDone ? `All nodes have ${clientVersion()}. For the next version, upgrade` : 'Upgrade';
  const list = formatList(COLUMNS, steps, {}, ({ node }) => node);
  const results = formatFindings(findings, undefined);
  return `${what} one node at a time, in this order, each when the previous one is ready again:\n\n${list}\n${results}`;
}

interface UpgradeFlags {
  readonly plan?: boolean;
  readonly format?: string;
}

async function upgrade(context: Context, { plan: wantsPlan, format }: UpgradeFlags): Promise<void> {
  if (wantsPlan !== true) {
    throw new UsageError(
      'to upgrade a node, install the package of the new version on it',
      'show the order first: skep system upgrade --plan',
    );
  }
  const render = format === undefined ? undefined : readObjectFormat(format);
  const plan = await readPlan(context);
  context.terminal.writeOut(
    render === undefined
      ? planText(plan)
      : `${render({ Done: plan.isDone, Steps: plan.steps, Findings: plan.findings })}\n`,
  );
  if (plan.findings.some(({ state }) => state === 'fails')) context.exitWith(FAILURE_EXIT_CODE);
}

function addUpgrade(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('upgrade')
    .description('Show the order for upgrading the nodes of the swarm, and the interruptions');
  command.option('--plan', 'Show the plan without changing anything');
  command.option(
    '--format <template>',
    'Format output as json, or with a Go template such as {{json .Steps}}',
  );
  command.action((flags: UpgradeFlags) => upgrade(context, flags));
}

interface PruneOptions {
  readonly all: boolean;
  readonly volumes: boolean;
  readonly filters: readonly string[];
}

function pruneOptions(flags: Flags, nowMs: number): PruneOptions {
  const all = flags.all === true;
  const volumes = flags.volumes === true;
  const filters = listFlag(flags, 'filter');
  const invalid = filters.find((filter) => !/^(?:until|label!?)=./s.test(filter));
  if (invalid !== undefined)
    throw new UsageError(`invalid filter "${invalid}"`, 'use until=, label= or label!=');
  // Validates all filters before anything is removed.
  pruneRequest(filters, all, { images: true, buildCache: true }, nowMs);
  if (volumes) volumeLabelTests(filters);
  return { all, volumes, filters };
}

/** Returns Docker's description of what is removed. */
function warningOf({ all, volumes, filters }: PruneOptions): string {
  const kinds = [
    'all stopped containers',
    'all networks not used by at least one container',
    ...(volumes ? ['all anonymous volumes not used by at least one container'] : []),
    all ? 'all images without at least one container associated to them' : 'all dangling images',
    all ? 'all build cache' : 'unused build cache',
    ...(filters.every((filter) => filter.startsWith('until=')) ? ['the kept logs of earlier tasks'] : []),
  ];
  const list = (lines: readonly string[]) => lines.map((line) => `  - ${line}\n`).join('');
  const filtered =
    filters.length === 0 ? '' : `\n  Items to be pruned will be filtered with:\n${list(filters)}`;
  return `This will remove:\n${list(kinds)}${filtered}`;
}

/**
 * Prunes containers first, so that their networks, volumes and images become unused. The build cache and logs have no labels, so
 * they are skipped when there is a label filter.
 */
async function pruneAll(
  context: Context,
  { all, volumes, filters }: PruneOptions,
): Promise<readonly Pruned[]> {
  const settings = { timeoutMs: PRUNE_TIMEOUT_MS };
  const containers = await pruneContainers(context, filters);
  const networks = await pruneNetworks(context, filters);
  const pruned = [containers, { heading: 'Deleted Networks', lines: networks, reclaimedBytes: 0 }];
  if (volumes) {
    const request = { all: false, labels: volumeLabelTests(filters) };
    const answer = await context.local().pruneVolumes(request, settings);
    pruned.push(prunedVolumes(answer));
    printKept(context, answer);
  }
  const request = (what: { readonly images: boolean; readonly buildCache: boolean }, more = {}) =>
    context
      .images()
      .prune({ ...pruneRequest(filters, all, what, context.terminal.nowMs()), ...more }, settings);
  pruned.push(prunedImages(await request({ images: true, buildCache: false })));
  if (!filters.every((filter) => filter.startsWith('until='))) return pruned;
  pruned.push(prunedBuilds(await request({ images: false, buildCache: true })));
  const { deleted, reclaimedBytes } = await request({ images: false, buildCache: false }, { keptLogs: true });
  return [...pruned, { heading: 'Deleted Logs', lines: deleted, reclaimedBytes }];
}

function addPrune(parent: SkepCommand, context: Context): void {
  const command = parent.command('prune').description('Remove unused data');
  command
    .option('-a, --all', 'Remove all unused images not just dangling ones')
    .option('--volumes', 'Prune anonymous volumes')
    .option('-f, --force', 'Do not prompt for confirmation');
  addListOption(command, '--filter <key=value>', 'Provide filter values: label=, label!= or until=');
  command.action(async (flags: Flags) => {
    const options = pruneOptions(flags, context.terminal.nowMs());
    if (!(await confirmRemoval(context.terminal, flags, warningOf(options)))) return;
    printPruned(context, await pruneAll(context, options));
  });
}
