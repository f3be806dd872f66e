import { type DataDifference, dataDifferences, isSameData } from '../same-data.ts';
import { blankTaskSpec } from '../services/blank-service.ts';
import { isRecord } from '../text/json-fields.ts';
import type { NetworkNames, Setting } from './setting.ts';
import { SECTIONS, SETTINGS } from './table.ts';

/** A setting that differs, with the items that only one side has. */
export interface SettingDifference {
  readonly title: string;
  readonly removed: readonly string[];
  readonly added: readonly string[];
  /** Absent for a field of a sidecar, and for data that is no setting. */
  readonly setting?: Setting;
}

const SIDECARS = 'task.sidecars';

const isBelow = (path: string, outer: string) => path[outer.length] === '.' && path.startsWith(outer);

/** Reports whether the row only dates a message such as `ingress`, whose fields have rows of their own. */
function isMessage({ path, holds }: Setting): boolean {
  return holds === undefined && SETTINGS.some((other) => isBelow(other.path, path));
}

let rowsOfValues: readonly Setting[] | undefined;

/** Returns the outermost row that contains the path. */
function settingAt(path: string): Setting | undefined {
  rowsOfValues ??= SETTINGS.filter((row) => !isMessage(row));
  return rowsOfValues.find((row) => row.path === path || isBelow(path, row.path));
}

/** Returns the title of a row in diffs. */
export function titleInDiffs(setting: Setting): string {
  const section = SECTIONS.find(({ settings }) => settings.includes(setting));
  return section?.isNamedInDiffs ? `${section.title}: ${setting.title.toLowerCase()}` : setting.title;
}

/** Splits a difference of a whole message, such as one that is new, into those of its fields. */
function byField(difference: DataDifference): readonly DataDifference[] {
  const { path, before = {}, after = {} } = difference;
  if (settingAt(path) !== undefined || !isRecord(before) || !isRecord(after)) return [difference];
  const inner = dataDifferences(before, after, path);
  return inner.length === 0 ? [difference] : inner.flatMap(byField);
}

function withValue(whole: unknown, [name, ...path]: readonly string[], value: unknown): unknown {
  if (name === undefined || value === undefined) return value ?? whole;
  const fields = isRecord(whole) ? whole : {};
  return {
    ...fields,
    [name]: withValue(Object.hasOwn(fields, name) ? fields[name] : undefined, path, value),
  };
}

/** Returns one side of the row's value, as far as the differences contain it. */
function sideOf(setting: Setting, differences: readonly DataDifference[], side: 'before' | 'after'): unknown {
  return differences.reduce<unknown>((whole, difference) => {
    const rest = difference.path.slice(setting.path.length + 1);
    // A row without fields below it is a map, whose keys may contain dots.
    const names = setting.holds === undefined ? [rest] : rest.split('.');
    return withValue(whole, difference.path === setting.path ? [] : names, difference[side]);
  }, undefined);
}

/** Turns a path without a row, such as `nextRun` in a plan, into a title: `Next run`. */
function plainTitle(path: string): string {
  const words = path.replace(/^task\./, '').replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
  return words.charAt(0).toUpperCase() + words.slice(1);
}

function plainText(value: unknown): readonly string[] {
  if (value === undefined || isSameData(value, [])) return [];
  return [typeof value === 'string' ? value : JSON.stringify(value)];
}

function changedItems(setting: Setting, before: unknown, after: unknown, networks: NetworkNames) {
  const [old, current] = [before, after].map((side) => (side === undefined ? [] : setting.items(side)));
  const texts = (items: readonly unknown[] = [], others: readonly unknown[] = []) =>
    items
      .filter((item) => !others.some((other) => isSameData(item, other)))
      .map((item) => setting.describe?.(item) ?? setting.format(item, networks))
      .filter((text) => text !== '');
  const [removed, added] = [texts(old, current), texts(current, old)];
  const isOrder = removed.length + added.length === 0 && !isSameData(old, current);
  const changed = isOrder ? { removed: texts(old), added: texts(current) } : { removed, added };
  // The texts of flags do not show every field. A change must never look like none.
  const isHidden = isSameData(changed.removed, changed.added) || removed.some((text) => added.includes(text));
  return isHidden ? { removed: plainText(before), added: plainText(after) } : changed;
}

function sidecarsByName(sidecars: unknown): ReadonlyMap<unknown, object> {
  const items: readonly unknown[] = isRecord(sidecars) && Array.isArray(sidecars.items) ? sidecars.items : [];
  return new Map(items.filter(isRecord).map(({ name, ...sidecar }) => [name, sidecar]));
}

/** A sidecar has the fields of a task. Of a new or removed one, only those that differ from the defaults are shown. */
function sidecarDifferences(
  before: unknown,
  after: unknown,
  networks: NetworkNames,
): readonly SettingDifference[] {
  const [old, current] = [sidecarsByName(before), sidecarsByName(after)];
  const blank = { container: blankTaskSpec('').container, limits: {} };
  const names = [...new Set([...old.keys(), ...current.keys()])];
  const found = names.flatMap((name) => {
    const differences = dataDifferences(old.get(name) ?? blank, current.get(name) ?? blank, 'task');
    return describeDifferences(differences, networks).map(({ title, removed, added }) => ({
      title: `Sidecar ${name}: ${title.replace(/^[A-Z](?![A-Z])/, (letter) => letter.toLowerCase())}`,
      removed: old.has(name) ? removed : [],
      added: current.has(name) ? added : [],
    }));
  });
  if (found.length > 0) return found;
  return [
    { title: 'Sidecars', removed: [...old.keys()].map(String), added: [...current.keys()].map(String) },
  ];
}

/** Describes the differences between two specifications of a service with the titles and texts of their settings. */
export function describeDifferences(
  differences: readonly DataDifference[],
  networks: NetworkNames = new Map(),
): readonly SettingDifference[] {
  const groups = new Map<Setting | DataDifference, DataDifference[]>();
  for (const difference of differences.flatMap(byField)) {
    const key = settingAt(difference.path) ?? difference;
    groups.set(key, [...(groups.get(key) ?? []), difference]);
  }
  const described = [...groups].flatMap(([key, found]): readonly SettingDifference[] => {
    if (!('title' in key))
      return [{ title: plainTitle(key.path), removed: plainText(key.before), added: plainText(key.after) }];
    const [before, after] = [sideOf(key, found, 'before'), sideOf(key, found, 'after')];
    if (key.path === SIDECARS) return sidecarDifferences(before, after, networks);
    // Canary and blue-green updates share fields, and the difference does not say which of them is meant.
    const isShared = SETTINGS.some((other) => other !== key && other.path === key.path);
    return [
      {
        title: isShared ? key.title : titleInDiffs(key),
        ...changedItems(key, before, after, networks),
        setting: key,
      },
    ];
  });
  return described.filter(({ removed, added }) => removed.length + added.length > 0);
}
