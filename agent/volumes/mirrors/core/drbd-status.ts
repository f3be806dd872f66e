import type { MirrorDevice } from '../../../../lib/domain/objects.ts';

/** All other states lie between having no peer and knowing its data. */
const CONNECTIONS: Readonly<Record<string, MirrorDevice['connection']>> = {
  Unconfigured: 'standalone',
  StandAlone: 'standalone',
  SyncSource: 'syncing',
  SyncTarget: 'syncing',
  PausedSyncS: 'syncing',
  PausedSyncT: 'syncing',
  VerifyS: 'syncing',
  VerifyT: 'syncing',
  Connected: 'connected',
};

const DISKS: Readonly<Record<string, MirrorDevice['disk']>> = {
  Diskless: 'diskless',
  Failed: 'diskless',
  Inconsistent: 'inconsistent',
  Outdated: 'outdated',
  Consistent: 'consistent',
  UpToDate: 'up-to-date',
};

const ROLES: Readonly<Record<string, MirrorDevice['role']>> = { Primary: 'primary', Secondary: 'secondary' };

const DEVICE = /^ *(\d+): cs:(\w+)(?: ro:(\w+)\/(\w+) ds:(\w+)\/(\w+) . ([rs]))?/;

/** Returns the devices in the text of /proc/drbd, by their minor numbers. */
export function parseDrbdStatus(text: string): ReadonlyMap<number, MirrorDevice> {
  const devices = new Map<number, MirrorDevice>();
  for (const block of text.split(/\n(?= *\d+: cs:)/)) {
    const [
      ,
      minor,
      connection = '',
      role = 'Secondary',
      peerRole = '',
      disk = 'Diskless',
      peerDisk = '',
      flag,
    ] = DEVICE.exec(block) ?? [];
    if (minor === undefined) continue;
    const percent = /sync'ed: *(\d+)/.exec(block)?.[1];
    devices.set(Number(minor), {
      connection: CONNECTIONS[connection] ?? 'connecting',
      role: ROLES[role] ?? 'unknown',
      peerRole: ROLES[peerRole] ?? 'unknown',
      disk: DISKS[disk] ?? 'unknown',
      peerDisk: DISKS[peerDisk] ?? 'unknown',
      isFrozen: flag === 's',
      ...(percent !== undefined && { syncedPercent: Math.floor(Number(percent) / 10) * 10 }),
    });
  }
  return devices;
}
