import {
  FormattedValue,
  isList,
  isTable,
  jsonText,
  NIL_LIST,
  NIL_POINTER,
  NIL_TABLE,
  type Table,
  TemplateObject,
} from '../../../lib/go-template/values.ts';
import { DOCKER_OBJECTS, type DockerObject } from './docker-objects.ts';
import { type DockerType, type Fields, goDuration, goTime } from './docker-type.ts';

const ZERO_TIME = '0001-01-01T00:00:00Z';
/** A missing field of Skep's own objects, which prints as nothing, like its subfields. */
const ABSENT = new FormattedValue(undefined, '');

/** Finds a key, ignoring case. */
function keyLike(table: Table, name: string): string | undefined {
  if (Object.hasOwn(table, name)) return name;
  return Object.keys(table).find((key) => key.toLowerCase() === name.toLowerCase());
}

/** Returns a value of Skep's `inspect` by name, ignoring case; undefined without one. */
function ownValue(own: unknown, name: string): unknown {
  const key = isTable(own) ? keyLike(own, name) : undefined;
  return key === undefined || !isTable(own) ? undefined : own[key];
}

/** An object with Skep's own field names, ignoring case; it prints as JSON. */
class SkepObject extends TemplateObject {
  readonly #fields: Table;

  constructor(fields: Table) {
    super();
    this.#fields = fields;
  }

  field(name: string): unknown {
    const value = ownValue(this.#fields, name);
    return value === undefined || value === null ? ABSENT : ownView(value);
  }

  names(): readonly string[] {
    return Object.keys(this.#fields);
  }

  entries(): readonly (readonly [string, unknown])[] {
    const defined = Object.entries(this.#fields).filter(([, value]) => value !== undefined);
    return defined.map(([name, value]) => [name, ownView(value)]);
  }

  override text(): string {
    return jsonText(this);
  }
}

/** Wraps a value of Skep's `inspect`. */
function ownView(value: unknown): unknown {
  if (isTable(value)) return new SkepObject(value);
  if (!isList(value)) return value;
  const items = value.map(ownView);
  return new FormattedValue(items, jsonText(items));
}

/** Returns the zero value of Docker's client for a missing field. */
function zeroOf(type: DockerType): unknown {
  if (typeof type === 'object') {
    if ('list' in type) return NIL_LIST;
    if ('map' in type) return NIL_TABLE;
    return 'pointer' in type ? NIL_POINTER : new Inspected({}, type.fields, undefined);
  }
  if (type === 'time') return new FormattedValue(ZERO_TIME, goTime(ZERO_TIME));
  return { text: '', bytes: '', number: 0, boolean: false, duration: new FormattedValue(0, '0s') }[type];
}

function bytesOf(value: unknown): unknown {
  if (typeof value !== 'string') return value;
  return new FormattedValue(value, value, new TextDecoder().decode(Buffer.from(value, 'base64')));
}

/** Returns a value of Docker's JSON as its client sees it. `own` is the equivalent in Skep's `inspect`. */
function viewOf(value: unknown, type: DockerType | undefined, own?: unknown): unknown {
  if (type === undefined) return value;
  if (value === undefined || value === null) return zeroOf(type);
  if (type === 'time' && typeof value === 'string') return new FormattedValue(value, goTime(value));
  if (type === 'duration') return new FormattedValue(value, goDuration(Number(value)));
  if (type === 'bytes') return bytesOf(value);
  if (typeof type !== 'object') return value;
  if ('pointer' in type) return viewOf(value, type.pointer, own);
  if ('list' in type) return isList(value) ? value.map((item) => viewOf(item, type.list)) : value;
  if (!isTable(value)) return value;
  if ('fields' in type) return new Inspected(value, type.fields, own);
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, viewOf(item, type.map)]));
}

/**
 * An object for `inspect --format`: Docker's JSON with the names, defaults and formats of Docker's client. Unknown
 * fields are looked up in Skep's `inspect`, ignoring case.
 */
export class Inspected extends TemplateObject {
  readonly #docker: Table;
  readonly #fields: Fields;
  readonly #own: unknown;

  constructor(docker: Table, fields: Fields = {}, own?: unknown) {
    super();
    this.#docker = docker;
    this.#fields = fields;
    this.#own = own;
  }

  field(name: string): unknown {
    const [docker, fields, own] = [this.#docker, this.#fields, this.#own];
    const type = Object.hasOwn(fields, name) ? fields[name] : undefined;
    if (Object.hasOwn(docker, name) || type !== undefined) {
      return viewOf(Object.hasOwn(docker, name) ? docker[name] : undefined, type, ownValue(own, name));
    }
    if (isTable(own) && Object.hasOwn(own, name)) return ownView(own[name]) ?? ABSENT;
    // Go's names differ from the JSON only in case: `ID` is `Id` there.
    const key = keyLike({ ...fields, ...docker }, name);
    return key === undefined ? ownView(ownValue(own, name)) : this.field(key);
  }

  names(): readonly string[] {
    return Object.keys({ ...this.#fields, ...this.#docker });
  }

  entries(): readonly (readonly [string, unknown])[] {
    const typed = Object.entries(this.#docker).filter(([, value]) => value !== undefined);
    return typed.map(([name, value]) => {
      const type = Object.hasOwn(this.#fields, name) ? this.#fields[name] : undefined;
      return [name, value === null ? null : viewOf(value, type)];
    });
  }
}

/** A complete object: `{{json .}}` has the fields of Docker's JSON and of Skep's. */
class CompleteObject extends Inspected {
  readonly #whole: Table;

  constructor(docker: Table, fields: Fields, own: Table) {
    super(docker, fields, own);
    this.#whole = own;
  }

  override names(): readonly string[] {
    return [...new Set([...super.names(), ...Object.keys(this.#whole)])];
  }

  override entries(): readonly (readonly [string, unknown])[] {
    const known = super.entries();
    const names = new Set(known.map(([name]) => name));
    return [...known, ...new SkepObject(this.#whole).entries().filter(([name]) => !names.has(name))];
  }
}

/** Returns an object for `--format` from Skep's (`own`) and Docker's JSON. */
export function inspected(kind: DockerObject, own: object, docker: object = own): TemplateObject {
  return new CompleteObject({ ...docker }, DOCKER_OBJECTS[kind], { ...own });
}

/** Returns an object that only Skep has for `--format`: names ignore case, and missing subfields print nothing. */
export function ownObject(own: object): TemplateObject {
  return new CompleteObject({}, {}, { ...own });
}
