// How rsync updates an earlier copy. See docs/decisions/0031-volumes-with-a-node.md.

/** A script that prints half of the free bytes of the folder `$0`, but only if one of its files is larger. */
export const FIND_LARGE_FILE = `limit=$(($(stat -f -c '%a * %S' "$0") / 2))
find -H "$0" -ignore_readdir_race -xdev -type f -size "+$limit"c -printf "$limit" -quit`;

/** Receives the changed blocks into a new file, which then replaces the old one. */
const REPLACE = ['--sparse'];
/** Empties the old file first. Otherwise, rsync before 3.3.0 keeps the old bytes where a file now ends with zeros. */
export const OVERWRITE = ['--sparse', '--inplace', '--whole-file'];

/** Returns the options for each run of rsync. `found` is the output of FIND_LARGE_FILE. */
export function rsyncPasses(found: string, isAtRest: boolean): readonly (readonly string[])[] {
  const limit = found.trim();
  if (limit === '') return [REPLACE];
  // Overwriting also changes the former hard links of a file. A last run over all files repairs them.
  return [[...OVERWRITE, `--min-size=${limit}`], isAtRest ? REPLACE : [...REPLACE, `--max-size=${limit}`]];
}
