import type { BackupPrograms, Repository } from '../../../agent/volumes/backup/backup-programs.ts';
import type { VolumeCopies } from '../../../agent/volumes/backup/volume-copies.ts';
import { notFound, SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { Storage } from '../../../proto/backup-messages.ts';
import { TRACKED } from '../cluster/mounts.ts';
import { IMAGES } from '../cluster/objects.ts';
import type { RepositoryWatcher, SavedRows, World } from '../cluster/world.ts';
import { contentAt, createContent } from './folders.ts';
import type { NodeMachine } from './machine.ts';

const MAX_CALL_MS = 100;
const MAX_COPY_MS = 2_000;

function openRepository(
  world: World,
  machine: NodeMachine,
  storage: Storage,
  signal: AbortSignal,
): Repository {
  const { repositories, inputs } = world;
  const name = storage.path ?? storage.volume;
  const watcher: RepositoryWatcher | undefined =
    storage.path === undefined ? world.backupOracle : world.swarmOracle;
  const { clock, chance } = inputs;
  const work = async (maxMs = MAX_CALL_MS): Promise<void> => {
    await pause(clock, chance.fraction() ** 2 * maxMs, signal);
    if (signal.aborted) throw new SkepError('CANCELLED', 'restic was stopped');
  };
  const snapshots = (): SavedRows[] => repositories.get(name) ?? [];
  const find = (id: string): SavedRows => {
    const found = snapshots().find((snapshot) => snapshot.id === id);
    if (found === undefined) throw notFound(`there is no snapshot ${id}`);
    return found;
  };
  const sizeOf = ({ rows }: SavedRows) => ({ fileCount: rows.size, totalBytes: rows.size });
  return {
    exists: () => work().then(() => repositories.has(name)),
    placesIn: async () => [],
    probe: async () => 'none',
    create: async () => void repositories.set(name, snapshots()),
    addKey: () => work(),
    snapshots: () => work().then(() => [...snapshots()]),
    sizeOf: async (id) => sizeOf(find(id)),
    save: async ({ folder, tags }) => {
      const content = contentAt(machine.volumes, folder);
      const saved = {
        id: newId(inputs.random),
        createdAtMs: clock.nowMs(),
        tags,
        rows: new Set(content.rows),
      };
      watcher?.noteRead(name, saved.id, content);
      await work(MAX_COPY_MS);
      snapshots().push(saved);
      // The snapshot exists before its node knows.
      await work();
      return { id: saved.id, missesFiles: false, ...sizeOf(saved) };
    },
    saveFiles: async (pieces, tags) => {
      const files = new Map<string, Uint8Array[]>();
      for await (const piece of pieces) files.set(piece.name, [...(files.get(piece.name) ?? []), piece.data]);
      const saved = {
        id: newId(inputs.random),
        createdAtMs: clock.nowMs(),
        tags,
        rows: new Set<number>(),
        files,
      };
      await work(MAX_COPY_MS);
      snapshots().push(saved);
      watcher?.noteSavedFiles?.(saved);
      await work();
      return { id: saved.id, missesFiles: false, ...sizeOf(saved) };
    },
    readFile: (id, file) => work().then(() => find(id).files?.get(file) ?? []),
    restore: async (id, temporary) => {
      await work(MAX_COPY_MS);
      const content = createContent(find(id).rows);
      machine.volumes.temporaries.set(temporary, content);
      watcher?.noteRestored(name, id, content);
    },
    forget: async (ids) => {
      await pause(clock, chance.below(MAX_CALL_MS));
      repositories.set(
        name,
        snapshots().filter(({ id }) => !ids.includes(id)),
      );
      watcher?.noteForgotten(name, ids, snapshots());
    },
    // Rows have no paths.
    typeOf: async () => undefined,
    dump: () => work(),
    prune: work,
    check: async () => undefined,
  };
}

/** Models restic, and the other programs of backups. */
export function backupPrograms(world: World, machine: NodeMachine): BackupPrograms {
  const { volumes } = machine;
  const nothing = async (): Promise<void> => undefined;
  return {
    withRepository: (storage, signal, work) => work(openRepository(world, machine, storage, signal)),
    volumesIn: async () => [...world.repositories.keys()].filter((name) => TRACKED.includes(name)),
    readKeyFiles: async () => [],
    writeKeyFiles: nothing,
    contains: async () => false,
    pathsBelow: async () => [],
    usedBytesOf: async () => 0,
    lacksRoom: async () => false,
    hasRoomForCopy: async () => true,
    syncVolume: nothing,
    hasFiles: async (folder) => contentAt(volumes, folder).rows.size > 0,
    markChangedSince: nothing,
    copyFolder: async (folder, temporary) =>
      void volumes.temporaries.set(temporary, createContent(contentAt(volumes, folder).rows)),
    countFiles: async (temporary) => volumes.temporaries.get(temporary)?.rows.size ?? 0,
    recordPause: nothing,
    watchCommand: async () => ({ kill: nothing, forget: nothing }),
  };
}

/** Models the handlers for images, whose archives would be real files. */
export function imageCopies(
  world: World,
  machine: NodeMachine,
): Pick<VolumeCopies, 'backUpImage' | 'restoreImage'> {
  const done = { copiedBytes: 0, totalBytes: 0, done: true, backupId: '', fileCount: 0, former: '' };
  return {
    async *backUpImage({ storage, imageId, tags }, { signal }) {
      const file = (async function* () {
        yield { name: imageId, data: new Uint8Array(1) };
      })();
      const { id } = await openRepository(world, machine, storage, signal).saveFiles(file, tags);
      yield { ...done, backupId: id };
    },
    async *restoreImage({ storage, imageId, snapshotId, names, verify }, { signal }) {
      const content = await openRepository(world, machine, storage, signal).readFile(snapshotId, imageId);
      const [image] = IMAGES;
      if (content.length === 0 || image === undefined) throw notFound(`the snapshot lacks image ${imageId}`);
      if (!verify) {
        const others = machine.images.filter((one) => one.imageId !== imageId);
        machine.images = [...others, { ...image, imageId, references: names, localReferences: names }];
        machine.daemon?.parts?.session.describe();
      }
      yield done;
    },
  };
}
