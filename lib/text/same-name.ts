import { invalidArgument, notFound } from '../errors.ts';

/**
 * Compares names of services and networks without case, as DNS does. Container names are case-sensitive: Docker allows
 * `Shop` beside `shop`.
 */
export function isSameName(left: string, right: string): boolean {
  return left.toLowerCase() === right.toLowerCase();
}

/** Returns the objects with exactly this name, or else those that differ only in case. */
export function findNamed<Item>(
  all: Iterable<Item>,
  nameOf: (item: Item) => string | undefined,
  name: string,
): readonly Item[] {
  const similar = [...all].filter((item) => isSameName(nameOf(item) ?? '', name));
  const exact = similar.filter((item) => nameOf(item) === name);
  return exact.length > 0 ? exact : similar;
}

/** Returns the object with a name; undefined if none matches, or if several match only when case is ignored. */
export function findOneNamed<Item>(
  all: Iterable<Item>,
  nameOf: (item: Item) => string | undefined,
  name: string,
): Item | undefined {
  const [first, ...others] = findNamed(all, nameOf, name);
  return first === undefined || others.length === 0 || nameOf(first) === name ? first : undefined;
}

/** Returns the network with this name or ID, or else all networks whose ID starts with `reference`. */
export function findNetworks<Found>(
  all: readonly Found[],
  networkOf: (item: Found) => { readonly id: string; readonly name: string },
  reference: string,
): readonly Found[] {
  const exact =
    findOneNamed(all, (item) => networkOf(item).name, reference) ??
    all.find((item) => networkOf(item).id === reference);
  if (exact !== undefined) return [exact];
  return all.filter((item) => reference !== '' && networkOf(item).id.startsWith(reference));
}

/** Like {@link findNetworks}, but requires exactly one match. Throws NOT_FOUND or INVALID_ARGUMENT. */
export function findNetwork<Found>(
  all: readonly Found[],
  networkOf: (item: Found) => { readonly id: string; readonly name: string },
  reference: string,
): Found {
  const [only, ...others] = findNetworks(all, networkOf, reference);
  if (only === undefined) {
    throw notFound(`no such network: ${reference}`, { help: 'skep network ls lists the networks' });
  }
  if (others.length === 0) return only;
  const count = others.length + 1;
  throw invalidArgument(`the IDs of ${count} networks begin with ${reference}`, {
    help: 'use more characters of the ID, or the name',
  });
}

/** Returns a hint when a taken name differs from the requested one only in case; empty otherwise. */
export function spellingHint(taken: string, requested: string): string {
  return taken === requested ? '' : ', and names are not case-sensitive';
}
