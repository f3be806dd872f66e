import { invalidArgument, SkepError } from '../errors.ts';
import { parseHost, parsePath } from './domain.ts';

/** Matches requests for `host` (undefined = any host) whose path begins with the segments of `path`. */
export interface Match {
  readonly host: string | undefined;
  readonly path: string;
  /** True if only `path` itself matches, and no path below it. */
  readonly isExact: boolean;
}

/** A rule as a list of alternatives. */
export interface Rule {
  /** If `problem` is set, these matches may cover more requests than the rule does. */
  readonly matches: readonly Match[];
  /** Why the rule is not supported; absent for a supported rule. */
  readonly problem?: string;
}

const ANYTHING: Match = { host: undefined, path: '', isExact: false };
/** Limits the alternatives of a rule, which multiply: `(A || B) && (C || D)` has four. */
const MAX_MATCHES = 200;
const MAX_DEPTH = 20;

/** Reports whether `inner` is the path `outer`, or below it. */
export function isBelow(inner: string, outer: string): boolean {
  return inner === outer || inner.startsWith(`${outer}/`);
}

/** Reports whether `host` equals `pattern`, or matches it as a wildcard. */
export function isHostOf(host: string, pattern: string): boolean {
  if (host === pattern) return true;
  return pattern.startsWith('*.') && host.slice(host.indexOf('.')) === pattern.slice(1);
}

/** Returns the more specific of two hosts, where undefined means any host; null if they do not overlap. */
function narrowerHost(left: string | undefined, right: string | undefined): string | undefined | null {
  if (left === undefined || right === undefined) return left ?? right;
  if (isHostOf(left, right)) return left;
  return isHostOf(right, left) ? right : null;
}

function intersection(left: Match, right: Match): Match | undefined {
  const host = narrowerHost(left.host, right.host);
  const [outer, inner] = left.path.length <= right.path.length ? [left, right] : [right, left];
  const isPossible = isBelow(inner.path, outer.path) && (!outer.isExact || outer.path === inner.path);
  if (host === null || !isPossible) return undefined;
  return { host, path: inner.path, isExact: outer.isExact || inner.isExact };
}

/** The usual patterns for all names one level below a domain, in HostRegexp of Traefik 2 and 3. */
const WILDCARD_PATTERN =
  /^(?:\{\w+:|\^?)(?:\[\^\.\]|\[(?:a-zA-Z|a-z)0-9\\?-\])\+\}?\\?\.([a-z0-9\\.-]+?)\$?$/i;

/** Converts a HostRegexp pattern to the equivalent wildcard. Throws INVALID_ARGUMENT if there is none. */
function wildcardOf(pattern: string): string {
  const [, domain = ''] = WILDCARD_PATTERN.exec(pattern) ?? [];
  if (domain === '' || /\\[^.]/.test(domain))
    throw invalidArgument('only patterns for all names one level below a domain are supported');
  return parseHost(`*.${domain.replaceAll('\\', '')}`);
}

function normalizePath(text: string): string {
  if (text.includes('{')) throw invalidArgument('patterns in paths are not supported');
  return parsePath(text);
}

const MATCHERS: Readonly<Record<string, (argument: string) => Match>> = {
  host: (name) => ({ ...ANYTHING, host: parseHost(name) }),
  hostregexp: (pattern) => ({ ...ANYTHING, host: wildcardOf(pattern) }),
  pathprefix: (path) => ({ ...ANYTHING, path: normalizePath(path) }),
  path: (path) => ({ ...ANYTHING, path: normalizePath(path), isExact: true }),
};

const TOKEN = /\s*(?:(&&|\|\||[!(),])|([a-z]+)|(`[^`]*`|"(?:[^"\\]|\\.)*"))\s*/iy;

function tokensOf(rule: string): readonly string[] | undefined {
  const tokens: string[] = [];
  TOKEN.lastIndex = 0;
  while (TOKEN.lastIndex < rule.length) {
    const match = TOKEN.exec(rule);
    if (match === null) return undefined;
    tokens.push(match[1] ?? match[2] ?? match[3] ?? '');
  }
  return tokens;
}

/** Reads the tokens from left to right; `&&` binds stronger than `||`. */
class RuleReader {
  problem: string | undefined;
  readonly #tokens: readonly string[];
  #next = 0;

  constructor(tokens: readonly string[]) {
    this.#tokens = tokens;
  }

  read(): readonly Match[] {
    const matches = this.#anyOf(0);
    return this.#next < this.#tokens.length ? this.#unsupported('the syntax is not valid') : matches;
  }

  #take(token: string): boolean {
    const isNext = this.#tokens[this.#next] === token;
    if (isNext) this.#next++;
    return isNext;
  }

  /** Records a problem, and returns a match for all requests. */
  #unsupported(problem: string): readonly Match[] {
    this.problem ??= problem;
    return [ANYTHING];
  }

  #anyOf(depth: number): readonly Match[] {
    if (depth > MAX_DEPTH) return this.#unsupported('it has too many parentheses');
    const matches = [...this.#allOf(depth)];
    while (this.#take('||')) matches.push(...this.#allOf(depth));
    return matches.length > MAX_MATCHES ? this.#unsupported('it has too many combinations') : matches;
  }

  #allOf(depth: number): readonly Match[] {
    let matches = this.#operand(depth);
    while (this.#take('&&')) {
      const others = this.#operand(depth);
      if (matches.length * others.length > MAX_MATCHES)
        return this.#unsupported('it has too many combinations');
      matches = matches.flatMap((left) => others.flatMap((right) => intersection(left, right) ?? []));
    }
    return matches;
  }

  #operand(depth: number): readonly Match[] {
    if (this.#take('!')) {
      while (this.#take('!'));
      this.#operand(depth);
      return this.#unsupported('"!" is not supported');
    }
    if (this.#take('(')) {
      const matches = this.#anyOf(depth + 1);
      return this.#take(')') ? matches : this.#unsupported('the syntax is not valid');
    }
    const name = this.#tokens[this.#next++] ?? '';
    if (!/^[a-z]+$/i.test(name) || !this.#take('(')) return this.#unsupported('the syntax is not valid');
    const values: string[] = [];
    do values.push(this.#tokens[this.#next++] ?? '');
    while (this.#take(','));
    if (!this.#take(')') || values.some((value) => !/^[`"]/.test(value)))
      return this.#unsupported('the syntax is not valid');
    return values.flatMap((value) => this.#match(name, value.slice(1, -1)));
  }

  #match(name: string, argument: string): readonly Match[] {
    const matcher = Object.hasOwn(MATCHERS, name.toLowerCase()) ? MATCHERS[name.toLowerCase()] : undefined;
    if (matcher === undefined) return this.#unsupported(`${name} is not supported`);
    try {
      return [matcher(argument)];
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
      return this.#unsupported(thrown.message);
    }
  }
}

/** Parses the rule of a router of Traefik, in the syntax of version 2 or 3. */
export function parseRule(rule: string): Rule {
  const tokens = tokensOf(rule);
  if (tokens === undefined) return { matches: [ANYTHING], problem: 'the syntax is not valid' };
  const reader = new RuleReader(tokens);
  const matches = reader.read();
  if (reader.problem !== undefined) return { matches, problem: reader.problem };
  return matches.length === 0 ? { matches, problem: 'no request matches it' } : { matches };
}
