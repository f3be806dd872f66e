import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { projectRoot } from '../../../../platform/project.ts';

export const sanitizedBinaryPath = join(projectRoot(), 'build/skep-keeper-sanitized');

/** Builds the keeper with sanitizers. Returns null, or why that is impossible. Tests can call this in parallel. */
export function buildSanitized(): string | null {
  const lock = join(projectRoot(), 'build');
  const make = ['make', '-s', '-C', join(projectRoot(), 'agent/containers/keeper'), 'sanitized'];
  try {
    execFileSync('flock', [lock, ...make], { stdio: 'pipe' });
    return null;
  } catch {
    return 'needs gcc with libasan and libubsan';
  }
}
