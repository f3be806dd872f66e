import { stringify } from 'yaml';
import { ownEntry } from '../../lib/same-data.ts';
import { quote } from '../../lib/text/requirements.ts';
import { MAX_SERVICES } from '../bounds.ts';
import type { Findings } from '../text/findings.ts';
import type { Position } from '../text/position.ts';
import {
  type Entry,
  entriesOf,
  isTrue,
  itemsOf,
  type Mapping,
  scalar,
  textOf,
  toData,
  type Value,
  valueAt,
} from '../text/tree.ts';
import { readEnvironmentText, type Variable } from '../variables/environment-text.ts';
import { loadFiles, withoutTags, withVariableFiles } from './load-file.ts';
import type { Project } from './open-file.ts';
import { resolveFrom, shownPath } from './paths.ts';
import { emptyMapping } from './schema.ts';
import type { Sources } from './sources.ts';

/** The files to read and the data that they refer to. */
export interface ComposeRequest {
  /** As named by the user; later files override earlier ones, and `-` is standard input. */
  readonly files: readonly string[];
  /** The absolute directory for relative file names. */
  readonly folder: string;
  /** The directory for `~`. */
  readonly home?: string;
  /** True when the files describe containers of one node. */
  readonly isOneNode?: boolean;
  /** True for a file without a folder or an environment around it. What would depend on those is an error. */
  readonly isPasted?: boolean;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Files of variables; absent = `.env` next to the first file, if it exists. */
  readonly environmentFiles?: readonly string[];
  /** Active profiles; `*` means all. */
  readonly profiles?: readonly string[];
}

/** A stack merged into one file, in long form; each value knows its position. */
export interface ComposedStack {
  readonly content: Mapping;
  readonly project: Project;
  /** The services that `content` omits because of their profiles. Absent = none. */
  readonly inactiveServices?: readonly string[];
}

function isActive(service: Value, profiles: readonly string[]): boolean {
  const serviceProfiles = itemsOf(valueAt(service, 'profiles')).map(textOf);
  return (
    serviceProfiles.length === 0 ||
    profiles.includes('*') ||
    serviceProfiles.some((name) => name !== undefined && profiles.includes(name))
  );
}

function activeProfiles(request: ComposeRequest, lookUp: Project['lookUp']): readonly string[] {
  return request.profiles ?? (lookUp('COMPOSE_PROFILES') ?? '').split(',').filter((name) => name !== '');
}

/** Removes dependencies on inactive services, with a warning unless they are optional. */
function withoutInactive(
  service: Mapping,
  activeNames: ReadonlySet<string>,
  all: Value,
  path: string,
  findings: Findings,
): Mapping {
  const dependencies = valueAt(service, 'depends_on');
  if (dependencies?.kind !== 'mapping') return service;
  const activeDependencies = new Map<string, Entry>();
  for (const [name, entry] of dependencies.entries) {
    if (activeNames.has(name)) activeDependencies.set(name, entry);
    else if (textOf(valueAt(entry.value, 'required')) !== 'false') {
      const why =
        valueAt(all, name) === undefined ? 'the service does not exist' : 'its profile is not active';
      findings.warn(
        entry.keyPlace,
        `${path} depends on ${quote(name)}, but ${why}: the dependency is ignored`,
      );
    }
  }
  const entries = new Map(service.entries);
  if (activeDependencies.size === 0) entries.delete('depends_on');
  else
    entries.set('depends_on', {
      keyPlace: dependencies.place,
      value: { ...dependencies, entries: activeDependencies },
    });
  return { ...service, entries };
}

function completeServices(services: Mapping, profiles: readonly string[], project: Project): Mapping {
  if (services.entries.size > MAX_SERVICES) {
    project.findings.error(services.place, `more than ${MAX_SERVICES} services`);
    return emptyMapping(services);
  }
  const active = entriesOf(services).filter(([, service]) => isActive(service, profiles));
  const activeNames = new Set(active.map(([name]) => name));
  const entries = new Map<string, Entry>();
  for (const [name, service] of active) {
    if (service.kind !== 'mapping') continue;
    const complete = withNamedFiles(service, project);
    const value = withoutInactive(complete, activeNames, services, `services.${name}`, project.findings);
    entries.set(name, { keyPlace: services.entries.get(name)?.keyPlace ?? service.place, value });
  }
  return { ...services, entries };
}

/** Reads and merges the files of a stack; undefined when some are invalid or still missing. */
export function composeStack(
  request: ComposeRequest,
  sources: Sources,
  findings: Findings,
): ComposedStack | undefined {
  const { environment, home, folder: start } = request;
  const paths = request.files.map((name) => (name === '-' ? name : resolveFrom(start, home, name)));
  const [first = '-'] = paths;
  const place: Position = { file: request.files[0] ?? '-', line: 1, column: 1 };
  const folder = first === '-' ? start : resolveFrom(first, home, '..');
  const context = {
    sources,
    findings,
    folder,
    root: start,
    isOneNode: request.isOneNode,
    isPasted: request.isPasted,
    home,
    lookUp: (name: string) => ownEntry(environment, name),
  };
  const variableFiles = request.environmentFiles?.map((name) => resolveFrom(start, home, name));
  const isOptional = variableFiles === undefined;
  const lookUp = withVariableFiles(
    variableFiles ?? [resolveFrom(folder, home, '.env')],
    place,
    context,
    isOptional,
  );
  const project = { ...context, lookUp };
  const loaded = loadFiles(paths, place, project, 0, request.files);
  if (loaded === undefined) return undefined;
  const document = withoutTags(loaded);
  if (document.kind !== 'mapping') return undefined;
  const services = document.entries.get('services');
  if (services?.value.kind !== 'mapping') {
    // An included file that could not be read may have them.
    if (findings.errorCount() === 0)
      findings.error(document.place, 'no services defined', 'add at least one service below "services:"');
    return { content: document, project };
  }
  const entries = new Map(document.entries);
  const value = completeServices(services.value, activeProfiles(request, lookUp), project);
  entries.set('services', { ...services, value });
  const inactiveServices = [...services.value.entries.keys()].filter((name) => !value.entries.has(name));
  return { content: { ...document, entries }, project, inactiveServices };
}

const SECTIONS = ['name', 'services', 'networks', 'volumes', 'secrets', 'configs'];

/**
 * Sorts the keys of all mappings. With `escapesDollars`, doubles dollar signs, so that the output can be read again.
 */
function sorted(data: unknown, escapesDollars: boolean): unknown {
  if (typeof data === 'string') return escapesDollars ? data.replaceAll('$', '$$$$') : data;
  if (Array.isArray(data)) return data.map((item) => sorted(item, escapesDollars));
  if (typeof data !== 'object' || data === null) return data;
  const pairs = Object.entries(data).sort(([left], [right]) => (left < right ? -1 : 1));
  return Object.fromEntries(pairs.map(([key, value]) => [key, sorted(value, escapesDollars)]));
}

/** Quotes strings that YAML 1.1 or 1.2 could read as another type, and does not fold lines. */
function writeYaml(data: unknown): string {
  return stringify(data, { compat: 'yaml-1.1', lineWidth: 0, aliasDuplicateObjects: false });
}

/** Formats a stack as a single file that defines the same stack. */
export function formatStack({ content }: ComposedStack): string {
  const data = toData(content) as Readonly<Record<string, unknown>>;
  const extensions = Object.keys(data).filter((key) => key.startsWith('x-'));
  const keys = [...SECTIONS, ...extensions.sort()].filter((key) => data[key] !== undefined);
  return writeYaml(Object.fromEntries(keys.map((key) => [key, sorted(data[key], !key.startsWith('x-'))])));
}

interface NamedFile {
  readonly path: string;
  readonly place: Position;
  readonly isOptional: boolean;
  /** True for `format: raw`: values are taken literally, including any quotes. */
  readonly isRaw: boolean;
}

function rawVariables(file: string, text: string, findings: Findings): readonly Variable[] {
  return text.split('\n').flatMap((line, index) => {
    const content = line.replace(/\r$/, '').trimStart();
    if (content === '' || content.startsWith('#')) return [];
    const place = { file, line: index + 1, column: 1 };
    const equals = content.indexOf('=');
    if (equals === 0) findings.error(place, 'expected KEY=value');
    return [
      {
        name: equals < 0 ? content : content.slice(0, equals),
        value: equals < 0 ? undefined : content.slice(equals + 1),
        place,
      },
    ];
  });
}

function variablesOf(files: readonly NamedFile[], project: Project): ReadonlyMap<string, Variable> {
  const found = new Map<string, Variable>();
  for (const { path, place, isOptional, isRaw } of files) {
    const text = project.sources.text(path, place, { isOptional });
    if (text === undefined) continue;
    const shown = shownPath(project.root, path);
    const read = isRaw
      ? rawVariables(shown, text, project.findings)
      : readEnvironmentText(shown, text, project.lookUp, project.findings);
    for (const variable of read) found.set(variable.name, variable);
  }
  return found;
}

/** Merges inline variables over the variables from files. A name without a value gets its value from `lookUp`. */
function withVariables(
  inline: Value | undefined,
  fromFiles: ReadonlyMap<string, Variable>,
  lookUp: (name: string) => string | undefined,
  place: Position,
): Mapping {
  const entries = new Map<string, Entry>();
  const add = (name: string, value: Value): void => {
    const hasNoValue = value.kind === 'scalar' && value.value === null;
    const found = hasNoValue ? lookUp(name) : undefined;
    entries.set(name, {
      keyPlace: value.place,
      value: found === undefined ? value : scalar(found, value.place),
    });
  };
  for (const { name, value, place: where } of fromFiles.values()) add(name, scalar(value ?? null, where));
  if (inline?.kind === 'mapping') for (const [name, { value }] of inline.entries) add(name, value);
  return { ...emptyMapping(inline ?? scalar(null, place)), entries };
}

function requireValues(environment: Mapping, findings: Findings): void {
  for (const [name, value] of entriesOf(environment)) {
    if (textOf(value) === undefined)
      findings.error(
        value.place,
        `the variable ${name} is not set`,
        `add ${name}=VALUE to the variables, or remove it here`,
      );
  }
}

/** Moves the content of variable and label files to `environment` and `labels`, also for sidecars. */
function withNamedFiles(service: Mapping, project: Project): Mapping {
  const entries = new Map(service.entries);
  const environmentFiles = itemsOf(valueAt(service, 'env_file')).map((file) => {
    const required = valueAt(file, 'required');
    const path = textOf(valueAt(file, 'path')) ?? '';
    const isRaw = textOf(valueAt(file, 'format')) === 'raw';
    return { path, place: file.place, isOptional: required !== undefined && !isTrue(required), isRaw };
  });
  const labelFiles = itemsOf(valueAt(service, 'label_file')).map((file) => {
    return { path: textOf(file) ?? '', place: file.place, isOptional: false, isRaw: false };
  });
  const environment = valueAt(service, 'environment');
  if (environment !== undefined || environmentFiles.length > 0) {
    const found = variablesOf(environmentFiles, project);
    const value = withVariables(environment, found, project.lookUp, service.place);
    if (project.isPasted) requireValues(value, project.findings);
    entries.set('environment', { keyPlace: value.place, value });
  }
  if (labelFiles.length > 0) {
    const value = withVariables(
      valueAt(service, 'labels'),
      variablesOf(labelFiles, project),
      () => '',
      service.place,
    );
    entries.set('labels', { keyPlace: value.place, value });
  }
  const sidecars = entries.get('x-sidecars');
  if (sidecars?.value.kind === 'mapping') {
    const complete = [...sidecars.value.entries].map(([name, entry]): [string, Entry] => [
      name,
      entry.value.kind === 'mapping' ? { ...entry, value: withNamedFiles(entry.value, project) } : entry,
    ]);
    entries.set('x-sidecars', { ...sidecars, value: { ...sidecars.value, entries: new Map(complete) } });
  }
  entries.delete('env_file');
  entries.delete('label_file');
  return { ...service, entries };
}
