// A model of agent/volumes/mirrors/drbd.ts.

import { linkText } from '../../../agent/volumes/mirrors/core/copy-step.ts';
import type { Copy, Drbd } from '../../../agent/volumes/mirrors/drbd.ts';
import type { MirrorDevice } from '../../../lib/domain/objects.ts';
import {
  type Backing,
  type Device,
  exchangeStates,
  finishSync,
  flush,
  type Kernel,
  livePeer,
  losePeer,
  newGeneration,
} from './kernel.ts';

export interface ModelOptions {
  readonly kernel: Kernel;
  readonly newContent: (copyId: string) => Backing['content'];
  readonly kill: (containerId: string) => void;
  /** Resolves after the time of a command. */
  readonly work: () => Promise<unknown>;
}

function refuseUnless(condition: boolean, reason: string): asserts condition {
  if (!condition) throw new Error(reason);
}

function stateOf({ link, peer, isSyncing, role, peerRole, disk, peerDisk, isFrozen }: Device): MirrorDevice {
  const [apart, together] = [
    link ? 'connecting' : 'standalone',
    isSyncing ? 'syncing' : 'connected',
  ] as const;
  return { connection: peer ? together : apart, role, peerRole, disk, peerDisk, isFrozen };
}

function disconnect(device: Device): void {
  const peer = livePeer(device);
  device.link = undefined;
  losePeer(device);
  if (peer !== undefined) losePeer(peer);
}

function promote(device: Device, mayBeAlone: boolean): void {
  if (device.role === 'primary') return;
  const peer = livePeer(device);
  if (peer === undefined) losePeer(device);
  refuseUnless(peer?.role !== 'primary', 'multiple primaries');
  if (
    peer === undefined &&
    device.peerDisk === 'unknown' &&
    ['consistent', 'up-to-date'].includes(device.disk)
  ) {
    refuseUnless(mayBeAlone, 'the peer is not outdated');
    Object.assign(device, { disk: 'up-to-date', peerDisk: 'outdated' });
  }
  refuseUnless(device.disk === 'up-to-date' || peer?.disk === 'up-to-date', 'no up-to-date data');
  Object.assign(device, { role: 'primary', discardsOwnData: false });
  device.backing.wasPrimary = true;
  if (peer === undefined) newGeneration(device);
  exchangeStates(device);
}

function thaw(device: Device): void {
  refuseUnless(device.link === undefined, 'it is not standalone');
  if (device.isFrozen) newGeneration(device);
  device.isFrozen = false;
  flush(device);
}

function attach(kernel: Kernel, { id }: Copy): void {
  const backing = kernel.backings.get(id);
  kernel.notes.set(id, {});
  refuseUnless(backing?.hasFailed === false && !kernel.devices.has(id), 'the disk cannot be read');
  kernel.devices.set(id, {
    ...{ kernel, backing, disk: backing.state, link: undefined, peer: undefined, waiting: [] },
    ...({ role: 'secondary', peerRole: 'unknown', peerDisk: 'unknown' } as const),
    ...{ discardsOwnData: false, isSyncing: false, isFrozen: false, isMounted: false },
  });
}

function evict({ kernel, kill }: ModelOptions, { id }: Copy, containerIds: readonly string[]): void {
  const device = kernel.devices.get(id);
  if (device === undefined) return;
  disconnect(device);
  for (const containerId of containerIds) kill(containerId);
  device.disk = 'diskless';
  thaw(device);
  kernel.devices.delete(id);
  kernel.notes.delete(id);
}

function mount(device: Device): void {
  refuseUnless(device.role === 'primary' && !device.isFrozen, 'the device cannot be written');
  device.isMounted = true;
}

function declareEmpty(device: Device): void {
  const peer = livePeer(device);
  refuseUnless(peer !== undefined, 'it is not connected');
  device.backing.history = [Symbol()];
  finishSync(device, peer);
}

function verify(device: Device): void {
  const peer = livePeer(device);
  refuseUnless(peer?.disk === 'up-to-date' && device.disk === 'up-to-date', 'it was interrupted');
  if (!device.backing.lostRows?.length) return;
  Object.assign(device.backing, { lostRows: [], state: 'inconsistent' });
  device.disk = 'inconsistent';
  for (const side of [device, peer]) side.isSyncing = true;
  exchangeStates(device);
}

function demote(device: Device): void {
  refuseUnless(!device.isFrozen, 'the device cannot be written');
  Object.assign(device, { role: 'secondary', isMounted: false, waiting: [] });
  if (device.disk !== 'diskless') device.backing.wasPrimary = false;
  exchangeStates(device);
}

export function modelDrbd(options: ModelOptions): Drbd {
  const { kernel, work, newContent } = options;
  const later = async (act: () => unknown): Promise<void> => {
    await work();
    act();
    await work();
  };
  const onDevice = ({ id }: Copy, act: (device: Device) => unknown) =>
    later(() => {
      const device = kernel.devices.get(id);
      refuseUnless(device !== undefined, 'there is no such device');
      act(device);
    });
  const note = ({ id }: Copy, change: object) => kernel.notes.set(id, { ...kernel.notes.get(id), ...change });
  const nothing = () => later(() => undefined);
  return {
    obstacle: async () => undefined,
    async look({ id }) {
      const device = kernel.devices.get(id);
      const { isTrusted = false, link } = kernel.notes.get(id) ?? {};
      return { device: device && stateOf(device), isTrusted, link, isMounted: device?.isMounted === true };
    },
    create: ({ id }) =>
      later(() => {
        const flags = { wasPrimary: false, isAhead: false, hasFailed: false };
        kernel.backings.set(id, { content: newContent(id), state: 'inconsistent', history: [], ...flags });
      }),
    attach: (copy) => later(() => attach(kernel, copy)),
    connect: (copy, link, discardsOwnData) =>
      onDevice(copy, (device) => {
        note(copy, { link: linkText(link) });
        refuseUnless(device.link === undefined, 'it has a connection');
        Object.assign(device, { link, discardsOwnData });
      }),
    disconnect: (copy) => onDevice(copy, disconnect),
    declareEmpty: (copy) => onDevice(copy, declareEmpty),
    verify: (copy) => onDevice(copy, verify),
    trust: (copy) => later(() => note(copy, { isTrusted: true })),
    promote: (copy) => onDevice(copy, (device) => promote(device, false)),
    promoteAlone: (copy) => onDevice(copy, (device) => promote(device, true)),
    thaw: (copy) => onDevice(copy, thaw),
    evict: (copy, containerIds) => later(() => evict(options, copy, containerIds)),
    format: (copy) => onDevice(copy, mount),
    mount: (copy) => onDevice(copy, mount),
    demote: (copy) => onDevice(copy, demote),
    ...{ settle: nothing, enlarge: nothing, grow: nothing, usedPercent: async () => 1 },
  };
}

/** Returns a model whose commands take no time, and whose new copies are empty. */
export function instantDrbd(kernel: Kernel, kill: ModelOptions['kill'] = () => undefined): Drbd {
  return modelDrbd({ kernel, kill, newContent: () => ({ rows: new Set() }), work: async () => undefined });
}
