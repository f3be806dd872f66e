// Traefik's labels are meant for Traefik, and no consent to serve a site past it
// (docs/decisions/0050-labels-of-another-proxy.md).

import type {
  ContainerSpec,
  IngressSpec,
  Labels,
  Network,
  Node,
  OwnProxy,
  Service,
  ServiceSpec,
} from '../domain/objects.ts';
import { isWebService, WEB_PORTS, webPortsOf } from '../ingress/ingress.ts';
import { isSameData } from '../same-data.ts';
import { parseBoolean } from '../text/units.ts';
import { imageTest } from './hidden-volumes.ts';
import { containersOf, mountsOf } from './sidecars.ts';

/** With this label, a service says whether Traefik's labels are for it. All releases can store it. */
export const PROXY_LABEL = 'skep.proxy';

const TRAEFIK_API_PORT = 8080;
const MAX_GONE_PROXIES = 10;

const TRAEFIK_IMAGE = /traefik(?:ee|-hub)?(?:[:@][^/]*)?$/i;
const TRAEFIK_PROGRAM = /(?:^|\/)traefik$/;
const CONFIGURATION_PATH = /^\/etc\/traefik\/?$|(?:^|\/)traefik\.(?:ya?ml|toml)$/i;
const ENTRY_POINT_ADDRESS = /entrypoints[._][\w-]{1,100}[._]address[= ]['"]?(?:0\.0\.0\.0)?([^\s'"/]*)/gi;
const LABEL_PROVIDER = /^providers\.(?:docker|swarm)\b/;
/** The options with which Traefik serves fewer clients than the labels say, or can be told to. */
const GUARDING_OPTION =
  /^providers\.(?!docker\b|swarm\b)|^providers\.\w+\.constraints|^entrypoints\..*\.(?:middlewares|tls\.options|asdefault)/;

/** Returns the names of the flags and of Traefik's variables, in one spelling: `providers.swarm.endpoint`. */
function optionsOf({ command, args, env }: ContainerSpec): readonly string[] {
  // The flags can be in the script of a shell.
  const flags = [...command, ...args].flatMap((text) => text.match(/(?<=(?:^|[\s'"])--?)\w[\w.-]*/g) ?? []);
  const variables = env.flatMap((text) => /^TRAEFIK_([^=]+)/i.exec(text)?.[1]?.replaceAll('_', '.') ?? []);
  return [...flags, ...variables].map((name) => name.toLowerCase());
}

function hasConfigurationFile({ mounts, configs, secrets }: ContainerSpec): boolean {
  const files = [...mounts, ...(configs?.items ?? []), ...(secrets?.items ?? [])];
  return files.some(({ target }) => CONFIGURATION_PATH.test(target));
}

export function hasSocket({ task }: ServiceSpec): boolean {
  return mountsOf(task).some((mount) => mount.kind === 'bind' && mount.source.endsWith('docker.sock'));
}

function declaredAsProxy({ labels }: ServiceSpec): boolean | undefined {
  return parseBoolean(labels[PROXY_LABEL]?.trim() ?? '');
}

/** Reports whether Traefik has no other options than those in the specification. */
function areOptionsKnown(container: ContainerSpec): boolean {
  const options = optionsOf(container);
  const hasFile = hasConfigurationFile(container) || options.includes('configfile');
  return !hasFile && options.some((name) => name.startsWith('providers.'));
}

function readsLabels(container: ContainerSpec): boolean {
  return optionsOf(container).some((name) => LABEL_PROVIDER.test(name));
}

function runsTraefik({ image, command, args }: ContainerSpec): boolean {
  return TRAEFIK_IMAGE.test(image) || TRAEFIK_PROGRAM.test(command[0] ?? args[0] ?? '');
}

/** Reports whether the configuration of an image shows Traefik. Images inherit the title of their base. */
export function isTraefikImage(config: {
  readonly entrypoint: readonly string[];
  readonly cmd: readonly string[];
  readonly labels: Labels;
}): boolean {
  const [first = ''] = config.cmd;
  const title = config.labels['org.opencontainers.image.title'] ?? '';
  return [...config.entrypoint, first, title.toLowerCase()].some((word) => TRAEFIK_PROGRAM.test(word));
}

function hasTraefikImage({ task }: ServiceSpec, nodes: ReadonlyMap<string, Node>): boolean {
  if (nodes.size === 0) return false;
  const tests = containersOf(task)
    .filter((container) => !areOptionsKnown(container))
    .map(imageTest);
  return [...nodes.values()].some(({ description }) =>
    description?.images.some(
      (image) => image.runsTraefik === true && tests.some((isImage) => isImage(image)),
    ),
  );
}

function networksOf({ spec }: Service): readonly string[] {
  return spec.task.networks.map(({ target }) => target);
}

/** Returns the networks of the services that have Docker's socket and no visitors, as a proxy for that socket does. */
export function socketNetworks(services: readonly Service[]): ReadonlySet<string> {
  const relays = services.filter(
    ({ spec }) => hasSocket(spec) && !isWebService(spec) && spec.endpoint.ports.length === 0,
  );
  return new Set(relays.flatMap(networksOf));
}

export function isInAny(service: Service, networks: ReadonlySet<string>): boolean {
  return networksOf(service).some((id) => networks.has(id));
}

/** Reports whether the specification shows that a Traefik serves the sites as their labels say. */
export function isPlainTraefik({ task }: ServiceSpec): boolean {
  const readers = containersOf(task).filter(readsLabels);
  const isPlain = (reader: ContainerSpec) =>
    areOptionsKnown(reader) && !optionsOf(reader).some((name) => GUARDING_OPTION.test(name));
  return readers.length > 0 && readers.every(isPlain);
}

/**
 * Returns whether a proxy may protect sites in ways that their labels do not show; undefined for other services.
 * `reachesApi` tells whether the service has Docker's socket, or a neighbour that could pass it on.
 */
function kindOf(
  spec: ServiceSpec,
  reachesApi: boolean,
  nodes: ReadonlyMap<string, Node>,
): 'plain' | 'guarding' | undefined {
  const declared = declaredAsProxy(spec);
  if (declared !== undefined) return declared ? 'guarding' : undefined;
  const containers = containersOf(spec.task);
  if (containers.some(readsLabels)) return isPlainTraefik(spec) ? 'plain' : 'guarding';

  const isTraefik = containers.some(
    (container) => !areOptionsKnown(container) && (runsTraefik(container) || hasConfigurationFile(container)),
  );
  const hasPorts = spec.endpoint.ports.length > 0;
  if (isTraefik && (reachesApi || hasPorts)) return 'guarding';

  // An image of the user's own can contain Traefik with all its options.
  if (reachesApi && hasTraefikImage(spec, nodes)) return 'guarding';
  const isNamed =
    /(?:^|[_-])traefik$/i.test(spec.name) || Object.values(spec.labels).includes('api@internal');
  const isImageNamed = containers.some(({ image }) => /traefik[^/]*$/i.test(image));
  const webPorts = new Set(webPortsOf(spec).map(({ publishedPort }) => publishedPort));
  const standsInFront = webPorts.size >= (isNamed || isImageNamed ? 1 : WEB_PORTS.length);
  if (standsInFront) return reachesApi || isImageNamed ? 'guarding' : 'plain';
  return (isNamed && reachesApi) || (isImageNamed && hasPorts && hasSocket(spec)) ? 'guarding' : undefined;
}

/** Reports whether the service is a proxy, or would be one beside a service with Docker's socket. */
export function mayBeOwnProxy(spec: ServiceSpec): boolean {
  return kindOf(spec, true, new Map()) !== undefined;
}

/** Reports whether {@link ownProxies} has to know the service, besides those in {@link socketNetworks}. */
export function mattersForProxies(spec: ServiceSpec): boolean {
  return mayBeOwnProxy(spec) || hasSocket(spec) || declaredAsProxy(spec) === false;
}

function hasPublicWebPorts(spec: ServiceSpec): boolean {
  const ports = webPortsOf(spec);
  return ports.length > 0 && ports.every(({ access }) => access === undefined);
}

/** Reports whether Traefik listens at a port besides those that everybody reaches at 80 and 443. */
function hasOtherEntryPoint(spec: ServiceSpec): boolean {
  const targets = webPortsOf(spec).map(({ targetPort }) => `:${targetPort}`);
  const text = containersOf(spec.task)
    .flatMap(({ command, args, env }) => [...command, ...args, ...env])
    .join(' ');
  return [...text.matchAll(ENTRY_POINT_ADDRESS)].some(([, address = '']) => !targets.includes(address));
}

export function isScaledToZero({ mode }: ServiceSpec): boolean {
  return mode.kind === 'replicated' && mode.replicas === 0;
}

export interface ProxyFacts {
  readonly services: readonly Service[];
  readonly networks: ReadonlyMap<string, Network>;
  readonly nodes: ReadonlyMap<string, Node>;
  readonly settings: IngressSpec | undefined;
  /** The swarm orders certificates for web sites. */
  readonly hasAuthority: boolean;
  readonly earlierSpecsOf: (service: Service) => readonly ServiceSpec[];
  /** The last result of {@link ownProxies} that was stored. */
  readonly known: readonly OwnProxy[];
}

/** Reports whether the proxy has only given up ports since all its entry points were public. */
function isGivingUpPorts({ earlierSpecsOf }: ProxyFacts, service: Service): boolean {
  const { task, endpoint } = service.spec;
  return earlierSpecsOf(service).some(
    (earlier) =>
      hasPublicWebPorts(earlier) &&
      !hasOtherEntryPoint({ ...earlier, task }) &&
      endpoint.ports.every((port) => earlier.endpoint.ports.some((other) => isSameData(port, other))),
  );
}

function roleOf(facts: ProxyFacts, service: Service, isPlain: boolean): OwnProxy['role'] {
  const { spec, previousSpec } = service;
  const role = facts.known.find(({ name }) => name === spec.name)?.role;
  // The signs of a guard can vanish while it stays, for example with a neighbour.
  if (role === 'guarding' && !isPlainTraefik(spec)) return role;
  if (hasPublicWebPorts(spec)) {
    const isPublic = !hasOtherEntryPoint(spec) || (role === 'open' && isGivingUpPorts(facts, service));
    return isPlain && isPublic ? 'open' : 'guarding';
  }
  const getsRequests =
    spec.task.networks.some(({ target }) => facts.networks.get(target)?.spec.driver === 'host') ||
    spec.endpoint.ports.some(
      ({ protocol, targetPort, access }) =>
        protocol === 'tcp' && (targetPort !== TRAEFIK_API_PORT || access !== undefined),
    );
  if (getsRequests || declaredAsProxy(spec) === true) return 'guarding';
  if (role === 'replaced')
    return !isPlain && previousSpec !== undefined && isPlainTraefik(previousSpec) ? 'guarding' : role;
  if (role !== undefined) return role === 'open' && isPlain ? 'replaced' : 'guarding';
  // Up to 0.4.0, which stored no roles, users replaced any Traefik by unpublishing its ports and choosing an authority.
  const isMeant = isPlain || facts.hasAuthority || isScaledToZero(spec);
  return isMeant && facts.earlierSpecsOf(service).some(hasPublicWebPorts) ? 'replaced' : 'guarding';
}

/** Returns the proxies of the swarm, and then the guarding ones that it had, until the user says to serve the labels. */
export function ownProxies(facts: ProxyFacts): readonly OwnProxy[] {
  const { services, settings, known } = facts;
  const besideSockets = socketNetworks(services);
  const present = services
    .flatMap((service) => {
      const { spec } = service;
      const kind = kindOf(spec, hasSocket(spec) || isInAny(service, besideSockets), facts.nodes);
      if (kind === undefined) return [];
      return { name: spec.name, role: roleOf(facts, service, kind === 'plain'), isGone: false };
    })
    .sort((left, right) => (left.name < right.name ? -1 : 1));
  if (settings?.traefikLabels === 'serve') return present;
  const unrelated = services.map(({ spec }) => spec).filter((spec) => declaredAsProxy(spec) === false);
  const settled = new Set([...present, ...unrelated].map(({ name }) => name));
  const gone = known.filter(({ name, role }) => role === 'guarding' && !settled.has(name));
  return [...present, ...gone.slice(0, MAX_GONE_PROXIES).map((proxy) => ({ ...proxy, isGone: true }))];
}

/** Returns the proxy to which nodes leave the labels; undefined if there is none, or if a setting decides. */
export function labelOwner(facts: ProxyFacts): OwnProxy | undefined {
  if (facts.settings?.traefikLabels !== undefined) return undefined;
  return ownProxies(facts).find(({ role }) => role !== 'replaced');
}
