import type { Resources, Sidecar } from '../../lib/domain/objects.ts';
import { quote } from '../../lib/text/requirements.ts';
import { nearestWord } from '../../lib/text/user-text.ts';
import { type Entry, entriesOf, type Mapping, textOf, type Value, valueAt } from '../text/tree.ts';
import { refuseSidecarRestrictions } from './idle-restrictions.ts';
import type { DesiredService, FileReference } from './objects.ts';
import type { Scope } from './scope.ts';

/** Returns `web` for a service with `network_mode: service:web`; undefined for other modes. */
function joinedServiceOf(service: Value | undefined): string | undefined {
  return /^service:(.+)$/.exec(textOf(valueAt(service, 'network_mode')) ?? '')?.[1];
}

/**
 * Follows `network_mode: service:NAME` to the service whose tasks run the containers of the service `key`. Without such
 * a mode, that is `key` itself. The search ends at an unknown name or a cycle.
 */
export function containingService({ content }: Pick<Scope, 'content'>, key: string): string {
  const seen = new Set([key]);
  for (let name = key; ;) {
    const next = joinedServiceOf(valueAt(content, 'services', name));
    if (next === undefined || seen.has(next) || valueAt(content, 'services', next) === undefined) return name;
    seen.add(next);
    name = next;
  }
}

/** Reports an error when `network_mode` names an unknown service or forms a cycle. */
export function checkJoined(scope: Scope, key: string, service: Value): void {
  const joined = joinedServiceOf(service);
  const place = valueAt(service, 'network_mode')?.place;
  if (joined === undefined || place === undefined || containingService(scope, key) !== key) return;
  const names = entriesOf(valueAt(scope.content, 'services')).map(([name]) => name);
  const suggestion = names.includes(joined) ? null : nearestWord(joined, names);
  const reason = names.includes(joined)
    ? 'the services name each other in a cycle'
    : `there is no service ${quote(joined)}`;
  const help = suggestion === null ? undefined : `did you mean ${suggestion}?`;
  scope.findings.error(place, `services.${key}.network_mode: ${reason}`, help);
}

/** Keys that apply to the whole task and have no effect on a sidecar, each with a hint for the warning. */
const TASK_KEYS: Readonly<Record<string, string>> = {
  ports: 'publish them on the main service',
  networks: 'all containers of a task share its networks',
  scale: 'set the number of tasks on the main service',
  'x-ingress': 'set the domains on the main service',
  'x-sidecars': 'add them to the main service',
  'x-schedule': 'set it on the main service',
  'x-drain': 'set it on the main service',
  'x-before-deploy': 'set it on the main service',
  'x-after-deploy': 'set it on the main service',
};

/** Keys that only have a meaning for a sidecar that is a service of the file. */
const SERVICE_KEYS: Readonly<Record<string, string>> = {
  profiles: 'the sidecar always runs; make it a service with network_mode: service:NAME',
  depends_on: 'set it on the main service',
  restart: 'the restart policy of the main service applies to the whole task',
};

type BuildService = (scope: Scope, key: string, entry: Entry) => DesiredService | undefined;

/** A sidecar with what it adds to the service. */
interface BuiltSidecar {
  readonly sidecar: Sidecar;
  readonly reservations: Resources;
  readonly secrets: readonly FileReference[];
  readonly configs: readonly FileReference[];
}

function buildSidecar(
  scope: Scope,
  path: string,
  [name, entry]: readonly [string, Entry],
  startsAfterService: boolean,
  buildService: BuildService,
): readonly BuiltSidecar[] {
  if (entry.value.kind !== 'mapping') return [];
  const { entries } = entry.value;
  for (const [key, help] of Object.entries({ ...TASK_KEYS, ...(!startsAfterService && SERVICE_KEYS) })) {
    const unused = entries.get(key);
    if (unused !== undefined) scope.findings.warn(unused.keyPlace, `${path}.${key} has no effect`, help);
  }
  const deployKeys = startsAfterService
    ? ['x-canary', 'x-blue-green', 'x-autoscale']
    : entriesOf(valueAt(entry.value, 'deploy')).flatMap(([key]) => (key === 'resources' ? [] : [key]));
  for (const key of deployKeys) {
    const unused = valueAt(entry.value, 'deploy', key);
    if (unused !== undefined)
      scope.findings.warn(unused.place, `${path}.deploy.${key} has no effect`, 'set it on the main service');
  }
  const containerEntries = [...entries].filter(
    ([key]) => TASK_KEYS[key] === undefined && key !== 'network_mode',
  );
  const value: Mapping = { ...entry.value, entries: new Map(containerEntries) };
  const built = buildService(scope, name, { ...entry, value });
  if (built === undefined) return [];
  const { container, limits } = built.spec.task;
  const { generic, ...reservations } = built.spec.task.reservations;
  if (generic !== undefined)
    scope.findings.warn(
      entry.keyPlace,
      `${path} gets no GPU or other generic resource`,
      'reserve it for the main service',
    );
  const sidecar = {
    name,
    container,
    limits,
    ...(startsAfterService ? { startsAfter: true } : {}),
    ...(Object.keys(reservations).length === 0 ? {} : { reservations }),
  };
  return [{ sidecar, reservations, secrets: built.secrets, configs: built.configs }];
}

/** Adds references, except for those with a target that is already used. Warns if that has another content or owner. */
function withFiles(
  { findings }: Scope,
  existing: readonly FileReference[],
  added: readonly FileReference[],
): readonly FileReference[] {
  const files = [...existing];
  for (const file of added) {
    const used = files.find(({ target }) => target === file.target);
    if (used === undefined) files.push(file);
    else if (used.name !== file.name) {
      const message = `the sidecar gets ${used.name} instead of ${file.name} as ${file.target}, because all containers of a task have the same files`;
      findings.warn(file.place, message, 'choose another target');
    } else if (used.uid !== file.uid || used.gid !== file.gid || used.mode !== file.mode) {
      const message = `${file.target} keeps the owner and mode that it has first, because all containers of a task have the same files`;
      findings.warn(file.place, message, 'choose another target');
    }
  }
  return files;
}

function sum(left: number | undefined, right: number | undefined): number | undefined {
  return left === undefined && right === undefined ? undefined : (left ?? 0) + (right ?? 0);
}

/**
 * Adds the sidecars of a service: the entries of `x-sidecars`, and the services that join its network with
 * `network_mode`. The joining services start after the main container, as in Docker Compose.
 */
export function withSidecars(
  scope: Scope,
  key: string,
  service: DesiredService,
  value: Value,
  buildService: BuildService,
): DesiredService {
  const section = valueAt(value, 'x-sidecars');
  const listed = section?.kind === 'mapping' ? [...section.entries] : [];
  for (const [name, entry] of listed) {
    const build = valueAt(entry.value, 'build');
    if (build === undefined) continue;
    const help = `make ${name} a service with build and network_mode: service:${key}, or use an image`;
    scope.findings.error(build.place, `services.${key}.x-sidecars.${name}.build is not supported`, help);
  }
  const services = valueAt(scope.content, 'services');
  const joined =
    services?.kind !== 'mapping'
      ? []
      : [...services.entries].filter(([name]) => name !== key && containingService(scope, name) === key);
  for (const [name, entry] of listed)
    refuseSidecarRestrictions(entry.value, value, `services.${key}.x-sidecars.${name}`, scope.findings);
  for (const [name, entry] of joined)
    refuseSidecarRestrictions(entry.value, value, `services.${name}`, scope.findings);
  const built = [
    ...listed.flatMap((entry) =>
      buildSidecar(scope, `services.${key}.x-sidecars.${entry[0]}`, entry, false, buildService),
    ),
    ...joined.flatMap((entry) => buildSidecar(scope, `services.${entry[0]}`, entry, true, buildService)),
  ];
  if (built.length === 0) return service;
  const { task } = service.spec;
  const nanoCpus = built.reduce(
    (total, { reservations }) => sum(total, reservations.nanoCpus),
    task.reservations.nanoCpus,
  );
  const memoryBytes = built.reduce(
    (total, { reservations }) => sum(total, reservations.memoryBytes),
    task.reservations.memoryBytes,
  );
  const reservations = {
    ...task.reservations,
    ...(nanoCpus === undefined ? {} : { nanoCpus }),
    ...(memoryBytes === undefined ? {} : { memoryBytes }),
  };
  return {
    ...service,
    secrets: built.reduce((files, { secrets }) => withFiles(scope, files, secrets), service.secrets),
    configs: built.reduce((files, { configs }) => withFiles(scope, files, configs), service.configs),
    spec: {
      ...service.spec,
      task: { ...task, reservations, sidecars: { items: built.map(({ sidecar }) => sidecar) } },
    },
  };
}
