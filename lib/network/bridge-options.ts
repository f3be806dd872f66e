import type { Labels } from '../domain/objects.ts';
import { invalid, quote } from '../text/requirements.ts';
import { parseBoolean } from '../text/units.ts';
import { parseAddress } from './ip-address.ts';

const PREFIX = 'com.docker.network.';
const MTU = `${PREFIX}driver.mtu`;
const NAME = `${PREFIX}bridge.name`;
const ICC = `${PREFIX}bridge.enable_icc`;
const HOST_BINDING = `${PREFIX}bridge.host_binding_ipv4`;
const MASQUERADE = `${PREFIX}bridge.enable_ip_masquerade`;
const ALL = [MTU, NAME, ICC, HOST_BINDING, MASQUERADE];

const MIN_MTU = 68;
export const MIN_MTU6 = 1_280;
const MAX_MTU = 65_535;

/** The meaning of Docker's options for a bridge network. */
export interface BridgeOptions {
  /** An upper limit; absent = that of the node. */
  readonly mtu?: number;
  /** True when the members cannot reach each other. */
  readonly separatesMembers?: boolean;
  /** The address of published ports that name none; absent = all. */
  readonly hostAddress?: string;
}

/** Reads options that have passed {@link requireBridgeOptions}. */
export function bridgeOptionsOf(options: Labels = {}): BridgeOptions {
  const { [MTU]: mtu = '0', [ICC]: icc = 'true', [HOST_BINDING]: hostAddress = '0.0.0.0' } = options;
  return {
    ...(Number(mtu) === 0 ? {} : { mtu: Number(mtu) }),
    ...(parseBoolean(icc) === true ? {} : { separatesMembers: true }),
    ...(hostAddress === '0.0.0.0' ? {} : { hostAddress }),
  };
}

/** Returns the values that an option accepts, if `text` is not one of them. */
function expectedValue(name: string, text: string, hasIpv6: boolean): string | undefined {
  const min = hasIpv6 ? MIN_MTU6 : MIN_MTU;
  const isMtu =
    /^\d+$/.test(text) && (Number(text) === 0 || (Number(text) >= min && Number(text) <= MAX_MTU));
  if (name === MTU && !isMtu) return `a number from ${min} to ${MAX_MTU}`;
  if (name === ICC && parseBoolean(text) === undefined) return 'true or false';
  if (name === HOST_BINDING && parseAddress(text) === undefined) return 'an IPv4 address of the node';
  if (name === MASQUERADE && parseBoolean(text) !== true)
    return 'true, or an internal network without access to others';
  return undefined;
}

/** Throws INVALID_ARGUMENT for options that Skep cannot honour. */
export function requireBridgeOptions(subject: string, options: Labels, hasIpv6: boolean): void {
  for (const [name, text] of Object.entries(options)) {
    if (!ALL.includes(name)) throw invalid(subject, `unknown option ${name}`, `use ${ALL.join(', ')}`);
    const expected = expectedValue(name, text, hasIpv6);
    if (expected !== undefined) throw invalid(subject, `${name} cannot be ${quote(text)}`, `use ${expected}`);
  }
}

export function bridgeWarnings(options: Labels = {}): readonly string[] {
  const name = options[NAME];
  return name === undefined
    ? []
    : [`${NAME}: Skep creates no device ${quote(name)}, so firewall rules must match the subnet instead`];
}
