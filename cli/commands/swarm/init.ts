import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { AcmeSpec, ClusterSpec } from '../../../lib/domain/objects.ts';
import { AUTHORITIES } from '../../../lib/ingress/site-certificates.ts';
import { otherPortsNotice } from '../../../lib/network/beside-docker.ts';
import type { AcmeBinding, SwarmInitResponse } from '../../../proto/messages.ts';
import { SWARM_CALL_TIMEOUT_MS } from '../../../proto/method.ts';
import type { Context } from '../../context.ts';
import {
  countFlag,
  durationFlag,
  type Flags,
  flagName,
  listFlag,
  refuseValue,
  switchFlag,
  textFlag,
  wordFlag,
} from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readNamedFile } from '../../user-file.ts';
import { addListOption, addSwitchOption, addUnsupportedOptions } from '../options.ts';
import { requireStoredEncryption } from './encryption-switch.ts';
import { warnOfPlainTraffic } from './new-member.ts';
import { unlockInstructions } from './unlock.ts';

/** Applies the flags of `swarm init` or `swarm update`. Throws UsageError. */
export function applyClusterFlags(existing: ClusterSpec, flags: Flags): ClusterSpec {
  const addresses = listFlag(flags, 'defaultAddrPool').flatMap((text) => text.split(','));
  const pools = addresses.filter((text) => !text.includes(':'));
  const [pool6 = existing.defaultAddressPool6, ...more] = addresses.filter((text) => text.includes(':'));
  if (more.length > 0) {
    throw new UsageError(
      'a swarm can have only one IPv6 address pool',
      'use --default-addr-pool with only one IPv6 block',
    );
  }
  const acme = applyAcmeFlags(existing.acme, flags);
  const replaceAfterMs = durationFlag(flags, 'replaceAfter') ?? existing.replaceAfterMs;
  const encrypt = switchFlag(flags, 'encrypt');
  const { acme: _, ...others } = existing;
  return {
    ...others,
    taskHistoryLimit: countFlag(flags, 'taskHistoryLimit') ?? existing.taskHistoryLimit,
    heartbeatPeriodMs: durationFlag(flags, 'dispatcherHeartbeat') ?? existing.heartbeatPeriodMs,
    ...(replaceAfterMs === undefined ? {} : { replaceAfterMs }),
    certificateExpiryMs: durationFlag(flags, 'certExpiry') ?? existing.certificateExpiryMs,
    defaultAddressPools: pools.length > 0 ? pools : existing.defaultAddressPools,
    defaultAddressPoolMaskLength:
      countFlag(flags, 'defaultAddrPoolMaskLength') ?? existing.defaultAddressPoolMaskLength,
    ...(pool6 === undefined ? {} : { defaultAddressPool6: pool6 }),
    // Zero means the default, as in Docker.
    dataPathPort: countFlag(flags, 'dataPathPort') || existing.dataPathPort,
    autolockManagers: switchFlag(flags, 'autolock') ?? existing.autolockManagers,
    ...(acme === undefined ? {} : { acme }),
    ...(encrypt === undefined ? {} : { encrypt }),
  };
}

/** Printed after `--force-new-cluster`: the old managers would form a second cluster with the same identity. */
const OLD_MANAGERS_WARNING =
  'Warning: the other managers must not start with their old data again. Before one of them comes back, ' +
  "run 'skep system reset' on it, which keeps its volumes, then join it again.\n";

export function availabilityFlag(flags: Flags): string {
  return wordFlag(flags, 'availability', ['active', 'pause', 'drain']) ?? 'active';
}

/** Returns the instructions of `swarm init` and `swarm join-token`. */
export function joinInstructions(role: string, token: string, managerAddress: string): string {
  return (
    `To add a ${role} to this swarm, run the following command:\n\n` +
    `    skep swarm join --token ${token} ${managerAddress}\n\n`
  );
}

const ACME_FLAGS = ['acmeServer', 'acmeEmail', 'acmeSecondServer', 'acmeDnsProvider'];

/** Flags that apply only to a new swarm. `--force-new-cluster` rejects them, because it keeps the existing settings. */
const NEW_SWARM_FLAGS = [
  'autolock',
  'encrypt',
  'store',
  'taskHistoryLimit',
  'dispatcherHeartbeat',
  'replaceAfter',
  'certExpiry',
  'defaultAddrPool',
  'defaultAddrPoolMaskLength',
  'dataPathPort',
  ...ACME_FLAGS,
];

function refuseNewSettings(flags: Flags): void {
  const conflict = NEW_SWARM_FLAGS.find((key) => flags[key] !== undefined);
  if (conflict === undefined) return;
  throw new UsageError(
    `${flagName(conflict)} cannot be used with --force-new-cluster, which keeps the settings of the swarm`,
    'change the settings afterwards with skep swarm update',
  );
}

const STORE_PATTERN = /^etcd:\/\/[^\s,/:]+:\d{1,5}(?:,[^\s,/:]+:\d{1,5})*$/;

/** Returns the address of the external store; empty when managers keep the state. Throws UsageError. */
export function storeFlag(flags: Flags): string {
  const address = textFlag(flags, 'store');
  if (address === undefined) return '';
  if (STORE_PATTERN.test(address)) return address;
  throw new UsageError(`invalid value "${address}" for --store`, 'use etcd://HOST:PORT[,HOST:PORT…]');
}

/** Returns the instructions for the first manager: how to add nodes, and the unlock key if any. */
export function firstManagerText(answer: SwarmInitResponse): string {
  return (
    joinInstructions('worker', answer.workerToken, answer.managerAddress) +
    "To add a manager to this swarm, run 'skep swarm join-token manager' and follow the instructions.\n\n" +
    (answer.otherPorts === undefined ? '' : `${otherPortsNotice(answer.otherPorts)}\n`) +
    (answer.unlockKey === '' ? '' : unlockInstructions(answer.unlockKey))
  );
}

async function init(context: Context, flags: Flags): Promise<void> {
  const forceNewCluster = flags.forceNewCluster === true;
  if (forceNewCluster) refuseNewSettings(flags);
  const request = {
    advertiseAddress: textFlag(flags, 'advertiseAddr') ?? '',
    listenAddress: textFlag(flags, 'listenAddr') ?? '',
    dataPathAddress: textFlag(flags, 'dataPathAddr') ?? '',
    availability: availabilityFlag(flags),
    spec: applyClusterFlags(DEFAULT_CLUSTER_SPEC, flags),
    forceNewCluster,
    storeAddress: storeFlag(flags),
  };
  const answer = await context.local().swarmInit(request, { timeoutMs: SWARM_CALL_TIMEOUT_MS });
  context.terminal.writeOut(
    `Swarm initialized: current node (${answer.nodeId}) is now a manager.\n\n${firstManagerText(answer)}`,
  );
  if (forceNewCluster) context.terminal.writeError(OLD_MANAGERS_WARNING);
  if (answer.hasNoFreeRange === true) {
    context.terminal.writeError(
      `Warning: this machine has routes to ${request.spec.defaultAddressPools.join(', ')}, from which the swarm takes its addresses, so some of them become unreachable. ` +
        "To use another range, run 'skep swarm leave --force', then 'skep swarm init --default-addr-pool 172.16.0.0/16'.\n",
    );
  }
  if (request.spec.encrypt === true)
    requireStoredEncryption(flags, await context.control().getCluster({ withoutTokens: true }));
  else if (!forceNewCluster) await warnOfPlainTraffic(context);
}

export function addClusterOptions(command: SkepCommand): void {
  command
    .option('--task-history-limit <count>', 'Task history retention limit (default 5)')
    .option('--dispatcher-heartbeat <duration>', 'Dispatcher heartbeat period (default 1s)')
    .option(
      '--replace-after <duration>',
      'Time before the tasks of a disconnected node are replaced (default 15s)',
    )
    .option('--cert-expiry <duration>', 'Validity period for node certificates (default 2160h)');
  addSwitchOption(
    command,
    '--autolock',
    'Enable manager autolocking (requiring an unlock key to start a stopped manager)',
  );
  addSwitchOption(command, '--encrypt', 'Encrypt all traffic between nodes with WireGuard');
  addAcmeOptions(command);
  addUnsupportedOptions(command, ['external-ca', 'max-snapshots', 'snapshot-interval']);
}

export function addInit(parent: SkepCommand, context: Context): void {
  const command = parent.command('init').description('Initialize a swarm');
  command
    .option('--advertise-addr <address[:port]>', 'Advertised address')
    .option('--listen-addr <address[:port]>', 'Listen address (default 0.0.0.0:2377)')
    .option('--data-path-addr <address>', 'Address to use for data path traffic')
    .option('--data-path-port <port>', 'Port number to use for data path traffic (default 4789)')
    .option('--availability <word>', 'Availability of the node: active, pause or drain')
    .option(
      '--default-addr-pool-mask-length <length>',
      'Subnet mask length for the default address pool (default 24)',
    )
    .option('--force-new-cluster', 'Force create a new cluster from current state')
    .option('--store <address>', 'Store the state in etcd: etcd://HOST:PORT[,HOST:PORT…]');
  addListOption(command, '--default-addr-pool <cidr>', 'Default address pool in CIDR format, IPv4 or IPv6');
  addClusterOptions(command);
  command.action((flags: Flags) => init(context, flags));
}

function addressFlag(flags: Flags, key: string): string | undefined {
  const text = textFlag(flags, key);
  if (text === undefined || text === 'none') return text;
  const address = AUTHORITIES.get(text) ?? text;
  if (URL.canParse(address)) return address;
  throw refuseValue(key, text)(
    '',
    `use ${[...AUTHORITIES.keys()].join(', ')}, the URL of a directory, or none`,
  );
}

/**
 * Applies the `--acme-*` flags, which select the certificate authority. `none` removes a setting. Throws UsageError.
 */
export function applyAcmeFlags(existing: AcmeSpec | undefined, flags: Flags): AcmeSpec | undefined {
  if (ACME_FLAGS.every((key) => flags[key] === undefined)) return existing;
  const server = addressFlag(flags, 'acmeServer') ?? existing?.server;
  if (server === 'none') return undefined;
  if (server === undefined) {
    throw new UsageError('no authority for certificates is set', 'choose one with --acme-server letsencrypt');
  }
  const chosen = (key: string, before: string | undefined): string | undefined => {
    const value = key === 'acmeSecondServer' ? addressFlag(flags, key) : textFlag(flags, key);
    return value === 'none' ? undefined : (value ?? before);
  };
  const secondServer = chosen('acmeSecondServer', existing?.secondServer);
  const dnsProvider = chosen('acmeDnsProvider', existing?.dnsProvider);
  return {
    server,
    email: chosen('acmeEmail', existing?.email) ?? '',
    ...(secondServer === undefined ? {} : { secondServer }),
    ...(dnsProvider === undefined ? {} : { dnsProvider }),
  };
}

/** Reads the external account binding, which some ACME authorities require; undefined when the flags are absent. */
export async function readAcmeBinding(flags: Flags): Promise<AcmeBinding | undefined> {
  const keyId = textFlag(flags, 'acmeKeyId');
  const path = textFlag(flags, 'acmeKey');
  if (keyId === undefined && path === undefined) return undefined;
  if (keyId === undefined || path === undefined) {
    throw new UsageError(
      '--acme-key-id and --acme-key must be used together',
      'specify both, as provided by the authority',
    );
  }
  return { keyId, key: (await readNamedFile(path, 'key for the authority')).trim() };
}

function addAcmeOptions(command: SkepCommand): void {
  command
    .option(
      '--acme-server <authority>',
      'Order certificates for the domains of services, and accept the terms of the authority: letsencrypt, letsencrypt-staging, zerossl, the URL of a directory, or none',
    )
    .option('--acme-email <address>', 'Email address for the authority')
    .option('--acme-second-server <authority>', 'Authority to use when the first one fails')
    .option(
      '--acme-dns-provider <name>',
      'Validate domains with this program in /etc/skep/dns-providers; required for wildcard domains',
    );
}
