import { isDevicePermissions, isDeviceRule, isNamedDevice } from '../containers/device.ts';
import { parseSeccompProfile, UNCONFINED } from '../containers/seccomp-profile.ts';
import type {
  ContainerSpec,
  DeviceAccess,
  DeviceMapping,
  HealthCheck,
  SelinuxLabel,
} from '../domain/container-spec.ts';
import { SkepError } from '../errors.ts';
import { isBareImageId, isDigest, parseReference } from '../images/image-reference.ts';
import { parseAddress } from '../network/ip-address.ts';
import { DNS_NAME_HELP, isHostname, requireLabels } from '../text/names.ts';
import {
  invalid,
  quote,
  requireDuration,
  requireInteger,
  requireOneOf,
  requireShortList,
  requireText,
} from '../text/requirements.ts';
import { validateLocalLogDriver } from './local-log-options.ts';
import { validateLogDriver } from './log-driver.ts';
import { validateMounts } from './mount.ts';
import { validateNamespaces } from './namespaces.ts';
import { validateProcessOptions } from './process-options.ts';
import { requireCapability, requireSignal, validateFileReferences } from './stored-file.ts';

/** `name|uid[:group|gid]`, with the characters that useradd(8) allows. */
const USER_PATTERN = /^[a-zA-Z0-9_][a-zA-Z0-9_.-]*\$?(?::[a-zA-Z0-9_][a-zA-Z0-9_.-]*\$?)?$/;
/** Finds most typos, but also accepts some invalid addresses. */
const IPV6_PATTERN = /^(?=.*:.*:)[0-9a-fA-F:]{2,39}(?:\.\d{1,3}\.\d{1,3}\.\d{1,3})?$/;
/** The name of an AppArmor profile may contain spaces, but not at its ends. */
const PROFILE_PATTERN = /^[^\s\p{Cc}](?:[^\p{Cc}]*[^\s\p{Cc}])?$/u;
/** Names of users, roles and types in SELinux policies. */
const LABEL_NAME_PATTERN = /^[a-zA-Z0-9_.-]{1,255}$/;
/** An SELinux level such as `s0:c1,c2`, or a range of two. */
const LEVEL_PATTERN = /^[a-zA-Z0-9_.,:-]{1,255}$/;
const MAX_HEALTH_RETRIES = 1_000;
/** A shorter interval would keep a node busy with checks. */
const MIN_HEALTH_INTERVAL_MS = 1;

function requireTexts(subject: string, name: string, list: readonly string[]): void {
  requireShortList(subject, name, list);
  for (const text of list) requireText(subject, name, text);
}

/** `allowsKeyOnly` accepts `KEY` without a value, which removes the image's variable in a local container. */
function validateEnvironment(subject: string, env: readonly string[], allowsKeyOnly: boolean): void {
  requireTexts(subject, 'env', env);
  for (const line of env) {
    const equals = line.indexOf('=');
    if (equals < 0 && (!allowsKeyOnly || line === ''))
      throw invalid(subject, `invalid env ${quote(line)}: expected KEY=value`);
    if (equals === 0) throw invalid(subject, `invalid env ${quote(line)}: the key is missing`);
    if (/^[^=]*\s/.test(line)) throw invalid(subject, `invalid env ${quote(line)}: the key contains a space`);
  }
}

function isIpAddress(text: string): boolean {
  return parseAddress(text) !== undefined || IPV6_PATTERN.test(text);
}

function validateNameResolution(subject: string, container: ContainerSpec): void {
  const { hostname, hosts, dns, dnsSearch, dnsOptions } = container;
  if (hostname !== undefined && !hostname.includes('{{') && !isHostname(hostname)) {
    throw invalid(subject, `hostname ${quote(hostname)} is not a DNS name`, DNS_NAME_HELP);
  }
  requireTexts(subject, 'hosts', hosts);
  for (const line of hosts) {
    const [address = '', ...names] = line.split(/\s+/);
    if (!isIpAddress(address) || names.length === 0 || !names.every(isHostname)) {
      throw invalid(
        subject,
        `invalid host ${quote(line)}: expected an address followed by names`,
        'for example: 10.0.0.7 db',
      );
    }
  }
  requireTexts(subject, 'dns', dns);
  for (const server of dns) {
    if (!isIpAddress(server)) throw invalid(subject, `dns server ${quote(server)} is not an IP address`);
  }
  requireTexts(subject, 'dns-search', dnsSearch);
  for (const domain of dnsSearch) {
    if (domain !== '.' && !isHostname(domain.replace(/\.$/, ''))) {
      throw invalid(subject, `dns-search ${quote(domain)} is not a domain name`, DNS_NAME_HELP);
    }
  }
  requireTexts(subject, 'dns-option', dnsOptions);
  for (const option of dnsOptions) {
    if (/^[a-z0-9-]+(?::\d+)?$/.test(option)) continue;
    const problem = `invalid dns-option ${quote(option)}: expected NAME or NAME:NUMBER`;
    throw invalid(subject, problem, 'for example: ndots:2');
  }
}

function validateHealth(subject: string, health: HealthCheck): void {
  const [kind = '', ...words] = health.test;
  requireOneOf(subject, 'the first element of the healthcheck test', kind, ['NONE', 'CMD', 'CMD-SHELL']);
  requireTexts(subject, 'healthcheck test', health.test);
  if (kind === 'NONE') {
    if (words.length > 0) throw invalid(subject, 'the healthcheck test NONE takes no command');
    return;
  }
  if (words.length === 0 || words[0]?.trim() === '')
    throw invalid(subject, 'the healthcheck test has no command');
  if (kind === 'CMD-SHELL' && words.length > 1)
    throw invalid(subject, 'a CMD-SHELL healthcheck test takes a single string');
  requireDuration(subject, 'health-interval', health.intervalMs, MIN_HEALTH_INTERVAL_MS);
  requireDuration(subject, 'health-timeout', health.timeoutMs, MIN_HEALTH_INTERVAL_MS);
  requireDuration(subject, 'health-start-interval', health.startIntervalMs, MIN_HEALTH_INTERVAL_MS);
  requireDuration(subject, 'health-start-period', health.startPeriodMs);
  if (health.onUnhealthy !== undefined) {
    requireOneOf(subject, 'health-on-unhealthy', health.onUnhealthy, ['restart', 'drop']);
  }
  requireInteger(subject, 'health-retries', health.retries, { min: 1, max: MAX_HEALTH_RETRIES });
}

function validateSeccomp(subject: string, profile: string | undefined): void {
  if (profile === undefined || profile === UNCONFINED) return;
  try {
    parseSeccompProfile(profile);
  } catch (error) {
    if (error instanceof SkepError) throw invalid(subject, error.message, error.help);
    throw error;
  }
}

function validateProfileName(subject: string, name: string | undefined): void {
  if (name === undefined) return;
  requireText(subject, 'the name of the AppArmor profile', name);
  if (PROFILE_PATTERN.test(name)) return;
  const help = 'the name cannot be empty, start or end with a space, or contain control characters';
  throw invalid(subject, `invalid AppArmor profile name ${quote(name)}`, help);
}

function validateSelinux(subject: string, { disabled: _, level, ...names }: SelinuxLabel = {}): void {
  const invalidName = Object.values(names).find((name) => !LABEL_NAME_PATTERN.test(name));
  if (invalidName !== undefined) {
    const help = 'use letters, digits, "_", "." and "-", for example svirt_lxc_net_t';
    throw invalid(subject, `invalid name ${quote(invalidName)} in an SELinux label`, help);
  }
  if (level !== undefined && !LEVEL_PATTERN.test(level))
    throw invalid(subject, `invalid SELinux level ${quote(level)}`, 'for example s0:c100,c200');
}

/** Validates a container. Only a standalone container may join the namespaces of others. */
export function validateContainerSpec(
  subject: string,
  container: ContainerSpec,
  { isStandalone = false }: { readonly isStandalone?: boolean } = {},
): void {
  if (container.image === '') throw invalid(subject, 'the image is missing');
  const isId = isDigest(container.image) || (isStandalone && isBareImageId(container.image));
  if (!isId) parseReference(container.image);
  if (container.imageId !== undefined && !isDigest(container.imageId)) {
    throw invalid(
      subject,
      `invalid image ID ${quote(container.imageId)}: expected sha256: and 64 hexadecimal digits`,
    );
  }
  const { imagePolicy } = container;
  if (imagePolicy !== undefined && imagePolicy !== 'track' && imagePolicy !== 'always') {
    throw invalid(subject, `the image policy must be pinned, track or always, not ${quote(imagePolicy)}`);
  }
  requireTexts(subject, 'command', container.command);
  requireTexts(subject, 'args', container.args);
  validateEnvironment(subject, container.env, isStandalone);
  requireLabels(subject, 'container labels', container.labels);
  const { workdir, user, stopSignal, health } = container;
  if (workdir !== undefined) {
    requireText(subject, 'workdir', workdir);
    if (!workdir.startsWith('/')) throw invalid(subject, `workdir ${quote(workdir)} is not an absolute path`);
  }
  if (user !== undefined && !USER_PATTERN.test(user)) {
    throw invalid(subject, `invalid user ${quote(user)}: expected name|uid[:group|gid]`);
  }
  validateMounts(subject, container.mounts);
  if (isStandalone && (container.secrets ?? container.configs) !== undefined) {
    throw invalid(subject, 'secrets and configs work only with services');
  }
  validateFileReferences(subject, container);
  validateNameResolution(subject, container);
  if (stopSignal !== undefined) requireSignal(subject, stopSignal);
  requireDuration(subject, 'stop-grace-period', container.stopGracePeriodMs);
  if (health !== undefined) validateHealth(subject, health);
  validateSeccomp(subject, container.seccompProfile);
  validateProfileName(subject, container.apparmorProfile);
  validateSelinux(subject, container.selinux);
  for (const capability of container.capabilityAdd) requireCapability(subject, 'cap-add', capability);
  for (const capability of container.capabilityDrop) requireCapability(subject, 'cap-drop', capability);
  validateProcessOptions(subject, container);
  if (container.devices !== undefined) validateDevices(subject, container.devices);
  (isStandalone ? validateLocalLogDriver : validateLogDriver)(subject, container.logDriver);
  validateNamespaces(subject, container, { allowContainer: isStandalone });
}

const MAX_DEVICE_MAPPINGS = 128;
const MAX_DEVICE_RULES = 100;

function requirePath(subject: string, name: string, path: string): void {
  requireText(subject, name, path);
  const parts = path.split('/');
  if (!path.startsWith('/') || parts.includes('..') || parts.every((part) => part === '' || part === '.')) {
    throw invalid(subject, `${name} ${quote(path)} is not an absolute path below /`);
  }
}

function validateMapping(subject: string, mapping: DeviceMapping): void {
  if (isNamedDevice(mapping.pathOnHost) && mapping.pathInContainer === mapping.pathOnHost) return;
  requirePath(subject, 'device', mapping.pathOnHost);
  requirePath(subject, 'the path of a device', mapping.pathInContainer);
  if (!isDevicePermissions(mapping.permissions)) {
    throw invalid(
      subject,
      `device ${quote(mapping.pathOnHost)}: invalid permissions ${quote(mapping.permissions)}`,
      'use a combination of r, w and m',
    );
  }
}

export function validateDevices(subject: string, { mappings, rules }: DeviceAccess): void {
  if (mappings.length > MAX_DEVICE_MAPPINGS) {
    throw invalid(subject, `${mappings.length} devices, more than the ${MAX_DEVICE_MAPPINGS} allowed`);
  }
  if (rules.length > MAX_DEVICE_RULES) {
    throw invalid(subject, `${rules.length} device rules, more than the ${MAX_DEVICE_RULES} allowed`);
  }
  const paths = new Set<string>();
  for (const mapping of mappings) {
    validateMapping(subject, mapping);
    if (paths.has(mapping.pathInContainer)) {
      throw invalid(subject, `two devices have the path ${quote(mapping.pathInContainer)}`);
    }
    paths.add(mapping.pathInContainer);
  }
  for (const rule of rules) {
    if (!isDeviceRule(rule)) {
      const problem = `invalid device rule ${quote(rule)}: expected TYPE MAJOR:MINOR PERMISSIONS`;
      throw invalid(subject, problem, 'for example: c 10:200 rwm');
    }
  }
}
