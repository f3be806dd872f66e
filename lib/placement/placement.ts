import { RE2JS, RE2JSException } from 're2js';
import type { Node, Placement, ServiceSpec, TaskSpec } from '../domain/objects.ts';
import { invalidArgument } from '../errors.ts';
import { normalArchitecture } from '../images/platform.ts';
import { type AddressBlock, blockContains, parseAddress, parseBlock } from '../network/ip-address.ts';
import { quote } from '../text/requirements.ts';
import { isSameName } from '../text/same-name.ts';
import {
  type ConstraintKey,
  type NodeProperty,
  nodeValue,
  parseNodeProperty,
  type Refuse,
} from './node-value.ts';

interface Rule extends NodeProperty {
  readonly test: Test;
  /** The only value that satisfies the rule; absent if several values do. */
  readonly value?: string;
}

/** A parsed placement constraint: it holds when one of its rules does. */
export type Constraint = readonly Rule[];

/** Stops a global service on purpose, as 0 replicas stop another. */
export const ON_NO_NODE = 'node.id==none';

const EXAMPLE = 'for example: node.role==worker, node.labels.disk!=ssd or node.labels.zone in (a, b)';
const MAX_CONSTRAINT_LENGTH = 512;
const SYMBOL_RULE = /^(.*?)([=!][=~]|[<>]=?)(.*)$/su;
const LIST_RULE = /^\s*([^\s=!<>~]+)\s+(not\s+)?in\s*\((.*)\)\s*$/isu;
const PRESENCE_RULE = /^\s*([^\s=!<>~]+)\s+(not\s+)?exists\s*$/iu;
/** The `||` between rules. It matches only before the start of a rule, because values may contain `||` too. */
const OR = /\|\|(?=\s*[a-z][\w./-]*(?:\s*(?:[=!][=~]|[<>])|\s+(?:not\s+)?(?:in\s*\(|exists\s*(?:\|\||$))))/iu;

function refuse(text: string, why: string): never {
  throw invalidArgument(`invalid constraint ${quote(text)}: ${why}`, { help: EXAMPLE });
}

function parseRule(text: string, refuseRule: Refuse): Rule {
  const [, listKey, isNotIn, list = ''] = LIST_RULE.exec(text) ?? [];
  if (listKey !== undefined) {
    const property = parseNodeProperty(listKey, refuseRule);
    const test = isOneOf(property.key, list, refuseRule);
    return { ...property, test: isNotIn === undefined ? test : (actual) => !test(actual) };
  }
  const [, existsKey, isAbsent] = PRESENCE_RULE.exec(text) ?? [];
  if (existsKey !== undefined) {
    const property = parseNodeProperty(existsKey, refuseRule);
    if (property.label === '')
      return refuseRule('every node has this attribute; exists works only with labels');
    return { ...property, test: (actual) => (actual === undefined) === (isAbsent !== undefined) };
  }
  return parseSymbolRule(text, refuseRule);
}

function parseSymbolRule(text: string, refuseRule: Refuse): Rule {
  const [, left = '', symbol = '', right = ''] = SYMBOL_RULE.exec(text) ?? [];
  const compare = OPERATORS.get(symbol);
  const operators = `${[...OPERATORS.keys()].join(', ')}, in (…), not in (…), exists or not exists`;
  if (compare === undefined) {
    return refuseRule(
      `${/[=~!]/.test(text) ? 'the operator must be' : 'the operator is missing; use'} ${operators}`,
    );
  }
  const value = right.trim();
  if (/[=!<>~]$/.test(left) || /^[=!<>~]/.test(value)) return refuseRule(`the operator must be ${operators}`);
  if (left.trim() === '') return refuseRule('the key before the operator is missing');
  const property = parseNodeProperty(left.trim(), refuseRule);
  const test = compare(property.key, value, refuseRule);
  return symbol === '==' ? { ...property, test, value } : { ...property, test };
}

/**
 * Parses a placement constraint, such as `node.role==worker` or `node.labels.zone in (a, b) || node.labels.any exists`;
 * spaces around the parts are ignored. Throws INVALID_ARGUMENT with the text, the reason and an example.
 */
export function parseConstraint(text: string): Constraint {
  const refuseText: Refuse = (why) => refuse(text, why);
  if (text.trim() === '') return refuseText('it is empty');
  if (text.length > MAX_CONSTRAINT_LENGTH) {
    return refuseText(`it is longer than ${MAX_CONSTRAINT_LENGTH} characters`);
  }
  if (/\p{Cc}/u.test(text.trim())) return refuseText('it contains a control character');
  return text.split(OR).map((rule) => parseRule(rule, refuseText));
}

export function parseConstraints(list: readonly string[]): readonly Constraint[] {
  return list.map(parseConstraint);
}

/** Reports whether a node satisfies all constraints. A missing label or attribute is not equal to any value. */
export function nodeMatches(constraints: readonly Constraint[], node: Node): boolean {
  return constraints.every((rules) => rules.some((rule) => rule.test(nodeValue(rule, node))));
}

/** Returns the task without its constraints and placement preferences. */
export function withoutConstraints(spec: TaskSpec): TaskSpec {
  const { preferences: _removed, ...placement } = spec.placement;
  return { ...spec, placement: { ...placement, constraints: [] } };
}

/** Parses the property of a spread preference: `node.labels.zone`. Throws INVALID_ARGUMENT. */
export function parseSpread(text: string): NodeProperty {
  return parseNodeProperty(text.trim(), (why) => {
    throw invalidArgument(`invalid placement preference "spread=${text}": ${why}`, {
      help: 'for example: spread=node.labels.zone',
    });
  });
}

export function formatPreferences({ preferences }: Placement): readonly string[] {
  const bounds = preferences?.bounds?.items ?? [];
  return [
    ...(preferences?.spread ?? []).map((property) => `spread=${property}`),
    ...bounds.map(
      ({ property, maxSkew, soft }) =>
        `spread=${property},max-skew=${maxSkew}${soft === true ? ',soft' : ''}`,
    ),
  ];
}

/** Returns the properties that a service's tasks are spread over, the most important first. */
export function spreadOf({ preferences }: Placement): readonly NodeProperty[] {
  return (preferences?.spread ?? []).map(parseSpread);
}

/** A parsed preference for or against nodes with tasks of other services. */
export interface Affinity {
  readonly text: string;
  /** The part that selects the services: `service=db`. */
  readonly services: string;
  readonly matches: (spec: ServiceSpec) => boolean;
  /**
   * The topology key: nodes with the same value of this property count as one location; undefined = each node alone.
   */
  readonly per: NodeProperty | undefined;
  /** True if a task may violate the rule when no node satisfies it. */
  readonly isSoft: boolean;
}

const AFFINITY_EXAMPLE = 'for example: service=db, or service.labels.tier=cache,per=node.labels.zone,soft';
const MAX_AFFINITY_LENGTH = 512;
const LABEL_KEY = 'service.labels.';

/** Parses `service=db,per=node.labels.zone,soft`. Throws INVALID_ARGUMENT with the text and an example. */
export function parseAffinity(text: string): Affinity {
  const refuse: Refuse = (why) => {
    throw invalidArgument(`invalid affinity ${quote(text)}: ${why}`, {
      help: AFFINITY_EXAMPLE,
    });
  };
  if (text.length > MAX_AFFINITY_LENGTH) return refuse(`it is longer than ${MAX_AFFINITY_LENGTH} characters`);
  const parts = text.split(',').map((part) => part.trim());
  const perOptions = parts.filter((part) => /^per\s*=/.test(part));
  const [services, ...more] = parts.filter((part) => part !== 'soft' && !perOptions.includes(part));
  if (services === undefined) return refuse('the service is missing');
  if (more.length > 0) return refuse(`unexpected "${more[0]}": each rule names one service or label`);
  if (perOptions.length > 1) return refuse('per is given twice');
  const topologyKey = perOptions[0]?.replace(/^per\s*=\s*/, '') ?? 'node';
  return {
    text,
    services,
    matches: servicesOf(services, refuse),
    per: topologyKey === 'node' ? undefined : parseNodeProperty(topologyKey, refuse),
    isSoft: parts.includes('soft'),
  };
}

function servicesOf(text: string, refuse: Refuse): Affinity['matches'] {
  const [, key = '', value = ''] = /^([^=]*?)\s*=\s*(.*)$/su.exec(text) ?? [];
  if (value === '') return refuse(`expected service=NAME or service.labels.LABEL=VALUE, not "${text}"`);
  if (key === 'service') return ({ name }) => isSameName(name, value);
  const label = key.startsWith(LABEL_KEY) ? key.slice(LABEL_KEY.length) : '';
  if (label === '') return refuse(`unknown key "${key}"; use service, service.labels.<label> or per`);
  return ({ labels }) => Object.hasOwn(labels, label) && labels[label] === value;
}

export function affinitiesOf({ affinity, antiAffinity }: Placement): {
  readonly near: readonly Affinity[];
  readonly apart: readonly Affinity[];
} {
  return {
    near: (affinity?.rules ?? []).map(parseAffinity),
    apart: (antiAffinity?.rules ?? []).map(parseAffinity),
  };
}

/** Reports whether a node's value satisfies a constraint; undefined = the node has no value. */
type Test = (actual: string | undefined) => boolean;

/** Implements an operator: builds the test for the rule `key OPERATOR value`. */
type Comparison = (key: ConstraintKey, value: string, refuse: Refuse) => Test;

const not =
  (comparison: Comparison): Comparison =>
  (key, value, refuse) => {
    const test = comparison(key, value, refuse);
    return (actual) => !test(actual);
  };

/** The operator `==`. Rejects values that can never match, so that a typo does not leave a task pending forever. */
const equals: Comparison = (key, value, refuse) => {
  if (value === '') return refuse('the value is missing');
  if (key === 'node.ip') return inBlock(value, refuse);
  const wanted = value.toLowerCase();
  if (key === 'node.role' && wanted !== 'worker' && wanted !== 'manager') {
    return refuse(`the role must be worker or manager, not "${value}"`);
  }
  if (key === 'node.id') return (actual) => actual === value;
  if (key === 'node.platform.arch') {
    const architecture = normalArchitecture(value);
    return (actual) => actual !== undefined && normalArchitecture(actual) === architecture;
  }
  return (actual) => actual?.toLowerCase() === wanted;
};

function inBlock(value: string, refuse: Refuse): Test {
  const single = parseAddress(value);
  const block: AddressBlock | undefined =
    single === undefined ? parseBlock(value) : { first: single, prefixLength: 32 };
  if (block === undefined)
    return refuse(`"${value}" is neither an IPv4 address nor a subnet such as 10.0.0.0/8`);
  return (actual) => {
    const address = actual === undefined ? undefined : parseAddress(actual);
    return address !== undefined && blockContains(block, address);
  };
}

/** The operator `in`. Returns a test that passes for any value in the comma-separated list. */
function isOneOf(key: ConstraintKey, list: string, refuse: Refuse): Test {
  const tests = list.split(',').map((value) => equals(key, value.trim(), refuse));
  return (actual) => tests.some((test) => test(actual));
}

/** Matches a pattern anywhere in the value. RE2 guarantees linear time. */
const fitsPattern: Comparison = (key, value, refuse) => {
  if (value === '') return refuse('the pattern is missing');
  if (key === 'node.ip' || key === 'node.role') return refuse(`${key} supports only ==, !=, in and not in`);
  try {
    const pattern = RE2JS.compile(value, RE2JS.CASE_INSENSITIVE);
    return (actual) => actual !== undefined && pattern.test(actual);
  } catch (thrown) {
    if (!(thrown instanceof RE2JSException)) throw thrown;
    return refuse(`invalid regular expression "${value}" (${thrown.message})`);
  }
};

const ordered =
  (fits: (difference: number) => boolean): Comparison =>
  (key, value, refuse) => {
    if (key !== 'node.labels' && key !== 'engine.labels')
      return refuse(`only labels can be compared with < and >`);
    const limit = parseVersion(value);
    if (limit === undefined) return refuse(`"${value}" is neither a number nor a version`);
    return (actual) => {
      const version = parseVersion(actual ?? '');
      return version !== undefined && fits(compareVersions(version, limit));
    };
  };

/** Operators with two characters come first, because the shorter ones are their prefixes. */
const OPERATORS: ReadonlyMap<string, Comparison> = new Map([
  ['==', equals],
  ['!=', not(equals)],
  ['=~', fitsPattern],
  ['!~', not(fitsPattern)],
  ['<=', ordered((difference) => difference <= 0)],
  ['>=', ordered((difference) => difference >= 0)],
  ['<', ordered((difference) => difference < 0)],
  ['>', ordered((difference) => difference > 0)],
]);

const VERSION = /^v?(\d{1,15}(?:\.\d{1,15})*)(?:-([0-9a-z.-]+))?$/i;

/** A number or a version: `16`, `6.10`, `v1.2.0-rc1`. */
interface Version {
  readonly numbers: readonly number[];
  /** The part after `-`: a pre-release comes before its release. */
  readonly preRelease: string | undefined;
}

function parseVersion(text: string): Version | undefined {
  const [, numbers, preRelease] = VERSION.exec(text.trim()) ?? [];
  return numbers === undefined ? undefined : { numbers: numbers.split('.').map(Number), preRelease };
}

/**
 * Returns a negative number when `left` is smaller, a positive one when it is greater: 1.10 is above 1.9, and 2.0
 * equals 2.
 */
function compareVersions(left: Version, right: Version): number {
  const length = Math.max(left.numbers.length, right.numbers.length);
  for (let index = 0; index < length; index++) {
    const difference = (left.numbers[index] ?? 0) - (right.numbers[index] ?? 0);
    if (difference !== 0) return difference;
  }
  return comparePreReleases(left.preRelease, right.preRelease);
}

function comparePreReleases(left: string | undefined, right: string | undefined): number {
  if (left === right) return 0;
  if (left === undefined) return 1;
  if (right === undefined) return -1;
  return left.localeCompare(right, 'en', { numeric: true });
}
