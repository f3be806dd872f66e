// Finds the secrets in a pasted file as it is stored: also in defaults, and in parts that the deploy does not use.

import { changeSecrets } from '../lib/containers/volume-secrets.ts';
import { looksHashed } from '../lib/ingress/access.ts';
import { usersInRoute } from '../lib/settings/route-text.ts';
import { quote } from '../lib/text/requirements.ts';
import type { Findings } from './text/findings.ts';
import type { Position } from './text/position.ts';
import { entriesOf, itemsOf, textOf, type Value, valueAt } from './text/tree.ts';
import { type LookUp, SubstitutionError, substitute } from './variables/substitute.ts';

interface Secret {
  readonly place: Position;
  readonly what: string;
  readonly help: string;
}

/** Returns the text of a value, with its variables replaced. */
type Read = (value: Value) => string;

function filled(text: string, lookUp: LookUp): string {
  try {
    return substitute(text, lookUp);
  } catch (thrown) {
    if (!(thrown instanceof SubstitutionError)) throw thrown;
    return text;
  }
}

/** What a reader of the file learns: all but the values of variables. */
const readWritten: Read = (value) =>
  filled(
    (textOf(value) ?? '').replace(/(\$\{\w+):?\?[^}]*/g, '$1').replace(/(\$\{\w+):?[-+]/g, '$1:-'),
    () => '',
  );

function contents(document: Value, read: Read): readonly Secret[] {
  return entriesOf(valueAt(document, 'secrets')).flatMap(([, secret]) => {
    const content = valueAt(secret, 'content');
    if (content === undefined || read(content).trim() === '') return [];
    const help = 'write "environment: NAME", and add NAME=VALUE to the variables';
    return { place: content.place, what: 'the content of a secret', help };
  });
}

function volumePasswords(document: Value, read: Read): readonly Secret[] {
  const found: Secret[] = [];
  for (const [, volume] of entriesOf(valueAt(document, 'volumes'))) {
    for (const [option, value] of entriesOf(valueAt(volume, 'driver_opts'))) {
      changeSecrets({ [option]: read(value) }, (name, password) => {
        const help = `use a variable, or ${name}-secret with the name of a secret`;
        if (password.trim() !== '') found.push({ place: value.place, what: `the value of ${name}`, help });
        return password;
      });
    }
  }
  return found;
}

/** `spare` is an `x-` block at the top, which may be meant for a site unless something else uses it. */
type Area = 'other' | 'spare' | 'site' | 'auth';

function areaBelow(area: Area, key: string): Area {
  if (key === 'x-ingress') return 'site';
  if (area === 'other' || key.endsWith('headers')) return 'other';
  return key === 'auth' ? 'auth' : area;
}

function sitePasswords(document: Value, read: Read): readonly Secret[] {
  const found: Secret[] = [];
  const add = ({ place }: Value, user: string): void => {
    const [, name = '', password = ''] = /^([^:]*):(.*)$/s.exec(user.trim()) ?? [];
    const help = 'use a variable, or a hash of htpasswd -nB';
    if (password !== '' && !looksHashed(password))
      found.push({ place, what: `the password of ${quote(name)}`, help });
  };
  const seen = new Map<Value, readonly Area[]>();
  const visit = (value: Value, area: Area): void => {
    const before = seen.get(value) ?? [];
    if (before.includes(area)) return;
    seen.set(value, [...before, area]);
    if (value.kind === 'scalar' && area !== 'other')
      for (const user of area === 'auth' ? [read(value)] : usersInRoute(read(value))) add(value, user);
    const isOpen = (inner: Value) => area !== 'spare' || !seen.has(inner);
    for (const item of itemsOf(value).filter(isOpen)) visit(item, area);
    for (const [key, inner] of entriesOf(value)) {
      if (area === 'auth') add(inner, `${key}:${read(inner)}`);
      else if (isOpen(inner)) visit(inner, areaBelow(area, key));
    }
  };
  for (const [key, value] of entriesOf(document)) if (!key.startsWith('x-')) visit(value, 'other');
  for (const [, value] of entriesOf(document)) if (!seen.has(value)) visit(value, 'spare');
  return found;
}

function secretsIn(document: Value, read: Read): readonly Secret[] {
  return [contents, volumePasswords, sitePasswords].flatMap((find) => find(document, read));
}

export function refuseWrittenSecrets(document: Value, findings: Findings): void {
  for (const { place, what, help } of secretsIn(document, readWritten))
    findings.error(place, `this file is stored, so it must not have ${what}`, help);
}

/** Returns where a variable becomes a secret or a password. */
export function secretVariablePlaces(document: Value, lookUp: LookUp): readonly Position[] {
  const read: Read = (value) => {
    const text = filled(textOf(value) ?? '', lookUp);
    return text === textOf(value) ? '' : text;
  };
  const named = entriesOf(valueAt(document, 'secrets')).flatMap(
    ([, one]) => valueAt(one, 'environment') ?? [],
  );
  return [...named, ...secretsIn(document, read)].map(({ place }) => place);
}
