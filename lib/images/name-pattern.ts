import { matchesPathPattern, readPathPattern } from '../text/path-pattern.ts';

/** Matches a registry's IPv6 address in brackets, which must not be read as a character class of the pattern. */
const ADDRESS6 = /^\[([0-9a-f:]*:[0-9a-f:]*)\](?=[:/])/i;

/** Reports whether an image name matches a shell pattern; `*` and `?` do not match a slash, as in Docker. */
export function matchesNamePattern(name: string, glob: string): boolean {
  const pattern = readPathPattern(glob.replace(ADDRESS6, '\\[$1\\]'), false);
  return pattern !== null && matchesPathPattern(pattern, name);
}
