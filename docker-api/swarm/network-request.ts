import type { NetworkDriver, NetworkSpec } from '../../lib/domain/objects.ts';
import { bridgeWarnings } from '../../lib/network/bridge-options.ts';
import { parseBoolean } from '../../lib/text/units.ts';
import type { Fields } from '../json/fields.ts';
import { invalidField, type Warn, wordOf } from './field-values.ts';

type Addressing = Pick<NetworkSpec, 'subnet' | 'subnet6' | 'gateway' | 'ipRange' | 'auxAddresses'>;

function addressingOf(ipam: Fields, warn: Warn): Addressing {
  const configs = ipam.list('Config').filter((config) => config.entries().length > 0);
  const isIpv6 = (config: Fields): boolean => config.text('Subnet').includes(':');
  const [ipv6, ...otherIpv6] = configs.filter(isIpv6);
  const [ipv4, ...otherIpv4] = configs.filter((config) => !isIpv6(config));
  if (otherIpv4.length > 0 || otherIpv6.length > 0) {
    throw invalidField(
      ipam,
      'Config',
      'a network can have only one IPv4 and one IPv6 subnet',
      'further subnets are added automatically',
    );
  }
  if (ipv6 !== undefined && ipv6.text('Gateway') !== '') {
    warn(`${ipv6.path}.Gateway: the IPv6 gateway is always fe80::1`);
  }
  const texts = {
    subnet: ipv4?.text('Subnet'),
    subnet6: ipv6?.text('Subnet'),
    gateway: ipv4?.text('Gateway'),
    ipRange: ipv4?.text('IPRange'),
  };
  const aux = ipv4?.textMap('AuxiliaryAddresses') ?? {};
  return {
    ...Object.fromEntries(Object.entries(texts).filter(([, text]) => (text ?? '') !== '')),
    ...(Object.keys(aux).length === 0 ? {} : { auxAddresses: aux }),
  };
}

function driverOf(body: Fields): NetworkDriver {
  const isSwarmScoped = wordOf(body, 'Scope', ['swarm', 'local'], 'local') === 'swarm';
  const driver = wordOf(
    body,
    'Driver',
    ['overlay', 'bridge', 'macvlan'],
    isSwarmScoped ? 'overlay' : 'bridge',
  );
  if (isSwarmScoped && driver !== 'overlay') {
    throw invalidField(
      body,
      'Scope',
      `networks with the driver ${driver} belong to one node`,
      'use the driver overlay',
    );
  }
  return driver;
}

function optionsOf(
  driver: NetworkDriver,
  body: Fields,
  warn: Warn,
): Pick<NetworkSpec, 'options' | 'encrypted'> {
  const { encrypted, ...others } = body.textMap('Options');
  if (driver !== 'overlay') {
    const options = body.textMap('Options');
    for (const warning of bridgeWarnings(options)) warn(warning);
    return Object.keys(options).length === 0 ? {} : { options };
  }
  for (const name of Object.keys(others)) warn(`Options: "${name}" has no effect with the driver overlay`);
  const isEncrypted = encrypted !== undefined && (encrypted === '' || parseBoolean(encrypted) !== false);
  return isEncrypted ? { encrypted: true } : {};
}

/** Throws INVALID_ARGUMENT. */
export function parseNetwork(body: Fields) {
  const warnings: string[] = [];
  const warn: Warn = (sentence) => warnings.push(sentence);
  if (body.flag('ConfigOnly') || body.fields('ConfigFrom').text('Network') !== '') {
    throw invalidField(body, 'ConfigOnly', 'config-only networks are not supported');
  }
  const driver = driverOf(body);
  const ipam = body.fields('IPAM');
  const allocator = ipam.text('Driver');
  if (allocator !== '' && allocator !== 'default') warn(`IPAM.Driver: unknown driver "${allocator}"`);
  const addressing = addressingOf(ipam, warn);
  const isIpv6 = body.flag('EnableIPv6') || addressing.subnet6 !== undefined;
  const spec = {
    name: body.text('Name'),
    labels: body.textMap('Labels'),
    driver,
    internal: body.flag('Internal'),
    attachable: body.flag('Attachable'),
    ingress: body.flag('Ingress'),
    ...addressing,
    ...(isIpv6 ? { ipv6: true } : {}),
    ...optionsOf(driver, body, warn),
  };
  return { spec, warnings };
}
