import { SkepError } from '../../lib/errors.ts';
import type { YamlType } from '../../lib/settings/kinds.ts';
import { routeField } from '../../lib/settings/route-text.ts';
import { settingsBelow } from '../../lib/settings/table.ts';
import { readCommand } from '../../lib/specification/field.ts';
import { entriesOf, itemsOf, list, mapping, scalar, textOf, type Value } from '../text/tree.ts';
import {
  boolean,
  duration,
  integer,
  readTextItem,
  sameText,
  text,
  textOrNumber,
  texts,
  word,
} from './scalars.ts';
import { fields, listOf, type ReadContext, reportWrongType, type Schema, schema } from './schema.ts';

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

/**
 * A command as a list; a string is split into words as in a shell. An empty list is kept, whereas null selects the
 * command of the image.
 */
export const command: Schema = schema((value, path, context) => {
  if (value.kind === 'list') return texts().read(value, path, context);
  if (value.kind !== 'scalar' || (value.value !== null && typeof value.value !== 'string')) {
    return reportWrongType(value, path, 'a string or a list of strings', context);
  }
  if (value.value === null) return undefined;
  try {
    const refuse = (why: string) => new SkepError('INVALID_ARGUMENT', why);
    const words = readCommand(value.value, refuse).map((word) => scalar(word, value.place));
    return list(words, value.place);
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    context.findings.error(value.place, `${path}: ${thrown.message}`);
    return undefined;
  }
});

const percentageList = listOf(textOrNumber.read, { single: true, keyOf: sameText });

const percentages: Schema = schema((value, path, context) => {
  const read = percentageList.read(value, path, context);
  return read === undefined ? undefined : scalar(itemsOf(read).map(sameText).join(), value.place);
});

const names = texts({ single: true, keyOf: sameText });

/** Keeps an empty text, which may come from an unset variable, so that it is refused and not taken for no login. */
const login = schema(readTextItem);

const domainFields = fields(
  {
    ...{ host: text, path: text, port: integer(1), strip_path: boolean, rewrite: text, priority: integer(1) },
    ...{ auth: pairs(':'), allow: names, login, login_headers: names, middlewares: names },
    ...{ headers: pairs(': '), request_headers: pairs(': '), rate: textOrNumber, timeout: duration },
    ...{ http: boolean, sticky, compress: boolean, protocol: word },
  },
  { required: ['host'] },
);

/** A list of domains: each is `HOST/PATH:PORT`, or a mapping, which is converted to the syntax of `--domain`. */
const domains: Schema = listOf(
  (item, path, context) => {
    if (item.kind !== 'mapping') return readTextItem(item, path, context);
    const read = domainFields.read(item, path, context);
    if (read === undefined) return undefined;
    const parts = entriesOf(read).flatMap(([key, value]) => {
      const field = key.replace('_', '-').replace(/(?<=header|middleware)s$/, '');
      const items = value.kind === 'list' ? itemsOf(value) : [value];
      return items.map((one) => routeField(field, textOf(one) ?? ''));
    });
    return scalar(parts.join(), item.place);
  },
  { single: true, keyOf: sameText },
);

const SCHEMAS: Readonly<Record<YamlType, Schema>> = {
  string: text,
  word,
  boolean,
  duration,
  count: integer(),
  'positive count': integer(1),
  'string or number': textOrNumber,
  'boolean or string': sticky,
  strings: names,
  percentages,
  command,
  domains,
  users: pairs(':'),
  headers: pairs(': '),
};

/** Returns the schema of one of Skep's extensions, with the keys that the table of settings has below it. */
function extension(key: string, required: readonly string[] = []): Schema {
  const keys = settingsBelow(key).map(
    ([name, { yaml = 'string' }]) => [name, name === 'login' ? login : SCHEMAS[yaml]] as const,
  );
  return fields(Object.fromEntries(keys), { required });
}

/** Returns a schema that also accepts the value of the key `name` instead of the mapping. */
function orOnly(name: string, settings: Schema): Schema {
  const read: Schema['read'] = (value, path, context) => {
    if (value.kind === 'mapping') return settings.read(value, path, context);
    const only = settings.keys?.[name]?.read(value, path, context);
    return only === undefined ? undefined : mapping([[name, only]], value.place);
  };
  return { ...settings, read };
}

export const ingress = orOnly('domains', extension('x-ingress'));
export const schedule = orOnly('cron', extension('x-schedule'));
export const autoscale = extension('deploy.x-autoscale');

function deployCommand(key: string): Schema {
  const settings = orOnly('command', extension(key, ['command']));
  const read: Schema['read'] = (value, path, context) => {
    const words = value.kind === 'mapping' ? value.entries.get('command')?.value : value;
    if (words?.kind === 'scalar' && words.value === null)
      return reportWrongType(words, path, 'a command', context);
    return settings.read(value, path, context);
  };
  return { ...settings, read };
}

export const beforeDeploy = deployCommand('x-before-deploy');
export const afterDeploy = deployCommand('x-after-deploy');

const canaryFields = extension('deploy.x-canary');

/** A mapping of settings, or only the steps. */
export const canary: Schema = {
  ...canaryFields,
  read: (value, path, context) =>
    canaryFields.read(
      value.kind === 'mapping' ? value : mapping([['steps', value]], value.place),
      path,
      context,
    ),
};

const blueGreenFields = extension('deploy.x-blue-green');

/** A mapping of settings, or only a boolean. */
export const blueGreen: Schema = {
  ...blueGreenFields,
  read: (value, path, context) => {
    const isOn = value.kind === 'mapping' ? scalar(true, value.place) : value;
    const settings = value.kind === 'mapping' ? entriesOf(value) : [];
    return blueGreenFields.read(mapping([['on', isOn], ...settings], value.place), path, context);
  },
};
