import type { Duplex } from 'node:stream';
import type { VolumeCopy } from '../../../agent/volumes/volume-copy.ts';
import type { CopyPrograms } from '../../../agent/volumes/volume-moves.ts';
import { SkepError } from '../../../lib/errors.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { World } from '../cluster/world.ts';
import type { Caller } from '../world/rpc.ts';
import { type Content, contentAt, volumeOfPath } from './folders.ts';
import type { NodeMachine } from './machine.ts';

const MAX_READ_MS = 800;
const MAX_WRITE_MS = 200;
const MAX_LARGE_COPY_MS = 12_000;
const DISK_BYTES = 2 ** 40;

/** Stands for the connection on which a node sends a volume. */
interface Transfer {
  write(): void;
  sent?: { readonly content: Content; readonly rows: readonly number[] };
}

/** Models tar and rsync. A copy has the rows of the time at which it began, and can be interrupted halfway. */
export function copyPrograms(world: World, machine: NodeMachine, caller: Caller): CopyPrograms {
  const { clock, chance, rpc } = world.inputs;
  const interrupted = (cause?: unknown) =>
    new SkepError('UNAVAILABLE', 'the copy was interrupted', { cause });

  const fetch = async ({ source, path, signal }: VolumeCopy): Promise<Transfer> => {
    const other = world.nodes.find(({ nodeId }) => nodeId === source.nodeId);
    if (other === undefined) throw interrupted();
    const { nodeId } = machine;
    const send = async (): Promise<Transfer> => {
      const transfer: Transfer = { write: () => undefined };
      await other.daemon?.parts?.moves.send(`${path}&kind=changes`, nodeId, transfer as unknown as Duplex);
      return transfer;
    };
    return rpc.unary(caller, other, send, { signal }).catch((cause: unknown) => {
      throw interrupted(cause);
    });
  };
  const copyChanges = async (copy: VolumeCopy, isDryRun = false): Promise<readonly string[]> => {
    const target = contentAt(machine.volumes, copy.folder);
    const { sent } = await fetch(copy);
    if (sent === undefined) throw interrupted();
    const wanted = new Set(sent.rows);
    const missing = sent.rows.filter((row) => !target.rows.has(row));
    const differences = [...missing, ...[...target.rows].filter((row) => !wanted.has(row))].map(String);
    if (isDryRun) return differences;
    target.synced ??= new Set(target.rows);
    for (const row of missing.slice(0, missing.length / 2)) target.rows.add(row);
    world.oracle.noteCopy(machine, volumeOfPath(copy.folder), sent.content, target);
    await pause(clock, chance.below(MAX_WRITE_MS), copy.signal);
    if (copy.signal.aborted) throw interrupted();
    target.rows = wanted;
    copy.onBytes(missing.length);
    return differences;
  };
  return {
    copyChanges,
    copyEverything: async (copy) => {
      await copyChanges(copy);
      if (world.plan.hasLargeVolumes !== true) return;
      await pause(clock, chance.below(MAX_LARGE_COPY_MS), copy.signal);
      if (copy.signal.aborted) throw interrupted();
    },
    sendVolume: async (folder, _kind, socket) => {
      const content = contentAt(machine.volumes, folder);
      (socket as unknown as Transfer).sent = { content, rows: [...content.rows] };
      await pause(clock, chance.fraction() ** 2 * MAX_READ_MS);
    },
    syncVolume: async (folder) => {
      const content = contentAt(machine.volumes, folder);
      await pause(clock, chance.below(MAX_WRITE_MS));
      content.synced = undefined;
    },
    // Rows never change, so no comparison can miss one.
    markRecentFilesStale: async () => undefined,
    markChangedFiles: async () => undefined,
    forgetCopiedFiles: async () => undefined,
    requireCopyPrograms: async () => undefined,
    diskSpaceOf: async () => ({ freeBytes: DISK_BYTES, totalBytes: DISK_BYTES }),
  };
}
