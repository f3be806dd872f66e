import { entriesOf, list, mapping, scalar, textOf, type Value } from '../text/tree.ts';
import { boolean, duration, integer, readTextItem, sameText, text, textOrNumber, texts } from './scalars.ts';
import { fields, listOf, type Reading, refuseKind, type Shape, shape } from './shape.ts';

const domainFields = fields(
  { host: text, path: text, port: integer(1), strip_path: boolean },
  { required: ['host'] },
);

/** Domains: `HOST/PATH:PORT`, or fields, which are joined as for the flag. */
const domains: Shape = listOf(
  (item, path, reading) => {
    if (item.kind !== 'mapping') return readTextItem(item, path, reading);
    const read = domainFields.read(item, path, reading);
    if (read === undefined) return undefined;
    const parts = entriesOf(read).map(([key, value]) => `${key.replace('_', '-')}=${textOf(value) ?? ''}`);
    return scalar(parts.join(), item.place);
  },
  { single: true, keyOf: sameText },
);

/** Texts such as `NAME:PASSWORD`, also as a mapping from the first part to the second. */
function pairs(separator: string): Shape {
  const single = texts({ single: true, keyOf: (item) => sameText(item).split(':', 1)[0] ?? '' });
  const ofMapping = (value: Value, path: string, reading: Reading): readonly Value[] =>
    entriesOf(value).flatMap(([key, item]) => {
      const read = textOrNumber.read(item, `${path}.${key}`, reading);
      return read === undefined ? [] : [scalar(`${key}${separator}${textOf(read) ?? ''}`, item.place)];
    });
  return shape((value, path, reading) => {
    const items = value.kind === 'list' ? value.items : [value];
    // `- Name: value` in YAML is a mapping in a list.
    const read = items.flatMap((item) => (item.kind === 'mapping' ? ofMapping(item, path, reading) : [item]));
    return single.read(list(read, value.place), path, reading);
  }, single.merge);
}

const sticky: Shape = shape((value, path, reading) => {
  const isTruth = value.kind === 'scalar' && typeof value.value === 'boolean';
  if (isTruth || (value.kind === 'scalar' && typeof value.value === 'string')) return value;
  return refuseKind(value, path, 'a boolean or the name of a cookie', reading);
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

/** The web requests that a service gets: settings, or only its domains. */
export const ingress: Shape = shape((value, path, reading) => {
  if (value.kind === 'mapping') return settings.read(value, path, reading);
  const read = domains.read(value, path, reading);
  return read === undefined ? undefined : mapping([['domains', read]], value.place);
}, settings.merge);
