import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { UsageError } from '../../../lib/errors.ts';
import { flagNameOf, itemsIn, type NetworkNames, type Setting } from '../../../lib/settings/setting.ts';
import type { Field, ListField, Refuse } from '../../../lib/specification/field.ts';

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
  readonly setting: Setting;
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

export const NO_INPUTS = { environment: {}, files: {} };

export const refuse: Refuse = (why, help) => new UsageError(why, help);

type Editing = Pick<ServiceField, 'lines' | 'edit'>;

function valueEditing(setting: Setting, field: Field<ServiceSpec, unknown>): Editing {
  const { none = '' } = setting.form ?? {};
  return {
    lines: (spec, networks) =>
      itemsIn(spec, setting)
        .filter((item) => item !== 0 || none !== '0')
        .map((item) => setting.format(item, networks))
        .filter((line) => line !== ''),
    edit: (spec, [typed = '']) => {
      const wanted = typed === '' ? none : typed;
      const read = field.read(wanted, refuse, NO_INPUTS);
      return { spec: field.set(spec, read), flags: [[flagNameOf(setting), wanted]] };
    },
  };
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

/** Changes of a list follow the rules of the command line. */
function listEditing(
  setting: Setting,
  field: ListField<ServiceSpec, unknown>,
  nameOf: (item: unknown, networks: NetworkNames) => string,
): Editing {
  const [flag, text] = [flagNameOf(setting), setting.format];
  const itemsOf = (spec: ServiceSpec) => itemsIn(spec, setting);
  return {
    lines: (spec, networks) => itemsOf(spec).map((item) => asLine(text(item, networks))),
    edit: (spec, lines, networks) => {
      const networkIds = Object.fromEntries([...networks].map(([id, { name }]) => [name, id]));
      const inputs = { ...NO_INPUTS, networkIds };
      const wanted = lines.flatMap((line) => field.read(fromLine(line), refuse, inputs));
      const missing = (all: readonly unknown[], others: readonly unknown[]) => {
        const known = new Set(others.map((item) => text(item, networks)));
        return all.filter((item) => !known.has(text(item, networks)));
      };
      const add = (to: ServiceSpec, more: readonly unknown[]) =>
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

/** Returns the field for a row of the table of settings. */
export function fieldOf(setting: Setting): ServiceField {
  const { title, input, form: { example = '', words } = {} } = setting;
  const field = { title, flag: flagNameOf(setting), setting, example, ...(words && { words }) };
  if (input?.type === 'value') return { ...field, isList: false, ...valueEditing(setting, input.field) };
  if (input?.type === 'list')
    return { ...field, isList: true, ...listEditing(setting, input.field, input.nameOf) };
  throw new Error(`the setting ${setting.path} has a form that cannot change it`);
}
