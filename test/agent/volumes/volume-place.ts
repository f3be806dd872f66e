import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { unpackBlob } from '../../../agent/images/store/layer-assemble.ts';
import type { WantedVolume } from '../../../agent/volumes/core/wanted-volume.ts';
import { createVolumeStore, type VolumeStore } from '../../../agent/volumes/volume-store.ts';
import { makeFolder } from '../../harness/folder.ts';
import { inPieces, type TarEntry, tarOf } from '../images/store/tar-writer.ts';
import { UNPACK_BINARY } from '../images/store/workspace.ts';

export const NOW_MS = 1_800_000_000_000;

/** The volumes and layers of a test, which are removed with it. */
export interface VolumePlace {
  readonly folder: string;
  readonly volumes: string;
  /** Contains the executables of drivers. */
  readonly drivers: string;
  /** Opens the volumes like a start of the daemon. */
  open(nowMs?: () => number): Promise<VolumeStore>;
  /** Unpacks a layer like that of an image. */
  layer(name: string, entries: readonly TarEntry[]): Promise<string>;
  /** Returns the data folder of a volume. */
  data(name: string, ...path: string[]): string;
  write(path: string, text: string): void;
}

/** Creates an empty place. */
export function volumePlace(_test: TestContext, folder = makeFolder()): VolumePlace {
  const volumes = join(folder, 'volumes');
  const drivers = join(folder, 'drivers');
  return {
    folder,
    volumes,
    drivers,
    open: (nowMs = () => NOW_MS) =>
      createVolumeStore({
        folder: volumes,
        copyBinaryPath: UNPACK_BINARY,
        driverFolder: drivers,
        fstabPath: join(folder, 'fstab'),
        nowMs,
        log: () => undefined,
      }),
    layer: async (name, entries) => {
      const path = join(folder, 'layers', name);
      mkdirSync(path, { recursive: true });
      await unpackBlob(
        {
          source: { kind: 'stream', bytes: inPieces(tarOf(entries)) },
          treeFolder: path,
          recordFolder: null,
          hashesInput: false,
          binaryPath: UNPACK_BINARY,
        },
        () => undefined,
        new AbortController().signal,
      );
      return path;
    },
    data: (name, ...path) => join(volumes, name, 'data', ...path),
    write: (path, text) => {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, text);
    },
  };
}

/** Returns a task that uses volumes. */
export function user(taskId: string) {
  return { taskId, name: `web.1.${taskId}` };
}

/** Returns the request for a named volume. */
export function wanted(name: string, changes: Partial<WantedVolume> = {}): WantedVolume {
  return { name, target: '/data', copiesImage: true, anonymous: false, ...changes };
}

/** Creates an empty place with a volume store. */
export async function openVolumes(test: TestContext) {
  const place = volumePlace(test);
  return { place, store: await place.open() };
}
