// How rsync updates an earlier copy of a folder: docs/decisions/0031-volumes-with-a-node.md. The scripts are for `sh -ec`.

/** Reproducible builds give their files the dates 0 and 1. */
export const MARK_STALE = ['touch', '--no-create', '--date=@12345'];

/**
 * Lists the files of the source `$0` with their inodes and times of change. It leaves out those of the last seconds,
 * which may change again within one tick of the clock. Further arguments are options of find.
 */
export const LIST_FILES = `find -H "$0" "$@" -type f ! -newerct '2 seconds ago' -printf '%D:%i:%C@ %P\\0' || true`;

/**
 * rsync trusts the size and date of a file, which programs can set. So this reads the output of LIST_FILES, and gives
 * another date to each file of the copy `$0` unless its source is as in the last list, which it keeps in `$1`.
 */
export const MARK_CHANGED_FILES = `export LC_ALL=C TMPDIR="\${1%/*}"; cd "$0"; old=$1; umask 077
touch "$old"; sort -z >"$old.new"
comm -z12 "$old" "$old.new" | cut -zd ' ' -f 2- | sort -z >"$old.same"
find . -type f -printf '%P\\0' | sort -z -o "$old.all"
comm -z23 "$old.all" "$old.same" | sed -z 's|^|./|' | xargs -0r ${MARK_STALE.join(' ')}
timeout --verbose 15m sync --file-system .; mv "$old.new" "$old"; rm "$old.same" "$old.all"`;

/**
 * Prints half of the free bytes of the copy `$0`, but only if one of its files takes more. Each file then keeps only
 * one of its names, so that no write changes a former hard link. rsync links the others again.
 */
export const PREPARE_LARGE_FILES = `limit=$(($(stat -f -c '%a * %S' "$0") / 2))
files() { find -H "$0" -ignore_readdir_race -xdev -type f "$@"; }
blocks=$(files -size "+$limit"c -printf '%b\\n' | sort -n | tail -n 1)
[ $((\${blocks:-0} * 512)) -le "$limit" ] || { files -links +1 -delete; echo "$limit"; }`;

/** Returns the options for each run of rsync. `prepared` is the output of PREPARE_LARGE_FILES. */
export function rsyncPasses(prepared: string): readonly (readonly string[])[] {
  const limit = prepared.trim();
  if (limit === '') return [['--sparse']];
  // With incremental recursion, rsync would send a file again before it finds its remaining name.
  return [
    // With --sparse too, rsync before 3.3.0 keeps the old bytes where a file now ends with zeros.
    ['--no-inc-recursive', '--inplace', '--no-whole-file', `--min-size=${limit}`],
    ['--no-inc-recursive', '--sparse', `--max-size=${limit}`],
  ];
}
