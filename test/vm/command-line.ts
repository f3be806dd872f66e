import { join } from 'node:path';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import type { LocalNode } from '../daemon/local-node.ts';

/** Runs `skep` with the daemon of this node and returns its output. Throws if the command fails. */
export function skep(node: LocalNode, ...words: readonly string[]): Promise<string> {
  const host = `SKEP_HOST=unix://${join(node.folder, 'run/skep.sock')}`;
  return requireCommand(['env', host, join(projectRoot(), 'bin/skep'), ...words]);
}
