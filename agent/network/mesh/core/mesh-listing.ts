import { isRecord, type JsonRecord, parseRecord } from '../../../../lib/text/json-fields.ts';
import {
  ELEMENT_NAMES,
  type ElementName,
  emptyElements,
  type FamilyPlan,
  type MeshElements,
} from './mesh-plan.ts';
import { meshChains, meshRevision, REVISION_SET } from './mesh-ruleset.ts';

/** Counters are separate objects in the listing. */
const SET_NAMES = ELEMENT_NAMES.filter((name) => name !== 'counters');

/**
 * Returns the elements in the kernel from the output of `nft -j list table`. Returns null when the rules of the table
 * differ from the plan, so that the whole table must be replaced.
 */
export function readListing(json: string, plan: FamilyPlan): MeshElements | null {
  return readTable(json, plan) ?? readTable(json, { ...plan, usesSingleZone: true });
}

/**
 * Returns the plan for a table that replaces the listed table and keeps its counter values. The first version of Skep
 * tracked all connections in one conntrack zone. A switch to several zones would break open connections, so a node with
 * such a table keeps a single zone until it reboots.
 */
export function replacementPlan(json: string, plan: FamilyPlan): FamilyPlan {
  const counts = new Map(
    (listedObjects(json) ?? []).flatMap(({ counter }) => {
      const found = record(counter);
      return found === null ? [] : [[String(found.name), String(found.packets)]];
    }),
  );
  const counters = new Map([...plan.elements.counters.keys()].map((name) => [name, counts.get(name) ?? '']));
  const continued = { ...plan, elements: { ...plan.elements, counters } };
  return json.includes('"zone"') ? continued : { ...continued, usesSingleZone: true };
}

function readTable(json: string, plan: FamilyPlan): MeshElements | null {
  const objects = listedObjects(json);
  if (objects === null) return null;
  const elements = emptyElements();
  const ruleCounts = new Map<string, number>();
  const hooked = new Set<string>();
  const found = new Set<string>();
  let revision = '';
  for (const object of objects) {
    const rule = record(object.rule);
    if (rule !== null) ruleCounts.set(String(rule.chain), (ruleCounts.get(String(rule.chain)) ?? 0) + 1);
    const chain = record(object.chain);
    if (chain !== null && chain.hook !== undefined && chain.policy === 'accept')
      hooked.add(String(chain.name));
    const counter = record(object.counter);
    if (counter !== null) elements.counters.set(String(counter.name), '');
    const set = record(object.set) ?? record(object.map);
    if (set === null) continue;
    const name = String(set.name);
    if (name === REVISION_SET) revision = formatValue(array(set.elem)[0]);
    if (!isElementName(name)) continue;
    found.add(name);
    for (const element of array(set.elem)) addElement(elements[name], element);
  }
  if (revision !== meshRevision(plan) || found.size !== SET_NAMES.length) return null;
  for (const [name, chain] of meshChains(plan)) {
    if ((ruleCounts.get(name) ?? 0) !== chain.rules.length) return null;
    if (hooked.has(name) !== (chain.hook !== '')) return null;
  }
  return elements;
}

function listedObjects(json: string): readonly JsonRecord[] | null {
  const listing = parseRecord(json);
  return listing === null ? null : array(listing.nftables).filter(isRecord);
}

function isElementName(name: string): name is ElementName {
  return (SET_NAMES as readonly string[]).includes(name);
}

/** Adds an element: a key in a set, or a pair of key and value in a map. */
function addElement(elements: Map<string, string>, element: unknown): void {
  if (Array.isArray(element)) elements.set(formatValue(element[0]), formatValue(element[1]));
  else elements.set(formatValue(element), '');
}

/** Formats a JSON value as in the plan: `10.0.1.2 . 0`, `10.0.0.0/24`, `goto vip_3`. */
function formatValue(value: unknown): string {
  const object = record(value);
  if (object === null) return decimalBucket(String(value));
  const prefix = record(object.prefix);
  if (prefix !== null) return `${String(prefix.addr)}/${String(prefix.len)}`;
  const verdict = record(object.goto);
  if (verdict !== null) return `goto ${String(verdict.target)}`;
  if (object.elem !== undefined) return formatValue(record(object.elem)?.val);
  return array(object.concat).map(formatValue).join(' . ');
}

/** Converts the number of a bucket to decimal. nft lists the number as a traffic class: `none`, `0:1f`. */
function decimalBucket(text: string): string {
  const [, digits] = /^(?:none|0:([0-9a-f]+))$/.exec(text) ?? [text, null];
  return digits === null ? text : String(Number.parseInt(digits ?? '0', 16));
}

function record(value: unknown): JsonRecord | null {
  return isRecord(value) ? value : null;
}

function array(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
