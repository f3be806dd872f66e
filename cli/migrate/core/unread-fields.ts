import { type Fields, fieldsOf } from '../../../docker-api/json/fields.ts';
import { fieldPath } from '../../../docker-api/swarm/field-values.ts';
import { isRecord } from '../../../lib/text/json-fields.ts';

function recording(fields: Fields, paths: Set<string>): Fields {
  const recorded =
    <Value>(read: (name: string) => Value) =>
    (name: string) => {
      paths.add(fieldPath(fields, name).toLowerCase());
      return read(name);
    };
  return {
    ...fields,
    raw: recorded(fields.raw),
    text: recorded(fields.text),
    flag: recorded(fields.flag),
    number: recorded(fields.number),
    durationMs: recorded(fields.durationMs),
    texts: recorded(fields.texts),
    textMap: recorded(fields.textMap),
    fields: (name) => recording(fields.fields(name), paths),
    list: (name) => fields.list(name).map((item) => recording(item, paths)),
  };
}

function unreadPaths(value: unknown, path: string, read: ReadonlySet<string>): readonly string[] {
  if (!value || read.has(path.toLowerCase())) return [];
  if (Array.isArray(value))
    return value.flatMap((item, index) =>
      unreadPaths(item, isRecord(item) ? `${path}[${index}]` : path, read),
    );
  if (!isRecord(value)) return [path];
  return Object.entries(value).flatMap(([name, field]) =>
    unreadPaths(field, path === '' ? name : `${path}.${name}`, read),
  );
}

/** Runs a parser, and also returns the paths of the fields that have a value which it did not read. */
export function parseAll<Parsed>(json: unknown, parse: (body: Fields) => Parsed) {
  const read = new Set<string>();
  const parsed = parse(recording(fieldsOf(json), read));
  return { parsed, unread: [...new Set(unreadPaths(json, '', read))] };
}
