import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { clientVersion, projectRoot } from '../../platform/project.ts';
import type { Installation } from './installation.ts';

export const CLIENT_FILE = `skep-client-${clientVersion()}.tgz`;

/** Returns the commands of the README that lead from a clone to HTTPS on the servers $A, $B and $C. */
export function readmeCommands(): readonly string[] {
  const readme = readFileSync(join(projectRoot(), 'README.md'), 'utf8');
  const block = /<!-- executed by test\/package\/first-steps-run\.ts -->\n```sh\n([\s\S]*?)\n```/.exec(
    readme,
  )?.[1];
  assert.ok(block !== undefined, 'the README has commands for servers');
  return block.split('\n');
}

/** Makes the client package in the folder of the installation, and installs it there. Returns the path of `skep`. */
export async function installClient({ folder, run }: Installation): Promise<string> {
  await run('sh', join(projectRoot(), 'packaging', 'client.sh'), folder);
  await run('npm', 'install', '--global', '--offline', '--prefix', folder, `./${CLIENT_FILE}`);
  return join(folder, 'bin', 'skep');
}
