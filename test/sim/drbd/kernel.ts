// A model of DRBD 8.4 in the kernels of several machines. cases.ts keeps it equal to the real one.

import assert from 'node:assert/strict';
import type { MirrorDevice } from '../../../lib/domain/objects.ts';
import type { MirrorLink } from '../../../proto/messages.ts';

/** What a copy has on disk. */
export interface Backing {
  readonly content: { rows: Set<number> };
  state: 'inconsistent' | 'outdated' | 'consistent';
  /** It was in use, and was not given up in order. */
  wasPrimary: boolean;
  /** DRBD's names of the generations of its data, oldest first. */
  history: readonly symbol[];
  /** It has a generation that the peer has not begun to copy. */
  isAhead: boolean;
  hasFailed: boolean;
  /** What an image of the disk lacks. DRBD has noted these rows as written, and does not send them again. */
  lostRows?: readonly number[];
}

interface Write {
  readonly row: number;
  readonly acknowledge: () => void;
  isOnOwnDisk: boolean;
  /** It was under way when a primary that is ahead froze. */
  hangsOnResend: boolean;
}

export interface Device {
  readonly kernel: Kernel;
  readonly backing: Backing;
  disk: MirrorDevice['disk'];
  role: 'primary' | 'secondary';
  link: MirrorLink | undefined;
  discardsOwnData: boolean;
  /** Stays set until this side has noticed that the connection is dead. */
  peer: Device | undefined;
  peerRole: MirrorDevice['peerRole'];
  peerDisk: MirrorDevice['disk'];
  /** The generation that a primary without a disk has last read from its peer. */
  exposed?: symbol | undefined;
  isSyncing: boolean;
  isFrozen: boolean;
  isMounted: boolean;
  waiting: Write[];
}

export interface Kernel {
  readonly name: string;
  readonly backings: Map<string, Backing>;
  readonly devices: Map<string, Device>;
  /** The files that Skep has in /run. */
  readonly notes: Map<string, { isTrusted?: boolean; link?: string }>;
  isPaused: boolean;
  isDiskHanging?: boolean;
  readonly isCutFrom: (other: Kernel) => boolean;
}

export function createKernel(name: string, isCutFrom: Kernel['isCutFrom']): Kernel {
  return { name, backings: new Map(), devices: new Map(), notes: new Map(), isPaused: false, isCutFrom };
}

export function reboot({ devices, notes }: Kernel): void {
  for (const device of devices.values()) device.peer = undefined;
  devices.clear();
  notes.clear();
}

/** Returns a function that takes the rows of the disks back to this moment. */
export function takeImage({ backings }: Kernel): () => void {
  const saved = [...backings.values()].map((backing) => ({ backing, rows: new Set(backing.content.rows) }));
  return () => {
    for (const { backing, rows } of saved) {
      backing.lostRows = [...backing.content.rows].filter((row) => !rows.has(row));
      backing.content.rows = rows;
    }
  };
}

function reach({ kernel: one }: Device, { kernel: other }: Device): boolean {
  return !one.isPaused && !other.isPaused && !one.isCutFrom(other) && !other.isCutFrom(one);
}

export function livePeer(device: Device): Device | undefined {
  const { peer } = device;
  return peer?.peer === device && reach(device, peer) ? peer : undefined;
}

export function newGeneration({ backing, disk }: Device): void {
  if (disk !== 'up-to-date' || backing.isAhead) return;
  backing.history = [...backing.history, Symbol()];
  backing.isAhead = true;
}

export function exchangeStates(device: Device): void {
  const peer = livePeer(device);
  if (peer === undefined) return;
  for (const [one, other] of [
    [device, peer],
    [peer, device],
  ] as const) {
    one.peerDisk = other.disk;
    one.peerRole = other.role;
    if (other.disk !== 'diskless') continue;
    one.isSyncing = false;
    other.isSyncing = false;
    if (one.role === 'primary' || other.role === 'primary') newGeneration(one);
    if (other.role === 'primary' && one.disk === 'up-to-date') other.exposed = one.backing.history.at(-1);
  }
}

/** Reports whether the row has reached the disk. */
function store(device: Device, row: number): boolean {
  if (device.backing.hasFailed) device.disk = 'diskless';
  if (device.disk !== 'diskless') device.backing.content.rows.add(row);
  return device.disk !== 'diskless';
}

/** Ends the writes that need not wait any longer. */
export function flush(device: Device): void {
  if (device.isFrozen || device.kernel.isDiskHanging === true) return;
  const peer = livePeer(device);
  for (const write of device.waiting) write.isOnOwnDisk ||= store(device, write.row);
  if (device.peer !== peer && device.peerDisk !== 'diskless') return;
  for (const { row, acknowledge, isOnOwnDisk } of device.waiting.splice(0)) {
    const isOnPeer = peer !== undefined && store(peer, row) && peer.disk === 'up-to-date';
    exchangeStates(device);
    if (isOnOwnDisk || isOnPeer) acknowledge();
  }
}

export function writeRow(device: Device, row: number, acknowledge: () => void): void {
  if (!device.isMounted || device.kernel.isPaused) return;
  device.waiting.push({ row, acknowledge, isOnOwnDisk: false, hangsOnResend: false });
  flush(device);
}

/** Returns what a program reads from the device; undefined if it gets errors. */
export function rowsOn(device: Device): ReadonlySet<number> | undefined {
  const source = device.disk === 'diskless' ? livePeer(device) : device;
  return source?.disk === 'up-to-date' && !device.isFrozen ? source.backing.content.rows : undefined;
}

export function losePeer(device: Device): void {
  if (device.peer === undefined) return;
  Object.assign(device, { peer: undefined, peerRole: 'unknown', isSyncing: false });
  if (device.peerDisk !== 'inconsistent') device.peerDisk = 'unknown';
  if (device.role !== 'primary') return;
  device.isFrozen = device.peerDisk === 'unknown' || device.disk === 'diskless';
  if (device.isFrozen && device.disk !== 'diskless' && device.backing.isAhead) {
    for (const write of device.waiting) write.hangsOnResend = true;
    // This is the work of Skep's handler.
    if (device.waiting.length > 0) device.link = undefined;
  }
  flush(device);
}

/** Returns the copy from which the other one catches up. */
function sourceOf(pair: readonly [Device, Device]): Device | 'none' | 'conflict' {
  const whole = pair.filter(({ disk }) => disk !== 'inconsistent');
  if (whole.length < 2) return whole[0] ?? 'none';
  const [first, second] = pair.map(({ backing }) => backing.history.at(-1) ?? Symbol());
  if (first === second)
    return pair.find(({ backing, role }) => backing.wasPrimary && role !== 'primary') ?? 'none';
  const newer = pair.find(({ backing: { history } }) =>
    [first, second].every((one) => one && history.includes(one)),
  );
  const keeping = pair.filter(({ discardsOwnData }) => !discardsOwnData);
  return newer ?? (keeping.length === 1 ? keeping[0] : undefined) ?? 'conflict';
}

function meet(one: Device, other: Device): void {
  const pair = [one, other] as const;
  const diskless = pair.find(({ disk }) => disk === 'diskless');
  const source = diskless ? 'none' : sourceOf(pair);
  const target = typeof source === 'string' ? undefined : pair.find((device) => device !== source);
  const [first, second] = pair.map(({ exposed, backing }) => exposed ?? backing.history.at(-1));
  const hasOtherData = diskless?.role === 'primary' && first !== second;
  if (
    source === 'conflict' ||
    hasOtherData ||
    target?.role === 'primary' ||
    pair.every(({ role }) => role === 'primary')
  ) {
    for (const device of pair) device.link = undefined;
    return;
  }
  assert.ok(
    !pair.some(({ isFrozen, waiting }) => isFrozen && waiting.some((write) => write.hangsOnResend)),
    'a frozen primary has met its peer, and DRBD never ends its writes',
  );
  for (const device of pair) {
    Object.assign(device, { peer: device === one ? other : one, isSyncing: target !== undefined });
    Object.assign(device, { isFrozen: false, discardsOwnData: false });
    if (device.disk === 'consistent' || device.disk === 'outdated') device.disk = 'up-to-date';
  }
  if (target !== undefined) {
    target.disk = 'inconsistent';
    target.backing.state = 'inconsistent';
    target.backing.content.rows = new Set();
  }
  exchangeStates(one);
}

export function finishSync(source: Device, target: Device): void {
  target.backing.content.rows = new Set(source.backing.content.rows);
  for (const row of target.backing.lostRows ?? []) target.backing.content.rows.delete(row);
  for (const device of [source, target]) {
    Object.assign(device, { disk: 'up-to-date', isSyncing: false });
    const { history } = source.backing;
    Object.assign(device.backing, {
      state: 'consistent',
      history,
      isAhead: false,
      wasPrimary: device.role === 'primary',
    });
  }
  exchangeStates(source);
}

function isCalling({ link, peer }: Device, { link: other }: Device): boolean {
  if (link === undefined || other === undefined || peer !== undefined) return false;
  return link.peerAddress === other.address && link.port === other.port && link.secret === other.secret;
}

/** Lets time pass. `happens` decides whether something that takes a while is done now. */
export function tick(kernels: readonly Kernel[], happens: () => boolean): void {
  const devices = kernels
    .filter(({ isPaused }) => !isPaused)
    .flatMap((kernel) => [...kernel.devices.values()]);
  for (const device of devices) {
    const peer = livePeer(device);
    exchangeStates(device);
    flush(device);
    if (!happens()) continue;
    if (device.peer !== peer) losePeer(device);
    else if (peer === undefined) {
      const other = devices.find((one) => one !== device && isCalling(device, one) && isCalling(one, device));
      if (other !== undefined && reach(device, other)) meet(device, other);
    } else if (device.isSyncing && device.disk === 'up-to-date') finishSync(device, peer);
  }
}
