import { markedLines } from './server-facts.ts';

/** The features that need a recommended package, by its name. packaging/install.sh has the same list. */
const FEATURES: Readonly<Record<string, string>> = {
  haproxy: 'domains',
  rsync: 'moves of volumes',
  restic: 'backups of volumes',
  git: 'deploys from git',
};

/** A shell script that prints the recommended programs that a server lacks. */
export const MISSING_SCRIPT = `for program in ${Object.keys(FEATURES).join(' ')}; do
  PATH=$PATH:/usr/sbin command -v $program >/dev/null || echo "skep:missing=$program"
done`;

/** Describes the output of {@link MISSING_SCRIPT}; undefined when nothing is missing. */
export function missingProgramsWarning(output: string): string | undefined {
  const missing = markedLines(output).get('missing');
  if (missing === undefined) return undefined;
  const needs = missing.map((name) => `${name} (for ${FEATURES[name]})`).join(', ');
  return `lacks ${needs}; run there: apt-get update && apt-get install ${missing.join(' ')}`;
}
