import type { LocalContainerSpec, LocalNetworkSpec, PortBinding } from '../domain/local-container.ts';
import { parseAddress, parseAddress6 } from '../network/ip-address.ts';
import { isRestrictingLabel } from '../services/port-restrictions.ts';
import {
  invalid,
  quote,
  requireInteger,
  requireOneOf,
  requirePresent,
  requireShortList,
  requireText,
} from '../text/requirements.ts';
import { validateContainerSpec } from './container-spec.ts';
import { validateControlGroup } from './control-group.ts';
import { validateResources } from './service-spec.ts';

/** Docker's rule for container names (moby, daemon/names). */
const NAME_PATTERN = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/;
const MAX_NAME_LENGTH = 128;
const MAX_PORT = 65_535;
const MAX_RETRIES = 1_000_000;
const RESTART_NAMES = ['no', 'always', 'on-failure', 'unless-stopped'];
/** The maximum number of user-defined networks. */
const MAX_NETWORKS = 64;
/** An alias may be a full host name. */
const ALIAS_PATTERN = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,252}$/;
const ALIAS_HELP = 'use letters, digits, "_", "." and "-", starting with a letter or digit';
const BUILT_IN_NETWORKS = /^(?:|bridge|host|none|container:.+)$/;

/** Throws INVALID_ARGUMENT unless `name` is a valid container name. */
export function requireContainerName(name: string): void {
  if (name.length <= MAX_NAME_LENGTH && NAME_PATTERN.test(name)) return;
  throw invalid(
    'container',
    `invalid container name ${quote(name)}`,
    `use 2 to ${MAX_NAME_LENGTH} letters, digits, "_", "." and "-", starting with a letter or digit`,
  );
}

/** Reports whether the network is a built-in mode such as `host`, and not a user-defined network. */
export function isNodeNetwork(network: string): boolean {
  return BUILT_IN_NETWORKS.test(network);
}

function validatePort(subject: string, port: PortBinding): void {
  requireOneOf(subject, 'the protocol of a port', port.protocol, ['tcp', 'udp', 'sctp']);
  requireInteger(subject, 'a published port', port.hostPort, { min: 0, max: MAX_PORT });
  requireInteger(subject, 'a container port', port.containerPort, { min: 1, max: MAX_PORT });
  const { hostAddress, hostPort, lastHostPort, protocol } = port;
  if (lastHostPort !== undefined) {
    requireInteger(subject, 'the first port of a range', hostPort, { min: 1, max: MAX_PORT });
    requireInteger(subject, 'the last port of a range', lastHostPort, { min: hostPort, max: MAX_PORT });
  }
  if (hostAddress === '' || parseAddress(hostAddress) !== undefined) return;
  if (parseAddress6(hostAddress) === undefined)
    throw invalid(subject, `cannot publish a port on ${quote(hostAddress)}: it is not an IP address`);
  if (protocol === 'sctp') throw invalid(subject, 'SCTP ports can only be published on IPv4 addresses');
}

function validateExposedPorts(subject: string, { exposedPorts = [] }: LocalContainerSpec): void {
  for (const text of exposedPorts) {
    const port = Number(/^([1-9]\d{0,4})\/(?:tcp|udp|sctp)$/.exec(text)?.[1] ?? 0);
    if (port === 0 || port > MAX_PORT)
      throw invalid(subject, `invalid exposed port ${quote(text)}`, 'for example 80/tcp');
  }
}

/** Returns the user-defined networks that a container joins, in order. */
export function namedNetworks(
  spec: Pick<LocalContainerSpec, 'network' | 'networks'>,
): readonly LocalNetworkSpec[] {
  const { network, networks = [] } = spec;
  if (networks.length > 0 || isNodeNetwork(network)) return networks;
  return [{ network, aliases: [] }];
}

function validateLinks(subject: string, links: readonly string[] = []): void {
  requireShortList(subject, 'links', links);
  for (const link of links) {
    const [, target = '', alias = ''] = /^([^:]+):([^:]+)$/.exec(link) ?? [];
    if (!ALIAS_PATTERN.test(target) || !ALIAS_PATTERN.test(alias))
      throw invalid(subject, `invalid link ${quote(link)}: expected NAME:ALIAS`, ALIAS_HELP);
  }
}

function validateNetworks(subject: string, spec: LocalContainerSpec): void {
  const named = namedNetworks(spec);
  requireShortList(subject, 'networks', named);
  if (named.length > MAX_NETWORKS)
    throw invalid(subject, `${named.length} networks, more than the ${MAX_NETWORKS} allowed`);
  if (named.length > 0 && isNodeNetwork(spec.network) && spec.network !== '' && spec.network !== 'bridge') {
    throw invalid(subject, `network ${spec.network} cannot be combined with other networks`);
  }
  for (const { network, aliases, address, address6, links } of named) {
    if (isNodeNetwork(network)) throw invalid(subject, `${quote(network)} is not a user-defined network`);
    validateLinks(subject, links);
    requireShortList(subject, 'aliases', aliases);
    for (const alias of aliases) {
      if (!ALIAS_PATTERN.test(alias)) throw invalid(subject, `invalid alias ${quote(alias)}`, ALIAS_HELP);
    }
    if (address !== undefined && parseAddress(address) === undefined) {
      throw invalid(subject, `${quote(address)} is not an IPv4 address`);
    }
    if (address6 !== undefined && parseAddress6(address6) === undefined) {
      throw invalid(subject, `${quote(address6)} is not an IPv6 address`);
    }
  }
  const names = named.map(({ network }) => network);
  const duplicate = names.find((name, index) => names.indexOf(name) < index);
  if (duplicate !== undefined) throw invalid(subject, `network ${quote(duplicate)} is given twice`);
}

/** Throws INVALID_ARGUMENT for a label that would restrict a port of a service. Only for new containers. */
export function refusePortLabels({ container }: LocalContainerSpec): void {
  const [name] =
    Object.entries(container.labels).find(([key, value]) => isRestrictingLabel(key, value)) ?? [];
  if (name === undefined) return;
  throw invalid(
    'container',
    `the label ${quote(name)} only restricts the ports of services in a swarm`,
    'remove it, and publish the port on a host address: -p 127.0.0.1:8080:80',
  );
}

export function validateLocalContainer(spec: LocalContainerSpec): void {
  const subject = spec.name === '' ? 'container' : `container ${spec.name}`;
  if (spec.name !== '') requireContainerName(spec.name);
  for (const name of ['container', 'limits', 'reservations', 'restart'] as const) {
    requirePresent(subject, name, spec[name]);
  }
  validateContainerSpec(subject, spec.container, { isStandalone: true });
  validateResources(subject, 'limit', spec.limits);
  validateResources(subject, 'reserve', spec.reservations);
  const { controlGroup } = spec.container;
  if (controlGroup !== undefined) validateControlGroup(subject, controlGroup, spec.limits);
  const { restart, autoRemove, ports, network, publishAll } = spec;
  requireOneOf(subject, 'restart', restart.name, RESTART_NAMES);
  requireInteger(subject, 'the maximum retry count', restart.maxRetries, { min: 0, max: MAX_RETRIES });
  if (restart.maxRetries > 0 && restart.name !== 'on-failure') {
    throw invalid(subject, `a maximum retry count works only with restart on-failure, not ${restart.name}`);
  }
  if (autoRemove && restart.name !== 'no') {
    throw invalid(subject, 'conflicting options: cannot specify both --restart and --rm');
  }
  validateNetworks(subject, spec);
  validateLinks(subject, spec.links);
  validateLocalOptions(subject, spec);
  validateExposedPorts(subject, spec);
  requireShortList(subject, 'ports', ports);
  for (const port of ports) validatePort(subject, port);
  if (network.startsWith('container:') && (ports.length > 0 || publishAll)) {
    throw invalid(subject, 'a container cannot publish ports when it joins the network of another container');
  }
}

/** The kernel's limit for NIS domain names. */
const MAX_DOMAIN_LENGTH = 64;
const DOMAIN_PATTERN = /^[a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?$/;
const MAX_UMASK = 0o777;
/** A unicast address: the lowest bit of the first byte marks multicast. */
const MAC_PATTERN = /^[0-9a-f][02468ace](:[0-9a-f]{2}){5}$/i;

/** Parses a value of `--volumes-from`, `NAME[:ro|rw]`. */
export function splitVolumesFrom(text: string): { readonly reference: string; readonly readOnly: boolean } {
  const [, reference = '', mode = 'rw'] = /^([^:]+)(?::(ro|rw|z|Z))?$/.exec(text) ?? [];
  return { reference, readOnly: mode === 'ro' };
}

function validateCgroup(subject: string, { cgroupParent, cgroupnsMode }: LocalContainerSpec): void {
  if (cgroupParent !== undefined) {
    requireText(subject, 'cgroup-parent', cgroupParent);
    const names = cgroupParent.split('/').filter((name) => name !== '');
    if (names.length === 0 || names.some((name) => name === '.' || name === '..'))
      throw invalid(subject, `invalid cgroup-parent ${quote(cgroupParent)}`, 'for example /web');
  }
  if (cgroupnsMode !== undefined) requireOneOf(subject, 'cgroupns', cgroupnsMode, ['host', 'private']);
}

/** Validates the options that only local containers have. Throws INVALID_ARGUMENT. */
function validateLocalOptions(subject: string, spec: LocalContainerSpec): void {
  validateCgroup(subject, spec);
  const { domainname, macAddress, umask, annotations = {}, volumesFrom = [] } = spec;
  if (domainname !== undefined) {
    if (domainname.length > MAX_DOMAIN_LENGTH || !DOMAIN_PATTERN.test(domainname))
      throw invalid(
        subject,
        `domainname ${quote(domainname)} is not a domain name`,
        `use up to ${MAX_DOMAIN_LENGTH} letters, digits, "." and "-"`,
      );
    if (spec.container.utsMode === 'host')
      throw invalid(
        subject,
        'cannot set a domain name with --uts host: the container shares the host name and domain name of the node',
      );
  }
  if (macAddress !== undefined && !MAC_PATTERN.test(macAddress))
    throw invalid(
      subject,
      `${quote(macAddress)} is not a valid MAC address`,
      'for example 02:42:0a:00:00:05',
    );
  if (umask !== undefined) requireInteger(subject, 'umask', umask, { min: 0, max: MAX_UMASK });
  requireShortList(subject, 'annotations', Object.keys(annotations));
  for (const [name, value] of Object.entries(annotations))
    requireText(subject, 'annotation', `${name}=${value}`);
  requireShortList(subject, 'volumes-from', volumesFrom);
  const invalidText = volumesFrom.find((text) => splitVolumesFrom(text).reference === '');
  if (invalidText !== undefined)
    throw invalid(
      subject,
      `invalid volumes-from ${quote(invalidText)}`,
      'use CONTAINER, CONTAINER:ro or CONTAINER:rw',
    );
}
