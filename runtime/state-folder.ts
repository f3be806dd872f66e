import { constants } from 'node:fs';
import { mkdir, open, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError, systemCodeOf } from '../lib/errors.ts';
import { nullIfMissing, pathExists, replaceFile } from '../platform/files.ts';
import { isFrozen } from './control-groups.ts';
import {
  type ContainerRecord,
  type ContainerStatus,
  decodeRecord,
  encodeRecord,
  readProcessStat,
} from './core/container-record.ts';

/**
 * A container's state in `<root>/<id>`: its record, its config.json, its seccomp filter, and the gate, a FIFO on which
 * a created container waits for `start`.
 */

const RECORD_FILE = 'state.json';
const CONFIG_FILE = 'config.json';
const FILTER_FILE = 'syscall-filter';
const GATE_FILE = 'exec.fifo';
const OWNER_ONLY = 0o600;

export function gatePath(root: string, id: string): string {
  return join(root, id, GATE_FILE);
}

/** Reserves the ID. Throws ALREADY_EXISTS. */
export async function makeStateFolder(root: string, id: string): Promise<void> {
  await mkdir(root, { recursive: true, mode: 0o711 });
  try {
    await mkdir(join(root, id), { mode: 0o711 });
  } catch (error) {
    if (systemCodeOf(error) !== 'EEXIST') throw error;
    throw new SkepError('ALREADY_EXISTS', `container with given ID already exists: ${id}`);
  }
}

/** Saves the data for a later `exec`. */
export async function saveConfig(
  root: string,
  id: string,
  configText: string,
  filter: Uint8Array | null,
): Promise<void> {
  await writeFile(join(root, id, CONFIG_FILE), configText, { mode: OWNER_ONLY });
  if (filter !== null) await writeFile(join(root, id, FILTER_FILE), filter, { mode: OWNER_ONLY });
}

export function readSavedConfig(root: string, id: string): Promise<string> {
  return readFile(join(root, id, CONFIG_FILE), 'utf8');
}

/** Returns null for a container without a filter. */
export async function readSavedFilter(root: string, id: string): Promise<Uint8Array | null> {
  return nullIfMissing(readFile(join(root, id, FILTER_FILE)));
}

/** Writes the record atomically. */
export async function writeRecord(root: string, record: ContainerRecord): Promise<void> {
  await replaceFile(join(root, record.id, RECORD_FILE), encodeRecord(record), { durably: false });
}

/** Throws NOT_FOUND if the container does not exist. */
export async function readRecord(root: string, id: string): Promise<ContainerRecord> {
  try {
    return decodeRecord(await readFile(join(root, id, RECORD_FILE), 'utf8'));
  } catch (error) {
    if (systemCodeOf(error) !== 'ENOENT') throw error;
    throw new SkepError('NOT_FOUND', `container does not exist: ${id}`);
  }
}

export async function listRecords(root: string): Promise<readonly ContainerRecord[]> {
  const ids = await readdir(root).catch(() => []);
  const records = await Promise.all(ids.map((id) => readRecord(root, id).catch(() => null)));
  return records.filter((record) => record !== null).sort((left, right) => (left.id < right.id ? -1 : 1));
}

export function removeStateFolder(root: string, id: string): Promise<void> {
  return rm(join(root, id), { recursive: true, force: true });
}

/** Returns the start time of a process in clock ticks; empty if the process does not exist. */
export async function startTicksOf(pid: number): Promise<string> {
  const text = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '');
  return readProcessStat(text)?.startTicks ?? '';
}

/** Reports whether the container's first process exists and is not a zombie. */
export async function isAlive(record: ContainerRecord): Promise<boolean> {
  const text = await readFile(`/proc/${record.pid}/stat`, 'utf8').catch(() => '');
  const stat = readProcessStat(text);
  return stat !== null && stat.startTicks === record.startTicks && stat.state !== 'Z' && stat.state !== 'X';
}

export async function statusOf(root: string, record: ContainerRecord): Promise<ContainerStatus> {
  if (!(await isAlive(record))) return 'stopped';
  if (await pathExists(gatePath(root, record.id))) return 'created';
  return (await isFrozen(record.groupFolders)) ? 'paused' : 'running';
}

/** Starts a created container and removes its gate. Throws FAILED_PRECONDITION when no program waits for the start. */
export async function openGate(root: string, id: string): Promise<void> {
  const path = gatePath(root, id);
  try {
    const gate = await open(path, constants.O_WRONLY | constants.O_NONBLOCK);
    try {
      await rm(path);
      await gate.write('\0');
    } finally {
      await gate.close();
    }
  } catch (cause) {
    throw new SkepError('FAILED_PRECONDITION', 'cannot start a container that has stopped', { cause });
  }
}
