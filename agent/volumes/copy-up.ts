import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '../../platform/run-program.ts';
import { planOverlay } from '../containers/executor/core/mount-plan.ts';
import { makeEmpty } from './volume-folder.ts';

/** The first copy may be many gigabytes on a slow disk. */
const COPY_TIMEOUT_MS = 30 * 60_000;

/**
 * Copies the image's content at `target` into `folder`/data, with owners, modes, times, extended attributes and hard
 * links. If `target` is not a folder in the image, nothing is copied. A child process does the work inside the image,
 * so that links cannot lead out of it. `folder` must be empty. Afterwards, only `data` in it is needed.
 */
export async function copyUp(
  copyBinaryPath: string,
  image: { readonly layerFolders: readonly string[]; readonly target: string },
  folder: string,
): Promise<void> {
  const overlay = join(folder, 'overlay');
  const { mountStep } = planOverlay(image.layerFolders, overlay);
  for (const path of [overlay, ...['upper', 'work', 'root'].map((name) => join(overlay, name))]) {
    await mkdir(path, { mode: 0o700 });
  }
  // Creates `data` with the default mode, which stays if the image does not have the target.
  await makeEmpty(folder);
  const data = join(folder, 'data');
  await runProgram(
    copyBinaryPath,
    ['--copy', mountStep.text ?? '', mountStep.other ?? '/', mountStep.path ?? '', image.target, data],
    { timeoutMs: COPY_TIMEOUT_MS },
  );
}
