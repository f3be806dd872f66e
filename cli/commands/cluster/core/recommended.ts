import { isUsableHaproxy } from '../../../../lib/host-check/check-host.ts';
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

/** A shell script that prints the version of HAProxy, if the server has it. */
export const HAPROXY_SCRIPT = `PATH=$PATH:/usr/sbin haproxy -v 2>/dev/null |
  sed -n '1s/^HA-*Proxy version \\([0-9.]*\\).*/skep:haproxy=\\1/p'`;

/** Describes the output of {@link HAPROXY_SCRIPT}; undefined unless HAProxy is too old. */
export function oldHaproxyWarning(output: string): string | undefined {
  const [version] = markedLines(output).get('haproxy') ?? [];
  if (version === undefined || isUsableHaproxy(version)) return undefined;
  return `has HAProxy ${version} and does not serve domains; they need 2.6 or later, as in Debian 12 and Ubuntu 24.04`;
}
