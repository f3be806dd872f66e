import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { clientVersion, projectRoot } from '../../../platform/project.ts';
import { requireCommand } from '../../../playground/command.ts';

/** Makes a Debian package of the current build in `folder`. Returns its path. */
export async function makePackage(folder: string): Promise<string> {
  const packages = join(folder, 'packages');
  await mkdir(packages);
  const root = projectRoot();
  const version = clientVersion();
  await requireCommand(['npm', 'pack', root, '--silent', '--pack-destination', packages]);
  const assemble = join(root, 'packaging', 'assemble.sh');
  const npmPackage = join(packages, `skep-${version}.tgz`);
  await requireCommand(['sh', assemble, '--uncompressed', npmPackage, packages, 'amd64']);
  return join(packages, `skep_${version}_amd64.deb`);
}
