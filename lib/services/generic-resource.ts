import type { GenericResource } from '../domain/objects.ts';
import { invalidArgument, type SkepError } from '../errors.ts';

/** A kind or name. The characters are limited because it appears in environment variables, tables and messages. */
const WORD_PATTERN = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$/;
/** The maximum number of kinds and named resources of a node, or of kinds in a reservation. */
export const MAX_GENERIC_RESOURCES = 256;
const MAX_COUNT = 1_000_000_000;

function invalidResource(text: string, why: string): SkepError {
  return invalidArgument(`invalid generic resource "${text}": ${why}`, {
    help: 'for example GPU=2, or GPU=UUID1 for a named resource',
  });
}

/** Reports whether the text is valid as the kind or name of a generic resource. */
export function isGenericWord(text: string): boolean {
  return WORD_PATTERN.test(text);
}

/** Parses `GPU=2` (a count) or `GPU=UUID1` (a named resource). Throws INVALID_ARGUMENT. */
export function parseGenericResource(text: string): GenericResource {
  const [kind = '', value = '', ...rest] = text.split('=');
  if (!isGenericWord(kind) || rest.length > 0)
    throw invalidResource(text, 'expected KIND=COUNT or KIND=NAME');
  if (/^-?\d+$/.test(value)) {
    const count = Number(value);
    if (count < 1 || count > MAX_COUNT)
      throw invalidResource(text, `the count must be between 1 and ${MAX_COUNT}`);
    return { kind, count };
  }
  if (!isGenericWord(value)) throw invalidResource(text, `"${value}" is neither a count nor a name`);
  return { kind, name: value, count: 1 };
}

/**
 * Parses the resources of a node (`skepd --node-generic-resource`), where a text may contain several, separated by
 * commas. Throws INVALID_ARGUMENT for duplicates and for kinds that are both counted and named.
 */
export function parseNodeResources(texts: readonly string[]): readonly GenericResource[] {
  const found = texts.flatMap((text) => text.split(',')).map(parseGenericResource);
  const seen = new Map<string, GenericResource>();
  for (const resource of found) {
    const shown = formatGenericResource(resource);
    const first = [...seen.values()].find(({ kind }) => kind === resource.kind);
    if (first !== undefined && (first.name === undefined) !== (resource.name === undefined)) {
      throw invalidResource(shown, `${resource.kind} is given both by count and by name`);
    }
    const key = resource.name === undefined ? resource.kind : shown;
    if (seen.has(key)) throw invalidResource(shown, 'it is given twice');
    seen.set(key, resource);
  }
  if (found.length > MAX_GENERIC_RESOURCES) {
    throw invalidResource(
      texts[0] ?? '',
      `a node can have at most ${MAX_GENERIC_RESOURCES} generic resources`,
    );
  }
  return found;
}

/** Formats `GPU=2` or `GPU=UUID1`. */
export function formatGenericResource({ kind, name, count }: GenericResource): string {
  return `${kind}=${name ?? count}`;
}

/** Returns the environment for the resources of a task, as in Docker: `DOCKER_RESOURCE_GPU=UUID1,UUID2`. */
export function genericEnvironment(items: readonly GenericResource[]): readonly string[] {
  const values = new Map<string, string[]>();
  for (const { kind, name, count } of items) {
    values.set(kind, [...(values.get(kind) ?? []), name ?? String(count)]);
  }
  return [...values].map(([kind, list]) => `DOCKER_RESOURCE_${kind}=${list.join(',')}`);
}
