import { cp, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { clientVersion, projectRoot } from '../../../platform/project.ts';
import { requireCommand } from '../../../playground/command.ts';

/** Newer than the current version. */
export const NEXT_VERSION = `${clientVersion()}+next`;

/**
 * Creates the files for a server in `folder`: the Debian package `skep.deb`, the same package with the next version as
 * `next.deb`, and the image `web.tar`. They are uncompressed, because an emulator would take minutes to decompress them.
 */
export async function layOutServerFiles(folder: string, debPath: string): Promise<void> {
  await mkdir(folder);
  await cp(debPath, join(folder, 'skep.deb'));
  const next = join(folder, 'next');
  await requireCommand(['dpkg-deb', '--raw-extract', debPath, next]);
  const control = join(next, 'DEBIAN', 'control');
  await requireCommand(['sed', '-i', `s/^Version: .*/Version: ${NEXT_VERSION}/`, control]);
  await requireCommand(['dpkg-deb', '-Znone', '--build', next, `${next}.deb`]);
  await requireCommand(['rm', '-r', next]);
  const root = projectRoot();
  const buildImage = join(root, 'cluster-examples', 'hello-web', 'build-rootfs.sh');
  await requireCommand(['sh', buildImage, join(folder, 'web.tar'), '1']);
  const script = 'list-system-state.sh';
  await cp(join(root, 'test', 'package', 'server', script), join(folder, script));
}
