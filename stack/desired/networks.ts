import type { NetworkSpec } from '../../lib/domain/objects.ts';
import { bridgeWarnings } from '../../lib/network/bridge-options.ts';
import { STACK_LABEL } from '../../lib/text/labels.ts';
import { quote } from '../../lib/text/requirements.ts';
import { validateAddressing, validateNetworkSpec } from '../../lib/validation/network-spec.ts';
import type { Position } from '../text/position.ts';
import { entriesOf, isTrue, itemsOf, textMapOf, textOf, type Value, valueAt } from '../text/tree.ts';
import { DEFAULT_NETWORK } from './joined-networks.ts';
import { attempt } from './key-handlers.ts';
import type { DesiredNetwork, DesiredStack } from './objects.ts';
import { clusterName, isExternal, type Scope } from './scope.ts';
import { containingService } from './sidecars.ts';

const MTU_OPTION = 'com.docker.network.driver.mtu';

/** Network keys that have no effect, each with the values that cause no warning. */
const UNUSED: readonly (readonly [keys: readonly string[], defaults: readonly string[]])[] = [
  [['enable_ipv4'], ['true']],
  [
    ['ipam', 'driver'],
    ['default', 'overlay'],
  ],
  [['ipam', 'options'], []],
];

function warnOfUnused(path: string, network: Value | undefined, scope: Scope): void {
  for (const [keys, defaults] of UNUSED) {
    const value = valueAt(network, ...keys);
    if (value === undefined || defaults.includes(textOf(value) ?? '')) continue;
    scope.findings.warn(
      value.place,
      `${path}.${keys.join('.')} has no effect: the cluster assigns the addresses`,
    );
  }
}

function addressing(network: Value | undefined, path: string, scope: Scope): Partial<NetworkSpec> {
  const found: {
    subnet?: string;
    subnet6?: string;
    gateway?: string;
    ipRange?: string;
    auxAddresses?: Readonly<Record<string, string>>;
  } = {};
  for (const config of itemsOf(valueAt(network, 'ipam', 'config'))) {
    const [subnet, gateway, ipRange] = ['subnet', 'gateway', 'ip_range'].map((key) =>
      textOf(valueAt(config, key)),
    );
    const isIpv6 = subnet?.includes(':') === true;
    if (subnet !== undefined && (isIpv6 ? found.subnet6 : found.subnet) !== undefined) {
      scope.findings.error(
        config.place,
        `${path} has a second subnet`,
        'a network can have only one IPv4 and one IPv6 subnet; Skep adds more subnets automatically when needed',
      );
    } else if (subnet !== undefined) found[isIpv6 ? 'subnet6' : 'subnet'] = subnet;
    if (isIpv6) continue;
    if (gateway !== undefined) found.gateway = gateway;
    if (ipRange !== undefined) found.ipRange = ipRange;
    const addresses = textMapOf(valueAt(config, 'aux_addresses'));
    if (Object.keys(addresses).length > 0) found.auxAddresses = addresses;
  }
  return found;
}

/** Returns the driver of a network. In a swarm, `bridge` is replaced by `overlay`, with a warning. */
function driverOf(path: string, network: Value | undefined, scope: Scope): NetworkSpec['driver'] {
  const driver = valueAt(network, 'driver');
  const isOneNode = scope.isOneNode === true;
  const driverName = textOf(driver) ?? (isOneNode ? 'bridge' : 'overlay');
  if (isOneNode || driver === undefined || driverName !== 'bridge')
    return driverName as NetworkSpec['driver'];
  scope.findings.warn(
    driver.place,
    `${path}: a bridge network works only on one machine: using overlay`,
    'use driver: overlay',
  );
  return 'overlay';
}

function overlayOptions(
  path: string,
  network: Value | undefined,
  scope: Scope,
): Pick<NetworkSpec, 'encrypted'> {
  const encrypted = textOf(valueAt(network, 'driver_opts', 'encrypted'));
  for (const [name, { place }] of entriesOf(valueAt(network, 'driver_opts'))) {
    if (name === 'encrypted') continue;
    const why = name === MTU_OPTION ? "the MTU depends on the nodes' interfaces" : '';
    scope.findings.warn(place, `${path}: the driver option ${quote(name)} has no effect`, why);
  }
  return encrypted === undefined || encrypted === 'false' ? {} : { encrypted: true };
}

/** The node checks the options when it creates the network. */
function localOptions(
  path: string,
  network: Value | undefined,
  scope: Scope,
): Pick<NetworkSpec, 'options' | 'encrypted'> {
  const written = valueAt(network, 'driver_opts');
  if (written === undefined) return {};
  const { encrypted = 'false', ...options } = textMapOf(written);
  for (const warning of bridgeWarnings(options)) scope.findings.warn(written.place, `${path}: ${warning}`);
  return {
    ...(encrypted === 'false' ? {} : { encrypted: true }),
    ...(Object.keys(options).length === 0 ? {} : { options }),
  };
}

function networkSpec(scope: Scope, key: string, network: Value | undefined): NetworkSpec {
  const path = `networks.${key}`;
  const found = addressing(network, path, scope);
  warnOfUnused(path, network, scope);
  const options =
    scope.isOneNode === true ? localOptions(path, network, scope) : overlayOptions(path, network, scope);
  const ipv6 = isTrue(valueAt(network, 'enable_ipv6')) || found.subnet6 !== undefined;
  return {
    name: clusterName(scope.stack, key, network),
    labels: { ...textMapOf(valueAt(network, 'labels')), [STACK_LABEL]: scope.stack },
    driver: driverOf(path, network, scope),
    internal: isTrue(valueAt(network, 'internal')),
    attachable: isTrue(valueAt(network, 'attachable')),
    ingress: false,
    ...found,
    ...(ipv6 ? { ipv6 } : {}),
    ...options,
  };
}

/** The key in the stack file that sets each field, used to find the position for errors. */
const WRITTEN_AS: Readonly<Record<string, readonly string[]>> = {
  name: ['name'],
  driver: ['driver'],
  internal: ['internal'],
  attachable: ['attachable'],
  ipv6: ['enable_ipv6'],
  encrypted: ['driver_opts', 'encrypted'],
};

function positionsOf(
  network: Value | undefined,
  { subnet, subnet6 }: NetworkSpec,
): ReadonlyMap<string, Position> {
  const positions = new Map<string, Position>();
  const record = (field: string, value: Value | undefined): void => {
    if (value !== undefined) positions.set(field, value.place);
  };
  for (const [field, keys] of Object.entries(WRITTEN_AS)) record(field, valueAt(network, ...keys));
  for (const [name, value] of entriesOf(valueAt(network, 'labels'))) record(`labels.${name}`, value);
  for (const config of itemsOf(valueAt(network, 'ipam', 'config'))) {
    const subnetValue = valueAt(config, 'subnet');
    if (textOf(subnetValue) === subnet6 && subnet6 !== undefined) record('subnet6', subnetValue);
    if (textOf(subnetValue) === subnet && subnet !== undefined) record('subnet', subnetValue);
    record('gateway', valueAt(config, 'gateway'));
    record('ipRange', valueAt(config, 'ip_range'));
    for (const [name, value] of entriesOf(valueAt(config, 'aux_addresses')))
      record(`auxAddresses.${name}`, value);
  }
  return positions;
}

function isValid(spec: NetworkSpec): boolean {
  try {
    validateNetworkSpec(spec);
    return true;
  } catch {
    return false;
  }
}

/** Finds the position of an invalid value by removing one field at a time until the specification is valid. */
function faultyPlace(spec: NetworkSpec, network: Value | undefined, fallback: Position): Position {
  for (const [path, place] of positionsOf(network, spec)) {
    const [field = ''] = path.split('.', 1);
    const { [field as keyof NetworkSpec]: _, ...others } = spec;
    // A required field cannot be removed, so it is replaced by a valid value.
    if (
      isValid({
        labels: {},
        driver: 'overlay',
        name: 'a',
        internal: false,
        attachable: false,
        ...others,
      } as NetworkSpec)
    ) {
      return place;
    }
  }
  return fallback;
}

/** Returns the networks of a stack, including external ones. */
export function desiredNetworks(scope: Scope): Pick<DesiredStack, 'networks' | 'externalNetworks'> {
  const used = new Set<string>();
  for (const [name, service] of entriesOf(valueAt(scope.content, 'services'))) {
    if (containingService(scope, name) !== name) continue;
    const joined = entriesOf(valueAt(service, 'networks')).map(([key]) => key);
    if (textOf(valueAt(service, 'network_mode')) === 'host') continue;
    for (const key of joined.length === 0 ? [DEFAULT_NETWORK] : joined) used.add(key);
  }
  const networks: DesiredNetwork[] = [];
  const externalNetworks: { name: string; place: Position }[] = [];
  for (const key of used) {
    const network = valueAt(scope.content, 'networks', key);
    if (network === undefined && key !== DEFAULT_NETWORK) continue;
    const place = network?.place ?? scope.content.place;
    if (isExternal(network)) externalNetworks.push({ name: clusterName(scope.stack, key, network), place });
    else {
      const spec = networkSpec(scope, key, network);
      // For a local network, only the addresses are checked here; the node checks the driver and its options.
      const isLocal = scope.isOneNode === true;
      const subject = isLocal || isValid(spec) ? place : faultyPlace(spec, network, place);
      attempt(subject, `networks.${key}`, scope.findings, () =>
        isLocal ? validateAddressing(`network "${spec.name}"`, spec) : validateNetworkSpec(spec),
      );
      networks.push({ spec, place });
    }
  }
  return { networks, externalNetworks };
}
