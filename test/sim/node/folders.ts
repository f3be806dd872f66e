import { join } from 'node:path';
import type { Sight } from '../../../agent/volumes/core/data-proof.ts';
import {
  encodeVolumeRecord,
  hasStorage,
  parseVolumeRecord,
  type VolumeRecord,
} from '../../../agent/volumes/core/volume-record.ts';
import type { VolumeFolder } from '../../../agent/volumes/volume-folder.ts';
import type { VolumeStorage } from '../../../agent/volumes/volume-storage.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { Inputs } from '../cluster/inputs.ts';
import type { Device } from '../drbd/kernel.ts';

/** The files of a volume: numbered rows. It stays the same object when its folder is renamed. */
export interface Content {
  rows: Set<number>;
  /** What a power failure leaves of a copy that was not synced; undefined if all rows are durable. */
  synced: Set<number> | undefined;
  /** The content that a move has copied into this one. */
  copyOf: Content | undefined;
  /** For the copy of a replicated volume: returns its device while that is mounted. */
  readonly mounted?: () => Device | undefined;
}

export interface Folder {
  /** The text of volume.json. */
  text: string;
  readonly data: Content;
  /** The other storage that the options of the volume name. It hides `data` while it is mounted. */
  readonly device: Content | undefined;
  isMounted: boolean;
}

/** The volumes on the disk of a machine. */
export interface VolumeDisk {
  readonly folders: Map<string, Folder>;
  /** The folder `data` of each temporary folder. */
  readonly temporaries: Map<string, Content>;
}

export interface FolderEvents {
  /** Called after a folder has got this name. */
  added(name: string, folder: Folder): void;
  /** Called before a folder is deleted or gets another name. */
  removing(name: string, folder: Folder): void;
}

const MAX_STEP_MS = 30;

export function createContent(rows: Iterable<number> = []): Content {
  return { rows: new Set(rows), synced: undefined, copyOf: undefined };
}

/** Returns what a container sees of a volume. */
export function contentOf({ device, data }: Folder): Content {
  return device ?? data;
}

function failure(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}

function folderOf({ folders }: VolumeDisk, name: string): Folder {
  const folder = folders.get(name);
  if (folder === undefined) throw failure('ENOENT', name);
  return folder;
}

/** Returns the name of the volume that a mount point belongs to. */
export function volumeOfPath(path: string): string {
  return path.split('/')[2] ?? '';
}

/** Returns what a program finds at a mount point at the moment. */
export function contentAt(disk: VolumeDisk, path: string): Content {
  const folder = folderOf(disk, volumeOfPath(path));
  return folder.isMounted ? contentOf(folder) : folder.data;
}

export function cutPower({ folders }: VolumeDisk): void {
  for (const folder of folders.values()) {
    folder.isMounted = false;
    folder.data.rows = folder.data.synced ?? folder.data.rows;
    folder.data.synced = undefined;
  }
}

/** The data of an ordinary folder is on the disk of its record. */
function sightOf(content: Content | undefined, path: string): Sight {
  if (content?.mounted === undefined) return { kind: 'unknown' };
  if (content.mounted() === undefined) return { kind: 'missing', path };
  return { kind: 'folder', folder: { path, inode: '', entries: [] }, unmounted: undefined };
}

function textOf(record: VolumeRecord): string {
  return Buffer.from(encodeVolumeRecord(record)).toString();
}

export interface FolderOptions {
  readonly disk: VolumeDisk;
  readonly deviceOf: (path: string) => Content;
  readonly events: FolderEvents;
  readonly inputs: Inputs;
}

/** Models `openVolumeFolder`. Each rename takes time, so that the daemon can die between any two of them. */
export function openFolders({ disk, deviceOf, events, inputs }: FolderOptions): VolumeFolder {
  const { folders, temporaries } = disk;
  const work = () => pause(inputs.clock, inputs.chance.below(MAX_STEP_MS));
  let count = 0;
  temporaries.clear();
  const withTemporary: VolumeFolder['withTemporary'] = async (use) => {
    const temporary = `/temporary/${count++}`;
    try {
      return await use(temporary);
    } finally {
      temporaries.delete(temporary);
    }
  };
  const add = (name: string, folder: Folder): void => {
    if (folders.has(name)) throw failure('ENOTEMPTY', name);
    folders.set(name, folder);
    events.added(name, folder);
  };
  const remove = (name: string): Folder => {
    const folder = folderOf(disk, name);
    events.removing(name, folder);
    folders.delete(name);
    return folder;
  };
  const dataFolder = (name: string): string => join('/volumes', name, 'data');
  const setMounted = (isMounted: boolean) => async (name: string) => {
    await work();
    folderOf(disk, name).isMounted = isMounted;
  };
  return {
    load: async () => [...folders].map(([name, { text }]) => parseVolumeRecord(name, text)),
    create: (record, make) =>
      withTemporary(async (temporary) => {
        await make?.(temporary);
        await work();
        const data = temporaries.get(temporary) ?? createContent();
        const device = hasStorage(record) ? deviceOf(record.options?.device ?? '') : undefined;
        add(record.name, { text: textOf(record), data, device, isMounted: false });
        await work();
      }),
    withTemporary,
    names: async () => [...folders.keys()],
    read: async (name) => (folders.has(name) ? parseVolumeRecord(name, folderOf(disk, name).text) : null),
    look: async ({ name }) => sightOf(folders.get(name)?.data, dataFolder(name)),
    whyUnmounted: async () => undefined,
    realDataFolder: async (name) => dataFolder(name),
    moveContent: async (from, to) => void temporaries.set(to, temporaries.get(from) ?? createContent()),
    replace: async (name, record) => {
      if (record.name !== name) {
        if (folders.has(record.name)) throw failure('ENOTEMPTY', record.name);
        add(record.name, remove(name));
      }
      await work();
      folderOf(disk, record.name).text = textOf(record);
    },
    detach: async (name) => {
      remove(name);
      await work();
      return '/temporary/removed';
    },
    discard: work,
    dataFolder,
    isEmpty: async (name) => contentAt(disk, dataFolder(name)).rows.size === 0,
    // The images have no files.
    fill: async () => undefined,
    usedBytes: async (name) => contentAt(disk, dataFolder(name)).rows.size,
    mount: setMounted(true),
    unmount: setMounted(false),
  };
}

/** Models storage that mount options describe. */
export function storageOn(folders: VolumeFolder): VolumeStorage {
  const nothing = async (): Promise<void> => undefined;
  return {
    require: nothing,
    create: nothing,
    delete: nothing,
    mount: async ({ name, options }) => (options === undefined ? undefined : folders.mount(name, options)),
    unmount: ({ name }) => folders.unmount(name),
  };
}
