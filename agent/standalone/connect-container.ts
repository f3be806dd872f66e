import { describeError, failedPrecondition, invalidArgument, notFound, SkepError } from '../../lib/errors.ts';
import { findOneNamed } from '../../lib/text/same-name.ts';
import type { ConnectContainerRequest, DisconnectContainerRequest } from '../../proto/messages.ts';
import { BRIDGE_ID } from '../network/local/core/built-in.ts';
import { requireExisting } from './container-actions.ts';
import { joinLocalNetwork, joinSwarmNetwork, membershipOf, replaceJoined } from './container-networks.ts';
import { untilTrue } from './container-wait.ts';
import type { StoredContainer } from './core/container-record.ts';
import {
  hasOwnAddress,
  isOnBridge,
  isOnMacvlan,
  type JoinableNetwork,
  joinedNetwork,
  requireCompatible,
  withBridge,
  withJoined,
} from './core/joined-networks.ts';
import { hasRunningProcess, type LocalContext, type LocalRecord, notify } from './local-context.ts';
import { localPorts } from './run-preparation.ts';

/** Waits until a start in progress has finished, because that start would miss a change to the networks. */
async function untilStarted(record: LocalRecord): Promise<void> {
  if (record.busy && !hasRunningProcess(record))
    await untilTrue(record, () => !record.busy || hasRunningProcess(record));
}

function requireJoinable(record: LocalRecord, network: Pick<JoinableNetwork, 'id' | 'name' | 'kind'>): void {
  requireExisting(record);
  const { stored } = record;
  const { name, network: mode } = stored.spec;
  if (!hasOwnAddress(stored.spec)) {
    throw invalidArgument(`container ${name} uses network mode ${mode} and cannot join another network`, {
      help: 'create it again with skep run --network NAME',
    });
  }
  if (hasRunningProcess(record) && stored.joined?.some(({ networkId }) => networkId === network.id)) {
    throw new SkepError('ALREADY_EXISTS', `container ${name} is already in network ${network.name}`);
  }
  if (hasRunningProcess(record) && (network.kind === 'macvlan' || isOnMacvlan(stored))) {
    throw failedPrecondition(
      `cannot connect container ${name} while it is running: a macvlan device can be added only when a container starts`,
      { help: `stop it first: skep stop ${name}` },
    );
  }
}

/** Applies the record's networks to the container's network interface, the node's network state and the ports. */
async function updateLink(
  context: LocalContext,
  record: LocalRecord,
  before: StoredContainer,
): Promise<void> {
  const { id, ports, address } = record.stored;
  context.networks.changed();
  await context.network.change(id, membershipOf(before), membershipOf(record.stored));
  if (ports.length > 0 && before.address !== address) {
    await context.network.publish(localPorts(context.records.values()));
  }
  notify(record);
}

function isBridge(reference: string): boolean {
  return reference === 'bridge' || (reference.length >= 12 && BRIDGE_ID.startsWith(reference));
}

async function joinBridge(
  context: LocalContext,
  record: LocalRecord,
  request: ConnectContainerRequest,
): Promise<void> {
  requireJoinable(record, { id: BRIDGE_ID, name: 'bridge', kind: 'local' });
  const { aliases, address, address6, links = [] } = request;
  if (aliases.length + links.length > 0 || address !== undefined || address6 !== undefined) {
    throw invalidArgument('a container cannot join the default bridge with an address, alias or link', {
      help: 'leave them out, or create a network: skep network create NAME',
    });
  }
  const before = record.stored;
  if (isOnBridge(before.spec)) {
    if (!hasRunningProcess(record)) return;
    throw new SkepError('ALREADY_EXISTS', `container ${before.spec.name} is already in network bridge`);
  }
  const after = withBridge(before, true);
  requireCompatible(after.spec, after.joined ?? []);
  if (hasRunningProcess(record)) {
    const { localAddress } = await context.network.change(
      before.id,
      membershipOf(before),
      membershipOf(after),
    );
    record.stored = withBridge(record.stored, true, hasRunningProcess(record) ? localAddress : '');
    await updateLink(context, record, before);
  } else record.stored = after;
  await context.files.save(record.stored);
}

async function leaveBridge(context: LocalContext, record: LocalRecord): Promise<void> {
  const before = record.stored;
  record.stored = withBridge(before, false);
  await context.files.save(record.stored);
  if (hasRunningProcess(record)) await updateLink(context, record, before);
}

/** Connects a container to a network, at once or at its next start. */
export async function connectContainer(
  context: LocalContext,
  record: LocalRecord,
  request: ConnectContainerRequest,
): Promise<void> {
  await untilStarted(record);
  if (isBridge(request.network)) return joinBridge(context, record, request);
  const network = context.networks.find(request.network);
  requireJoinable(record, network);
  const before = record.stored;
  const { joined = [] } = before;
  // As in Docker, connecting a stopped container to the same network again keeps the old settings.
  if (joined.some(({ networkId }) => networkId === network.id)) return;
  const added = joinedNetwork(request, network);
  // A network that was created again replaces the old one of the same name.
  const otherNetworks = joined.filter(({ name }) => name !== network.name);
  requireCompatible(before.spec, [...otherNetworks, added]);
  // The leader assigns addresses in swarm networks, and only to running containers.
  const isInSwarm = network.kind === 'cluster';
  const recorded = isInSwarm ? added : joinLocalNetwork(context, before.id, added);
  record.stored = withJoined(before, [...otherNetworks, recorded]);
  try {
    if (hasRunningProcess(record)) {
      if (isInSwarm) replaceJoined(record, await joinSwarmNetwork(context, before, added));
      await updateLink(context, record, before);
    }
    await context.files.save(record.stored);
  } catch (thrown) {
    await leaveNetwork(context, record, network.id).catch(() => undefined);
    throw thrown;
  }
}

async function leaveNetwork(context: LocalContext, record: LocalRecord, networkId: string): Promise<void> {
  const before = record.stored;
  const all = before.joined ?? [];
  const remaining = all.filter((network) => network.networkId !== networkId);
  record.stored = withJoined(before, remaining);
  // Save first: the next daemon must know about the change even if the rest fails.
  await context.files.save(record.stored);
  try {
    if (hasRunningProcess(record)) await updateLink(context, record, before);
  } finally {
    if (all.some((network) => network.networkId === networkId && network.kind === 'cluster')) {
      await context.networks.detach(before.id, networkId).catch((thrown: unknown) => {
        context.log('debug', 'Cannot release an address now; retrying later.', {
          error: describeError(thrown),
        });
      });
    }
  }
}

/** Disconnects a container from a network. With `force`, a failure to update its link is ignored. */
export async function disconnectContainer(
  context: LocalContext,
  record: LocalRecord,
  { network, force }: DisconnectContainerRequest,
): Promise<void> {
  await untilStarted(record);
  const { name } = record.stored.spec;
  const unlessForced = (thrown: unknown): void => {
    if (!force) throw thrown;
    context.log('warn', 'A container left a network, but its link could not be changed.', {
      error: describeError(thrown),
    });
  };
  if (isBridge(network) && isOnBridge(record.stored.spec))
    return leaveBridge(context, record).catch(unlessForced);
  const all = record.stored.joined ?? [];
  const joined =
    findOneNamed(all, ({ name }) => name, network) ??
    all.find(({ networkId }) => network.length >= 3 && networkId.startsWith(network));
  if (joined === undefined) {
    throw notFound(`container ${name} is not in network ${network}`, {
      help: `skep inspect ${name} lists its networks`,
    });
  }
  if (hasRunningProcess(record) && joined.kind === 'macvlan') {
    throw failedPrecondition(
      `cannot disconnect container ${name} while it is running: its macvlan device is removed only when it stops`,
      { help: `stop it first: skep stop ${name}` },
    );
  }
  await leaveNetwork(context, record, joined.networkId).catch(unlessForced);
}
