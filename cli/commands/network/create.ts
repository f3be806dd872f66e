import { Option } from 'commander';
import type { Labels, NetworkDriver, NetworkSpec } from '../../../lib/domain/objects.ts';
import { bridgeWarnings } from '../../../lib/network/bridge-options.ts';
import { parseBoolean } from '../../../lib/text/units.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags, listFlag, parseLabels, switchFlag, textFlag } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { addListOption, addSwitchOption, addUnsupportedOptions } from '../options.ts';

const UNSUPPORTED = ['config-from', 'config-only', 'ipam-driver', 'ipam-opt', 'ipv4'];
const DRIVERS: readonly NetworkDriver[] = ['overlay', 'bridge', 'macvlan', 'host', 'none'];
const OPTIONS_OF_OVERLAY = ['encrypted'];

function isIpv6(text: string): boolean {
  return text.includes(':');
}

/** Returns the value of a flag that accepts only IPv4. `why` completes the error message for an IPv6 value. */
function ipv4Flag(flags: Flags, key: string, name: string, why: string): string | undefined {
  const values = listFlag(flags, key);
  const ipv6Value = values.find(isIpv6);
  if (ipv6Value !== undefined) throw new UsageError(`--${name} accepts only IPv4, not ${ipv6Value}: ${why}`);
  if (values.length > 1)
    throw new UsageError(`a network can have only one --${name}`, `use --${name} only once`);
  return values[0];
}

function subnetsOf(flags: Flags): Pick<NetworkSpec, 'subnet' | 'subnet6' | 'ipv6'> {
  const values = listFlag(flags, 'subnet');
  const [subnet, ...more4] = values.filter((value) => !isIpv6(value));
  const [subnet6, ...more6] = values.filter(isIpv6);
  if (more4.length > 0 || more6.length > 0) {
    throw new UsageError(
      'a network can have only one IPv4 and one IPv6 subnet',
      'use --subnet once for each address family',
    );
  }
  const ipv6 = switchFlag(flags, 'ipv6');
  if (ipv6 === false && subnet6 !== undefined) {
    throw new UsageError(`--ipv6=false conflicts with --subnet ${subnet6}`);
  }
  return {
    ...(subnet === undefined ? {} : { subnet }),
    ...(subnet6 === undefined ? {} : { subnet6 }),
    ...(ipv6 === true || subnet6 !== undefined ? { ipv6: true } : {}),
  };
}

function driverOptions(driver: NetworkDriver, flags: Flags): Pick<NetworkSpec, 'options' | 'encrypted'> {
  const options: Labels = parseLabels('opt', listFlag(flags, 'opt'));
  if (driver !== 'overlay') return Object.keys(options).length === 0 ? {} : { options };
  const unknown = Object.keys(options).find((name) => !OPTIONS_OF_OVERLAY.includes(name));
  if (unknown !== undefined) {
    throw new UsageError(`unknown option ${unknown} for networks with the driver overlay`, 'use encrypted');
  }
  const { encrypted } = options;
  const isEncrypted = encrypted === '' ? true : parseBoolean(encrypted ?? 'false');
  if (isEncrypted === undefined) {
    throw new UsageError(`invalid value "${encrypted}" for --opt encrypted`, 'use true or false');
  }
  return isEncrypted ? { encrypted: true } : {};
}

/** Returns the driver from the flags; the default is `overlay` in a swarm, or else `bridge`. Throws UsageError. */
export function driverOf(flags: Flags, isInSwarm: boolean): NetworkDriver {
  const scope = textFlag(flags, 'scope');
  if (scope !== undefined && scope !== 'swarm' && scope !== 'local') {
    throw new UsageError(`invalid value "${scope}" for --scope`, 'use swarm or local');
  }
  const name = textFlag(flags, 'driver');
  if (name === undefined)
    return (scope ?? (isInSwarm ? 'swarm' : 'local')) === 'swarm' ? 'overlay' : 'bridge';
  const driver = DRIVERS.find((known) => known === name);
  if (driver === undefined) {
    throw new UsageError(
      `cannot create networks with the driver "${name}"`,
      'use overlay, bridge or macvlan',
    );
  }
  if (driver === 'host' || driver === 'none') {
    throw new UsageError(`the network ${driver} already exists on every node, and there can be only one`);
  }
  const driverScope = driver === 'overlay' ? 'swarm' : 'local';
  if (scope !== undefined && scope !== driverScope) {
    throw new UsageError(
      `--scope ${scope} conflicts with the driver ${driver}, whose networks have the scope ${driverScope}`,
    );
  }
  return driver;
}

/** Returns the specification for the flags of `network create`. Throws UsageError. */
export function networkSpecOf(name: string, driver: NetworkDriver, flags: Flags): NetworkSpec {
  const gateway = ipv4Flag(flags, 'gateway', 'gateway', 'the IPv6 gateway is always fe80::1');
  const noRange = 'the IPv6 address of a container is derived from its IPv4 address';
  const ipRange = ipv4Flag(flags, 'ipRange', 'ip-range', noRange);
  const auxAddresses = parseLabels('aux-address', listFlag(flags, 'auxAddress'));
  const ipv6Value = Object.entries(auxAddresses).find(([, address]) => isIpv6(address));
  if (ipv6Value !== undefined)
    throw new UsageError(`--aux-address ${ipv6Value.join('=')} is not supported: ${noRange}`);
  return {
    name,
    labels: parseLabels('label', listFlag(flags, 'label')),
    driver,
    ...subnetsOf(flags),
    ...(gateway === undefined ? {} : { gateway }),
    ...(ipRange === undefined ? {} : { ipRange }),
    ...(Object.keys(auxAddresses).length === 0 ? {} : { auxAddresses }),
    internal: booleanFlag(flags, 'internal') === true,
    attachable: booleanFlag(flags, 'attachable') === true,
    ingress: booleanFlag(flags, 'ingress') === true,
    ...driverOptions(driver, flags),
  };
}

async function create(context: Context, name: string, flags: Flags): Promise<void> {
  const hasDriverOrScope = flags.driver !== undefined || flags.scope !== undefined;
  const isInSwarm = hasDriverOrScope || (await context.local().info({})).swarmState !== 'inactive';
  const spec = networkSpecOf(name, driverOf(flags, isInSwarm), flags);
  const { id } =
    spec.driver === 'overlay'
      ? await context.control().createNetwork({ spec })
      : (await context.networks().create({ spec })).network;
  for (const warning of bridgeWarnings(spec.options)) context.terminal.writeError(`WARNING: ${warning}\n`);
  context.terminal.writeOut(`${id}\n`);
}

export function addCreate(parent: SkepCommand, context: Context): void {
  const createCommand = parent
    .command('create')
    .description('Create a network for the swarm or for this node');
  createCommand
    .argument('<name>')
    .option(
      '-d, --driver <driver>',
      'Driver to manage the network: overlay (default in a swarm), bridge (default otherwise) or macvlan',
    )
    .option('--scope <scope>', "Control the network's scope: swarm or local")
    .option('--internal', 'Restrict external access to the network')
    .option('--attachable', 'Enable manual container attachment')
    .option('--ingress', 'Create the swarm routing-mesh network');
  addSwitchOption(createCommand, '--ipv6', 'Enable IPv6 networking');
  addListOption(
    createCommand,
    '--subnet <cidr>',
    'Subnet in CIDR format, IPv4 or IPv6 (default the next free one)',
  );
  addListOption(createCommand, '--gateway <address>', 'IPv4 gateway for the subnet');
  addListOption(createCommand, '--ip-range <cidr>', 'Allocate container IPs from a sub-range');
  addListOption(createCommand, '--aux-address <name=address>', 'Reserve an auxiliary address: NAME=ADDRESS');
  addListOption(createCommand, '--label <key=value>', 'Add a label');
  addListOption(
    createCommand,
    '-o, --opt <key=value>',
    'Set driver options: encrypted, parent=, macvlan_mode=',
  );
  addUnsupportedOptions(createCommand, UNSUPPORTED);
  createCommand.action((name: string, flags: Flags) => create(context, name, flags));
}

function refuseLink(): never {
  throw new UsageError(
    '--link is not supported by Skep: containers in a network find each other by name',
    'add an alias to the other container: skep network connect --alias NAME',
  );
}

async function connect(context: Context, network: string, container: string, flags: Flags): Promise<void> {
  const [option] = listFlag(flags, 'driverOpt');
  if (option !== undefined)
    throw new UsageError(`unknown --driver-opt ${option}: no driver has options for containers`);
  const address = textFlag(flags, 'ip');
  const address6 = textFlag(flags, 'ip6');
  await context.networks().connect({
    network,
    container,
    ...(address === undefined ? {} : { address }),
    ...(address6 === undefined ? {} : { address6 }),
    aliases: listFlag(flags, 'alias'),
  });
}

export function addConnect(parent: SkepCommand, context: Context): void {
  const connectCommand = parent.command('connect').description('Connect a container to a network');
  connectCommand
    .argument('<network>')
    .argument('<container>')
    .option('--ip <address>', 'IPv4 address of the container (e.g., 172.30.100.104)')
    .option('--ip6 <address>', 'IPv6 address of the container (e.g., 2001:db8::33)');
  addListOption(connectCommand, '--alias <name>', 'Add a network-scoped alias for the container');
  addListOption(connectCommand, '--driver-opt <key=value>', 'Driver options for the network');
  connectCommand.addOption(new Option('--link <container>').hideHelp().argParser(refuseLink));
  addUnsupportedOptions(connectCommand, ['link-local-ip', 'gw-priority']);
  connectCommand.action((network: string, container: string, flags: Flags) =>
    connect(context, network, container, flags),
  );

  const disconnectCommand = parent.command('disconnect').description('Disconnect a container from a network');
  disconnectCommand
    .argument('<network>')
    .argument('<container>')
    .option('-f, --force', 'Ignore containers that are not connected');
  disconnectCommand.action(async (network: string, container: string, flags: Flags) => {
    await context.networks().disconnect({ network, container, force: flags.force === true });
  });
}
