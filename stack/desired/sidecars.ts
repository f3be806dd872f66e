import type { Resources, Sidecar } from '../../lib/domain/objects.ts';
import { nearestWord } from '../../lib/text/user-text.ts';
import { quote } from '../../lib/validation/rule.ts';
import { type Entry, entriesOf, type Mapping, textOf, type Value, valueAt } from '../text/tree.ts';
import type { DesiredService, FileReference } from './objects.ts';
import type { Scope } from './scope.ts';

/** Returns the service in `network_mode: service:web`. */
function joinedBy(service: Value | undefined): string | undefined {
  return /^service:(.+)$/.exec(textOf(valueAt(service, 'network_mode')) ?? '')?.[1];
}

/**
 * Returns the service whose tasks run the containers of a service: the service itself, unless `network_mode` names
 * another one. A name that does not exist, or a cycle, ends the search.
 */
export function containingService({ content }: Pick<Scope, 'content'>, key: string): string {
  const seen = new Set([key]);
  for (let name = key; ; ) {
    const next = joinedBy(valueAt(content, 'services', name));
    if (next === undefined || seen.has(next) || valueAt(content, 'services', next) === undefined) return name;
    seen.add(next);
    name = next;
  }
}

/** Reports an error when `network_mode` names no other service. */
export function checkJoined(scope: Scope, key: string, service: Value): void {
  const joined = joinedBy(service);
  const place = valueAt(service, 'network_mode')?.place;
  if (joined === undefined || place === undefined || containingService(scope, key) !== key) return;
  const names = entriesOf(valueAt(scope.content, 'services')).map(([name]) => name);
  const near = names.includes(joined) ? null : nearestWord(joined, names);
  const reason = names.includes(joined)
    ? 'the services name each other in a cycle'
    : `there is no service ${quote(joined)}`;
  const help = near === null ? undefined : `did you mean ${near}?`;
  scope.findings.refuse(place, `services.${key}.network_mode: ${reason}`, help);
}

/** Keys that belong to the whole task, with what to do instead. */
const OF_TASKS: Readonly<Record<string, string>> = {
  ports: 'publish them at the service',
  networks: 'all containers of a task share its networks',
  scale: 'set the number of tasks at the service',
  'x-ingress': 'set the domains at the service',
  'x-sidecars': 'add them to the service',
  'x-schedule': 'set it at the service',
  'x-before-deploy': 'set it at the service',
  'x-after-deploy': 'set it at the service',
};

type MakeService = (scope: Scope, key: string, entry: Entry) => DesiredService | undefined;

/** A sidecar with what it adds to the service. */
interface MadeSidecar {
  readonly sidecar: Sidecar;
  readonly reservations: Resources;
  readonly secrets: readonly FileReference[];
  readonly configs: readonly FileReference[];
}

function makeSidecar(
  scope: Scope,
  path: string,
  [name, entry]: readonly [string, Entry],
  isAfter: boolean,
  make: MakeService,
): readonly MadeSidecar[] {
  if (entry.value.kind !== 'mapping') return [];
  const { entries } = entry.value;
  for (const [key, help] of Object.entries(OF_TASKS)) {
    const unused = entries.get(key);
    if (unused !== undefined) scope.findings.warn(unused.keyPlace, `${path}.${key} has no effect`, help);
  }
  const own = [...entries].filter(([key]) => OF_TASKS[key] === undefined && key !== 'network_mode');
  const value: Mapping = { ...entry.value, entries: new Map(own) };
  const made = make(scope, name, { ...entry, value });
  if (made === undefined) return [];
  const { container, limits, reservations } = made.spec.task;
  const sidecar = { name, container, limits, ...(isAfter ? { startsAfter: true } : {}) };
  return [{ sidecar, reservations, secrets: made.secrets, configs: made.configs }];
}

/** Adds references, except for those with a target that is already used. */
function withFiles(own: readonly FileReference[], added: readonly FileReference[]): readonly FileReference[] {
  const targets = new Set(own.map(({ target }) => target));
  return [...own, ...added.filter(({ target }) => !targets.has(target) && targets.add(target))];
}

function sum(left: number | undefined, right: number | undefined): number | undefined {
  return left === undefined && right === undefined ? undefined : (left ?? 0) + (right ?? 0);
}

/**
 * Adds the sidecars of a service: those below `x-sidecars`, and the services that share its network. The latter start
 * after it, as in Docker Compose.
 */
export function withSidecars(
  scope: Scope,
  key: string,
  service: DesiredService,
  value: Value,
  make: MakeService,
): DesiredService {
  const section = valueAt(value, 'x-sidecars');
  const listed = section?.kind === 'mapping' ? [...section.entries] : [];
  const services = valueAt(scope.content, 'services');
  const joined =
    services?.kind !== 'mapping'
      ? []
      : [...services.entries].filter(([name]) => name !== key && containingService(scope, name) === key);
  const made = [
    ...listed.flatMap((entry) =>
      makeSidecar(scope, `services.${key}.x-sidecars.${entry[0]}`, entry, false, make),
    ),
    ...joined.flatMap((entry) => makeSidecar(scope, `services.${entry[0]}`, entry, true, make)),
  ];
  if (made.length === 0) return service;
  const { task } = service.spec;
  const nanoCpus = made.reduce(
    (total, { reservations }) => sum(total, reservations.nanoCpus),
    task.reservations.nanoCpus,
  );
  const memoryBytes = made.reduce(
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
    secrets: made.reduce((files, { secrets }) => withFiles(files, secrets), service.secrets),
    configs: made.reduce((files, { configs }) => withFiles(files, configs), service.configs),
    spec: {
      ...service.spec,
      task: { ...task, reservations, sidecars: { items: made.map(({ sidecar }) => sidecar) } },
    },
  };
}
