import type { ContainerSpec, HealthCheck, Mount } from '../../lib/domain/container-spec.ts';
import type { LocalContainerSpec, LocalNetworkSpec, PortBinding } from '../../lib/domain/local-container.ts';
import { tryOr } from '../../lib/errors.ts';
import { blankLocalContainer } from '../../lib/services/blank-service.ts';
import { containerFields } from '../../lib/specification/container-fields.ts';
import { exposing } from '../../lib/specification/exposed-ports.ts';
import { healthFields } from '../../lib/specification/health-fields.ts';
import { parseExposedPort, parsePortBinding } from '../../lib/specification/port-binding.ts';
import { CONTAINER_OF_RUN, runFields } from '../../lib/specification/run-fields.ts';
import { systemPathsOf } from '../../lib/specification/system-paths.ts';
import { quote } from '../../lib/text/requirements.ts';
import { isNodeNetwork } from '../../lib/validation/local-container.ts';
import type { Fields } from '../json/fields.ts';
import { invalidField, type Warn } from '../swarm/field-values.ts';
import { mountOf } from '../swarm/mount-request.ts';
import {
  applyRows,
  durationText,
  HOST_CONFIG_ROWS,
  listRow,
  pairs,
  type Row,
  RUNTIME,
  rowsOf,
  scalarText,
  valueRow,
} from './rows.ts';

const HEALTH_ROWS: readonly Row<ContainerSpec>[] = [
  valueRow('Interval', healthFields.interval, durationText),
  valueRow('Timeout', healthFields.timeout, durationText),
  valueRow('Retries', healthFields.retries),
  valueRow('StartPeriod', healthFields.startPeriod, durationText),
  valueRow('StartInterval', healthFields.startInterval, durationText),
];

/** Fills unset fields from the image's health check, like the function `merge` in moby. */
function healthRow(imageHealth: HealthCheck | undefined): Row<ContainerSpec> {
  return (spec, body) => {
    const check = body.fields('Healthcheck');
    const test = check.texts('Test');
    if (test[0] === 'NONE') return healthFields.enabled.set(spec, false);
    if (check.entries().length === 0 || (test.length === 0 && imageHealth === undefined)) return spec;
    const withImage = imageHealth === undefined ? spec : { ...spec, health: imageHealth };
    const withTest = test.length === 0 ? withImage : healthFields.test.set(withImage, test);
    return applyRows(withTest, HEALTH_ROWS, check);
  };
}

/** Returns the keys of a set in JSON: `/data` for `{"/data": {}}`. */
function keysOf(body: Fields, name: string): readonly string[] {
  return body
    .fields(name)
    .entries()
    .map(([key]) => key);
}

/** Copies `Env` as it is, including entries without `=`, which unset that variable of the image. */
const envRow: Row<ContainerSpec> = (spec, body) => {
  const lines = body.texts('Env');
  return lines.length === 0 ? spec : { ...spec, env: lines };
};

const CONFIG_ROWS: readonly Row<LocalContainerSpec>[] = [
  rowsOf(CONTAINER_OF_RUN, [
    envRow,
    valueRow('Hostname', containerFields.hostname),
    valueRow('User', containerFields.user),
    valueRow('Tty', containerFields.tty),
    valueRow('OpenStdin', containerFields.openStdin),
    listRow('Labels', containerFields.labels, pairs),
    valueRow('WorkingDir', containerFields.workdir),
    valueRow('StopSignal', containerFields.stopSignal),
    valueRow('StopTimeout', runFields.stopTimeout, scalarText),
    listRow('Volumes', runFields.volumes, keysOf),
  ]),
  valueRow('Domainname', runFields.domainname),
  valueRow('StdinOnce', runFields.stdinOnce),
];

/** Accepts a list or a single string. */
function wordsOf(body: Fields, name: string): readonly string[] {
  const value = body.raw(name);
  return typeof value === 'string' ? [value] : body.texts(name);
}

/** An `Entrypoint` of `[]` or `[""]` removes the image's entrypoint; null keeps it. */
function dropsEntrypoint(config: Fields): boolean {
  const [first = '', ...rest] = wordsOf(config, 'Entrypoint');
  return config.has('Entrypoint') && first === '' && rest.length === 0;
}

/** As in Docker, `[""]` also removes the image's CMD, and `[]` keeps it. */
function commandOf(config: Fields): Pick<ContainerSpec, 'command' | 'args'> {
  const entrypoint = wordsOf(config, 'Entrypoint');
  const args = wordsOf(config, 'Cmd');
  if (!dropsEntrypoint(config)) return { command: entrypoint, args };
  if (args.length === 0 && entrypoint.length > 0)
    throw invalidField(config, 'Entrypoint', 'it is empty, and no command is set');
  return { command: args, args: [] };
}

/** Parses `{"80/tcp": [{"HostIp": "", "HostPort": "8080"}]}`. */
function publishedPorts(host: Fields): readonly PortBinding[] {
  const bindings = host.fields('PortBindings');
  return bindings.entries().flatMap(([port]) =>
    bindings.list(port).flatMap((binding) => {
      const address = binding.text('HostIp');
      const hostAddress = address.includes(':') ? `[${address}]` : address;
      const prefix = hostAddress === '' ? '' : `${hostAddress}:`;
      return parsePortBinding(`${prefix}${binding.text('HostPort')}:${port}`);
    }),
  );
}

/** With `PublishAllPorts`, the exposed ports are published too, on host ports that the node chooses. */
function portsOf(config: Fields, host: Fields): readonly PortBinding[] {
  const published = publishedPorts(host);
  if (!host.flag('PublishAllPorts')) return published;
  const exposed = keysOf(config, 'ExposedPorts').flatMap(parseExposedPort);
  const isPublished = (port: PortBinding) =>
    published.some((other) => other.containerPort === port.containerPort && other.protocol === port.protocol);
  return [...published, ...exposed.filter((port) => !isPublished(port))];
}

function exposedPortsOf(config: Fields, warn: Warn): readonly PortBinding[] {
  return keysOf(config, 'ExposedPorts').flatMap((text) => {
    const ports = tryOr(() => parseExposedPort(text), []);
    if (ports.length === 0) warn(`ExposedPorts: ${quote(text)} is no port and has no effect`);
    return ports;
  });
}

function warnOfDriverOptions(body: Fields, warn: Warn): void {
  const endpoints = body.fields('NetworkingConfig').fields('EndpointsConfig');
  for (const [network] of endpoints.entries()) {
    for (const option of Object.keys(endpoints.fields(network).textMap('DriverOpts')))
      warn(`the driver option ${quote(option)} for network ${network} has no effect`);
  }
}

/** An empty list removes the default paths, and null keeps them. `requireSupportedOptions` refuses other lists. */
function openPathsOf(host: Fields): Pick<LocalContainerSpec, 'showsMaskedPaths' | 'hasWritableProc'> {
  return {
    ...(Array.isArray(host.raw('MaskedPaths')) ? { showsMaskedPaths: true } : {}),
    ...(Array.isArray(host.raw('ReadonlyPaths')) ? { hasWritableProc: true } : {}),
    ...systemPathsOf(host.texts('SecurityOpt')),
  };
}

function parseLinks(endpoint: Fields): LocalContainerSpec['links'] {
  return listRow('Links', runFields.links)(blankLocalContainer('', ''), endpoint).links;
}

export function endpointOf(name: string, endpoint: Fields): LocalNetworkSpec {
  const fixed = endpoint.fields('IPAMConfig');
  const address = fixed.text('IPv4Address');
  const address6 = fixed.text('IPv6Address');
  if (fixed.texts('LinkLocalIPs').length > 0)
    throw invalidField(fixed, 'LinkLocalIPs', 'containers only get the addresses of their networks');
  const gatewayPriority = endpoint.number('GwPriority') ?? 0;
  const links = parseLinks(endpoint);
  const driverOpts = endpoint.textMap('DriverOpts');
  return {
    network: name,
    aliases: endpoint.texts('Aliases'),
    ...(address === '' ? {} : { address }),
    ...(address6 === '' ? {} : { address6 }),
    ...(links === undefined ? {} : { links }),
    ...(gatewayPriority === 0 ? {} : { gatewayPriority }),
    ...(Object.keys(driverOpts).length === 0 ? {} : { driverOpts }),
  };
}

/**
 * Returns the requested MAC address. Since API 1.44, clients can set one per network. Different addresses are rejected,
 * because a container has one interface for all networks.
 */
function macAddressOf(body: Fields): Pick<LocalContainerSpec, 'macAddress'> {
  const endpoints = body.fields('NetworkingConfig').fields('EndpointsConfig');
  const networkAddresses = endpoints.entries().map(([name]) => endpoints.fields(name).text('MacAddress'));
  const [macAddress, other] = new Set(
    [body.text('MacAddress'), ...networkAddresses].filter((mac) => mac !== ''),
  );
  if (other !== undefined)
    throw invalidField(
      endpoints,
      'MacAddress',
      'different MAC addresses are not supported: a container has one interface for all its networks',
      'set it only once',
    );
  return macAddress === undefined ? {} : { macAddress };
}

function isJoinable(network: string): boolean {
  return !isNodeNetwork(network) && network !== 'default';
}

/** If the request lists networks but sets no `NetworkMode`, the container joins only those networks. */
function networkModeOf(body: Fields, host: Fields, networks: readonly string[]): string {
  const mode = host.text('NetworkMode');
  if (body.flag('NetworkDisabled')) return 'none';
  if (mode !== 'default' && mode !== '') return mode;
  const [first = 'bridge'] = networks;
  return networks.every(isJoinable) ? first : 'bridge';
}

/** With the network mode `container:NAME`, the host name and links come from the other container. */
function rejectHostnameAndLinks(body: Fields, host: Fields): void {
  if (body.text('Hostname') !== '')
    throw invalidField(
      body,
      'Hostname',
      'conflicting options: hostname and the network mode',
      'remove one of them',
    );
  if (host.texts('Links').length > 0)
    throw invalidField(host, 'Links', "conflicting options: container type network can't be used with links");
}

/** The network named in `NetworkMode` comes first, regardless of its position in the list of endpoints. */
function networksOf(body: Fields, host: Fields): Pick<LocalContainerSpec, 'network' | 'networks'> {
  const endpoints = body.fields('NetworkingConfig').fields('EndpointsConfig');
  const names = endpoints.entries().map(([name]) => name);
  const mode = networkModeOf(body, host, names);
  const joined = names.filter(isJoinable).map((name) => endpointOf(name, endpoints.fields(name)));
  if (mode.startsWith('container:')) rejectHostnameAndLinks(body, host);
  if (isNodeNetwork(mode)) return { network: mode, ...(joined.length === 0 ? {} : { networks: joined }) };
  const first = joined.find(({ network }) => network === mode) ?? { network: mode, aliases: [] };
  return { network: mode, networks: [first, ...joined.filter(({ network }) => network !== mode)] };
}

/** Unsupported fields that cannot safely be ignored, each with the hint for its error. */
const UNSUPPORTED: Readonly<Record<string, string>> = {
  StorageOpt: 'the size of container file systems cannot be limited',
  CpuRealtimePeriod: 'remove it',
  CpuRealtimeRuntime: 'remove it',
  MaskedPaths: 'remove it, or use --security-opt systempaths=unconfined',
  ReadonlyPaths: 'remove it, or use --security-opt systempaths=unconfined',
};

function isBlank(value: unknown): boolean {
  if (value === undefined || value === '' || value === 0 || value === false) return true;
  return typeof value === 'object' && value !== null && Object.keys(value).length === 0;
}

function requireSupportedOptions(host: Fields): void {
  for (const [name, help] of Object.entries(UNSUPPORTED)) {
    if (!isBlank(host.raw(name))) throw invalidField(host, name, 'not supported by Skep', help);
  }
  const runtime = host.text('Runtime');
  if (!['', RUNTIME, 'runc', 'io.containerd.runc.v2'].includes(runtime))
    throw invalidField(
      host,
      'Runtime',
      `unknown runtime "${runtime}"`,
      'remove it: Skep has only one runtime',
    );
}

/** Removes anonymous volumes that share their target with another mount. If all are anonymous, the last is kept. */
function withoutReplacedVolumes(mounts: readonly Mount[]): readonly Mount[] {
  const isAnonymous = (mount: Mount) => mount.kind === 'volume' && mount.source === '';
  return mounts.filter((mount) => {
    const atTarget = mounts.filter(({ target }) => target === mount.target);
    return !isAnonymous(mount) || (atTarget.every(isAnonymous) && atTarget.at(-1) === mount);
  });
}

/**
 * Returns the specification for `POST /containers/create`; `healthOfImage` is the image's health check. Throws
 * INVALID_ARGUMENT with the name of the invalid field.
 */
export function parseContainer(
  name: string,
  body: Fields,
  warn: Warn,
  healthOfImage?: HealthCheck,
): LocalContainerSpec {
  const host = body.fields('HostConfig');
  requireSupportedOptions(host);
  warnOfDriverOptions(body, warn);
  const image = body.text('Image');
  if (image === '') throw invalidField(body, 'Image', 'the value is missing');
  const blank = blankLocalContainer(name, image);
  const spec = applyRows(applyRows(blank, CONFIG_ROWS, body), HOST_CONFIG_ROWS, host);
  const requested = host.list('Mounts').map((mount) => mountOf(mount, warn, true));
  const mounts = withoutReplacedVolumes([...spec.container.mounts, ...requested]);
  // If there are volumes, reject an unknown volume driver. Only the check is needed, so the result is discarded.
  if (mounts.some(({ kind }) => kind === 'volume'))
    valueRow('VolumeDriver', runFields.volumeDriver)(spec.container, host);
  return {
    ...spec,
    container: { ...healthRow(healthOfImage)(spec.container, body), ...commandOf(body), mounts },
    ...networksOf(body, host),
    ...macAddressOf(body),
    ports: portsOf(body, host),
    ...exposing(exposedPortsOf(body, warn)),
    ...openPathsOf(host),
    ...(dropsEntrypoint(body) ? { dropsEntrypoint: true } : {}),
  };
}
