// What a refusal says that somebody has asked for.

import { ownEntry } from '../lib/same-data.ts';
import { type Method, methodName } from './method.ts';

const OBJECTS: Readonly<Record<string, string>> = {
  swarm: 'the swarm',
  address: 'addresses',
  file: 'secrets or configs',
  repository: 'repositories',
};

/** The methods for which their first word and their target say too little, or the wrong thing. */
const REQUESTS: Readonly<Record<string, string>> = {
  BackUpSwarm: 'back up the swarm',
  BackUpVolume: 'back up volumes',
  BackupKey: 'see or change the key for backups',
  CopyFrom: 'copy files from containers',
  CopyTo: 'copy files into containers',
  DiskUsage: 'see the disk usage of a node',
  Exec: 'run programs in containers',
  GetUnlockKey: 'see the unlock key',
  ListSnapshots: 'list snapshots',
  ReadAudit: 'read the audit log',
  ReadBackupFile: 'get files out of backups',
  RemoveBackup: 'end the schedule of a backup',
  SnapshotVolume: 'take snapshots',
};

const VERB =
  /^(Build|Cancel|Create|Deploy|Import|Kill|List|Load|Move|Prune|Pull|Push|Remove|Restart|Restore|Save|Start|Stop|Tag|Update)(?![a-z])/;

/** The result continues "may not". */
export function describeRequest(method: Method): string {
  const { target, changesState } = method.rule;
  const name = methodName(method);
  const isBroad = ['swarm', 'account', 'alert'].includes(target);
  const verb = isBroad ? undefined : VERB.exec(name)?.[0].toLowerCase();
  const action = verb ?? (changesState ? 'make this change to' : 'see these details of');
  return ownEntry(REQUESTS, name) ?? `${action} ${ownEntry(OBJECTS, target) ?? `${target}s`}`;
}
