// Reads the rule of a Traefik router, in the syntax of version 2 or 3.

import { RE2JS, RE2JSException } from 're2js';
import type { WebCondition, WebMatch } from '../domain/objects.ts';
import { invalidArgument, SkepError } from '../errors.ts';
import { quote } from '../text/requirements.ts';
import { parseClients } from './access.ts';
import { isHttpToken, parseHost, patternFor } from './domain.ts';

export type Match = Omit<WebMatch, 'scheme' | 'priority'>;

/** A rule as a list of alternatives. */
export interface Rule {
  /** If `problem` is set, these matches may cover more requests than the rule does. */
  readonly matches: readonly Match[];
  /** Why the rule is not supported; absent for a supported rule. */
  readonly problem?: string;
}

/** Any of these lists of conditions. A host that `equals` a wildcard is one level below it. */
type Alternatives = readonly (readonly WebCondition[])[];

const ALWAYS: Alternatives = [[]];
/** Limits the alternatives of a rule, which multiply: `(A || B) && (C || D)` has four. */
const MAX_MATCHES = 200;
const MAX_CONDITIONS = 50;
const MAX_DEPTH = 20;
const MAX_VALUE_LENGTH = 1_000;

/** Reports whether `host` equals `pattern`, or matches it as a wildcard. */
export function isHostOf(host: string, pattern: string): boolean {
  if (host === pattern) return true;
  return pattern.startsWith('*.') && host.slice(host.indexOf('.')) === pattern.slice(1);
}

/** Returns the pattern. Throws INVALID_ARGUMENT unless RE2 accepts it. */
export function requirePattern(pattern: string): string {
  if (pattern.length > MAX_VALUE_LENGTH)
    throw invalidArgument(`a pattern is longer than ${MAX_VALUE_LENGTH} characters`);
  try {
    RE2JS.compile(pattern);
    return pattern;
  } catch (thrown) {
    if (thrown instanceof RE2JSException) throw invalidArgument(`${quote(pattern)} is not a valid pattern`);
    throw thrown;
  }
}

/** Returns a path as it appears in a URL. */
export function encodedPath(text: string): string {
  const path = text.startsWith('/') ? text : `/${text}`;
  return path
    .replaceAll(/[^!-~]+|["#<>?`{}]/g, (characters) =>
      encodeURIComponent(characters.replaceAll(/\p{Surrogate}/gu, '\ufffd')),
    )
    .replaceAll(/%[\da-f]{2}/gi, (escaped) => escaped.toUpperCase());
}

function condition(subject: WebCondition['subject'], test: WebCondition['test'], value: string, name = '') {
  return { subject, name, test, value: test === 'pattern' ? requirePattern(value) : value, isNegated: false };
}

/** A variable of Traefik 2: `{id}` or `{id:[0-9]{2}}`. */
const VARIABLE = /\{[a-z_][\w-]*(?::((?:[^{}]|\{[^{}]*\})*))?\}/gi;

/** Converts a text with variables of Traefik 2 to a pattern; undefined if it has none. */
function patternOfTemplate(text: string, anything: string): string | undefined {
  let pattern = '';
  let end = 0;
  for (const { 0: whole, 1: inner = anything, index } of text.matchAll(VARIABLE)) {
    pattern += `${patternFor(text.slice(end, index))}${/^[^|]*$/.test(inner) ? inner : `(?:${inner})`}`;
    end = index + whole.length;
  }
  return end === 0 ? undefined : `^${pattern}${patternFor(text.slice(end))}`;
}

/** The usual patterns for the names below a domain. */
const SUBDOMAINS =
  /^(\^?)(?:(\[\^\.\]\+|\[(?:a-zA-Z|a-z)0-9\\?-\]\+)|\.[+*])\\?\.((?:[a-z0-9-]|\\?\.)+)(\$?)$/i;

/** A wildcard is added where it fits, because it gets a certificate, and is faster than a pattern. */
function hostPattern(text: string): Alternatives {
  const template = patternOfTemplate(text, '[^.]+');
  const pattern = template === undefined ? text : `${template}$`;
  if (/^\^?\.[+*]\$?$/.test(pattern)) return ALWAYS;
  const general = [condition('host', 'pattern', pattern)];
  const [, start, oneLevel, domain, end] = SUBDOMAINS.exec(pattern) ?? [];
  if (domain === undefined) return [general];
  const wildcard = [condition('host', 'equals', parseHost(`*.${domain.replaceAll('\\', '')}`))];
  return oneLevel !== undefined && start !== '' && end !== '' ? [wildcard] : [wildcard, general];
}

function hostName(text: string): Alternatives {
  if (text === '*') return ALWAYS;
  // An address has no certificate, so it is a condition and not the host of a match.
  if (/^\d+(?:\.\d+){3}$/.test(text)) return [[condition('host', 'pattern', `^${patternFor(text)}$`)]];
  return [[condition('host', 'equals', parseHost(text))]];
}

function pathOf(test: 'equals' | 'prefix'): (text: string) => Alternatives {
  return (text) => {
    const template = patternOfTemplate(text, '[^/]+');
    if (template !== undefined)
      return [[condition('path', 'pattern', test === 'equals' ? `${template}$` : template)]];
    const path = encodedPath(test === 'prefix' ? text.replace(/\/\*$/, '/') : text);
    return test === 'prefix' && path === '/' ? ALWAYS : [[condition('path', test, path)]];
  };
}

type Matcher = (values: readonly string[]) => Alternatives;

function anyValue(read: (value: string) => Alternatives): Matcher {
  return (values) => values.flatMap(read);
}

function named(subject: 'header' | 'query', test: 'equals' | 'pattern'): Matcher {
  return (values) => {
    const [name = '', value = '', ...others] = values;
    if (subject === 'query' && test === 'equals' && name.includes('='))
      return [values.flatMap((pair) => named(subject, test)(pair.split(/=(.*)/s, 2)).flat())];
    if (others.length > 0 || (subject === 'header' ? !isHttpToken(name) || values.length < 2 : name === ''))
      throw invalidArgument(`a rule for a ${subject} needs a name and a value`);
    return [[condition(subject, test, value, name)]];
  };
}

const MATCHERS: Readonly<Record<string, Matcher>> = {
  host: anyValue(hostName),
  hostheader: anyValue(hostName),
  hostregexp: anyValue(hostPattern),
  path: anyValue(pathOf('equals')),
  pathprefix: anyValue(pathOf('prefix')),
  pathregexp: anyValue((pattern) => [[condition('path', 'pattern', pattern)]]),
  method: anyValue((method) => [[condition('method', 'equals', method.toUpperCase())]]),
  clientip: anyValue((block) => [[condition('client', 'equals', parseClients(block))]]),
  header: named('header', 'equals'),
  headers: named('header', 'equals'),
  headerregexp: named('header', 'pattern'),
  headersregexp: named('header', 'pattern'),
  query: named('query', 'equals'),
  queryregexp: named('query', 'pattern'),
};

const TOKEN = /\s*(?:(&&|\|\||[!(),])|([a-z]+)|(`[^`]*`|"(?:[^"\\]|\\.)*"))\s*/iy;

function tokensOf(rule: string): readonly string[] {
  const tokens: string[] = [];
  TOKEN.lastIndex = 0;
  while (TOKEN.lastIndex < rule.length) {
    const match = TOKEN.exec(rule);
    if (match === null) throw invalidSyntax();
    tokens.push(match[1] ?? match[2] ?? match[3] ?? '');
  }
  return tokens;
}

function invalidSyntax(): SkepError {
  return invalidArgument('the syntax is not valid');
}

function either(parts: readonly Alternatives[]): Alternatives {
  const alternatives = parts.flat();
  if (alternatives.length > MAX_MATCHES) throw invalidArgument('it has too many combinations');
  return alternatives;
}

function both(parts: readonly Alternatives[]): Alternatives {
  return parts.reduce((left, right) => {
    const longest = (side: Alternatives) => Math.max(0, ...side.map(({ length }) => length));
    if (left.length * right.length > MAX_MATCHES || longest(left) + longest(right) > MAX_CONDITIONS)
      throw invalidArgument('it has too many combinations');
    return left.flatMap((first) => right.map((second) => [...first, ...second]));
  }, ALWAYS);
}

function negation(alternatives: Alternatives): Alternatives {
  return both(alternatives.map((all) => all.map((one) => [{ ...one, isNegated: true }])));
}

/** Reads the tokens from left to right; `&&` binds stronger than `||`. Throws INVALID_ARGUMENT for invalid syntax. */
class RuleReader {
  /** The first matcher that is not supported. It counts as true, with or without `!`. */
  problem: string | undefined;
  readonly #tokens: readonly string[];
  #next = 0;

  constructor(tokens: readonly string[]) {
    this.#tokens = tokens;
  }

  read(): Alternatives {
    const alternatives = this.#anyOf(0, false);
    if (this.#next < this.#tokens.length) throw invalidSyntax();
    return alternatives;
  }

  #take(token: string): boolean {
    const isNext = this.#tokens[this.#next] === token;
    if (isNext) this.#next++;
    return isNext;
  }

  #anyOf(depth: number, isNegated: boolean): Alternatives {
    if (depth > MAX_DEPTH) throw invalidArgument('it has too many parentheses');
    const parts = [this.#allOf(depth, isNegated)];
    while (this.#take('||')) parts.push(this.#allOf(depth, isNegated));
    return isNegated ? both(parts) : either(parts);
  }

  #allOf(depth: number, isNegated: boolean): Alternatives {
    const parts = [this.#operand(depth, isNegated)];
    while (this.#take('&&')) parts.push(this.#operand(depth, isNegated));
    return isNegated ? either(parts) : both(parts);
  }

  #operand(depth: number, isInNegation: boolean): Alternatives {
    let isNegated = isInNegation;
    while (this.#take('!')) isNegated = !isNegated;
    if (this.#take('(')) {
      const alternatives = this.#anyOf(depth + 1, isNegated);
      if (!this.#take(')')) throw invalidSyntax();
      return alternatives;
    }
    const name = this.#tokens[this.#next++] ?? '';
    if (!/^[a-z]+$/i.test(name) || !this.#take('(')) throw invalidSyntax();
    const values: string[] = [];
    do values.push(this.#tokens[this.#next++] ?? '');
    while (this.#take(','));
    if (!this.#take(')') || values.some((value) => !/^[`"]/.test(value))) throw invalidSyntax();
    return this.#match(name, values.map(unquoted), isNegated);
  }

  #match(name: string, values: readonly string[], isNegated: boolean): Alternatives {
    try {
      const matcher = Object.hasOwn(MATCHERS, name.toLowerCase()) ? MATCHERS[name.toLowerCase()] : undefined;
      if (matcher === undefined) throw invalidArgument(`${name} is not supported`);
      if (values.some(({ length }) => length > MAX_VALUE_LENGTH))
        throw invalidArgument(`a value of ${name} is longer than ${MAX_VALUE_LENGTH} characters`);
      const alternatives = either([matcher(values)]);
      return isNegated ? negation(alternatives) : alternatives;
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
      this.problem ??= thrown.message;
      return ALWAYS;
    }
  }
}

function unquoted(token: string): string {
  const text = token.slice(1, -1);
  return token.startsWith('"') ? text.replaceAll(/\\(["\\])/g, '$1') : text;
}

/** Turns the narrowest host and path of the conditions into fields. Returns nothing if no request meets them all. */
function matchOf(all: readonly WebCondition[]): readonly Match[] {
  const plain = all.filter(({ test, isNegated }) => test !== 'pattern' && !isNegated);
  const hosts = plain.filter(({ subject }) => subject === 'host');
  const paths = plain.filter(({ subject }) => subject === 'path');
  const host = hosts.find((inner) => hosts.every(({ value }) => isHostOf(inner.value, value)));
  const path = paths.find((inner) =>
    paths.every(({ test, value }) =>
      test === 'prefix' ? inner.value.startsWith(value) : inner.test === test && inner.value === value,
    ),
  );
  if ((hosts.length > 0 && host === undefined) || (paths.length > 0 && path === undefined)) return [];
  const conditions = all
    .filter((one) => !hosts.includes(one) && !paths.includes(one))
    .map((one): WebCondition => {
      if (one.subject !== 'host' || one.test !== 'equals' || !one.value.startsWith('*.')) return one;
      return { ...one, test: 'pattern', value: `^[^.]+${patternFor(one.value.slice(1))}$` };
    });
  const pathKind = path?.test === 'equals' ? 'exact' : 'prefix';
  return [{ host: host?.value ?? '', path: path?.value ?? '', pathKind, conditions }];
}

/** Returns what an unreadable rule probably stands for: the hosts and paths that occur in it. */
function guessedMatches(rule: string): readonly Match[] {
  const valuesOf = (matcher: RegExp) =>
    [...rule.matchAll(matcher)].slice(0, 10).map(([, value = '']) => value);
  const hosts = valuesOf(/host[\s(:`"']{1,5}([\w.-]{1,253})/gi).filter((host) => /^[a-z\d.-]+$/i.test(host));
  const paths = valuesOf(/path(?:prefix)?[\s(:`"']{1,5}(\/[\w./-]{0,200})/gi);
  return (hosts.length === 0 ? [''] : hosts).flatMap((host) =>
    (paths.length === 0 ? [''] : paths).map(
      (path): Match => ({ host: host.toLowerCase(), path, pathKind: 'prefix', conditions: [] }),
    ),
  );
}

export function parseRule(rule: string): Rule {
  try {
    const reader = new RuleReader(tokensOf(rule));
    const matches = reader.read().flatMap(matchOf);
    if (reader.problem !== undefined) return { matches, problem: reader.problem };
    return matches.length === 0 ? { matches, problem: 'no request matches it' } : { matches };
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return { matches: guessedMatches(rule), problem: thrown.message };
  }
}

function matcherText({ subject, name, test, value, isNegated }: WebCondition): string {
  const stem = {
    host: 'Host',
    path: 'Path',
    method: 'Method',
    header: 'Header',
    query: 'Query',
    client: 'ClientIP',
  }[subject];
  const ending = { equals: '', prefix: 'Prefix', pattern: 'Regexp' }[test];
  const values = (name === '' ? [value] : [name, value]).map((text) =>
    text.includes('`') ? `"${text.replaceAll(/["\\]/g, '\\$&')}"` : `\`${text}\``,
  );
  return `${isNegated ? '!' : ''}${stem}${ending}(${values.join()})`;
}

/** Returns a rule that has these matches. */
export function formatRule(matches: readonly Match[]): string {
  const afterHost = ({ path, pathKind, conditions }: Match) => {
    const ofPath = path === '' ? [] : [condition('path', pathKind === 'exact' ? 'equals' : 'prefix', path)];
    return [...ofPath, ...conditions].map((one) => `&&${matcherText(one)}`).join('');
  };
  const alternatives = [...Map.groupBy(matches, afterHost)].map(([rest, alike]) => {
    const hosts = alike.map(({ host }) => matcherText(condition('host', 'equals', host || '*'))).join('||');
    return alike.length > 1 && rest !== '' ? `(${hosts})${rest}` : `${hosts}${rest}`;
  });
  return alternatives.join('||');
}
