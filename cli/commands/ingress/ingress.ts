import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import { type ListedRoute, listRoutes, unreachableServices } from '../../../lib/ingress/route-list.ts';
import { isNameFor } from '../../../lib/ingress/site-certificates.ts';
import { absentNodeWarnings } from '../../../lib/ingress/swarm-settings.ts';
import { shortList } from '../../../lib/lists.ts';
import { listedTable } from '../../../lib/services/kept-routes.ts';
import { mayBeOwnProxy } from '../../../lib/services/own-proxies.ts';
import type { CertificateSummary } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Column, type FilterTests, filterRows, formatList, isTable } from '../../format/list.ts';
import type { SkepCommand } from '../../usage.ts';
import { actOnEach } from '../each.ts';
import { listedProblems } from '../listed-problems.ts';
import { addListCommand, type ListOptions } from '../options.ts';
import { addMiddleware } from './middlewares.ts';

interface Row extends ListedRoute {
  readonly certificate: CertificateSummary | undefined;
  readonly isFailing: boolean;
}

/** Returns the certificate that nodes show for the route. They prefer a name to a wildcard. */
function certificateOf(all: readonly CertificateSummary[], { scheme, host }: ListedRoute) {
  if (scheme === 'http' || host === '') return undefined;
  const used = all.filter(({ state }) => state !== 'unused');
  return (
    used.find(({ names }) => names.includes(host)) ??
    used.find(({ names }) => names.some((name) => isNameFor(name, host)))
  );
}

function certificateText({ certificate, scheme, state }: Row): string {
  if (certificate === undefined) return scheme === 'http' || state === 'not-served' ? '' : 'none';
  const isUntrusted = certificate.signedByCluster && certificate.state === 'issued';
  return isUntrusted ? 'issued by this cluster' : certificate.state;
}

function urlOf({ scheme, address, hasRequests }: Row): string {
  return hasRequests ? `${scheme}://${address}` : address;
}

function protectionText({ protection, state, failsOnNodes }: Row): string {
  if (state === 'closed') return '';
  return protection.join(', ') || (state === 'not-served' && !failsOnNodes ? '' : 'none');
}

function statusText({ state, reason, note, isFailing }: Row): string {
  if (state === 'served' && isFailing) return 'served, but REQUESTS FAIL';
  if (state === 'served') return note === '' ? state : `${state}: ${note}`;
  if (state === 'closed') return `CLOSED: ${reason}`;
  return state === 'waiting' ? `waiting: ${reason}${note && `; then ${note}`}` : `NOT SERVED: ${reason}`;
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'ADDRESS', field: 'Address', cell: urlOf },
  {
    title: 'SERVICE',
    field: 'Service',
    cell: ({ service }) => service || '(dashboard)',
    value: ({ service }) => service,
  },
  { title: 'PROTECTION', field: 'Protection', cell: protectionText },
  { title: 'CERTIFICATE', field: 'Certificate', cell: certificateText },
  { title: 'STATUS', field: 'Status', cell: statusText },
];

const FIELDS: readonly Column<Row>[] = [
  ...COLUMNS,
  { title: 'HOST', field: 'Host', cell: ({ host }) => host },
  { title: 'ROUTE', field: 'Route', cell: ({ route }) => route },
  { title: 'STATE', field: 'State', cell: ({ state }) => state },
  { title: 'REASON', field: 'Reason', cell: ({ reason }) => reason },
];

const FILTERS: FilterTests<Row> = {
  host: ({ host, address, hasRequests }, value) =>
    (hasRequests ? host : address).includes(value.toLowerCase()),
  service: ({ service }, value) => service === value,
  protection: (row, value) => protectionText(row).includes(value.replace('-', ' ')),
  state: ({ state }, value) => state === value.toLowerCase().replace(' ', '-'),
};

function versionWarnings(nodes: readonly Node[]): readonly string[] {
  const earlier = nodes
    .filter(({ spec, description }) => spec.role === 'manager' || description?.webServer !== undefined)
    .filter((node) => node.description !== undefined && !nodeHas(node, 'routeSettings'));
  if (earlier.length === 0) return [];
  return [
    `an earlier version of Skep on ${shortList(earlier.map(nodeName))} serves fewer routes, and some differently: this list applies once all nodes are upgraded`,
  ];
}

function earlierLeaderWarnings(nodes: readonly Node[]): readonly string[] {
  const earlier = nodes.filter((node) => node.manager !== undefined && !nodeHas(node, 'ownProxies'));
  if (earlier.length === 0) return [];
  return [
    `while an earlier version of Skep leads, nodes serve Traefik's labels past your own proxy: upgrade ${shortList(earlier.map(nodeName))}`,
  ];
}

async function list(context: Context, options: ListOptions): Promise<void> {
  const control = context.control();
  const [{ services }, { nodes }, { networks }, { spec, labelOwner, closedPaths, routes: told }, { tasks }] =
    await Promise.all([
      control.listServices({}),
      control.listNodes({}),
      control.listNetworks({}),
      control.getCluster({ withoutTokens: true, withRoutes: true }),
      control.listTasks({ serviceReferences: [], nodeReferences: [], desiredRunning: true }),
    ]);
  const hasCertificates = nodes.every(
    (node) => node.spec.role !== 'manager' || nodeHas(node, 'certificates'),
  );
  const { certificates } = hasCertificates ? await control.listCertificates({}) : { certificates: [] };
  const unreachable = unreachableServices(tasks, networks);
  const facts = {
    services,
    nodes,
    networks,
    unreachable,
    settings: spec.ingress,
    labelOwner,
    closedPaths: closedPaths?.items,
  };
  const table = new Map(listedTable(services, spec.ingress));
  for (const { serviceId, web, rules } of told?.items ?? []) {
    const derived = table.get(serviceId);
    if (derived !== undefined)
      table.set(serviceId, { ...derived, web, rules: new Map(Object.entries(rules)) });
  }
  const { routes, warnings } = listRoutes(facts, table);
  const failing = new Set(
    (await listedProblems(context, options)).flatMap(({ kind, object }) =>
      kind === 'requests-fail' ? object : [],
    ),
  );
  const all = routes.map((route) => ({
    ...route,
    isFailing: failing.has(`service/${route.service}`),
    certificate: certificateOf(certificates, route),
  }));
  const rows = filterRows(all, options.filter ?? [], FILTERS);
  context.terminal.writeOut(formatList(isTable(options) ? COLUMNS : FIELDS, rows, options, urlOf));
  const isWhole = isTable(options) && options.quiet !== true && options.filter === undefined;
  for (const warning of [
    ...(isWhole ? warnings : []),
    ...versionWarnings(nodes),
    ...(services.some((service) => mayBeOwnProxy(service.spec)) ? earlierLeaderWarnings(nodes) : []),
    ...absentNodeWarnings(nodes),
  ])
    context.terminal.writeError(`Warning: ${warning}\n`);
}

export function addIngress(program: SkepCommand, context: Context): void {
  const parent = program.command('ingress').description('Manage the routes of web requests');
  addListCommand(
    parent,
    'List the hosts and paths of all services, also those that are not served',
    (options) => list(context, options),
  );
  const release = parent
    .command('release')
    .description('Give the requests of a removed protected path to the remaining routes')
    .argument('<address...>');
  actOnEach(release, context, (reference) => context.control().releasePath({ reference }));
  addMiddleware(parent, context);
}
