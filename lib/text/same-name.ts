import { invalidArgument, notFound } from '../errors.ts';

/**
 * Compares names of services and networks without case, as DNS does. Container names are case-sensitive: Docker allows
 * `Shop` beside `shop`.
 */
export function isSameName(left: string, right: string): boolean {
  return left.toLowerCase() === right.toLowerCase();
}

/** Returns the objects with exactly this name, or else those that differ only in case. */
export function findNamed<Named>(
  all: Iterable<Named>,
  nameOf: (one: Named) => string | undefined,
  name: string,
): readonly Named[] {
  const similar = [...all].filter((one) => isSameName(nameOf(one) ?? '', name));
  const exact = similar.filter((one) => nameOf(one) === name);
  return exact.length > 0 ? exact : similar;
}

/** Returns the object with a name; undefined when none matches, or several match only without case. */
export function findOneNamed<Named>(
  all: Iterable<Named>,
  nameOf: (one: Named) => string | undefined,
  name: string,
): Named | undefined {
  const [first, ...others] = findNamed(all, nameOf, name);
  return first === undefined || others.length === 0 || nameOf(first) === name ? first : undefined;
}

export function findNetworks<Found>(
  all: readonly Found[],
  networkOf: (one: Found) => { readonly id: string; readonly name: string },
  reference: string,
): readonly Found[] {
  const exact =
    findOneNamed(all, (one) => networkOf(one).name, reference) ??
    all.find((one) => networkOf(one).id === reference);
  if (exact !== undefined) return [exact];
  return all.filter((one) => reference !== '' && networkOf(one).id.startsWith(reference));
}

/** Like {@link findNetworks}, for a single one. Throws NOT_FOUND or INVALID_ARGUMENT. */
export function findNetwork<Found>(
  all: readonly Found[],
  networkOf: (one: Found) => { readonly id: string; readonly name: string },
  reference: string,
): Found {
  const [only, ...others] = findNetworks(all, networkOf, reference);
  if (only === undefined) {
    throw notFound(`no such network: ${reference}`, { help: 'skep network ls lists them' });
  }
  if (others.length === 0) return only;
  const count = others.length + 1;
  throw invalidArgument(`the IDs of ${count} networks begin with ${reference}`, {
    help: 'use more characters of the ID, or the name',
  });
}

/** Returns a hint when a taken name differs from the requested one only in case; empty otherwise. */
export function spellingHint(taken: string, asked: string): string {
  return taken === asked ? '' : ', and names are not case-sensitive';
}
