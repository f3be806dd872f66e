import type { Labels } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { VolumeRecord } from './core/volume-record.ts';
import type { MakeContent, VolumeFolder } from './volume-folder.ts';

interface ContentContext {
  readonly disk: VolumeFolder;
  readonly nowMs: () => number;
  readonly find: (name: string) => VolumeRecord | undefined;
  readonly isUsed: (name: string) => boolean;
  readonly runSerially: <Result>(name: string, work: () => Promise<Result>) => Promise<Result>;
  readonly create: (record: Omit<VolumeRecord, 'createdAtMs'>, make: MakeContent) => Promise<void>;
  /** Registers a volume that already exists on disk. */
  readonly add: (record: VolumeRecord) => void;
}

function requireFree({ find }: ContentContext, name: string): void {
  if (find(name) === undefined) return;
  throw new SkepError('ALREADY_EXISTS', `the node already has a volume ${name}`, {
    help: 'choose another name, or first remove the existing volume',
  });
}

/** Creates volumes with content. A volume appears only when its content is complete. */
export type VolumeContent = ReturnType<typeof volumeContent>;

export function volumeContent(context: ContentContext) {
  const { disk, find, isUsed, runSerially, create, add, nowMs } = context;
  return {
    /** Calls `work` with a folder on the disk of the volumes, which is removed afterwards. */
    withTemporary: disk.withTemporary,
    /** Creates a volume with the content that `make` writes. Throws ALREADY_EXISTS if the name is taken. */
    createWith: (name: string, labels: Labels, make: MakeContent) =>
      runSerially(name, async () => {
        requireFree(context, name);
        await create({ name, labels, taskId: '' }, make);
      }),
    /** Replaces the content of an unused volume. The old content becomes the volume `former`. */
    replaceWith: (
      name: string,
      former: { readonly name: string; readonly labels: Labels },
      make: MakeContent,
    ) =>
      runSerially(name, async () => {
        const record = find(name);
        if (record === undefined) throw new SkepError('NOT_FOUND', `no such volume: ${name}`);
        if (isUsed(name)) {
          throw new SkepError('FAILED_PRECONDITION', `cannot restore volume ${name}: it is in use`, {
            help: 'first stop the containers that use it',
          });
        }
        requireFree(context, former.name);
        const formerRecord = { ...record, ...former, createdAtMs: nowMs() };
        await disk.withTemporary(async (temporary) => {
          await make(temporary);
          // Set `returnsTo` first, so that `finishRestores` can undo the rename after a crash.
          await disk.replace(name, { ...record, returnsTo: name });
          await disk.replace(name, { ...record, name: former.name, returnsTo: name });
          await disk.create(record, (folder) => disk.moveContent(temporary, folder));
          await disk.replace(former.name, formerRecord);
        });
        add(formerRecord);
      }),
  };
}

/** Returns all records. If a crash interrupted a restore, the volume gets its name back. */
export async function finishRestores(
  disk: VolumeFolder,
  records: readonly VolumeRecord[],
): Promise<readonly VolumeRecord[]> {
  const names = new Set(records.map(({ name }) => name));
  const finished: VolumeRecord[] = [];
  for (const record of records) {
    const { returnsTo, ...plain } = record;
    if (returnsTo === undefined) {
      finished.push(record);
      continue;
    }
    const next = { ...plain, name: names.has(returnsTo) ? record.name : returnsTo };
    await disk.replace(record.name, next);
    finished.push(next);
  }
  return finished;
}
