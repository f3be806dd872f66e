import type { ContainerSpec } from '../domain/container-spec.ts';
import type { ServiceSpec } from '../domain/objects.ts';
import { ownEntry } from '../same-data.ts';
import {
  type AppendableField,
  type Field,
  type Lens,
  type ListField,
  lensesOf,
  listField,
  valueField,
} from '../specification/field.ts';
import { CONTAINER_OF_SERVICE } from '../specification/service-fields.ts';
import { isRecord } from '../text/json-fields.ts';
import type { Kind, YamlType } from './kinds.ts';

/** Maps network IDs to names, because a stored service refers to its networks only by ID. */
export type NetworkNames = ReadonlyMap<string, { readonly name: string }>;

/** A field in the forms of the dashboard. */
interface Form {
  /** Shown in an empty field: the default, or a possible value. */
  readonly example?: string;
  /** The value of the flag that an empty field stands for. */
  readonly none?: string;
  /** All possible values; absent when any text is possible. */
  readonly words?: readonly string[];
}

/** A line in one of Skep's own blocks of `service inspect --pretty`. */
interface PrettyLine {
  readonly block: string;
  readonly label: string;
  /** Lines with a lower rank come first; the default is 0. */
  readonly rank?: number;
  /** Replaces the formatted value. Undefined omits the line. */
  readonly text?: (spec: ServiceSpec) => string | undefined;
}

/** What a row says about any setting. */
export interface Description {
  /** The name in forms and diffs. */
  readonly title: string;
  /** The declaration, such as `-u, --user <user>`. A list also gets the flags `-add` and `-rm`. */
  readonly flag?: string;
  /** The help of the flag. For a list, it continues "Add a". */
  readonly help?: string;
  /** True for a flag without a value that does not accept `=false` either. */
  readonly isSwitch?: true;
  /** The only command of `skep service` that has the flag. */
  readonly only?: 'create' | 'update';
  /** The key below a service in a stack file, such as `deploy.replicas`. */
  readonly key?: string;
  /** The text for the reference of stack keys, if the help does not fit there. */
  readonly note?: string;
  readonly form?: Form;
  readonly pretty?: PrettyLine;
  /** The fields of the messages below the path that belong to this row, separated by spaces. */
  readonly holds?: string;
  /**
   * The format that added the setting (proto/log-format.ts). Earlier clients cannot remove it, and it is refused until
   * all managers know it.
   */
  readonly since?: number;
  /** The name in that refusal; by default that of the flag. Null if the setting is never refused. */
  readonly feature?: string | ((spec: ServiceSpec) => string) | null;
}

type Input<Spec> =
  | { readonly type: 'value'; readonly field: Field<Spec, unknown> }
  | { readonly type: 'repeated'; readonly field: AppendableField<Spec, unknown> }
  | {
      readonly type: 'list';
      readonly field: ListField<Spec, unknown>;
      /** Returns the value that identifies an item for removal, such as `KEY` in `--env-rm KEY`. */
      readonly nameOf: (item: unknown, networks: NetworkNames) => string;
    };

/** One row of the table. */
export interface Setting<Spec = ServiceSpec> extends Description {
  /** The place in the specification, such as `task.container.image`. */
  readonly path: string;
  /** How text changes the setting; absent if no text does so by itself. */
  readonly input?: Input<Spec>;
  /** The type of the key in stack files; absent for Compose's own keys, whose schema is written by hand. */
  readonly yaml?: YamlType;
  /** Splits the stored value into the items that a user types. A single value is one item. */
  readonly items: (stored: unknown, spec?: ServiceSpec) => readonly unknown[];
  /** Formats an item as the flag accepts it. */
  readonly format: (item: unknown, networks: NetworkNames) => string;
  /** Formats an item for diffs, if these say more than the flag. */
  readonly describe?: (item: unknown) => string;
  /** Reports whether the value belongs to this row, when several have the same path. */
  readonly applies?: (spec: ServiceSpec) => boolean;
}

type Format<Value> = (value: Value, networks: NetworkNames) => string;

interface Shown<Item> extends Description {
  /** By default, the value is converted to a string. */
  readonly format?: Format<Item>;
  readonly describe?: (item: Item) => string;
  /** By default, the items of a list, or the value alone. */
  readonly items?: (stored: never, spec?: ServiceSpec) => readonly Item[];
  readonly applies?: (spec: ServiceSpec) => boolean;
  readonly yaml?: YamlType;
}

/** Forgets the type of the items, so that all rows fit into one table. */
function row<Spec, Item>(path: string, shown: Shown<Item>, input?: object): Setting<Spec> {
  const items = (stored: unknown) => (Array.isArray(stored) ? stored : [stored]);
  return { path, items, format: String, ...shown, ...(input && { input }) } as Setting<Spec>;
}

/** Returns the row of a value that users only see, or that code written by hand sets. */
export function shown<Spec, Item = unknown>(path: string, description: Shown<Item>): Setting<Spec> {
  return row(path, description);
}

/** Returns the row of a single value. */
export function value<Spec, Value>(
  path: string,
  field: Field<Spec, Value>,
  description: Shown<NoInfer<NonNullable<Value>>>,
): Setting<Spec> {
  const items = (stored: never) => [stored];
  return row(path, { items, ...description }, { type: 'value', field });
}

/** Returns the row of a list whose items can be added and removed. */
export function list<Spec, Item>(
  path: string,
  field: ListField<Spec, Item>,
  { nameOf, ...description }: Shown<NoInfer<Item>> & { readonly nameOf?: Format<NoInfer<Item>> },
): Setting<Spec> {
  return row(path, description, { type: 'list', field, nameOf: nameOf ?? description.format ?? String });
}

/** Returns the row of a flag that can be repeated, and has no flag for removals. */
export function repeated<Spec, Item, Stored = Item>(
  path: string,
  field: AppendableField<Spec, Item>,
  description: Shown<Stored>,
): Setting<Spec> {
  return row(path, description, { type: 'repeated', field });
}

type Present<Value> = Exclude<Value, undefined>;
type ItemOf<List> = Present<List> extends readonly (infer Item)[] ? Item : never;

interface OwnValue<Value, Unset> extends Omit<Shown<Value>, 'format' | 'yaml'> {
  readonly kind: Kind<Value | Unset>;
  /** The value, such as 0, that removes the setting. */
  readonly unset?: Unset;
  /** Replaces the plain assignment. */
  readonly set?: (spec: ServiceSpec, value: Value | undefined) => ServiceSpec;
}

interface OwnList<Item> extends Description {
  readonly kind: Kind<Item>;
  /** Returns the text that removes an item. By default, this is its whole text. */
  readonly nameOf?: (item: Item) => string;
  /** An item replaces the one with the same key. By default, the key is its name. */
  readonly keyOf?: (item: Item) => string;
  /** Returns a test for the items that a text removes. */
  readonly named: (text: string) => (item: Item) => boolean;
  /** True for a list that is absent when it is empty. */
  readonly isOptional?: true;
}

/**
 * Returns the constructors for rows of Skep's own settings in one message, such as `ingress`. Parsing, formatting and
 * the type in stack files follow from the kind of a row. `lensOf` leads from the service into that message.
 */
export function settingsOf<Part extends object>(
  prefix: string,
  lensOf: <Value>(inner: Lens<Part, Value>) => Lens<ServiceSpec, Value>,
) {
  const ofPart = lensesOf<Part>();
  const pathOf = (name: string) => (prefix === '' ? name : `${prefix}.${name}`);
  return {
    value<Name extends keyof Part & string, const Unset = never>(
      name: Name,
      { kind, unset, set, ...description }: OwnValue<Present<Part[Name]>, Unset>,
    ): Setting {
      const plain = valueField<ServiceSpec, unknown>(
        lensOf(ofPart(name)) as Lens<ServiceSpec, unknown>,
        kind.read,
        unset,
      );
      const field = { read: plain.read, set: set ?? plain.set };
      const items = (stored: never) => [stored];
      return row(
        pathOf(name),
        { items, format: kind.format, yaml: kind.yaml, ...description },
        { type: 'value', field },
      );
    },
    list<Name extends keyof Part & string>(
      name: Name,
      {
        kind,
        nameOf = kind.format,
        keyOf = nameOf,
        named,
        isOptional,
        ...description
      }: OwnList<ItemOf<Part[Name]>>,
    ): Setting {
      type Item = ItemOf<Part[Name]>;
      const { get, put } = lensOf(ofPart(name)) as unknown as Lens<ServiceSpec, readonly Item[]>;
      const field = listField<ServiceSpec, Item>(
        { get, put: (spec, items) => put(spec, isOptional && items?.length === 0 ? undefined : items) },
        (text, refuse, inputs) => [kind.read(text, refuse, inputs) as Item],
        { keyOf, named },
      );
      return list(pathOf(name), field, { format: kind.format, yaml: kind.yaml, nameOf, ...description });
    },
  };
}

function inputInService(input: Input<ContainerSpec>): Input<ServiceSpec> {
  const lifted =
    <Rest extends unknown[]>(change: (container: ContainerSpec, ...rest: Rest) => ContainerSpec) =>
    (spec: ServiceSpec, ...rest: Rest) => {
      const container = CONTAINER_OF_SERVICE.get(spec);
      return container === undefined ? spec : CONTAINER_OF_SERVICE.put(spec, change(container, ...rest));
    };
  if (input.type === 'value') return { ...input, field: { ...input.field, set: lifted(input.field.set) } };
  const field = { read: input.field.read, add: lifted(input.field.add) };
  return input.type === 'repeated'
    ? { ...input, field }
    : { ...input, field: { ...field, remove: lifted(input.field.remove) } };
}

export const CONTAINER_PATH = 'task.container.';

/** Converts rows of a container to those of a service. */
export function inService(settings: readonly Setting<ContainerSpec>[]): readonly Setting[] {
  return settings.map(({ path, input, ...setting }) => ({
    ...setting,
    path: `${CONTAINER_PATH}${path}`,
    ...(input && { input: inputInService(input) }),
  }));
}

/** Returns the long name of the flag without dashes; empty for a setting without a flag. */
export function flagNameOf({ flag = '' }: Description): string {
  return /--([a-z0-9-]+)/.exec(flag)?.[1] ?? '';
}

/** Returns the items of a setting in a specification; none if it is not set. */
export function itemsIn(spec: ServiceSpec, { path, items, applies }: Setting): readonly unknown[] {
  const stored = path
    .split('.')
    .reduce<unknown>((outer, name) => (isRecord(outer) ? ownEntry(outer, name) : undefined), spec);
  return stored === undefined || applies?.(spec) === false ? [] : items(stored, spec);
}
