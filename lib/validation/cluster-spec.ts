import type { AcmeSpec, ClusterSpec } from '../domain/objects.ts';
import { blocksOverlap } from '../network/ip-address.ts';
import { requireName } from '../text/names.ts';
import { invalid, quote, requireDuration, requireInteger } from '../text/requirements.ts';
import { validateIngressSpec } from './ingress-spec.ts';
import { LONGEST_SUBNET_PREFIX, requireSubnet, requireSubnet6 } from './network-spec.ts';

/** Certificates with a shorter lifetime would be renewed all the time. Docker has the same limit. */
export const MIN_CERTIFICATE_EXPIRY_MS = 3_600_000;
/** With a shorter period, a busy manager would consider healthy nodes down. */
const MIN_HEARTBEAT_PERIOD_MS = 100;
const MAX_HEARTBEAT_PERIOD_MS = 3_600_000;
const MAX_REPLACE_AFTER_MS = 3_600_000;
/** Other durations are limited to one year, but a certificate may live as long as its root. */
const MAX_CERTIFICATE_EXPIRY_MS = 20 * 365 * 24 * 3_600_000;
/** Old tasks per slot; each uses memory on every manager. */
const MAX_TASK_HISTORY = 1_000;
const MAX_ADDRESS_POOLS = 16;
/** Pools have a minimum size, because the ingress network and the nodes' router addresses take half of a small pool. */
const LONGEST_POOL_PREFIX = 24;
/** IPv6 subnets are /64 (RFC 4291, 2.5.1). */
const LONGEST_POOL_PREFIX_6 = 64;

function validateAddressPools(subject: string, spec: ClusterSpec): void {
  const { defaultAddressPools: pools, defaultAddressPoolMaskLength: maskLength } = spec;
  if (pools.length === 0) throw invalid(subject, 'at least one default address pool is required');
  if (pools.length > MAX_ADDRESS_POOLS) {
    throw invalid(
      subject,
      `${pools.length} default address pools, more than the ${MAX_ADDRESS_POOLS} allowed`,
    );
  }
  requireInteger(subject, 'default-addr-pool-mask-length', maskLength, {
    min: 1,
    max: LONGEST_SUBNET_PREFIX,
  });
  const blocks = pools.map((text) => ({ text, block: requireSubnet(subject, text) }));
  for (const [index, { text, block }] of blocks.entries()) {
    if (block.prefixLength > LONGEST_POOL_PREFIX) {
      throw invalid(
        subject,
        `the address pool ${text} is too small`,
        `use /${LONGEST_POOL_PREFIX} or larger`,
      );
    }
    if (maskLength < block.prefixLength) {
      throw invalid(
        subject,
        `subnets of /${maskLength} are larger than the address pool ${text}`,
        `use a mask length from ${block.prefixLength} to ${LONGEST_SUBNET_PREFIX}`,
      );
    }
    const other = blocks.slice(0, index).find((earlier) => blocksOverlap(earlier.block, block));
    if (other !== undefined) throw invalid(subject, `the address pools ${other.text} and ${text} overlap`);
  }
}

/** Certificate authorities accept fewer characters than RFC 5321 allows. */
const EMAIL_PATTERN = /^[^\s@,;:<>]+@[^\s@,;:<>]+\.[^\s@,;:<>]+$/;
/** A file name without a path. */
const PROVIDER_PATTERN = /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/;

function validateAcme(subject: string, { server, email, secondServer = '', dnsProvider }: AcmeSpec): void {
  for (const [flag, url] of [
    ['acme-server', server] as const,
    ['acme-second-server', secondServer] as const,
  ]) {
    if (url === '' && flag !== 'acme-server') continue;
    if (!/^https:\/\/[^\s/@]+(?:\/\S*)?$/.test(url)) {
      throw invalid(subject, `${flag} must be the https:// URL of an ACME directory, not ${quote(url)}`);
    }
  }
  if (email !== '' && !EMAIL_PATTERN.test(email)) {
    throw invalid(subject, `acme-email ${quote(email)} is not an email address`);
  }
  if (dnsProvider !== undefined && !PROVIDER_PATTERN.test(dnsProvider)) {
    throw invalid(subject, `acme-dns-provider ${quote(dnsProvider)} must be a file name without a path`);
  }
}

export function validateClusterSpec(spec: ClusterSpec): void {
  requireName('cluster', spec.name);
  const subject = 'cluster';
  requireInteger(subject, 'task-history-limit', spec.taskHistoryLimit, { min: 0, max: MAX_TASK_HISTORY });
  requireDuration(subject, 'dispatcher-heartbeat', spec.heartbeatPeriodMs, MIN_HEARTBEAT_PERIOD_MS);
  if (spec.heartbeatPeriodMs > MAX_HEARTBEAT_PERIOD_MS) {
    throw invalid(subject, `dispatcher-heartbeat must be at most one hour, not ${spec.heartbeatPeriodMs} ms`);
  }
  if (spec.replaceAfterMs !== undefined) {
    requireDuration(subject, 'replace-after', spec.replaceAfterMs);
    if (spec.replaceAfterMs > MAX_REPLACE_AFTER_MS)
      throw invalid(subject, `replace-after must be at most one hour, not ${spec.replaceAfterMs} ms`);
  }
  if (!(spec.certificateExpiryMs >= MIN_CERTIFICATE_EXPIRY_MS)) {
    throw invalid(subject, `cert-expiry must be at least one hour, not ${spec.certificateExpiryMs} ms`);
  }
  if (spec.certificateExpiryMs > MAX_CERTIFICATE_EXPIRY_MS)
    throw invalid(subject, `cert-expiry must be at most 20 years, not ${spec.certificateExpiryMs} ms`);
  requireInteger(subject, 'data-path-port', spec.dataPathPort, { min: 1_024, max: 49_151 });
  if (typeof spec.autolockManagers !== 'boolean') {
    throw invalid(subject, `autolock must be true or false, not ${String(spec.autolockManagers)}`);
  }
  if (spec.acme !== undefined) validateAcme(subject, spec.acme);
  if (spec.ingress !== undefined) validateIngressSpec(subject, spec.ingress);
  validateAddressPools(subject, spec);
  if (spec.defaultAddressPool6 !== undefined) {
    requireSubnet6(subject, spec.defaultAddressPool6, LONGEST_POOL_PREFIX_6);
  }
}
