import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { LocalContainerSpec, PortBinding } from '../../lib/domain/local-container.ts';
import { failedPrecondition } from '../../lib/errors.ts';
import type { ContainerNetwork, ContainerRequest } from '../containers/executor/executor.ts';
import type { ResolvedImage } from '../images/store/image-store.ts';
import { containerRequest } from '../launch/request/container-request.ts';
import type { LocalPort } from '../network/core/address.ts';
import { externalServers } from '../network/dns/core/resolvers.ts';
import type { NetworkLink } from '../network/node-network.ts';
import { choosePorts } from './choose-ports.ts';
import {
  defaultHostAddress,
  isInNetworkState,
  joinNetworks,
  macvlanLinkOf,
  membershipOf,
} from './container-networks.ts';
import { beginRun, type StoredContainer } from './core/container-record.ts';
import { requireFree, type UsedPort, wantedBindings } from './core/host-ports.ts';
import { hasOwnAddress, isOnBridge, isOnMacvlan, mainAddress } from './core/joined-networks.ts';
import { findOnNode } from './find-container.ts';
import { holdVolumes, type LocalContext, type LocalRecord, logPathOf, subjectOf } from './local-context.ts';

const CONTAINER_PREFIX = 'container:';

/** Returns the ID of the running container in a mode such as `container:web`. */
function sharedContainerId(context: LocalContext, mode: string): string {
  const found = findOnNode(context, mode.slice(CONTAINER_PREFIX.length));
  if (found.container?.exit !== null) {
    throw failedPrecondition(`cannot share the namespaces of container ${found.name}: it is not running`, {
      help: `start it first: skep start ${found.name}`,
    });
  }
  return found.id;
}

function resolveMode(context: LocalContext, mode: string | undefined): string | undefined {
  return mode?.startsWith(CONTAINER_PREFIX) ? CONTAINER_PREFIX + sharedContainerId(context, mode) : mode;
}

/** Replaces names of other containers in the specification with IDs. */
function withContainerIds(context: LocalContext, spec: ContainerSpec): ContainerSpec {
  const pidMode = resolveMode(context, spec.pidMode);
  const ipcMode = resolveMode(context, spec.ipcMode);
  return {
    ...spec,
    ...(pidMode === undefined ? {} : { pidMode }),
    ...(ipcMode === undefined ? {} : { ipcMode }),
  };
}

async function networkOf(context: LocalContext, stored: StoredContainer): Promise<NetworkLink> {
  const { id } = stored;
  const { network } = stored.spec;
  if (network === 'host') return { address: '', network: { kind: 'host' } };
  if (network === 'none') return { address: '', network: { kind: 'none' } };
  if (network.startsWith(CONTAINER_PREFIX))
    return { address: '', network: { kind: 'container', id: sharedContainerId(context, network) } };
  const device = await macvlanLinkOf(context, stored);
  if (device !== null) return { address: '', network: device };
  const membership = membershipOf(stored);
  if (membership.attachments.length > 0 || membership.mac !== undefined)
    return context.network.memberLink(id, membership);
  // No named networks remain. Unless the container is on the default bridge, it gets no network at all.
  return isOnBridge(stored.spec) ? context.network.link(id) : { address: '', network: { kind: 'none' } };
}

/** Adds the node's DNS servers for a container whose traffic bypasses the node. */
function withDnsServers(context: LocalContext, stored: StoredContainer, spec: ContainerSpec): ContainerSpec {
  if (!isOnMacvlan(stored) || spec.dns.length > 0) return spec;
  return { ...spec, dns: externalServers(context.facts.hostResolvConf, context.facts.resolverAddress) };
}

/** Returns the node's ports that are in use, ignoring those of the container with the ID `except`. */
function usedPorts(context: LocalContext, except: string): readonly UsedPort[] {
  const containerPorts = [...context.records.values()].flatMap(({ stored }) =>
    stored.id === except
      ? []
      : stored.ports.map((port) => ({ ...port, holder: `container ${stored.spec.name}` })),
  );
  return [...containerPorts, ...context.swarmPorts()];
}

export function localPorts(records: Iterable<LocalRecord>): readonly LocalPort[] {
  return [...records].flatMap(({ stored: { address, ports, joined = [], publishesIpv6 } }) => {
    const { address6, internal = false } = joined.find((network) => network.address === address) ?? {};
    // The rules that close an internal network do not apply to the daemon, which relays IPv6 clients.
    const open = internal ? ports.filter(({ hostAddress }) => !hostAddress.includes(':')) : ports;
    const takesIpv6 = publishesIpv6 === true && !internal;
    return open.map((port) => ({
      ...port,
      hostAddress: port.hostAddress === '' && !takesIpv6 ? '0.0.0.0' : port.hostAddress,
      address,
      ...(address6 === undefined ? {} : { address6 }),
    }));
  });
}

/** Returns the IPv6 side of the open ports without a host address. The relay does not support SCTP. */
export function ipv6Ports(record: LocalRecord): readonly PortBinding[] {
  return localPorts([record])
    .filter(
      ({ hostAddress, protocol, address6 }) =>
        hostAddress === '' && (protocol !== 'sctp' || address6 !== undefined),
    )
    .map(({ protocol, hostPort, containerPort }) => ({
      protocol,
      hostAddress: '::',
      hostPort,
      containerPort,
    }));
}

/** Chooses the ports and calls `take`, which has to record them without an `await`. */
function takePorts(
  context: LocalContext,
  id: string,
  wanted: readonly PortBinding[],
  take: (ports: readonly PortBinding[]) => void,
): Promise<void> {
  const used = () => usedPorts(context, id);
  return context.inPortOrder(async () => {
    const ports = await choosePorts(wanted, used, context.random);
    // A service may have taken a port in the meantime.
    for (const port of ports) requireFree(port, used());
    take(ports);
  });
}

/** Returns the stream options of the user who is starting the container. The keeper has defaults for the rest. */
function streamsOf({ streams, stored: { spec } }: LocalRecord): Partial<ContainerRequest> {
  if (streams === null) return spec.stdinOnce === true ? { stdinOnce: true } : {};
  const { holdOutput, stdinOnce, size } = streams;
  return { holdOutput, stdinOnce, ...(size === undefined ? {} : { terminalSize: size }) };
}

function runtimeOptionsOf(spec: LocalContainerSpec): Partial<ContainerRequest> {
  const { cgroupParent, cgroupnsMode, domainname, umask } = spec;
  return {
    ...(cgroupParent === undefined ? {} : { cgroupParent }),
    ...(cgroupnsMode === 'host' ? { seesAllGroups: true } : {}),
    ...(domainname === undefined ? {} : { domainname }),
    ...(umask === undefined ? {} : { umask }),
    ...(spec.showsMaskedPaths === true ? { showsMaskedPaths: true } : {}),
    ...(spec.hasWritableProc === true ? { hasWritableProc: true } : {}),
  };
}

function requestOf(
  context: LocalContext,
  record: LocalRecord,
  image: ResolvedImage,
  network: ContainerNetwork,
  volumeFolders: ReadonlyMap<string, string>,
): ContainerRequest {
  const { stored } = record;
  const { id, spec } = stored;
  // Earlier releases did not store the node's host name for containers on the `host` network.
  const withHostname =
    network.kind === 'host' ? { hostname: context.facts.hostname, ...spec.container } : spec.container;
  const container = withDnsServers(context, stored, withContainerIds(context, withHostname));
  const subject = subjectOf({ ...stored, spec: { ...spec, container } });
  const facts = {
    ...context.facts,
    logPath: logPathOf(context, id),
    volumeFolders,
  };
  return {
    ...containerRequest(subject, image, network, facts),
    ...streamsOf(record),
    writableFolder: context.files.folderOf(id),
    writableIsVolatile: spec.autoRemove,
    ...runtimeOptionsOf(spec),
  };
}

/** Assigns addresses and ports, and saves the record. Rejects when the node cannot provide what is requested. */
export async function prepareRun(context: LocalContext, record: LocalRecord): Promise<ContainerRequest> {
  const { id, spec, imageId, startedAtMs } = record.stored;
  const image = context.images.resolve(imageId);
  await joinNetworks(context, record);
  const [{ address: bridgeAddress, network }, volumeFolders] = await Promise.all([
    networkOf(context, record.stored),
    holdVolumes(context, record, image.layerFolders),
    spec.autoRemove && startedAtMs !== null ? context.files.removeWork(id) : undefined,
  ]);
  const exposed = [...image.image.config.exposedPorts, ...(spec.exposedPorts ?? [])];
  const wanted =
    hasOwnAddress(spec) && !isOnMacvlan(record.stored)
      ? wantedBindings(spec.ports, spec.publishAll, exposed, defaultHostAddress(context, record.stored))
      : [];
  const begin = (ports: readonly PortBinding[]): void => {
    const onBridge = bridgeAddress === '' ? {} : { bridgeAddress };
    const address = mainAddress({ ...record.stored, ...onBridge });
    const keeper = context.keeperInstance();
    record.stored = beginRun(record.stored, { keeper, address, ports, ...onBridge });
  };
  if (wanted.length === 0) begin([]);
  else await takePorts(context, id, wanted, begin);
  if (isInNetworkState(context, record.stored)) context.networks.changed();
  const request = requestOf(context, record, image, network, volumeFolders);
  await Promise.all([
    context.files.save(record.stored),
    context.network.namesWritten(),
    wanted.length === 0 ? undefined : context.network.publish(localPorts(context.records.values())),
  ]);
  return request;
}
