import type { Network } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { passesLabelTest } from '../../lib/text/labels.ts';
import { removeUnused } from '../../platform/unused-networks.ts';
import type { Call } from '../../proto/method.ts';
import { endpointOf } from '../containers/container-request.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import { filtersOf, labelTests } from '../filters.ts';
import { untilOf } from '../moment.ts';
import { invalidField } from '../swarm/field-values.ts';
import { membersJson, networkJson, networkServicesJson } from '../swarm/network-json.ts';
import { parseNetwork } from '../swarm/network-request.ts';
import {
  findNetwork,
  isBuiltIn,
  NETWORK_FILTERS,
  networkFilter,
  type ShownNetwork,
} from '../swarm/object-filters.ts';
import { callManagers } from './managers.ts';
import { noteNetworkListing } from './stack-calls.ts';

/** Errors that mean that no manager is available. The response then lists only the node's networks. */
const NO_MANAGER: ReadonlySet<string> = new Set(['FAILED_PRECONDITION', 'UNAVAILABLE', 'NOT_LEADER']);

async function networksOfSwarm({ control }: NodeCalls, call: Call): Promise<readonly Network[] | undefined> {
  try {
    return (await control.listNetworks({}, call)).networks;
  } catch (thrown) {
    if (thrown instanceof SkepError && NO_MANAGER.has(thrown.code)) return undefined;
    throw thrown;
  }
}

/** Returns the networks of the node and of the swarm. Both have a network named `host`. */
async function allNetworks(node: NodeCalls, call: Call): Promise<readonly ShownNetwork[]> {
  const [{ networks: nodeNetworks }, swarm] = await Promise.all([
    node.networks.list({}, call),
    networksOfSwarm(node, call),
  ]);
  const shown = nodeNetworks.map(
    ({ network, members }): ShownNetwork => ({
      network,
      members,
      scope: network.spec.driver === 'overlay' ? 'swarm' : 'local',
    }),
  );
  if (swarm === undefined) return shown;
  const membersOf = new Map(shown.map(({ network, members }) => [network.id, members]));
  return [
    ...shown.filter(({ scope }) => scope === 'local'),
    ...swarm.map(
      (network): ShownNetwork => ({ network, scope: 'swarm', members: membersOf.get(network.id) ?? [] }),
    ),
  ];
}

/** Hides the swarm's `host` network, which duplicates the node's. */
function isListed({ network, scope }: ShownNetwork): boolean {
  return scope === 'local' || network.spec.driver === 'overlay';
}

async function list(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const filters = filtersOf(query.text('filters'), NETWORK_FILTERS);
  const isWanted = networkFilter(filters);
  noteNetworkListing(request, filters);
  const all = await allNetworks(node, call);
  const wanted = all.filter((shown) => isListed(shown) && isWanted(shown));
  return { kind: 'json', value: wanted.map(({ network, scope }) => networkJson(network, scope)) };
}

async function servicesOf({ control }: NodeCalls, { id }: Network, call: Call): Promise<unknown> {
  const [use, { nodes }] = await Promise.all([
    control.networkUse({ reference: id }, call),
    control.listNodes({}, call),
  ]);
  const addresses = new Map(nodes.map((node) => [node.id, node.status.address]));
  return networkServicesJson(use, (nodeId) => addresses.get(nodeId) ?? '');
}

async function inspect({ query, parameters, call }: DockerRequest, node: NodeCalls): Promise<Answer> {
  const all = await allNetworks(node, call);
  const scope = query.text('scope');
  const reference = parameters.id ?? '';
  const inScope = scope === '' ? all : all.filter((shown) => shown.scope === scope);
  const found = findNetwork(inScope, reference);
  const { network, members } = found;
  // Version 0 marks a network that only the node reported, so the managers cannot be asked about it.
  const isVerbose = query.flag('verbose') && found.scope === 'swarm' && network.version > 0;
  const value = {
    ...networkJson(network, found.scope),
    Containers: membersJson(network, members),
    ...(isVerbose ? { Services: await servicesOf(node, network, call) } : {}),
  };
  return { kind: 'json', value };
}

async function create(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { call } = request;
  const { spec, warnings } = parseNetwork(await request.body());
  const { id } =
    spec.driver === 'overlay'
      ? await callManagers(node, call, () => node.control.createNetwork({ spec }, call))
      : (await node.networks.create({ spec }, call)).network;
  return { kind: 'json', status: 201, value: { Id: id, Warning: warnings.join('; ') } };
}

async function remove({ parameters, call }: DockerRequest, node: NodeCalls): Promise<Answer> {
  const all = (await allNetworks(node, call)).filter(isListed);
  const { network, scope } = findNetwork(all, parameters.id ?? '');
  const reference = network.id;
  if (scope === 'local') await node.networks.remove({ reference }, call);
  else await callManagers(node, call, () => node.control.removeNetwork({ reference }, call));
  return { kind: 'empty', status: 204 };
}

async function connect(request: DockerRequest, { networks }: NodeCalls): Promise<Answer> {
  const body = await request.body();
  const endpoint = body.fields('EndpointConfig');
  if (endpoint.text('MacAddress') !== '')
    throw invalidField(
      endpoint,
      'MacAddress',
      'a container has one interface with a single MAC address',
      'set it when the container is created',
    );
  const connection = {
    ...endpointOf(request.parameters.id ?? '', endpoint),
    container: body.text('Container'),
  };
  await networks.connect(connection, request.call);
  return { kind: 'empty', status: 200 };
}

async function disconnect(request: DockerRequest, { networks }: NodeCalls): Promise<Answer> {
  const body = await request.body();
  const connection = {
    network: request.parameters.id ?? '',
    container: body.text('Container'),
    force: body.flag('Force'),
  };
  await networks.disconnect(connection, request.call);
  return { kind: 'empty', status: 200 };
}

async function pruneSwarm(
  node: NodeCalls,
  call: Call,
  isWanted: (network: Network) => boolean,
): Promise<readonly string[]> {
  const all = await allNetworks(node, call);
  const candidates = all.filter(
    (shown) => shown.scope === 'swarm' && shown.network.version > 0 && isListed(shown) && !isBuiltIn(shown),
  );
  return removeUnused(candidates.map(({ network }) => network).filter(isWanted), (reference) =>
    node.control.removeNetwork({ reference }, call),
  );
}

async function prune({ query, call }: DockerRequest, node: NodeCalls): Promise<Answer> {
  const filters = filtersOf(query.text('filters'), ['label', 'label!', 'until']);
  const until = untilOf(filters.values('until'), Date.now());
  const labels = labelTests(filters);
  const { names } = await node.networks.prune(
    { labels, ...(until === undefined ? {} : { untilMs: until }) },
    call,
  );
  const swarmNames = await pruneSwarm(
    node,
    call,
    ({ spec, createdAtMs }) =>
      (until === undefined || createdAtMs < until) &&
      labels.every((test) => passesLabelTest(spec.labels, test)),
  );
  return { kind: 'json', value: { NetworksDeleted: [...names, ...swarmNames] } };
}

export const NETWORK_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/networks', answer: list },
  // Docker returns 403 for a subnet that overlaps another. Compose takes 409 to mean that the network exists.
  { method: 'POST', path: '/networks/create', answer: create, statuses: { FAILED_PRECONDITION: 403 } },
  { method: 'POST', path: '/networks/prune', answer: prune },
  { method: 'GET', path: '/networks/{id}', answer: inspect },
  // Docker returns 403 for a network that is in use or built in.
  { method: 'DELETE', path: '/networks/{id}', answer: remove, statuses: { FAILED_PRECONDITION: 403 } },
  {
    method: 'POST',
    path: '/networks/{id}/connect',
    answer: connect,
    statuses: { FAILED_PRECONDITION: 403, ALREADY_EXISTS: 403 },
  },
  {
    method: 'POST',
    path: '/networks/{id}/disconnect',
    answer: disconnect,
    statuses: { FAILED_PRECONDITION: 403 },
  },
];
