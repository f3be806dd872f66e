import { nodeName } from '../../../lib/cluster/nodes.ts';
import { checkHost, NO_SWARM, type SwarmFacts } from '../../../lib/host-check/check-host.ts';
import { DAEMON_CONFIG_PATH, daemonConfigFindings } from '../../../lib/host-check/daemon-config.ts';
import { encryptionFinding, exposureFindings } from '../../../lib/host-check/exposure-check.ts';
import {
  errorFinding,
  type Finding,
  type FindingState,
  okFinding,
  warningFinding,
} from '../../../lib/host-check/finding.ts';
import { renewalMs } from '../../../lib/ingress/site-certificates.ts';
import { defaultPorts } from '../../../lib/network/beside-docker.ts';
import { readMachineAddresses } from '../../../platform/host-facts/host-routes.ts';
import { isInDockerSwarm } from '../../../platform/host-facts/port-holders.ts';
import { readHostFacts } from '../../../platform/host-facts/read-host-facts.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import { UnreachableDaemon } from '../../../proto/local/local-call.ts';
import type { NodeInfo } from '../../../proto/messages.ts';
import { type Context, requireLocalDaemon } from '../../context.ts';
import { type Column, formatList } from '../../format/list.ts';
import { FAILURE_EXIT_CODE, type SkepCommand } from '../../usage.ts';
import { askOtherNodes, PEERS_TIMEOUT_MS, readExposure } from './network-facts.ts';

/** skepd's default. */
const DEFAULT_DATA_ROOT = '/var/lib/skep';
/** Short, because the other checks work without managers. */
const MANAGERS_TIMEOUT_MS = 5_000;

/** Returns the daemon's information; null when it does not answer. */
export async function askDaemon(context: Context): Promise<NodeInfo | null> {
  try {
    return await context.local().info({}, { timeoutMs: MANAGERS_TIMEOUT_MS });
  } catch (thrown) {
    if (thrown instanceof UnreachableDaemon) return null;
    throw thrown;
  }
}

/** Returns what only managers know: networks, pools, and the paths between other nodes. */
async function askManagers(
  context: Context,
  ownId: string,
): Promise<Pick<SwarmFacts, 'pools' | 'networks' | 'others' | 'downNodes'>> {
  const settings = { timeoutMs: MANAGERS_TIMEOUT_MS };
  try {
    const [{ spec }, { networks }, { nodes }] = await Promise.all([
      context.control().getCluster({ withoutTokens: true }, settings),
      context.control().listNetworks({}, settings),
      context.control().listNodes({}, settings),
    ]);
    const named = networks.flatMap(({ spec: { name, ingress }, subnet, moreSubnets = [] }) =>
      [subnet, ...moreSubnets].filter(Boolean).map((each) => ({ name, subnet: each, isIngress: ingress })),
    );
    const ofNodes = nodes
      .filter(({ routerAddress }) => routerAddress !== '')
      .map((node) => ({ name: nodeName(node), subnet: `${node.routerAddress}/32`, isNode: true }));
    const others = await askOtherNodes(context, ownId, nodes);
    const downNodes = nodes.filter(({ status }) => status.state === 'down').map(({ id }) => id);
    return { pools: spec.defaultAddressPools, networks: [...named, ...ofNodes], others, downNodes };
  } catch {
    return NO_SWARM;
  }
}

/** Returns the certificates of web sites, or none if the call fails, as it does with managers of earlier versions. */
async function fetchCertificates(context: Context): Promise<readonly SiteFacts[]> {
  try {
    return (await context.control().listCertificates({}, { timeoutMs: MANAGERS_TIMEOUT_MS })).certificates;
  } catch {
    return [];
  }
}

async function readSwarm(context: Context, info: NodeInfo | null): Promise<SwarmFacts> {
  const hasDockerSwarm = await isInDockerSwarm();
  if (info === null || info.nodeId === '') return { ...NO_SWARM, ports: defaultPorts(hasDockerSwarm) };
  const isWorker = info.role !== 'manager';
  const [checked, cluster] = await Promise.all([
    context.local().checkPeers({}, { timeoutMs: PEERS_TIMEOUT_MS }),
    isWorker ? NO_SWARM : askManagers(context, info.nodeId),
  ]);
  const {
    apiPort: api,
    dataPathPort: dataPath,
    transferPort: transfer,
    peers,
    origin,
    servedPorts = [],
  } = checked;
  return {
    ports: { api, dataPath, transfer },
    isWorker,
    hasDockerSwarm,
    pools: cluster.pools,
    networks: cluster.networks,
    peers,
    services: servedPorts,
    downNodes: cluster.downNodes ?? [],
    dashboardPort: info.listeners?.items.find(({ use }) => use === 'dashboard')?.port,
    ...(origin === undefined ? {} : { own: origin }),
    ...(cluster.others === undefined ? {} : { others: cluster.others }),
  };
}

function daemonFinding(info: NodeInfo | null): Finding {
  const subject = 'skepd';
  if (info === null) {
    return warningFinding(
      subject,
      'the daemon does not answer, so only the machine was checked',
      'systemctl enable --now skepd; if it does not start, journalctl -u skepd shows why',
    );
  }
  const { swarmState, role, error, version } = info;
  switch (swarmState) {
    case 'inactive':
      return okFinding(subject, `${version} is running, without a swarm`);
    case 'active':
      return okFinding(subject, `${version} runs, as a ${role} of a swarm`);
    case 'locked':
      return errorFinding(subject, 'this manager is locked after a restart', 'skep swarm unlock');
    case 'pending':
      return errorFinding(subject, 'no manager of the swarm answers', 'list the managers with skep info');
    case 'error':
      return errorFinding(subject, error, 'skep swarm leave --force, then skep swarm join');
  }
}

interface CheckFlags {
  readonly format?: string;
  readonly dataRoot?: string;
}

async function check(context: Context, { format, dataRoot }: CheckFlags): Promise<void> {
  requireLocalDaemon(context, 'skep system check');
  const info = await askDaemon(context);
  const swarm = await readSwarm(context, info);
  const host = await readHostFacts(dataRoot ?? info?.dataRoot ?? DEFAULT_DATA_ROOT, swarm.ports);
  const sites = info?.role === 'manager' ? await fetchCertificates(context) : [];
  const { own, peers } = swarm;
  const machine = await readMachineAddresses();
  const link =
    machine.addresses.find(({ address, link }) => address === own?.address && link !== 'lo')?.link ??
    machine.defaultLink;
  const findings = [
    daemonFinding(info),
    ...daemonConfigFindings(DAEMON_CONFIG_PATH, (await textOrNull(DAEMON_CONFIG_PATH)) ?? ''),
    ...checkHost(host, link === '' ? swarm : { ...swarm, link }),
    ...(own === undefined ? [] : [encryptionFinding(own, peers, info?.encryption?.hasWireguard !== false)]),
    ...exposureFindings(await readExposure(context, info, swarm, machine)),
    ...certificateFindings(sites, context.terminal.nowMs()),
  ];
  context.terminal.writeOut(formatFindings(findings, format));
  if (findings.some(({ state }) => state === 'fails')) context.exitWith(FAILURE_EXIT_CODE);
}

export function addCheck(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('check')
    .description('Check whether this machine can run Skep; exits with 1 when it cannot');
  command.option(
    '--data-root <folder>',
    `Data directory whose disk is checked (default ${DEFAULT_DATA_ROOT})`,
  );
  command.option(
    '--format <template>',
    'Format output as table, json, or with a Go template such as {{.Check}}',
  );
  command.action((flags: CheckFlags) => check(context, flags));
}

const COLUMNS: readonly Column<Finding>[] = [
  { title: 'CHECK', field: 'Check', cell: ({ subject }) => subject },
  { title: 'STATE', field: 'State', cell: ({ state }) => state },
  { title: 'FOUND', field: 'Found', cell: ({ text }) => text },
  { title: 'REMEDY', field: 'Remedy', cell: ({ remedy }) => remedy },
];

/** The names of the states in the text output. `--format` prints the states unchanged. */
const WORDS: Readonly<Record<FindingState, string>> = { fine: 'ok', worse: 'warning', fails: 'error' };
const STATE_WIDTH = 'warning  '.length;

/** Formats findings line by line, with each remedy on its own line for copying, or with `--format`. */
export function formatFindings(findings: readonly Finding[], format: string | undefined): string {
  if (format !== undefined) return formatList(COLUMNS, findings, { format }, ({ subject }) => subject);
  const width = Math.max(...findings.map(({ subject }) => subject.length));
  const indent = ' '.repeat(STATE_WIDTH);
  return findings
    .map(({ subject, state, text, remedy }) => {
      const line = `${WORDS[state].padEnd(STATE_WIDTH)}${subject.padEnd(width + 2)}${text}\n`;
      return remedy === '' ? line : `${line}${indent}→ ${remedy}\n`;
    })
    .join('');
}

/** A certificate of a web site, as the managers describe it. */
export interface SiteFacts {
  readonly name: string;
  readonly source: string;
  readonly state: string;
  readonly message: string;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

const WEEK_MS = 7 * 86_400_000;

/** Checks whether browsers accept the web sites of the cluster, now and in the next days. */
export function certificateFindings(sites: readonly SiteFacts[], nowMs: number): readonly Finding[] {
  if (sites.length === 0) return [];
  const findings = sites.flatMap(({ name, source, state, message, notBeforeMs, notAfterMs }) => {
    const subject = `certificate ${name}`;
    const remedy =
      source === 'own'
        ? `skep certificate add ${name} --cert FILE --key FILE`
        : `skep certificate renew ${name}`;
    if (state === 'expired')
      return [warningFinding(subject, 'it has expired: browsers refuse the site', remedy)];
    if (state === 'failed') return [warningFinding(subject, message, remedy)];
    const isRenewalOverdue = nowMs > Math.max(renewalMs({ notBeforeMs, notAfterMs }), notAfterMs - WEEK_MS);
    if (state !== 'issued' || !isRenewalOverdue) return [];
    return [warningFinding(subject, `it expires at ${new Date(notAfterMs).toISOString()}`, remedy)];
  });
  return findings.length > 0 ? findings : [okFinding('certificates', 'all web sites have a valid one')];
}
