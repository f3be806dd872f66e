import { hostname } from 'node:os';
import { Command, InvalidArgumentError, Option } from 'commander';
import type { KeepSettings } from '../../agent/containers/logs/kept/core/retention.ts';
import type { GenericDevices } from '../../agent/launch/request/node-options.ts';
import type { DashboardSettings } from '../../dashboard/server/tls-server.ts';
import { isNamedDevice } from '../../lib/containers/device.ts';
import { DEFAULT_API_PORT } from '../../lib/defaults.ts';
import type { LogDriver } from '../../lib/domain/container-spec.ts';
import type { GenericResource } from '../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import { parseBlock, parseBlock6 } from '../../lib/network/ip-address.ts';
import type { LogLevel } from '../../lib/seams.ts';
import {
  formatGenericResource,
  parseGenericResource,
  parseNodeResources,
} from '../../lib/services/generic-resource.ts';
import { parseByteCount, parseDurationMs } from '../../lib/text/units.ts';
import { LOG_DRIVER_NAMES, parseLogDriver } from '../../lib/validation/log-driver.ts';
import { type AuditSettings, addAuditOptions, auditSettingsOf } from './audit-options.ts';
import { addDashboardOptions, dashboardSettingsOf } from './dashboard-options.ts';
import { addEtcdOptions, type EtcdFiles, etcdFilesOf } from './etcd-access.ts';
import { addImageOptions, append, type ImageOptions, imageOptionsOf, parsePort } from './image-options.ts';
import { addMetricsOptions, type MetricsOptions, metricsOptionsOf } from './metrics-options.ts';

export interface DaemonOptions extends ImageOptions {
  readonly dataRoot: string;
  readonly runRoot: string;
  /** An additional socket of Docker's API; empty = none. */
  readonly dockerSocket: string;
  /** Whether /run/docker.sock may become a link to the node's socket. */
  readonly linksDockerSocket: boolean;
  /** `host:port` of Docker's API for remote clients with a certificate, on managers; empty = none. */
  readonly dockerTcp: string;
  readonly dashboard: DashboardSettings;
  /** The parent cgroup of all containers, in each cgroup hierarchy. */
  readonly cgroupParent: string;
  /** Default of `swarm init` and `swarm join`. */
  readonly listenAddress: string;
  /** Default of `swarm init` and `swarm join`; empty = automatic. */
  readonly advertiseAddress: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly hostname: string;
  readonly logLevel: LogLevel;
  /** Resources that the node cannot detect itself. */
  readonly genericResources: readonly GenericResource[];
  readonly genericDevices: readonly GenericDevices[];
  /** The default for containers that specify no log driver. */
  readonly logDriver: LogDriver;
  /** The default of the security option `no-new-privileges`. */
  readonly noNewPrivileges: boolean;
  /** File of the default seccomp profile, or `unconfined`; empty = the built-in profile. */
  readonly seccompProfile: string;
  /** Users of containers are mapped to the subordinate IDs of this `USER[:GROUP]` or `default`; empty = no mapping. */
  readonly usernsRemap: string;
  /** Credentials for an etcd that keeps the state. */
  readonly etcd: EtcdFiles;
  readonly metrics: MetricsOptions;
  readonly web: WebOptions;
  readonly audit: AuditSettings;
  readonly keptLogs: KeepSettings;
}

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

/** Returns the parser of a repeatable option with values such as `key=value`. */
function pairParser(problem: string) {
  return (text: string, pairs: Record<string, string>): Record<string, string> => {
    const split = text.indexOf('=');
    if (split <= 0) throw new InvalidArgumentError(problem);
    return { ...pairs, [text.slice(0, split)]: text.slice(split + 1) };
  };
}

const addLabel = pairParser('A label must have the form key=value.');
const addLogOption = pairParser('A log option must have the form name=value.');

function parseLevel(text: string): LogLevel {
  const level = LEVELS.find((candidate) => candidate === text);
  if (level === undefined) throw new InvalidArgumentError(`Use one of ${LEVELS.join(', ')}.`);
  return level;
}

/** Parses the values of `--generic-device`: `GPU=UUID1:/dev/nvidia0,/dev/nvidiactl`. Throws INVALID_ARGUMENT. */
export function parseGenericDevices(
  texts: readonly string[],
  resources: readonly GenericResource[],
): readonly GenericDevices[] {
  return texts.map((text) => {
    const invalid = (reason: string): SkepError =>
      new SkepError('INVALID_ARGUMENT', `generic device "${text}": ${reason}`, {
        help: 'for example --node-generic-resource GPU=UUID1 --generic-device GPU=UUID1:/dev/nvidia0,/dev/nvidiactl',
      });
    const colon = text.indexOf(':');
    if (colon < 0) throw invalid('expected KIND=NAME:/dev/x[,/dev/y]');
    const { kind, name, count } = parseGenericResource(text.slice(0, colon));
    if (name === undefined) throw invalid('only a named resource can have devices');
    const known = resources.map(formatGenericResource);
    if (!known.includes(formatGenericResource({ kind, name, count }))) {
      throw invalid(`the node has no generic resource ${kind}=${name}`);
    }
    const paths = text.slice(colon + 1).split(',');
    if (paths.some((path) => !/^\/./.test(path) && !isNamedDevice(path)))
      throw invalid('expected absolute paths or names such as nvidia.com/gpu=0');
    return { kind, name, paths };
  });
}

/** Exits when the options are invalid. */
function genericOptionsOf(command: Command): Pick<DaemonOptions, 'genericResources' | 'genericDevices'> {
  const { nodeGenericResource, genericDevice } = command.opts();
  try {
    const genericResources = parseNodeResources(nodeGenericResource);
    return { genericResources, genericDevices: parseGenericDevices(genericDevice, genericResources) };
  } catch (thrown) {
    if (thrown instanceof SkepError) return command.error(`${thrown.message}; ${thrown.help}`);
    throw thrown;
  }
}

export function daemonCommand(): Command {
  return addWebOptions(
    addMetricsOptions(
      addDashboardOptions(
        addEtcdOptions(addImageOptions(addAuditOptions(addKeptLogOptions(new Command('skepd'))))),
      ),
    ),
  )
    .description('The Skep daemon: one process on every node.')
    .option('--data-root <folder>', 'images, state and logs', '/var/lib/skep')
    .option('--run-root <folder>', 'sockets and locks', '/run/skep')
    .option('--docker-socket <path>', "additional socket for Docker's API: /var/run/docker.sock", '')
    .option('--no-docker-link', "do not link /run/docker.sock to the socket of Docker's API")
    .option('--docker-tcp <address>', "address of Docker's API over TLS on managers: 0.0.0.0:2376", '')
    .option('--cgroup-parent <group>', 'parent control group of all containers', '/skep')
    .option('--listen-addr <address>', 'address of the cluster API', `0.0.0.0:${DEFAULT_API_PORT}`)
    .option('--advertise-addr <address>', 'address of this node for other nodes (ip or interface)', '')
    .option('--label <key=value>', 'label of this node, matched by engine.labels.KEY', addLabel, {})
    .addOption(new Option('--hostname <name>', 'name of this node').default(hostname(), "the machine's"))
    .option(
      '--node-generic-resource <resource>',
      'generic resource of this node: GPU=2, or GPU=NAME (repeatable)',
      append,
      [],
    )
    .option(
      '--generic-device <device>',
      'devices of a generic resource: GPU=NAME:/dev/x[,/dev/y] (repeatable)',
      append,
      [],
    )
    .option(
      '--log-driver <driver>',
      `default log driver of containers: ${LOG_DRIVER_NAMES.join(', ')}`,
      'json-file',
    )
    .option('--log-opt <name=value>', 'option of the default log driver', addLogOption, {})
    .option('--no-new-privileges', 'make no-new-privileges the default for containers')
    .option('--seccomp-profile <file>', 'default system call filter of containers, or "unconfined"', '')
    .option(
      '--userns-remap <user[:group]>',
      'map container users to the subordinate IDs of this user ("default" = skepmap)',
      '',
    )
    .option('--log-level <level>', LEVELS.join(', '), parseLevel, 'info');
}

/** Parses the command line of skepd. When it is invalid, exits with 2 and names the file that it came from. */
export function parseDaemonOptions(argv: readonly string[], configPath?: string): DaemonOptions {
  const origin = configPath === undefined ? '' : ` (the options are in ${configPath})`;
  const command = daemonCommand()
    .allowExcessArguments()
    .configureOutput({
      outputError: (text, write) =>
        write(
          `skepd: ${text
            .replace(/^error: /, '')
            .replaceAll(/\s*\n\s*/g, ' ')
            .trim()}${origin}\n`,
        ),
    })
    .exitOverride((error) => process.exit(error.exitCode === 0 ? 0 : 2))
    .parse([...argv]);
  const [word] = command.args;
  if (word !== undefined) command.error(`"${word}" is neither an option nor the value of one`);
  const options = command.opts();
  const logDriver: LogDriver = { name: options.logDriver, options: options.logOpt };
  try {
    parseLogDriver('--log-driver', logDriver);
  } catch (thrown) {
    command.error(describeError(thrown), { exitCode: 2 });
  }
  return {
    dataRoot: options.dataRoot,
    runRoot: options.runRoot,
    dockerSocket: options.dockerSocket,
    linksDockerSocket: options.dockerLink,
    dockerTcp: options.dockerTcp,
    dashboard: dashboardSettingsOf(command),
    cgroupParent: options.cgroupParent,
    listenAddress: options.listenAddr,
    advertiseAddress: options.advertiseAddr,
    labels: options.label,
    hostname: options.hostname,
    logLevel: options.logLevel,
    ...genericOptionsOf(command),
    logDriver,
    // Commander parses `--no-new-privileges` as `newPrivileges: false`.
    noNewPrivileges: options.newPrivileges === false,
    seccompProfile: options.seccompProfile,
    usernsRemap: options.usernsRemap,
    etcd: etcdFilesOf(command),
    metrics: metricsOptionsOf(command),
    web: webOptionsOf(command),
    audit: auditSettingsOf(command),
    keptLogs: keepSettingsOf(command),
    ...imageOptionsOf(command),
  };
}

const MIN_KEPT_LOGS_BYTES = 1024 * 1024;

function addKeptLogOptions(command: Command): Command {
  return command
    .option('--kept-logs-max-age <duration>', 'how long the log of a task is kept after its end', '168h')
    .option('--kept-logs-max-size <size>', 'size of all such logs on this node; 0 keeps none', '1g');
}

/** Exits when the options are invalid. */
function keepSettingsOf(command: Command): KeepSettings {
  const { keptLogsMaxAge, keptLogsMaxSize } = command.opts<{
    keptLogsMaxAge: string;
    keptLogsMaxSize: string;
  }>();
  const maxAgeMs = parseDurationMs(keptLogsMaxAge);
  if (maxAgeMs === undefined)
    command.error(`--kept-logs-max-age ${keptLogsMaxAge}: expected a duration such as 72h`);
  const maxBytes = parseByteCount(keptLogsMaxSize);
  if (maxBytes === undefined || (maxBytes > 0 && maxBytes < MIN_KEPT_LOGS_BYTES))
    command.error(`--kept-logs-max-size ${keptLogsMaxSize}: expected 0, or a size of at least 1m`);
  return { maxAgeMs, maxBytes };
}

interface WebOptions {
  /** The networks of load balancers in front of this node, which are trusted to report client addresses. */
  readonly trustedProxies: readonly string[];
  /** True when these load balancers send the PROXY protocol. */
  readonly usesProxyProtocol: boolean;
  readonly healthPort: number | undefined;
  /** The time that load balancers need to notice a change of the health path. */
  readonly healthDelayMs: number;
}

const DEFAULT_HEALTH_DELAY_MS = 30_000;
/** The unit allows five minutes for the whole shutdown. */
const MAX_HEALTH_DELAY_MS = 180_000;

function parseHealthDelay(text: string): number {
  const delayMs = parseDurationMs(text);
  if (delayMs === undefined || delayMs < 0 || delayMs > MAX_HEALTH_DELAY_MS)
    throw new InvalidArgumentError('Use a duration from 0s to 3m.');
  return delayMs;
}

function addWebOptions(command: Command): Command {
  return command
    .option(
      '--trusted-proxy <network>',
      'load balancer in front of this node, whose X-Forwarded-For is trusted: 10.0.0.0/24 (repeatable)',
      append,
      [],
    )
    .option('--proxy-protocol', 'web requests from the trusted proxies begin with the PROXY protocol')
    .option(
      '--health-port <port>',
      'also serve the health path on this port, even without domains',
      parsePort,
    )
    .option(
      '--health-delay <duration>',
      'time that load balancers need to notice a change of the health path (default: 30s)',
      parseHealthDelay,
    );
}

/** Converts a single address to CIDR notation; a network is unchanged. */
function asNetwork(text: string): string {
  if (text.includes('/')) return text;
  return `${text}/${text.includes(':') ? 128 : 32}`;
}

/** Exits when the options are invalid. */
function webOptionsOf(command: Command): WebOptions {
  const { trustedProxy, proxyProtocol, healthPort, healthDelay } = command.opts<{
    readonly trustedProxy: readonly string[];
    readonly proxyProtocol?: boolean;
    readonly healthPort?: number;
    readonly healthDelay?: number;
  }>();
  const trustedProxies = trustedProxy.map(asNetwork);
  const invalidIndex = trustedProxies.findIndex(
    (network) => parseBlock(network) === undefined && parseBlock6(network) === undefined,
  );
  if (invalidIndex !== -1) {
    command.error(
      `--trusted-proxy ${trustedProxy[invalidIndex]}: expected an address or a network, such as 10.0.0.0/24`,
    );
  }
  if (proxyProtocol === true && trustedProxies.length === 0) {
    command.error('--proxy-protocol needs --trusted-proxy, because other clients could send a false address');
  }
  if (healthPort === 80 || healthPort === 443)
    command.error(`--health-port ${healthPort}: this port is for sites; choose another one`);
  return {
    trustedProxies,
    usesProxyProtocol: proxyProtocol === true,
    healthPort: healthPort || undefined,
    healthDelayMs: healthDelay ?? DEFAULT_HEALTH_DELAY_MS,
  };
}
