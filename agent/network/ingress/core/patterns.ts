// Translates the patterns of users from RE2 to the PCRE of HAProxy, which reads bytes and can backtrack without end.
// The results contain no quotes or spaces, and never match a line end within the user's pattern.

import { RE2JS } from 're2js';
import { tryOr } from '../../../../lib/errors.ts';
import { hexOf, quoted } from './syntax.ts';

/** PCRE gives up after about a millisecond. HAProxy takes that for "no match". */
const LIMIT = '(*LIMIT_MATCH=200000)';
/** HAProxy refuses this, so the service is left out. */
const INVALID = '(unusable_pattern';
/** HAProxy knows `\1` to `\9`. */
const MAX_GROUPS = 9;

const TOKEN = new RegExp(
  [
    String.raw`\\Q.*?(?:\\E|$)`,
    String.raw`\\[pPx]\{[^}]*\}|\\[pP].|\\x..|\\[0-7]{1,3}|\\.`,
    String.raw`\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]])*\]`,
    String.raw`\(\?P?<\w+>|\(\?[a-zA-Z-]*[:)]`,
    String.raw`(?:[*+?]|\{(?:0|[1-9]\d*)(?:,(?:0|[1-9]\d*)?)?\})\??`,
    '.',
  ].join('|'),
  'gsu',
);
const REPETITION = /^(?:[*+?]|\{.+\})/;

interface Options {
  readonly ignoresCase?: boolean;
  /** The pattern matches as it is written, or else without regard to case. */
  readonly triesAnyCase?: boolean;
  /** The subject is a list of values, with a line end before and after each. */
  readonly isList?: boolean;
  /** The numbers of the groups that capture, in ascending order. */
  readonly groups?: readonly number[];
}

function literal(character: string, flags: string): string {
  if (character === '\n') return '(?:(?!))';
  const cases = flags.includes('i') ? [character.toLowerCase(), character.toUpperCase()] : [];
  const forms = [...new Set([character, ...cases.filter((form) => [...form].length === 1)])];
  const written = forms.map((form) => (/^\w$/.test(form) ? form : hexOf(form, '\\x')));
  if (character > '\x7f') return `(?:${written.join('|')})`;
  return written.length === 1 ? written.join('') : `[${written.join('')}]`;
}

/** Asks RE2 which characters a class has, because PCRE reads some classes differently. */
function characterClass(token: string, flags: string, isRun: boolean): string {
  const compiled = RE2JS.compile(token, flags.includes('i') ? RE2JS.CASE_INSENSITIVE : 0);
  const has = (code: number) => code !== 10 && code < 128 && compiled.matches(String.fromCharCode(code));
  const members = Array.from({ length: 128 }, (_, code) => (has(code) ? '1' : '0')).join('');
  const byte = (code: number) => hexOf(String.fromCharCode(code), '\\x');
  const ranges = [...members.matchAll(/1+/g)]
    .map(({ 0: run, index }) => `${byte(index)}-${byte(index + run.length - 1)}`)
    .join('');
  if (!compiled.matches('é')) return ranges === '' ? '(?:(?!))' : `[${ranges}]`;
  return isRun ? `[${ranges}\\x80-\\xFF]` : `(?:[${ranges}\\x80-\\xFF][\\x80-\\xBF]*+)`;
}

function isClass(token: string): boolean {
  return token === '.' || /^(?:\[.|\\[a-zA-Z0-7])/s.test(token);
}

/** Reports whether a class tells characters beyond ASCII apart, which its translation does not. */
function needsUnicode(token: string): boolean {
  return (
    !token.startsWith('\\Q') && isClass(token) && /[^\0-\x7f]|\\(?:[pP]|x[{89a-fA-F]|[2-7]\d\d)/.test(token)
  );
}

function atom(token: string, next: string, flags: string, isList: boolean): string {
  if (token === '^' || token === '\\A') return isList ? '(?:(?<=\\x0A))' : '(?:^)';
  if (token === '$' || token === '\\z') return isList ? '(?:(?=\\x0A))' : '(?:\\z)';
  if (token === '\\b' || token === '\\B') return `(?:${token})`;
  if (token.startsWith('\\Q'))
    return [...token.slice(2).replace(/\\E$/, '')].map((character) => literal(character, flags)).join('');
  if (isClass(token)) return characterClass(token, flags, /^[*+]/.test(next));
  return literal(token.replace(/^\\/, ''), flags);
}

function withFlags(flags: string, token: string): string {
  const [added = '', removed = ''] = token.slice(2, -1).split('-');
  return [...flags, ...added].filter((flag) => !removed.includes(flag)).join('');
}

function repetition(token: string, flags: string): string {
  const isLazy = token.length > 1 && token.endsWith('?');
  return `${isLazy ? token.slice(0, -1) : token}${isLazy === flags.includes('U') ? '' : '?'}`;
}

function tokensOf(pattern: string): readonly string[] {
  return pattern.match(TOKEN) ?? [];
}

function isGroup(token: string): boolean {
  return token === '(' || /^\(.*>$/.test(token);
}

function translate(pattern: string, { ignoresCase = false, isList = false, groups = [] }: Options): string {
  const tokens = tokensOf(pattern);
  const outer: string[] = [];
  let flags = ignoresCase ? 'i' : '';
  let group = 0;
  const translateToken = (token: string, index: number): string => {
    if (token === '|') return token;
    if (REPETITION.test(token)) return repetition(token, flags);
    if (token === ')') {
      flags = outer.pop() ?? '';
      return token;
    }
    if (!token.startsWith('(')) return atom(token, tokens[index + 1] ?? '', flags, isList);
    if (!token.endsWith(')')) outer.push(flags);
    if (isGroup(token)) return groups.includes(++group) ? '(' : '(?:';
    flags = withFlags(flags, token);
    return token.endsWith(')') ? '' : '(?:';
  };
  const parts = () => RE2JS.compile(pattern) && tokens.map(translateToken);
  return `(?:${tryOr(parts, [INVALID]).join('')})`;
}

/** A subject that fits neither pattern was too hard to decide, and its request must be refused. */
export interface Decision {
  readonly yes: string;
  readonly no: string;
}

export function decisionOf(pattern: string, options: Options = {}): Decision {
  const written = translate(pattern, options);
  const body =
    options.triesAnyCase === true
      ? `(?:${written}|${translate(pattern, { ...options, ignoresCase: true })})`
      : written;
  // The limit holds for each starting point, so the search is part of the pattern.
  const findsItself = /^(?:\^|\(?\.[*+]\)?)(?![*?{])[^|]*$/.test(pattern) && !/^\(\.[*+][^)]/.test(pattern);
  const single = findsItself ? body : `(?s:.*?)${body}`;
  const skipped = findsItself ? '(?:[^\\x0A]*+\\x0A)+?' : '(?s:.+?)';
  const search = options.isList === true ? `${skipped}${body}(?!\\z)` : single;
  const start = `${LIMIT}^${tokensOf(pattern).some(needsUnicode) ? '(?=[\\x00-\\x7F]*+\\z)' : ''}`;
  return { yes: `${start}${search}`, no: `${start}(?!${search})` };
}

/** Returns the lines that name the tests `NAME` and `NAME_not`. */
export function decisionAcls(name: string, sample: string, { yes, no }: Decision): readonly string[] {
  return [
    `acl ${name} ${quoted(sample)} -m reg ${quoted(yes)}`,
    `acl ${name}_not ${quoted(sample)} -m reg ${quoted(no)}`,
  ];
}

export interface Substitution {
  /** Replaces all matches, like Go's `ReplaceAllString`. */
  readonly converter: string;
  /** Fits the subjects in which PCRE finds all matches within its limit. */
  readonly feasible: string;
}

export function substitutionOf(pattern: string, replacement: string): Substitution {
  const names = tokensOf(pattern)
    .filter(isGroup)
    .map((token) => /<(\w+)>/.exec(token)?.[1]);
  const parts = [...replacement.matchAll(/\$(?:(\w+)|\{(\w+)\})|\$\$|./gsu)].map(([text, bare, braced]) => {
    const name = bare ?? braced;
    if (name === undefined) return hexOf(text === '$$' ? '$' : text.replace(/[\r\n\0]/, ' '), '\\x');
    const number = /^(?:0|[1-9]\d*)$/.test(name) ? Number(name) : names.indexOf(name) + 1 || Infinity;
    return number > names.length ? '' : number;
  });
  const used = parts.filter((part) => typeof part === 'number').filter((number) => number > 0);
  const groups = [...new Set(used)].sort((a, b) => a - b);
  const body = groups.length > MAX_GROUPS ? INVALID : translate(pattern, { groups });
  const text = parts.map((part) => (typeof part === 'number' ? `\\${groups.indexOf(part) + 1}` : part));
  return {
    converter: `regsub('${LIMIT}${body}','${text.join('')}',g)`,
    feasible: `${LIMIT}^(?:${translate(pattern, {})}?+(?s:.)?)*+`,
  };
}
