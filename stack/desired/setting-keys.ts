import type { ServiceSpec } from '../../lib/domain/objects.ts';
import type { Setting } from '../../lib/settings/setting.ts';
import { SETTINGS, settingsBelow } from '../../lib/settings/table.ts';
import type { Field } from '../../lib/specification/field.ts';
import { shellOperatorWarning } from '../../lib/specification/shell-operators.ts';
import { textListOf } from '../text/tree.ts';
import { command } from './container-keys.ts';
import { type KeyHandler, listHandler, valueHandler, warnAt } from './key-handlers.ts';

const PROTECTIONS = ['ingress.allowed', 'ingress.users'];

/** A template without entries gives an empty list, which looks as if nobody could get in. */
function protectionHandler(handler: KeyHandler): KeyHandler {
  return (value, context) => {
    if (value.kind === 'list' && value.items.length === 0)
      warnAt(value, context, 'is empty, so it keeps nobody out', 'add an entry, or remove the key');
    return handler(value, context);
  };
}

function handlerOf({ input, yaml, path }: Setting): KeyHandler {
  if (input === undefined) throw new Error(`the setting ${path} has a key that cannot set it`);
  if (input.type !== 'value')
    return PROTECTIONS.includes(path)
      ? protectionHandler(listHandler(input.field))
      : listHandler(input.field);
  if (yaml !== 'command') return valueHandler(input.field);
  return (value, context) => {
    const warning = shellOperatorWarning(textListOf(value));
    if (warning !== undefined) warnAt(value, context, warning, '');
    return command(input.field as Field<ServiceSpec, readonly string[]>)(value, context);
  };
}

/** Returns the handler for one of Skep's extensions that is a single value. */
export function extensionHandler(key: string): KeyHandler {
  const setting = SETTINGS.find((one) => one.key === key);
  if (setting === undefined) throw new Error(`no setting has the key ${key}`);
  return handlerOf(setting);
}

/** Returns the handlers for the keys of one of Skep's extensions, in the order of the table of settings. */
export function extensionHandlers(key: string): Readonly<Record<string, KeyHandler>> {
  return Object.fromEntries(settingsBelow(key).map(([name, setting]) => [name, handlerOf(setting)]));
}
