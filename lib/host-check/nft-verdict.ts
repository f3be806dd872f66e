// What a chain of nftables does with a packet, from the JSON of `nft -j list table` (libnftables-json(5)).
import { rangeContains } from '../network/port-access.ts';

/** The first packet of a connection. An absent field may have any value. */
export interface Packet {
  readonly version?: 'ipv4' | 'ipv6';
  readonly from?: string | undefined;
  readonly to?: string;
  readonly source?: string;
  readonly destination?: string;
  readonly protocol?: 'tcp' | 'udp' | 'icmp';
  readonly port?: number;
  readonly isUntracked?: boolean;
  readonly isTranslated?: boolean;
}

/** The statements of each rule by chain, and the elements of sets and maps by name. */
export interface NftTable {
  readonly rules: Readonly<Record<string, readonly (readonly unknown[])[]>>;
  readonly sets: Readonly<Record<string, readonly unknown[]>>;
}

/** `end`: the packet has passed all rules, so the policy decides. */
export type Outcome = 'accept' | 'drop' | 'end';

/** Undefined = it depends on something unknown. */
type Answer = boolean | undefined;
/** Null = the packet has no such header, so no comparison matches. */
type Value = string | number | null | undefined;

/** The kernel's limit for nested jumps. */
const MAX_DEPTH = 16;
const WITHOUT_EFFECT = ['counter', 'log', 'comment', 'mangle', 'continue', 'set'];

function field(object: unknown, name: string): unknown {
  return typeof object === 'object' && object !== null ? Reflect.get(object, name) : undefined;
}

function headerValue(header: unknown, name: unknown, packet: Packet): Value {
  const { version = 'ipv4', protocol } = packet;
  if (header === 'ip' || header === 'ip6') {
    if ((header === 'ip') !== (version === 'ipv4')) return null;
    if (name === 'protocol' || name === 'nexthdr') return protocol;
    return name === 'saddr' ? packet.source : name === 'daddr' ? packet.destination : undefined;
  }
  if (header === 'icmpv6' && version === 'ipv4') return null;
  if (protocol === undefined) return undefined;
  if (header !== 'th' && header !== protocol) return header === 'ether' ? undefined : null;
  if (protocol === 'icmp') return name === 'type' ? 'echo-request' : undefined;
  return name === 'dport' ? packet.port : undefined;
}

function valueIn(expression: unknown, packet: Packet): Value {
  const payload = field(expression, 'payload');
  if (field(payload, 'protocol') !== undefined)
    return headerValue(field(payload, 'protocol'), field(payload, 'field'), packet);
  const tracked = field(field(expression, 'ct'), 'key');
  if (tracked === 'state') return packet.isUntracked ? 'untracked' : 'new';
  if (tracked === 'status') return packet.isTranslated ? 'dnat' : 'none';
  const key = field(field(expression, 'meta'), 'key');
  if (key === 'iif' || key === 'iifname') return packet.from;
  if (key === 'oif' || key === 'oifname') return packet.to;
  if (key === 'nfproto') return packet.version ?? 'ipv4';
  return key === 'l4proto' ? packet.protocol : undefined;
}

function elementsOf(pattern: unknown, table: NftTable): readonly unknown[] | undefined {
  if (typeof pattern === 'string' && pattern.startsWith('@')) return table.sets[pattern.slice(1)];
  return [field(pattern, 'set') ?? pattern].flat();
}

function isElement(value: string | number | undefined, element: unknown): Answer {
  // An unknown interface is one to other machines.
  if (value === undefined) return /^(?:lo$|skt|skep)/.test(`${element}`) ? false : undefined;
  if (typeof element === 'string' && element.endsWith('*'))
    return `${value}`.startsWith(element.slice(0, -1));
  if (typeof element !== 'object') return typeof element === typeof value ? element === value : undefined;
  const [prefix, range, inner] = ['prefix', 'range', 'elem'].map((name) => field(element, name));
  if (inner !== undefined) return isElement(value, field(inner, 'val'));
  if (prefix !== undefined)
    return rangeContains(`${field(prefix, 'addr')}/${field(prefix, 'len')}`, `${value}`);
  if (!Array.isArray(range) || typeof value !== 'number') return undefined;
  return value >= range[0] && value <= range[1];
}

function matches(match: unknown, packet: Packet, table: NftTable): Answer {
  const value = valueIn(field(match, 'left'), packet);
  if (value === null) return false;
  const operator = field(match, 'op');
  const elements = elementsOf(field(match, 'right'), table);
  if (elements === undefined || !['==', 'in', '!='].includes(`${operator}`)) return undefined;
  const answers = elements.map((element) => isElement(value, element));
  if (answers.includes(true)) return operator !== '!=';
  return answers.includes(undefined) ? undefined : operator === '!=';
}

/** Returns the verdicts that a rule may give; null stands for none, so that the next rule follows. */
function verdictsOf(rule: readonly unknown[], packet: Packet, table: NftTable): readonly unknown[] {
  const skipped: null[] = [];
  for (const statement of rule) {
    const has = (name: string) => field(statement, name) !== undefined;
    if (['accept', 'drop', 'reject', 'return', 'jump', 'goto', 'queue'].some(has))
      return [...skipped, statement];
    if (has('vmap')) return [...skipped, ...mappedVerdicts(field(statement, 'vmap'), packet, table)];
    if (WITHOUT_EFFECT.some(has)) continue;
    const answer = has('match') ? matches(field(statement, 'match'), packet, table) : undefined;
    if (answer === false) return [null];
    if (answer === undefined) skipped.push(null);
  }
  return [null];
}

function mappedVerdicts(map: unknown, packet: Packet, table: NftTable): readonly unknown[] {
  const value = valueIn(field(map, 'key'), packet);
  if (value === null) return [null];
  const pairs = (elementsOf(field(map, 'data'), table) ?? []).filter(Array.isArray);
  const answers = pairs.map(([key]) => isElement(value, key));
  const possible = pairs.filter((_, place) => answers[place] !== false).map(([, verdict]) => verdict);
  return answers.includes(true) ? possible : [null, ...possible];
}

/** Returns all that may happen to a packet in a chain. A condition that cannot be evaluated counts both ways. */
export function outcomesOf(table: NftTable, chain: string, packet: Packet): ReadonlySet<Outcome> {
  const known = new Map<string, ReadonlySet<Outcome>>();
  function walk(name: string, depth: number): ReadonlySet<Outcome> {
    const outcomes = known.get(name) ?? new Set(depth > MAX_DEPTH ? (['end'] as const) : follow(name, depth));
    known.set(name, outcomes);
    return outcomes;
  }
  function apply(verdict: unknown, depth: number): readonly (Outcome | 'next')[] {
    const [jump, goto] = ['jump', 'goto'].map((name) => field(field(verdict, name), 'target'));
    if (goto !== undefined) return [...walk(`${goto}`, depth + 1)];
    if (jump !== undefined)
      return [...walk(`${jump}`, depth + 1)].map((each) => (each === 'end' ? 'next' : each));
    if (field(verdict, 'accept') !== undefined) return ['accept'];
    if (field(verdict, 'queue') !== undefined) return ['accept', 'drop'];
    if (field(verdict, 'return') !== undefined) return ['end'];
    return ['drop', 'reject'].some((name) => field(verdict, name) !== undefined) ? ['drop'] : ['next'];
  }
  function follow(name: string, depth: number): readonly Outcome[] {
    const outcomes: Outcome[] = [];
    for (const rule of table.rules[name] ?? []) {
      const results = verdictsOf(rule, packet, table).flatMap((verdict) => apply(verdict, depth));
      outcomes.push(...results.filter((result) => result !== 'next'));
      if (!results.includes('next')) return outcomes;
    }
    return [...outcomes, 'end'];
  }
  return walk(chain, 0);
}

/** Reads the output of `nft -j list table`. */
export function parseNftTable(listing: string): NftTable {
  const rules: Record<string, unknown[][]> = Object.create(null);
  const sets: Record<string, unknown[]> = Object.create(null);
  for (const item of [field(JSON.parse(listing), 'nftables')].flat()) {
    const [rule, set] = [field(item, 'rule'), field(item, 'set') ?? field(item, 'map')];
    if (set !== undefined) sets[`${field(set, 'name')}`] = [field(set, 'elem') ?? []].flat();
    if (rule === undefined) continue;
    const chain = `${field(rule, 'chain')}`;
    rules[chain] ??= [];
    rules[chain].push([field(rule, 'expr')].flat());
  }
  return { rules, sets };
}
