import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { UsageError } from '../../../lib/errors.ts';
import type { Field, ListField, Refuse } from '../../../lib/specification/field.ts';
import { formatDuration } from '../../../lib/text/units.ts';

/** Maps network IDs to names, because a stored service refers to its networks only by ID. */
export type NetworkNames = ReadonlyMap<string, { readonly name: string }>;

/** A flag of `skep service update` without dashes, and its value. */
export type FlagWithValue = readonly [flag: string, value: string];

/** A changed specification, and the flags that make the same change on the command line. */
export interface Edit {
  readonly spec: ServiceSpec;
  readonly flags: readonly FlagWithValue[];
}

/** A field of a service on the page, as editable text. */
export interface ServiceField {
  readonly title: string;
  /** The flag of `skep service update`, without dashes. */
  readonly flag: string;
  /** The path of the field in the specification. */
  readonly path: string;
  /** True when the text has one line for each item. */
  readonly isList: boolean;
  /** All possible values; absent when any text is possible. */
  readonly words?: readonly string[];
  /** Shown in an empty field: the default, or a possible value. */
  readonly example: string;
  readonly lines: (spec: ServiceSpec, networks: NetworkNames) => readonly string[];
  /** Returns the specification with these lines. Throws UsageError for an invalid one. */
  readonly edit: (spec: ServiceSpec, lines: readonly string[], networks: NetworkNames) => Edit;
}

export const sameText = (text: string): string => text;
export const durationText = (ms: number | undefined) => (ms === undefined ? undefined : formatDuration(ms));
export const countText = (count: number | undefined) => count?.toString();

interface Value<Read> {
  readonly field: Field<ServiceSpec, Read>;
  readonly text: (spec: ServiceSpec) => string | undefined;
  readonly example?: string;
  readonly words?: readonly string[];
  /** The flag value that an empty field stands for. */
  readonly none?: string;
}

export const NO_INPUTS = { environment: {}, files: {} };

export const refuse: Refuse = (why, help) => new UsageError(why, help);

/** Returns a field with one value. */
export function value<Read>(
  title: string,
  flag: string,
  path: string,
  { field, text, example = '', none = '', ...more }: Value<Read>,
): ServiceField {
  return {
    title,
    flag,
    path,
    example,
    isList: false,
    ...more,
    lines: (spec) => [text(spec) ?? ''].filter((line) => line !== ''),
    edit: (spec, [typed = '']) => {
      const wanted = typed === '' ? none : typed;
      const read = field.read(wanted, refuse, NO_INPUTS);
      return { spec: field.set(spec, read), flags: [[flag, wanted]] };
    },
  };
}

interface List<Item> {
  readonly field: ListField<ServiceSpec, Item>;
  readonly items: (spec: ServiceSpec) => readonly Item[] | undefined;
  readonly text: (item: Item, networks: NetworkNames) => string;
  /** Returns the value that identifies an item for removal, such as `KEY` in `--env-rm KEY`. */
  readonly nameOf: (item: Item, networks: NetworkNames) => string;
  readonly example: string;
}

/** Quotes a text that a line cannot hold, because it has line breaks, or spaces at its ends. */
function asLine(text: string): string {
  return text !== text.trim() || /[\r\n]|^"/.test(text) ? JSON.stringify(text) : text;
}

function fromLine(line: string): string {
  try {
    return line.startsWith('"') ? String(JSON.parse(line)) : line;
  } catch {
    return line;
  }
}

/** Returns a field with several items. Changes follow the rules of the command line. */
export function list<Item>(
  title: string,
  flag: string,
  path: string,
  { field, items, text, nameOf, example }: List<Item>,
): ServiceField {
  const itemsOf = (spec: ServiceSpec) => items(spec) ?? [];
  return {
    title,
    flag,
    path,
    example,
    isList: true,
    lines: (spec, networks) => itemsOf(spec).map((item) => asLine(text(item, networks))),
    edit: (spec, lines, networks) => {
      const networkIds = Object.fromEntries([...networks].map(([id, { name }]) => [name, id]));
      const inputs = { ...NO_INPUTS, networkIds };
      const wanted = lines.flatMap((line) => field.read(fromLine(line), refuse, inputs));
      const missing = (all: readonly Item[], others: readonly Item[]) => {
        const known = new Set(others.map((item) => text(item, networks)));
        return all.filter((item) => !known.has(text(item, networks)));
      };
      const add = (to: ServiceSpec, more: readonly Item[]) =>
        more.length === 0 ? to : field.add(to, more, inputs);
      // Adding an item replaces an old item with the same name, so only the remaining old items need a `-rm` flag.
      const withNew = add(spec, missing(wanted, itemsOf(spec)));
      const removed = [...new Set(missing(itemsOf(withNew), wanted).map((item) => nameOf(item, networks)))];
      const afterRemoval = removed.length === 0 ? spec : field.remove(spec, removed, inputs);
      const added = missing(wanted, itemsOf(afterRemoval));
      return {
        spec: add(afterRemoval, added),
        flags: [
          ...removed.map((name) => [`${flag}-rm`, name] as const),
          ...added.map((item) => [`${flag}-add`, text(item, networks)] as const),
        ],
      };
    },
  };
}
