import type { FileKind, FileReference, Task } from '../../../lib/domain/objects.ts';
import { filesOfTask } from '../../../lib/services/file-versions.ts';

/** A secret or config of a task. */
export interface WantedFile {
  readonly kind: FileKind;
  readonly reference: FileReference;
}

export function wantedFiles(task: Pick<Task, 'spec' | 'files'>): readonly WantedFile[] {
  return (['secret', 'config'] as const).flatMap((kind) =>
    filesOfTask(task, kind).map((reference) => ({ kind, reference })),
  );
}

export function versionsWanted(task: Pick<Task, 'spec' | 'files'>): readonly string[] {
  return wantedFiles(task).map(({ reference }) => reference.id ?? '');
}

/** Returns the files whose version differs from the version that the container has `mounted`. */
export function changedFiles(
  task: Pick<Task, 'spec' | 'files'>,
  mounted: readonly string[],
): readonly WantedFile[] {
  return wantedFiles(task).filter(({ reference }, index) => reference.id !== mounted[index]);
}

export function signalsOf(changed: readonly WantedFile[]): readonly string[] {
  return [...new Set(changed.flatMap(({ reference }) => reference.signal ?? []))];
}
