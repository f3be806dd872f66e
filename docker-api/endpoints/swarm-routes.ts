import { DEFAULT_CLUSTER_SPEC } from '../../lib/defaults.ts';
import type { ClusterSpec, NodeSpec } from '../../lib/domain/objects.ts';
import { failedPrecondition, hasCode, SkepError } from '../../lib/errors.ts';
import type { SwarmInitRequest, SwarmJoinRequest } from '../../proto/messages.ts';
import type { Call } from '../../proto/method.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import { filtersOf } from '../filters.ts';
import type { Fields } from '../json/fields.ts';
import { countOf, durationOf, invalidField, wordOf } from '../swarm/field-values.ts';
import { noManager, versionOf } from '../swarm/no-manager.ts';
import { nodeJson } from '../swarm/node-json.ts';
import { NODE_FILTERS, nodeFilter } from '../swarm/object-filters.ts';
import { clusterJson, swarmInfoJson, swarmJson } from '../swarm/swarm-json.ts';
import { keptSettings, settingsToStore } from '../swarm/written-form.ts';
import { managerRoutes } from './managers.ts';

async function inspect({ call }: DockerRequest, { control }: NodeCalls): Promise<Answer> {
  const [cluster, { isRunning }] = await Promise.all([
    control.getCluster({}, call),
    control.getRootRotation({}, call),
  ]);
  return { kind: 'json', value: swarmJson(cluster, isRunning) };
}

/** Throws if the node is in a swarm. The message is Docker's, because clients match on its text. */
async function requireNoSwarm({ local }: NodeCalls, call: Call): Promise<void> {
  if ((await local.info({}, call)).swarmState === 'inactive') return;
  const help = 'Use "docker swarm leave" to leave this swarm and join another one.';
  throw failedPrecondition(`This node is already part of a swarm. ${help}`);
}

async function init(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { local } = node;
  const input = parseInit(await request.body());
  if (!input.forceNewCluster) await requireNoSwarm(node, request.call);
  const { nodeId } = await local.swarmInit(input, request.call);
  return { kind: 'json', value: nodeId };
}

/** Tries each manager address in turn until one is reachable. */
async function join(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { local } = node;
  const attempts = parseJoin(await request.body());
  await requireNoSwarm(node, request.call);
  for (const [index, attempt] of attempts.entries()) {
    try {
      await local.swarmJoin(attempt, request.call);
      break;
    } catch (thrown) {
      const isLast = index === attempts.length - 1;
      if (isLast || !hasCode(thrown, 'UNAVAILABLE')) throw thrown;
    }
  }
  return { kind: 'empty', status: 200 };
}

async function leave({ query, call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  await local.swarmLeave({ force: query.flag('force') }, call);
  return { kind: 'empty', status: 200 };
}

async function update(request: DockerRequest, { control }: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const version = versionOf(query.text('version'), 'swarm');
  const current = await control.getCluster({ withoutTokens: true }, call);
  const body = await request.body();
  const spec = parseClusterSpec(body, current.spec);
  await control.updateCluster(
    {
      version,
      spec,
      rotateWorkerToken: query.flag('rotateWorkerToken'),
      rotateManagerToken: query.flag('rotateManagerToken'),
      rotateUnlockKey: query.flag('rotateManagerUnlockKey'),
    },
    call,
  );
  const authority = body.fields('CAConfig');
  const isRotationForced = keptSettings(spec).forceRotate > keptSettings(current.spec).forceRotate;
  if (isRotationForced || authority.text('SigningCACert') !== '') {
    const certificatePem = authority.text('SigningCACert');
    const keyPem = authority.text('SigningCAKey');
    await control.rotateRoot(certificatePem === '' ? {} : { certificatePem, keyPem }, call);
  }
  return { kind: 'empty', status: 200 };
}

async function unlockKey({ call }: DockerRequest, { control }: NodeCalls): Promise<Answer> {
  const { unlockKey: key } = await control.getUnlockKey({}, call);
  return { kind: 'json', value: { UnlockKey: key } };
}

async function unlock(request: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  await local.swarmUnlock({ unlockKey: (await request.body()).text('UnlockKey') }, request.call);
  return { kind: 'empty', status: 200 };
}

export async function swarmInfo({ local, control }: NodeCalls, call: Call): Promise<unknown> {
  const info = await local.info({}, call);
  if (noManager(info) !== undefined || info.swarmState !== 'active') return swarmInfoJson(info, undefined);
  try {
    const [cluster, { nodes }, { isRunning }] = await Promise.all([
      control.getCluster({ withoutTokens: true }, call),
      control.listNodes({}, call),
      control.getRootRotation({}, call),
    ]);
    return swarmInfoJson(info, {
      cluster: clusterJson(cluster, isRunning),
      nodes: nodes.length,
      managers: nodes.filter(({ spec }) => spec.role === 'manager').length,
    });
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return swarmInfoJson({ ...info, error: thrown.message }, undefined);
  }
}

async function listNodes({ query, call }: DockerRequest, { control }: NodeCalls): Promise<Answer> {
  const isWanted = nodeFilter(filtersOf(query.text('filters'), NODE_FILTERS));
  const [{ nodes }, { rootCertificatePem }] = await Promise.all([
    control.listNodes({}, call),
    control.getCluster({ withoutTokens: true }, call),
  ]);
  return { kind: 'json', value: nodes.filter(isWanted).map((node) => nodeJson(node, rootCertificatePem)) };
}

async function inspectNode({ parameters, call }: DockerRequest, { control }: NodeCalls): Promise<Answer> {
  const [node, { rootCertificatePem }] = await Promise.all([
    control.getNode({ reference: parameters.id ?? '' }, call),
    control.getCluster({ withoutTokens: true }, call),
  ]);
  return { kind: 'json', value: nodeJson(node, rootCertificatePem) };
}

async function updateNode(request: DockerRequest, { control }: NodeCalls): Promise<Answer> {
  const { query, parameters, call } = request;
  const version = versionOf(query.text('version'), 'node');
  const current = await control.getNode({ reference: parameters.id ?? '' }, call);
  const spec = parseNodeSpec(await request.body(), current.spec);
  await control.updateNode({ reference: current.id, version, spec }, call);
  return { kind: 'empty', status: 200 };
}

async function removeNode(
  { query, parameters, call }: DockerRequest,
  { control }: NodeCalls,
): Promise<Answer> {
  await control.removeNode({ reference: parameters.id ?? '', force: query.flag('force') }, call);
  return { kind: 'empty', status: 200 };
}

export const SWARM_ROUTES: readonly Route[] = [
  ...managerRoutes([
    { method: 'GET', path: '/swarm', answer: inspect },
    { method: 'POST', path: '/swarm/update', answer: update },
    { method: 'GET', path: '/swarm/unlockkey', answer: unlockKey },
    { method: 'GET', path: '/nodes', answer: listNodes },
    { method: 'GET', path: '/nodes/{id}', answer: inspectNode },
    { method: 'DELETE', path: '/nodes/{id}', answer: removeNode },
    { method: 'POST', path: '/nodes/{id}/update', answer: updateNode },
  ]),
  // Docker returns 503 if the node is already in a swarm (init, join) or is not in one (leave).
  { method: 'POST', path: '/swarm/init', answer: init, statuses: { FAILED_PRECONDITION: 503 } },
  { method: 'POST', path: '/swarm/join', answer: join, statuses: { FAILED_PRECONDITION: 503 } },
  { method: 'POST', path: '/swarm/leave', answer: leave, statuses: { FAILED_PRECONDITION: 503 } },
  { method: 'POST', path: '/swarm/unlock', answer: unlock, statuses: { PERMISSION_DENIED: 400 } },
];

const AVAILABILITIES = ['active', 'pause', 'drain'] as const;

/** Throws INVALID_ARGUMENT. */
export function parseClusterSpec(spec: Fields, current: ClusterSpec): ClusterSpec {
  const authority = spec.fields('CAConfig');
  if (authority.list('ExternalCAs').length > 0) {
    throw invalidField(
      authority,
      'ExternalCAs',
      'external CAs are not supported: the managers sign all certificates',
    );
  }
  const defaults = spec.fields('TaskDefaults');
  if (defaults.fields('LogDriver').text('Name') !== '') {
    const help = 'set the log driver of each service';
    throw invalidField(defaults, 'LogDriver', 'a default log driver for the swarm is not supported', help);
  }
  const encryption = spec.fields('EncryptionConfig');
  return {
    ...current,
    ...settingsToStore(spec, current),
    taskHistoryLimit:
      countOf(spec.fields('Orchestration'), 'TaskHistoryRetentionLimit') ?? current.taskHistoryLimit,
    heartbeatPeriodMs: durationOf(spec.fields('Dispatcher'), 'HeartbeatPeriod') || current.heartbeatPeriodMs,
    certificateExpiryMs: durationOf(authority, 'NodeCertExpiry') || current.certificateExpiryMs,
    autolockManagers: encryption.has('AutoLockManagers')
      ? encryption.flag('AutoLockManagers')
      : current.autolockManagers,
  };
}

/** Parses the body for initializing a swarm. Throws INVALID_ARGUMENT. */
function parseInit(body: Fields): SwarmInitRequest {
  const spec = parseClusterSpec(body.fields('Spec'), DEFAULT_CLUSTER_SPEC);
  const pools = body.texts('DefaultAddrPool');
  return {
    advertiseAddress: body.text('AdvertiseAddr'),
    listenAddress: body.text('ListenAddr'),
    dataPathAddress: body.text('DataPathAddr'),
    availability: wordOf(body, 'Availability', AVAILABILITIES, 'active'),
    spec: {
      ...spec,
      autolockManagers: spec.autolockManagers || body.flag('AutoLockManagers'),
      defaultAddressPools: pools.length > 0 ? pools : spec.defaultAddressPools,
      defaultAddressPoolMaskLength: countOf(body, 'SubnetSize') || spec.defaultAddressPoolMaskLength,
      dataPathPort: countOf(body, 'DataPathPort') || spec.dataPathPort,
    },
    forceNewCluster: body.flag('ForceNewCluster'),
    storeAddress: '',
  };
}

/** Parses the body for joining a swarm: one request for each possible manager. Throws INVALID_ARGUMENT. */
function parseJoin(body: Fields): readonly SwarmJoinRequest[] {
  const addresses = body.texts('RemoteAddrs');
  if (addresses.length === 0) throw invalidField(body, 'RemoteAddrs', 'the address of a manager is missing');
  return addresses.map((remoteAddress) => ({
    token: body.text('JoinToken'),
    remoteAddress,
    advertiseAddress: body.text('AdvertiseAddr'),
    listenAddress: body.text('ListenAddr'),
    dataPathAddress: body.text('DataPathAddr'),
    availability: wordOf(body, 'Availability', AVAILABILITIES, 'active'),
  }));
}

/** Parses a node update. Docker has no field for the drain deadline, so a node that stays drained keeps it. */
export function parseNodeSpec(body: Fields, { drainDeadlineMs }: NodeSpec): NodeSpec {
  const name = body.text('Name');
  const availability = wordOf(body, 'Availability', AVAILABILITIES, 'active');
  return {
    role: wordOf(body, 'Role', ['worker', 'manager'], 'worker'),
    availability,
    labels: body.textMap('Labels'),
    ...(name === '' ? {} : { name }),
    ...(availability === 'drain' && drainDeadlineMs !== undefined ? { drainDeadlineMs } : {}),
  };
}
