import { entriesOf, list, mapping, scalar, textOf, type Value } from '../text/tree.ts';
import { boolean, duration, integer, readTextItem, sameText, text, textOrNumber, texts } from './scalars.ts';
import { fields, listOf, type ReadContext, reportWrongType, type Schema, schema } from './schema.ts';

const domainFields = fields(
  { host: text, path: text, port: integer(1), strip_path: boolean },
  { required: ['host'] },
);

/** A list of domains: each is `HOST/PATH:PORT`, or a mapping, which is converted to the syntax of `--domain`. */
const domains: Schema = listOf(
  (item, path, context) => {
    if (item.kind !== 'mapping') return readTextItem(item, path, context);
    const read = domainFields.read(item, path, context);
    if (read === undefined) return undefined;
    const parts = entriesOf(read).map(([key, value]) => `${key.replace('_', '-')}=${textOf(value) ?? ''}`);
    return scalar(parts.join(), item.place);
  },
  { single: true, keyOf: sameText },
);

/** A list of strings such as `NAME:PASSWORD`, or a mapping such as `NAME: PASSWORD`. */
function pairs(separator: string): Schema {
  const single = texts({ single: true, keyOf: (item) => sameText(item).split(':', 1)[0] ?? '' });
  const ofMapping = (value: Value, path: string, context: ReadContext): readonly Value[] =>
    entriesOf(value).flatMap(([key, item]) => {
      const read = textOrNumber.read(item, `${path}.${key}`, context);
      return read === undefined ? [] : [scalar(`${key}${separator}${textOf(read) ?? ''}`, item.place)];
    });
  return schema((value, path, context) => {
    const items = value.kind === 'list' ? value.items : [value];
    // `- Name: value` in YAML is a mapping in a list.
    const read = items.flatMap((item) => (item.kind === 'mapping' ? ofMapping(item, path, context) : [item]));
    return single.read(list(read, value.place), path, context);
  }, single.merge);
}

const sticky: Schema = schema((value, path, context) => {
  const isBoolean = value.kind === 'scalar' && typeof value.value === 'boolean';
  if (isBoolean || (value.kind === 'scalar' && typeof value.value === 'string')) return value;
  return reportWrongType(value, path, 'a boolean or the name of a cookie', context);
});

const names = texts({ single: true, keyOf: sameText });

const settings = fields({
  domains,
  redirect: names,
  http: boolean,
  auth: pairs(':'),
  allow: names,
  rate: textOrNumber,
  sticky,
  timeout: duration,
  headers: pairs(': '),
  maintenance: boolean,
});

/** `x-ingress`: a mapping of settings, or only the domains. */
export const ingress: Schema = schema((value, path, context) => {
  if (value.kind === 'mapping') return settings.read(value, path, context);
  const read = domains.read(value, path, context);
  return read === undefined ? undefined : mapping([['domains', read]], value.place);
}, settings.merge);
