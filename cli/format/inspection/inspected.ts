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
import { type DockerType, type Fields, goDuration, goTime } from './docker-type.ts';

const ZERO_TIME = '0001-01-01T00:00:00Z';
/** The value of a missing field in a Skep object. It prints as an empty string, and so do its subfields. */
const ABSENT = new FormattedValue(undefined, '');

/** Finds a key, ignoring case. */
function keyLike(table: Table, name: string): string | undefined {
  if (Object.hasOwn(table, name)) return name;
  return Object.keys(table).find((key) => key.toLowerCase() === name.toLowerCase());
}

/** Returns a field of a Skep object, ignoring case; undefined when the field does not exist. */
function skepField(skep: unknown, name: string): unknown {
  const key = isTable(skep) ? keyLike(skep, name) : undefined;
  return key === undefined || !isTable(skep) ? undefined : skep[key];
}

/** An object with Skep's own field names, ignoring case; it prints as JSON. */
class SkepObject extends TemplateObject {
  readonly #fields: Table;

  constructor(fields: Table) {
    super();
    this.#fields = fields;
  }

  field(name: string): unknown {
    const value = skepField(this.#fields, name);
    return value === undefined || value === null ? ABSENT : skepView(value);
  }

  names(): readonly string[] {
    return Object.keys(this.#fields);
  }

  entries(): readonly (readonly [string, unknown])[] {
    const defined = Object.entries(this.#fields).filter(([, value]) => value !== undefined);
    return defined.map(([name, value]) => [name, skepView(value)]);
  }

  override text(): string {
    return jsonText(this);
  }
}

/** Wraps a value of a Skep object for use in templates. */
function skepView(value: unknown): unknown {
  if (isTable(value)) return new SkepObject(value);
  if (!isList(value)) return value;
  const items = value.map(skepView);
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

/** Converts a value of Docker's JSON to its Go type. `skep` is the corresponding value in the Skep object. */
function viewOf(value: unknown, type: DockerType | undefined, skep?: unknown): unknown {
  if (type === undefined) return value;
  if (value === undefined || value === null) return zeroOf(type);
  if (type === 'time' && typeof value === 'string') return new FormattedValue(value, goTime(value));
  if (type === 'duration') return new FormattedValue(value, goDuration(Number(value)));
  if (type === 'bytes') return bytesOf(value);
  if (typeof type !== 'object') return value;
  if ('pointer' in type) return viewOf(value, type.pointer, skep);
  if ('list' in type) return isList(value) ? value.map((item) => viewOf(item, type.list)) : value;
  if (!isTable(value)) return value;
  if ('fields' in type) return new Inspected(value, type.fields, skep);
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, viewOf(item, type.map)]));
}

/**
 * An object for `inspect --format`: Docker's JSON with the names, defaults and formats of Docker's client. Fields that
 * Docker does not have are looked up in the Skep object, ignoring case.
 */
export class Inspected extends TemplateObject {
  readonly #docker: Table;
  readonly #fields: Fields;
  readonly #skep: unknown;

  constructor(docker: Table, fields: Fields = {}, skep?: unknown) {
    super();
    this.#docker = docker;
    this.#fields = fields;
    this.#skep = skep;
  }

  field(name: string): unknown {
    const [docker, fields, skep] = [this.#docker, this.#fields, this.#skep];
    const type = Object.hasOwn(fields, name) ? fields[name] : undefined;
    if (Object.hasOwn(docker, name) || type !== undefined) {
      return viewOf(Object.hasOwn(docker, name) ? docker[name] : undefined, type, skepField(skep, name));
    }
    if (isTable(skep) && Object.hasOwn(skep, name)) return skepView(skep[name]) ?? ABSENT;
    // Go's field names may differ in case from the JSON keys: `ID` in Go is `Id` in JSON.
    const key = keyLike({ ...fields, ...docker }, name);
    return key === undefined ? skepView(skepField(skep, name)) : this.field(key);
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

/** A top-level object, for which `{{json .}}` prints both Docker's fields and Skep's fields. */
export class CompleteObject extends Inspected {
  readonly #skep: Table;

  constructor(docker: Table, fields: Fields, skep: Table) {
    super(docker, fields, skep);
    this.#skep = skep;
  }

  override names(): readonly string[] {
    return [...new Set([...super.names(), ...Object.keys(this.#skep)])];
  }

  override entries(): readonly (readonly [string, unknown])[] {
    const known = super.entries();
    const names = new Set(known.map(([name]) => name));
    return [...known, ...new SkepObject(this.#skep).entries().filter(([name]) => !names.has(name))];
  }
}

/** Wraps an object without a Docker equivalent for `--format`. Names ignore case, and missing fields print nothing. */
export function skepOnlyObject(skep: object): TemplateObject {
  return new CompleteObject({}, {}, { ...skep });
}
