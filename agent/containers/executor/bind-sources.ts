import { mkdir, stat } from 'node:fs/promises';

import { SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { requireResponsiveStorage } from '../../../platform/remote-storage.ts';
import type { ContainerBind } from './executor.ts';

export async function createBindSource(path: string): Promise<void> {
  await mkdir(path, { recursive: true }).catch((thrown: unknown) => {
    // EEXIST means that the path is a file, which is a valid source too.
    if (systemCodeOf(thrown) !== 'EEXIST') throw thrown;
  });
}

/** Throws FAILED_PRECONDITION unless every bind source exists or can be created, and its file system responds. */
export async function checkBinds(request: {
  readonly binds: readonly Pick<ContainerBind, 'source' | 'createMountpoint'>[];
}): Promise<void> {
  for (const bind of request.binds) {
    await requireResponsiveStorage(bind.source);
    try {
      if (bind.createMountpoint === true) await createBindSource(bind.source);
      await stat(bind.source);
    } catch (cause) {
      throw new SkepError('FAILED_PRECONDITION', `bind source path does not exist: ${bind.source}`, {
        cause,
        help: 'create it on every node where the task may run, or add a constraint',
      });
    }
  }
}
