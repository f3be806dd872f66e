import { changeSecrets, HIDDEN } from '../containers/volume-secrets.ts';
import type { Labels } from '../domain/objects.ts';
import { type DataDifference, dataDifferences } from '../same-data.ts';
import { isRecord } from '../text/json-fields.ts';

/** Returns the text to show for a password. `owner` says whose it is. */
type Mask = (owner: string, password: string) => string;

/** Replaces the passwords of volumes and the hashes of domain users in any part of a specification. */
function masked(data: unknown, mask: Mask): unknown {
  if (Array.isArray(data)) return data.map((item) => masked(item, mask));
  if (!isRecord(data)) return data;
  const { name, passwordHash, kind, target, driver } = data;
  if (typeof name === 'string' && typeof passwordHash === 'string')
    return { ...data, passwordHash: mask(name, passwordHash) };
  if (kind === 'volume' && isRecord(driver)) {
    const options = changeSecrets(driver.options as Labels, (option, text) =>
      mask(`${target} ${option}`, text),
    );
    return { ...data, driver: { ...driver, options } };
  }
  return Object.fromEntries(Object.entries(data).map(([key, inner]) => [key, masked(inner, mask)]));
}

/** Returns the differences of two specifications without passwords, because diffs end up in logs. A new one is marked. */
export function shownDifferences(before: unknown, after: unknown): readonly DataDifference[] {
  return dataDifferences(before, after).map((difference) => {
    const earlier = new Set<string>();
    const remember: Mask = (owner, password) => {
      earlier.add(`${owner}\n${password}`);
      return HIDDEN;
    };
    const compare: Mask = (owner, password) =>
      earlier.has(`${owner}\n${password}`) ? HIDDEN : `${HIDDEN}(new)`;
    return {
      ...difference,
      before: masked(difference.before, remember),
      after: masked(difference.after, compare),
    };
  });
}
