import { withKeptLabels } from '../../../lib/settings/domains.ts';
import { flagNameOf, itemsIn, type Setting } from '../../../lib/settings/setting.ts';
import { SETTINGS, SECTIONS as TABLE } from '../../../lib/settings/table.ts';
import { fieldOf, NO_INPUTS, refuse, type ServiceField } from './service-field.ts';

/** Rejects a name without a value: `--env KEY` reads the shell's environment, which the page does not have. */
function variablesField(setting: Setting): ServiceField {
  const { input } = setting;
  if (input?.type !== 'list') return fieldOf(setting);
  const read: typeof input.field.read = (line, bad, inputs) => {
    if (!line.includes('=')) throw bad(`the variable "${line}" has no value`, 'use KEY=value');
    return input.field.read(line, bad, inputs);
  };
  return fieldOf({ ...setting, input: { ...input, field: { ...input.field, read } } });
}

/** No flag removes a single log option. The field sets the driver again, which clears them all, then adds the wanted ones. */
function logOptionsField(setting: Setting): ServiceField {
  const { title, input, form } = setting;
  const driver = SETTINGS.find((other) => flagNameOf(other) === 'log-driver');
  if (input?.type !== 'repeated' || driver === undefined) return fieldOf(setting);
  return {
    title,
    flag: 'log-opt',
    setting,
    isList: true,
    example: form?.example ?? '',
    lines: (spec, networks) => itemsIn(spec, setting).map((item) => setting.format(item, networks)),
    edit: (spec, lines, networks) => {
      const [name = 'json-file'] = itemsIn(spec, driver);
      const bare = fieldOf(driver).edit(spec, [String(name)], networks);
      const options = lines.flatMap((line) => input.field.read(line, refuse, NO_INPUTS));
      return {
        spec: input.field.add(bare.spec, options, NO_INPUTS),
        flags: [...bare.flags, ...lines.map((line) => ['log-opt', line] as const)],
      };
    },
  };
}

function domainsField(setting: Setting): ServiceField {
  const field = fieldOf(setting);
  return {
    ...field,
    edit: (before, lines, networks) => {
      const { spec, flags } = field.edit(before, lines, networks);
      return { spec: withKeptLabels(before, spec), flags };
    },
  };
}

const SPECIAL_FIELDS = new Map([
  ['domain', domainsField],
  ['env', variablesField],
  ['log-opt', logOptionsField],
]);

/** All fields that the page can change, in the order in which the Configuration tab shows them. */
export const SECTIONS: readonly { readonly title: string; readonly fields: readonly ServiceField[] }[] =
  TABLE.map(({ title, settings }) => ({
    title,
    fields: settings
      .filter(({ form }) => form !== undefined)
      .map((setting) => (SPECIAL_FIELDS.get(flagNameOf(setting)) ?? fieldOf)(setting)),
  })).filter(({ fields }) => fields.length > 0);
