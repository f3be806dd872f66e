import type { BackupPrograms, Repository } from '../../../agent/volumes/backup/backup-programs.ts';
import { notFound, SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { pause } from '../../../platform/system-clock.ts';
import { contentAt, createContent } from './folders.ts';
import type { NodeMachine } from './machine.ts';
import type { SavedRows, VolumeWorld } from './world.ts';

const MAX_CALL_MS = 100;
const MAX_COPY_MS = 2_000;

function onlyForSwarms(): never {
  throw new SkepError('UNIMPLEMENTED', 'the simulation makes no backups of the swarm');
}

function openRepository(
  world: VolumeWorld,
  machine: NodeMachine,
  volume: string,
  signal: AbortSignal,
): Repository {
  const { repositories, backupOracle, inputs } = world;
  const { clock, chance } = inputs;
  const work = async (maxMs = MAX_CALL_MS): Promise<void> => {
    await pause(clock, chance.fraction() ** 2 * maxMs, signal);
    if (signal.aborted) throw new SkepError('CANCELLED', 'restic was stopped');
  };
  const snapshots = (): SavedRows[] => repositories.get(volume) ?? [];
  const find = (id: string): SavedRows => {
    const found = snapshots().find((snapshot) => snapshot.id === id);
    if (found === undefined) throw notFound(`there is no snapshot ${id}`);
    return found;
  };
  const sizeOf = ({ rows }: SavedRows) => ({ fileCount: rows.size, totalBytes: rows.size });
  return {
    exists: () => work().then(() => repositories.has(volume)),
    create: async () => void repositories.set(volume, snapshots()),
    ...{ addKey: onlyForSwarms, saveFiles: onlyForSwarms, readFile: onlyForSwarms },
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
      backupOracle.noteRead(volume, saved.id, content);
      await work(MAX_COPY_MS);
      snapshots().push(saved);
      // The snapshot exists before its node knows.
      await work();
      return { id: saved.id, missesFiles: false, ...sizeOf(saved) };
    },
    restore: async (id, temporary) => {
      await work(MAX_COPY_MS);
      const content = createContent(find(id).rows);
      machine.volumes.temporaries.set(temporary, content);
      backupOracle.noteRestored(volume, id, content);
    },
    forget: async (ids) => {
      await pause(clock, chance.below(MAX_CALL_MS));
      repositories.set(
        volume,
        snapshots().filter(({ id }) => !ids.includes(id)),
      );
      backupOracle.noteForgotten(volume, ids, snapshots());
    },
    prune: work,
  };
}

/** Models restic, and the other programs of backups. */
export function backupPrograms(world: VolumeWorld, machine: NodeMachine): BackupPrograms {
  const { volumes } = machine;
  const nothing = async (): Promise<void> => undefined;
  return {
    withRepository: ({ volume }, signal, work) => work(openRepository(world, machine, volume, signal)),
    volumesIn: async () => [...world.repositories.keys()],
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
