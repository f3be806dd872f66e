// Traefik's labels are meant for Traefik, and no consent to serve a site past it
// (docs/decisions/0050-labels-of-another-proxy.md).

import type {
  ContainerSpec,
  IngressSpec,
  Network,
  OwnProxy,
  Service,
  ServiceSpec,
} from '../domain/objects.ts';
import { WEB_PORTS, webPortsOf } from '../ingress/ingress.ts';
import { containersOf } from './sidecars.ts';

const TRAEFIK_API_PORT = 8080;
const MAX_GONE_PROXIES = 10;

const TRAEFIK_IMAGE = /(?:^|\/)traefik(?:ee|-hub)?(?:[:@][^/]*)?$/i;
const TRAEFIK_PROGRAM = /(?:^|\/)traefik$/;
const CONFIGURATION_PATH = /^\/etc\/traefik\/?$|(?:^|\/)traefik\.(?:ya?ml|toml)$/i;
const LABEL_PROVIDER = /^providers\.(?:docker|swarm)\b/;
/** The options with which Traefik serves fewer clients than the labels say, or can be told to. */
const GUARDING_OPTION =
  /^providers\.(?!docker\b|swarm\b)|^providers\.\w+\.constraints|^entrypoints\..*\.(?:middlewares|tls\.options)/;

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

/** Returns the role that the options of a container allow; undefined unless it is a Traefik that may read labels. */
function roleByOptions(container: ContainerSpec, spec: ServiceSpec): 'open' | 'guarding' | undefined {
  const { image, command, args, mounts } = container;
  const options = optionsOf(container);
  const hasFile = hasConfigurationFile(container);
  const areOptionsKnown =
    !hasFile && !options.includes('configfile') && options.some((name) => name.startsWith('providers.'));
  if (options.some((name) => LABEL_PROVIDER.test(name)))
    return areOptionsKnown && !options.some((name) => GUARDING_OPTION.test(name)) ? 'open' : 'guarding';
  if (areOptionsKnown) return undefined;
  // Programs that work beside Traefik also have its name or its files, but need neither ports nor the socket.
  const hasSocket = mounts.some((mount) => mount.kind === 'bind' && mount.source.endsWith('docker.sock'));
  const hasPorts = spec.endpoint.ports.length > 0;
  const isTraefik =
    TRAEFIK_IMAGE.test(image) ||
    TRAEFIK_PROGRAM.test(command[0] ?? args[0] ?? '') ||
    (hasFile && (hasSocket || hasPorts)) ||
    (hasSocket && (/(?:^|_)traefik$/i.test(spec.name) || (hasPorts && /traefik/i.test(image)))) ||
    (hasSocket && Object.values(spec.labels).includes('api@internal'));
  return isTraefik ? 'guarding' : undefined;
}

function traefikRolesOf(spec: ServiceSpec): readonly ('open' | 'guarding')[] {
  return containersOf(spec.task).flatMap((container) => roleByOptions(container, spec) ?? []);
}

/** Reports whether the service runs Traefik, or stands where Traefik would. */
export function isOwnProxy(spec: ServiceSpec): boolean {
  const ports = new Set(webPortsOf(spec).map(({ publishedPort }) => publishedPort));
  if (ports.size === WEB_PORTS.length || traefikRolesOf(spec).length > 0) return true;
  const names = [spec.name, ...containersOf(spec.task).map(({ image }) => image.replace(/.*\//, ''))];
  return ports.size > 0 && names.some((name) => /traefik[^_]*$/i.test(name));
}

function isOpen(spec: ServiceSpec | undefined): boolean {
  if (spec === undefined || traefikRolesOf(spec).includes('guarding')) return false;
  const ports = webPortsOf(spec);
  return ports.length > 0 && ports.every(({ access }) => access === undefined);
}

function roleOf(
  { spec, previousSpec }: Service,
  known: OwnProxy | undefined,
  networks: ReadonlyMap<string, Network>,
): OwnProxy['role'] {
  if (isOpen(spec)) return 'open';
  const wasOpen = known === undefined ? isOpen(previousSpec) : known.role !== 'guarding';
  const getsRequests =
    spec.task.networks.some(({ target }) => networks.get(target)?.spec.driver === 'host') ||
    spec.endpoint.ports.some(
      ({ protocol, targetPort, access }) =>
        protocol === 'tcp' && (targetPort !== TRAEFIK_API_PORT || access !== undefined),
    );
  return wasOpen && !getsRequests && !traefikRolesOf(spec).includes('guarding') ? 'replaced' : 'guarding';
}

export interface ProxyFacts {
  readonly services: readonly Service[];
  readonly networks: ReadonlyMap<string, Network>;
  readonly settings: IngressSpec | undefined;
  /** The last result of {@link ownProxies} that was stored. */
  readonly known: readonly OwnProxy[];
}

/** Returns the proxies of the swarm, and then the guarding ones that it had, until the user says to serve the labels. */
export function ownProxies({ services, networks, settings, known }: ProxyFacts): readonly OwnProxy[] {
  const byName = new Map(known.map((proxy) => [proxy.name, proxy]));
  const present = services
    .filter(({ spec }) => isOwnProxy(spec))
    .map((service) => {
      const { name } = service.spec;
      return { name, role: roleOf(service, byName.get(name), networks), isGone: false };
    })
    .sort((left, right) => (left.name < right.name ? -1 : 1));
  if (settings?.traefikLabels === 'serve') return present;
  for (const { name } of present) byName.delete(name);
  const gone = [...byName.values()].filter(({ role }) => role === 'guarding').slice(0, MAX_GONE_PROXIES);
  return [...present, ...gone.map((proxy) => ({ ...proxy, isGone: true }))];
}

/** Returns the proxy to which nodes leave the labels; undefined if there is none, or if a setting decides. */
export function labelOwner(facts: ProxyFacts): OwnProxy | undefined {
  if (facts.settings?.traefikLabels !== undefined) return undefined;
  return ownProxies(facts).find(({ role }) => role !== 'replaced');
}
