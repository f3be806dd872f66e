import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import { isSameData } from '../../lib/same-data.ts';
import type { AppendableField, Field, Lens, ListField } from '../../lib/specification/field.ts';
import { lacksHealthCommand } from '../../lib/specification/health-fields.ts';
import type { Inputs } from '../../lib/specification/inputs.ts';
import { joinedReference } from '../../lib/validation/namespaces.ts';
import { booleanFlag, type Flags, listFlag, refuseValue, textFlag } from '../flag-values.ts';
import { UsageError } from '../usage.ts';

export interface FlagText {
  /** The declaration with short name and value: `-u, --user <user>`. */
  readonly declaration: string;
  /** Empty = hidden in the help. */
  readonly help: string;
  /** `repeated` can be given several times; `onOff` accepts `=true` and `=false`. */
  readonly kind: 'plain' | 'repeated' | 'onOff';
}

/** A flag and its effect on a specification. */
export interface Flag<Spec> {
  /** The declarations for the commands `create` and `run`. */
  readonly create: readonly FlagText[];
  /** The declarations for the command `update`. */
  readonly update: readonly FlagText[];
  /** Applies the flag; returns the specification unchanged when the flag is absent. Throws UsageError. */
  readonly apply: (spec: Spec, flags: Flags, inputs: Inputs) => Spec;
}

/** Returns the key that commander uses for a flag: `stopSignal` for `--stop-signal <signal>`. */
function keyOf(declaration: string): string {
  const name = /--(?:no-)?([a-z0-9-]+)/.exec(declaration)?.[1] ?? '';
  return name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
}

function flag<Spec>(text: FlagText, apply: Flag<Spec>['apply']): Flag<Spec> {
  return { create: [text], update: [text], apply };
}

/** Returns a flag that does not change the specification; the command reads it. */
export function commandFlag<Spec>(
  declaration: string,
  help: string,
  kind: FlagText['kind'] = 'plain',
): Flag<Spec> {
  return flag({ declaration, help, kind }, (spec) => spec);
}

export function valueFlag<Spec, Value>(
  declaration: string,
  help: string,
  field: Field<Spec, Value>,
): Flag<Spec> {
  const key = keyOf(declaration);
  return flag({ declaration, help, kind: 'plain' }, (spec, flags, inputs) => {
    const text = textFlag(flags, key);
    if (text === undefined) return spec;
    return field.set(spec, field.read(text, refuseValue(key, text), inputs));
  });
}

/** Returns a flag without a value; `--no-…` means false. */
export function switchFlag<Spec>(declaration: string, help: string, field: Field<Spec, boolean>): Flag<Spec> {
  const key = keyOf(declaration);
  return flag({ declaration, help, kind: 'plain' }, (spec, flags) => {
    const value = booleanFlag(flags, key);
    return value === undefined ? spec : field.set(spec, value);
  });
}

/** Returns a flag that also accepts `=false`: `--privileged=false`. */
export function onOffFlag<Spec>(declaration: string, help: string, field: Field<Spec, boolean>): Flag<Spec> {
  const [text, switched] = [valueFlag(declaration, help, field), switchFlag(declaration, help, field)];
  return flag({ declaration, help, kind: 'onOff' }, (spec, flags, inputs) =>
    text.apply(switched.apply(spec, flags, inputs), flags, inputs),
  );
}

function addAll<Spec, Item>(
  spec: Spec,
  { read, add }: AppendableField<Spec, Item>,
  key: string,
  flags: Flags,
  inputs: Inputs,
): Spec {
  const items = listFlag(flags, key).flatMap((text) => read(text, refuseValue(key, text), inputs));
  return items.length === 0 ? spec : add(spec, items, inputs);
}

/** Returns a flag that can be repeated, with the same name in all commands. */
export function repeatedFlag<Spec, Item>(
  declaration: string,
  help: string,
  field: AppendableField<Spec, Item>,
): Flag<Spec> {
  const key = keyOf(declaration);
  return flag({ declaration, help, kind: 'repeated' }, (spec, flags, inputs) =>
    addAll(spec, field, key, flags, inputs),
  );
}

/**
 * Returns the flags for a list: for example `--env` for `create`, and `--env-add` and `--env-rm` for `update`. `what`
 * describes one item in the help.
 */
export function itemsFlag<Spec, Item>(
  declaration: string,
  what: string,
  field: ListField<Spec, Item>,
): Flag<Spec> {
  const key = keyOf(declaration);
  const [, name = '', value = ''] = /(--[a-z-]+) (<.*>)$/.exec(declaration) ?? [];
  return {
    create: [{ declaration, help: `Add a ${what}`, kind: 'repeated' }],
    update: [
      { declaration: `${name}-add ${value}`, help: `Add or replace a ${what}`, kind: 'repeated' },
      { declaration: `${name}-rm <name>`, help: `Remove a ${what}`, kind: 'repeated' },
    ],
    apply: (spec, flags, inputs) => {
      const removed = listFlag(flags, `${key}Rm`);
      for (const text of removed) {
        if (isSameData(field.remove(spec, [text], inputs), spec))
          inputs.warn?.(`${name}-rm ${text} has no effect: the service has no such entry`);
      }
      const remaining = removed.length === 0 ? spec : field.remove(spec, removed, inputs);
      const added = addAll(remaining, field, key, flags, inputs);
      return addAll(added, field, `${key}Add`, flags, inputs);
    },
  };
}

/** Throws UsageError. */
export function applyFlags<Spec>(
  spec: Spec,
  definitions: readonly Flag<Spec>[],
  flags: Flags,
  inputs: Inputs,
): Spec {
  return definitions.reduce((changed, definition) => definition.apply(changed, flags, inputs), spec);
}

/** Converts flags for a part of a specification to flags for the whole. */
export function flagsOf<Whole, Part>(
  lens: Lens<Whole, Part>,
  definitions: readonly Flag<Part>[],
): readonly Flag<Whole>[] {
  return definitions.map(({ create, update, apply }) => ({
    create,
    update,
    apply: (whole, flags, inputs) => {
      const part = lens.get(whole);
      return part === undefined ? whole : lens.put(whole, apply(part, flags, inputs));
    },
  }));
}

function checkHealthFlags(existing: ContainerSpec, flags: Flags): void {
  const hasHealthFlag = Object.keys(flags).some(
    (key) => /^health[A-Z]/.test(key) && flags[key] !== undefined,
  );
  if (!hasHealthFlag) return;
  // Commander turns `--no-healthcheck` into `healthcheck: false`.
  if (booleanFlag(flags, 'healthcheck') === false) {
    throw new UsageError('--no-healthcheck conflicts with the --health-* flags');
  }
  if (flags.healthCmd === undefined && lacksHealthCommand(existing)) {
    throw new UsageError('--health-* flags need a command to run', 'add --health-cmd');
  }
}

/** Throws UsageError for conflicting container flags; `existing` is the current specification. */
export function checkContainerFlags(existing: ContainerSpec, flags: Flags): void {
  checkHealthFlags(existing, flags);
  if (textFlag(flags, 'logDriver') === '' && listFlag(flags, 'logOpt').length > 0) {
    throw new UsageError('--log-opt needs --log-driver', 'set the name of the driver with --log-driver');
  }
}

/** Rejects `--pid` and `--ipc` with `container:NAME`, because tasks may run on a different node than that container. */
export function checkJoinedNamespaces(flags: Flags): void {
  for (const name of ['pid', 'ipc']) {
    const mode = textFlag(flags, name);
    if (joinedReference(mode) === undefined) continue;
    throw new UsageError(
      `--${name} ${mode} cannot be used with services: the other container is only on one node`,
      'use a single container: skep run',
    );
  }
}
