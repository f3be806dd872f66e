import type { Setting } from '../../lib/settings/setting.ts';
import type { Field } from '../../lib/specification/field.ts';
import { commandFlag, type Flag, itemsFlag, onOffFlag, repeatedFlag, switchFlag, valueFlag } from './flag.ts';

/** Returns the flag of a row of the table of settings. */
export function flagOf<Spec>({ flag = '', help = '', input, isSwitch }: Setting<Spec>): Flag<Spec> {
  if (input === undefined) return commandFlag(flag, help);
  if (input.type === 'list') return itemsFlag(flag, help, input.field);
  if (input.type === 'repeated') return repeatedFlag(flag, help, input.field);
  if (/[<[]/.test(flag)) return valueFlag(flag, help, input.field);
  return (isSwitch ? switchFlag : onOffFlag)(flag, help, input.field as Field<Spec, boolean>);
}

/** Returns the flags of those rows that have one. */
export function flagsOfSettings<Spec>(settings: readonly Setting<Spec>[]): readonly Flag<Spec>[] {
  return settings.filter(({ flag }) => flag !== undefined).map(flagOf);
}
