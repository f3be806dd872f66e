// Programs that Debian 12 lacks come from conda-forge.

import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { projectRoot } from '../../platform/project.ts';

const INSTALL = `[ -x "$1" ] || micromamba create --quiet --yes --no-deps --override-channels --channel conda-forge --prefix "$2" "$3"`;

/** Returns the reason to skip tests with such programs, or false. */
export function whyNoConda(): string | false {
  return spawnSync('micromamba', ['--version']).status === 0 ? false : 'there is no micromamba in the PATH';
}

/** Returns the path of a program. The first call installs its package, given as `NAME=VERSION`, below `build/`. */
export function condaProgram(name: string, condaPackage: string): string {
  const prefix = join(projectRoot(), 'build', condaPackage.replace('=', '-'));
  const program = join(prefix, 'bin', name);
  execFileSync('flock', [`${prefix}.lock`, 'sh', '-c', INSTALL, 'sh', program, prefix, condaPackage]);
  return program;
}
