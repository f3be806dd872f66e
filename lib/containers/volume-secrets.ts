import type { Labels } from '../domain/objects.ts';
import { invalidArgument } from '../errors.ts';

// Volume options may contain passwords: `o: "username=app,password=…"` for the driver `local`, or `api_key: …` for
// another driver. The option `password-secret=NAME` sets `password` to the content of the task's secret NAME.

/** The placeholder for passwords in output. */
export const HIDDEN = '********';
const FROM_SECRET = '-secret';
const SECRET_NAME =
  /^(?:pass|key)$|passw(?:or)?d|passphrase|secret|token|credential|(?:api|access|private)[-_.]?key/i;

function isSecret(name: string): boolean {
  return SECRET_NAME.test(name) && !name.endsWith(FROM_SECRET);
}

type ChangeOption = (name: string, value: string) => readonly [name: string, value: string];

/** Applies `change` to each option, and to each `name=value` in the comma-separated mount options of `o`. */
function changeOptions(options: Labels, change: ChangeOption): Labels {
  const changeWord = (word: string): string => {
    const end = word.indexOf('=');
    return end <= 0 ? word : change(word.slice(0, end), word.slice(end + 1)).join('=');
  };
  return Object.fromEntries(
    Object.entries(options).map(([name, value]) => {
      const [newName, newValue] = change(name, value);
      if (newName !== name || newValue !== value) return [newName, newValue];
      return [name, name === 'o' ? value.split(',').map(changeWord).join(',') : value];
    }),
  );
}

/** Returns all options, including each `name=value` in the comma-separated mount options of `o`. */
function flatOptions(options: Labels): readonly (readonly [name: string, value: string])[] {
  const found: (readonly [string, string])[] = [];
  changeOptions(options, (name, value) => {
    found.push([name, value]);
    return [name, value];
  });
  return found;
}

/** Applies `change` to the value of each password. */
export function changeSecrets(options: Labels, change: (name: string, value: string) => string): Labels {
  return changeOptions(options, (name, value) => [name, isSecret(name) ? change(name, value) : value]);
}

/** Returns the options with passwords replaced by {@link HIDDEN}. */
export function hideSecrets(options: Labels): Labels {
  return changeSecrets(options, () => HIDDEN);
}

/** Replaces each {@link HIDDEN} value with the password in `original`. Throws if `original` lacks that password. */
export function restoreSecrets(options: Labels, original: Labels): Labels {
  const originalValues = new Map(flatOptions(original));
  return changeOptions(options, (name, value) => {
    if (value !== HIDDEN) return [name, value];
    const before = originalValues.get(name);
    if (before !== undefined) return [name, before];
    throw invalidArgument(`the value of ${name} in the options of a volume is hidden`, {
      help: `replace ${HIDDEN} with the real value`,
    });
  });
}

export function secretsInOptions(options: Labels): readonly string[] {
  return flatOptions(options).flatMap(([name, value]) => (name.endsWith(FROM_SECRET) ? [value] : []));
}

/** Replaces each option `X-secret=NAME` with the option `X`, set to the content of the secret NAME. */
export function withSecrets(options: Labels, contents: ReadonlyMap<string, string>): Labels {
  return changeOptions(options, (name, value) => {
    const content = name.endsWith(FROM_SECRET) ? contents.get(value) : undefined;
    return content === undefined ? [name, value] : [name.slice(0, -FROM_SECRET.length), content];
  });
}

/** Masks the passwords in `options`, and the secret values in `contents`, wherever they occur in `text`. */
export function withoutSecrets(text: string, options: Labels, contents: Iterable<string>): string {
  const inOptions = flatOptions(options).flatMap(([name, value]) => (isSecret(name) ? [value] : []));
  const secrets = [...contents, ...inOptions].filter((secret) => secret !== '');
  return secrets.reduce((result, secret) => result.replaceAll(secret, HIDDEN), text);
}
