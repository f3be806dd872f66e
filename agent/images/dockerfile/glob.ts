import { SkepError } from '../../../lib/errors.ts';
import { matchesPathPattern, type PathPattern, readPathPattern } from '../../../lib/text/path-pattern.ts';

/** Reports whether a COPY source has wildcards. A source with wildcards is allowed to match nothing. */
export function hasWildcards(pattern: string): boolean {
  return /[*?[\\]/.test(pattern);
}

/** Parses a pattern of Go's `filepath.Match`. With `isDeep`, `**` matches any number of folders. */
function readSource(pattern: string, isDeep: boolean): PathPattern {
  const tokens = readPathPattern(pattern, isDeep);
  if (tokens === null) {
    const shown = JSON.stringify(pattern.slice(0, 80));
    throw new SkepError('INVALID_ARGUMENT', `invalid pattern ${shown}: expected a closing ] for every [`);
  }
  return tokens;
}

function isBelowOneOf(folders: ReadonlySet<string>, path: string): boolean {
  for (let at = path.lastIndexOf('/'); at > 0; at = path.lastIndexOf('/', at - 1)) {
    if (folders.has(path.slice(0, at))) return true;
  }
  return false;
}

/**
 * Returns the `paths` that match. `paths` are all files and folders of the source, without leading slashes. With
 * `isDeep` (`--parents`), `**` crosses folders, and paths inside a matching folder are omitted. Throws INVALID_ARGUMENT
 * for an invalid pattern.
 */
export function matchingPaths(pattern: string, paths: readonly string[], isDeep: boolean): readonly string[] {
  const tokens = readSource(pattern, isDeep);
  const found = paths.filter((path) => path !== '' && matchesPathPattern(tokens, path));
  if (!isDeep) return found;
  const all = new Set(found);
  return found.filter((path) => !isBelowOneOf(all, path));
}
