import { checkBinds } from '../../containers/executor/bind-sources.ts';
import type { ResolvedImage } from '../../images/store/image-store.ts';
import { innerFoldersOf, type TaskRecord } from './core/task-record.ts';
import type { WorkerContext } from './worker-context.ts';

/** Saves what an ended task of release 0.4.0 or earlier has in anonymous volumes below its mounts. */
export async function uncoverFolders({ volumes }: WorkerContext, record: TaskRecord): Promise<void> {
  if (record.container?.exit === null) return;
  for (const inner of record.adoptedFolders) await volumes.uncover(inner);
}

/** Runs right before the start, when the volumes have arrived and the predecessor has ended. */
export async function prepareInnerFolders(
  context: WorkerContext,
  { task }: TaskRecord,
  { image, layerFolders }: ResolvedImage,
): Promise<void> {
  const nodeHostname = context.facts.hostname;
  for (const inner of innerFoldersOf(task, nodeHostname, image.config)) {
    for (const other of context.records.values())
      if (other.adoptedFolders.some(({ source }) => source === inner.source))
        await uncoverFolders(context, other);
    if (inner.createsSource) await checkBinds({ binds: [{ source: inner.source, createMountpoint: true }] });
    await context.volumes.fillInner(inner, layerFolders);
  }
}
