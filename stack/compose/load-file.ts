import { quote } from '../../lib/text/requirements.ts';
import { MAX_CHAIN, MAX_EXTENDED_VALUES, MAX_SERVICES } from '../bounds.ts';
import type { Findings } from '../text/findings.ts';
import type { Position } from '../text/position.ts';
import {
  type Entry,
  entriesOf,
  type Mapping,
  scalar,
  textListOf,
  textOf,
  toData,
  type Value,
  valueAt,
} from '../text/tree.ts';
import { readEnvironmentText } from '../variables/environment-text.ts';
import type { LookUp } from '../variables/substitute.ts';
import { type OpenFile, openFile, type Project, readContextOf } from './open-file.ts';
import { folderOf, resolveFrom, shownPath } from './paths.ts';
import { boolean, duration, filePath, keyValues, text } from './scalars.ts';
import {
  anything,
  emptyMapping,
  fields,
  listOf,
  mergeMappings,
  type ReadContext,
  record,
  reportWrongType,
  type Schema,
  schema,
  untagged,
} from './schema.ts';
import { NAMES, service } from './service-schema.ts';

const externalFields = fields({ name: text });

/** `external: true`, or `external: {name: x}` in older files. */
const external: Schema = schema((value, path, context) =>
  value.kind === 'mapping' ? externalFields.read(value, path, context) : boolean.read(value, path, context),
);

const address = fields({ subnet: text, ip_range: text, gateway: text, aux_addresses: keyValues() });

const network = fields(
  {
    name: text,
    driver: text,
    driver_opts: keyValues(),
    external,
    internal: boolean,
    attachable: boolean,
    enable_ipv4: boolean,
    enable_ipv6: boolean,
    labels: keyValues(),
    ipam: fields({
      driver: text,
      config: listOf(address.read, { keyOf: (item) => textOf(valueAt(item, 'subnet')) ?? '' }),
      options: keyValues(),
    }),
  },
  { nullable: true },
);

const volume = fields(
  {
    name: text,
    driver: text,
    driver_opts: keyValues(),
    external,
    labels: keyValues(),
    'x-backup': anything,
    'x-replicas': anything,
  },
  { nullable: true },
);

const file = {
  name: text,
  file: filePath,
  environment: text,
  content: text,
  external,
  labels: keyValues(),
  driver: text,
  driver_opts: keyValues(),
  template_driver: text,
};
const secret = fields(file);
const { driver: _driver, driver_opts: _options, ...fileOfConfig } = file;
const config = fields(fileOfConfig);

/** Converts `external: {name: x}` to `external: true` and `name: x`, and sets the name of external objects. */
function withExternalName(name: string, value: Value, path: string, context: ReadContext): Value {
  const isExternal = valueAt(value, 'external');
  if (value.kind !== 'mapping' || isExternal === undefined) return value;
  const { place } = isExternal;
  const entries = new Map<string, Entry>(value.entries);
  if (isExternal.kind === 'scalar') {
    if (isExternal.value !== true) entries.delete('external');
    else if (!entries.has('name')) entries.set('name', { keyPlace: place, value: scalar(name, place) });
    return { ...value, entries };
  }
  const olderName = valueAt(isExternal, 'name') ?? scalar(name, place);
  const newerName = valueAt(value, 'name');
  if (newerName !== undefined && textOf(newerName) !== textOf(olderName)) {
    context.findings.error(
      newerName.place,
      `${path} has two names, ${quote(textOf(newerName) ?? '')} and ${quote(textOf(olderName) ?? '')}`,
      'keep name, and use external: true',
    );
  }
  entries.set('name', { keyPlace: olderName.place, value: olderName });
  entries.set('external', { keyPlace: place, value: scalar(true, place) });
  return { ...value, entries };
}

function resources(of: Schema): Schema {
  const all = record(of, { names: NAMES });
  return schema((value, path, context) => {
    const read = all.read(value, path, context);
    if (read?.kind !== 'mapping') return read;
    const entries = new Map<string, Entry>();
    for (const [name, entry] of read.entries) {
      entries.set(name, { ...entry, value: withExternalName(name, entry.value, `${path}.${name}`, context) });
    }
    return { ...read, entries };
  }, all.merge);
}

const RESOURCES = {
  networks: resources(network),
  volumes: resources(volume),
  secrets: resources(secret),
  configs: resources(config),
};

const booleanOrDuration: Schema = schema((value, path, context) =>
  (/^\d/.test(textOf(value) ?? '') ? duration : boolean).read(value, path, context),
);

/** The fields of a file except for services, which are read after `extends` is resolved. */
const fileFields: Schema = fields({
  ...RESOURCES,
  version: text,
  name: text,
  services: anything,
  include: anything,
  models: anything,
  'x-rollback-on-failure': booleanOrDuration,
});

/** For the reference of keys. */
export const TOP_LEVEL_SCHEMAS = { file: fileFields, network, volume, secret };

function mergeFiles(base: Mapping, over: Mapping, services: Schema): Mapping {
  const merged = mergeMappings(base, over, (key) => {
    if (key === 'services') return services.merge;
    return Object.hasOwn(RESOURCES, key)
      ? RESOURCES[key as keyof typeof RESOURCES].merge
      : (_before, after) => after;
  });
  return merged.kind === 'mapping' ? merged : base;
}

const services = record(service, { names: NAMES });

const include = fields(
  {
    path: listOf(text.read, { single: true }),
    env_file: listOf(filePath.read, { single: true }),
    project_directory: filePath,
  },
  { required: ['path'] },
);

/** Reads environment files. Each file can use the variables of the earlier files. */
export function readVariableFiles(
  paths: readonly string[],
  place: Position,
  { sources, lookUp, findings, root }: Pick<Project, 'sources' | 'lookUp' | 'findings' | 'root'>,
  isOptional: boolean,
): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const path of paths) {
    const content = sources.text(path, place, { isOptional });
    if (content === undefined) continue;
    const known: LookUp = (name) => lookUp(name) ?? found.get(name);
    for (const { name, value } of readEnvironmentText(shownPath(root, path), content, known, findings)) {
      if (value !== undefined) found.set(name, value);
    }
  }
  return found;
}

/** Returns a lookup that tries the existing variables first, then the variables in the files. */
export function withVariableFiles(
  paths: readonly string[],
  place: Position,
  project: Project,
  isOptional: boolean,
): LookUp {
  const found = readVariableFiles(paths, place, project, isOptional);
  return (name) => project.lookUp(name) ?? found.get(name);
}

function loadIncluded(item: Value, path: string, project: Project, depth: number): Mapping | undefined {
  const context = readContextOf(project);
  const isText = item.kind === 'scalar' && typeof item.value === 'string';
  const read = isText ? undefined : include.read(item, path, context);
  const names = isText ? [textOf(item) ?? ''] : textListOf(valueAt(read, 'path'));
  const paths = names.map((name) => resolveFrom(project.folder, project.home, name));
  const [first] = paths;
  // Without the file, its .env would only cause a second error.
  if (first === undefined || project.sources.bytes(first, item.place) === undefined) return undefined;
  const folder = textOf(valueAt(read, 'project_directory')) ?? folderOf(first);
  const envFile = valueAt(read, 'env_file');
  const variables = envFile === undefined ? [`${folder}/.env`] : textListOf(envFile);
  const lookUp = withVariableFiles(variables, item.place, project, envFile === undefined);
  return loadFiles(paths, item.place, { ...project, folder, lookUp }, depth + 1);
}

function isSameValue(left: Value, right: Value): boolean {
  return JSON.stringify(toData(left)) === JSON.stringify(toData(right));
}

/** Adds the objects of an included file. Two different definitions with the same name are an error. */
function addIncluded(file: Mapping, added: Mapping, findings: Findings): Mapping {
  const entries = new Map<string, Entry>(file.entries);
  for (const section of ['services', 'networks', 'volumes', 'secrets', 'configs']) {
    const included = added.entries.get(section);
    if (included === undefined) continue;
    const existing = entries.get(section)?.value;
    const merged = new Map(existing?.kind === 'mapping' ? existing.entries : []);
    for (const [name, entry] of included.value.kind === 'mapping' ? included.value.entries : []) {
      const other = merged.get(name);
      if (other === undefined || isSameValue(other.value, entry.value)) {
        merged.set(name, entry);
        continue;
      }
      const { file, line } = entry.keyPlace;
      findings.error(
        other.keyPlace,
        `${section}.${name} conflicts with an included file`,
        `also defined at ${file}, line ${line}`,
      );
    }
    const value = { ...emptyMapping(included.value), entries: merged };
    entries.set(section, { keyPlace: included.keyPlace, value });
  }
  return { ...file, entries };
}

function loadFile(
  path: string,
  shown: string,
  place: Position,
  project: Project,
  depth: number,
): Mapping | undefined {
  let merged: Mapping | undefined;
  for (const document of openFile(path, shown, place, project)) {
    const read = loadDocument(document, depth);
    if (read !== undefined) merged = merged === undefined ? read : mergeFiles(merged, read, services);
  }
  return merged;
}

function loadDocument(file: OpenFile, depth: number): Mapping | undefined {
  const { project } = file;
  const context = readContextOf(project);
  const read = fileFields.read(file.content, '', context);
  if (read?.kind !== 'mapping') return undefined;
  const entries = new Map(read.entries);
  const section = entries.get('services');
  if (section?.value.kind === 'mapping' && section.value.entries.size > MAX_SERVICES) {
    project.findings.error(section.keyPlace, `more than ${MAX_SERVICES} services`);
    entries.set('services', { ...section, value: emptyMapping(section.value) });
  } else if (section !== undefined) {
    const reader = new ServiceReader();
    const serviceSchema: Schema = {
      ...service,
      read: (_value, where) => reader.read(file, where.slice('services.'.length)),
    };
    const value = record(serviceSchema, { names: NAMES }).read(section.value, 'services', context);
    if (value === undefined) entries.delete('services');
    else entries.set('services', { ...section, value });
  }
  entries.delete('include');
  let merged: Mapping = { ...read, entries };
  const included = valueAt(read, 'include');
  if (included !== undefined && included.kind !== 'list')
    reportWrongType(included, 'include', 'a list', context);
  for (const [index, item] of included?.kind === 'list' ? included.items.entries() : []) {
    const added = loadIncluded(item, `include.${index}`, project, depth);
    if (added !== undefined) merged = addIncluded(merged, added, project.findings);
  }
  return merged;
}

/** Reads files and merges each into the earlier ones; undefined when none could be read. */
export function loadFiles(
  paths: readonly string[],
  place: Position,
  project: Project,
  depth = 0,
  shownNames: readonly string[] = [],
): Mapping | undefined {
  if (depth > MAX_CHAIN) {
    project.findings.error(place, `includes are nested more than ${MAX_CHAIN} deep`);
    return undefined;
  }
  let merged: Mapping | undefined;
  for (const [index, path] of paths.entries()) {
    const shown = shownNames[index] ?? shownPath(project.root, path);
    const read = loadFile(path, shown, place, project, depth);
    if (read !== undefined) merged = merged === undefined ? read : mergeFiles(merged, read, services);
  }
  return merged;
}

/** Removes the `!reset` and `!override` tags, and drops the values tagged `!reset`. */
export function withoutTags(value: Value): Value {
  if (value.kind === 'scalar') return untagged(value);
  if (value.kind === 'list') return untagged({ ...value, items: value.items.map(withoutTags) });
  const entries = new Map<string, Entry>();
  for (const [key, entry] of value.entries) {
    if (entry.value.tag !== 'reset') entries.set(key, { ...entry, value: withoutTags(entry.value) });
  }
  return untagged({ ...value, entries });
}

const extendsFields = fields({ service: text, file: text }, { required: ['service'] });

/** Reads each service once, including those that it extends. */
class ServiceReader {
  readonly #files = new Map<string, readonly OpenFile[]>();
  readonly #done = new Map<string, Value | undefined>();

  /** The number of values inherited through `extends` so far. */
  #total = 0;
  readonly #sizes = new Map<Value, number>();

  #sizeOf(value: Value): number {
    const known = this.#sizes.get(value);
    if (known !== undefined) return known;
    const parts = value.kind === 'list' ? value.items : entriesOf(value).map(([, child]) => child);
    const size = parts.reduce((sum, part) => sum + this.#sizeOf(part), 1);
    this.#sizes.set(value, size);
    return size;
  }

  read(file: OpenFile, name: string, trail: readonly string[] = []): Value | undefined {
    const key = `${file.path}\0${name}`;
    if (this.#done.has(key)) return this.#done.get(key);
    const found = valueAt(file.content, 'services', name);
    if (found === undefined) return undefined;
    const read = this.#readWithBase(file, name, found, [...trail, key]);
    this.#done.set(key, read);
    return read;
  }

  #readWithBase(file: OpenFile, name: string, found: Value, trail: readonly string[]): Value | undefined {
    const path = `services.${name}`;
    const context = readContextOf(file.project);
    if (found.kind !== 'mapping') return reportWrongType(found, path, 'a mapping', context);
    const extending = valueAt(found, 'extends');
    if (extending === undefined) return service.read(found, path, context);
    const entries = new Map(found.entries);
    entries.delete('extends');
    const child = service.read({ ...found, entries }, path, context);
    const base = extending.tag === 'reset' ? undefined : this.#readBase(file, extending, path, trail);
    if (base === undefined || child === undefined) return child;
    this.#total += this.#sizeOf(base);
    if (this.#total <= MAX_EXTENDED_VALUES) return service.merge(base, child);
    const message = `services inherit more than ${MAX_EXTENDED_VALUES} values with extends`;
    file.project.findings.error(extending.place, message);
    return undefined;
  }

  /** Reads the service that `extends` names: `extends: NAME`, or a mapping with `service` and `file`. */
  #readBase(file: OpenFile, extending: Value, path: string, trail: readonly string[]): Value | undefined {
    const { findings } = file.project;
    const { place } = extending;
    const isMapping = extending.kind === 'mapping';
    const read = isMapping
      ? extendsFields.read(extending, `${path}.extends`, readContextOf(file.project))
      : extending;
    const name = textOf(isMapping ? valueAt(read, 'service') : extending);
    if (name === undefined) return undefined;
    const fileName = textOf(valueAt(read, 'file'));
    const target = fileName === undefined ? file : this.#open(file, fileName, name, place);
    if (target === undefined) return undefined;
    if (trail.length > MAX_CHAIN) {
      findings.error(place, `extends is nested more than ${MAX_CHAIN} deep`);
      return undefined;
    }
    if (trail.includes(`${target.path}\0${name}`)) {
      const names = trail.map((step) => step.split('\0')[1]);
      findings.error(place, `${path} extends itself: ${[...names, name].join(' → ').slice(0, 300)}`);
      return undefined;
    }
    if (valueAt(target.content, 'services', name) === undefined) {
      const known = entriesOf(valueAt(target.content, 'services')).map(([known]) => known);
      const help = known.length === 0 ? '' : `available services: ${known.slice(0, 10).join(', ')}`;
      findings.error(place, `${path} extends the undefined service ${quote(name)}`, help);
      return undefined;
    }
    return this.read(target, name, trail);
  }

  /** Opens a file and returns the YAML document that defines the service, or else its first document. */
  #open(from: OpenFile, fileName: string, name: string, place: Position): OpenFile | undefined {
    const { project } = from;
    const path = resolveFrom(project.folder, project.home, fileName);
    if (!this.#files.has(path)) {
      const inner = { ...project, folder: folderOf(path) };
      this.#files.set(path, openFile(path, shownPath(project.root, path), place, inner));
    }
    const documents = this.#files.get(path) ?? [];
    return documents.find(({ content }) => valueAt(content, 'services', name) !== undefined) ?? documents[0];
  }
}
