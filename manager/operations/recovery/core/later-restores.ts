// What a swarm takes from a backup if it has had those accounts and settings before. Nothing comes back that it has
// ended, and nothing stays that the old swarm has ended.

import { accessOf, usersOf, withAccess } from '../../../../lib/access/accounts.ts';
import type { Cluster, ClusterEntry, RestoreChoices, TakenEntries } from '../../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../../lib/errors.ts';
import { shortList } from '../../../../lib/lists.ts';
import type { Omission } from '../../../../proto/backup-messages.ts';
import { recoveryOf } from '../../../rules/swarm/recovery.ts';
import { type EntryName, entriesOf, entryKey, withoutEntry } from './cluster-entries.ts';

/** Returns the IDs of the swarm and of those that it was restored from. */
function lineOf(cluster: Cluster): readonly string[] {
  return [...recoveryOf({ cluster }).formerClusterIds, cluster.id];
}

/** What a backup is to the swarm that restores it. */
type Relation =
  /** The two swarms have no past in common. */
  | 'unrelated'
  /** The record of an earlier backup of the same swarm shows which of the two has changed what. */
  | 'update'
  /** The swarm has already seen all that the backup has. */
  | 'seen'
  /** They have a past in common, and nothing shows which of the two has changed what. */
  | 'diverged';

function relationOf(current: Cluster, saved: Cluster): Relation {
  const { taken } = recoveryOf({ cluster: current });
  if (saved.id === current.id) return 'seen';
  if (saved.id === taken?.clusterId) {
    // The version and the time disagree if the state or a clock of that swarm has gone back.
    if (saved.version <= taken.version && saved.updatedAtMs <= taken.updatedAtMs) return 'seen';
    const isNewer = saved.version >= taken.version && saved.updatedAtMs >= taken.updatedAtMs;
    // A swarm that has restored a third one since may have accounts that `current` has revoked.
    const hasSamePast = lineOf(saved).every((id) => id === saved.id || taken.formerClusterIds.includes(id));
    if (isNewer && hasSamePast) return 'update';
  }
  return lineOf(saved).some((id) => lineOf(current).includes(id)) ? 'diverged' : 'unrelated';
}

/** Returns the record of the entries that the backup updates, or replaces during a rehearsal. */
function takenBefore(current: Cluster, saved: Cluster): TakenEntries | undefined {
  const { taken } = recoveryOf({ cluster: current });
  const relation = relationOf(current, saved);
  return relation === 'update' || (relation === 'unrelated' && !taken?.isTakenOver) ? taken : undefined;
}

/** Reports whether the swarm keeps its own accounts and settings, and takes none from the backup. */
export function keepsOwnEntries(current: Cluster | undefined, saved: Cluster | undefined): boolean {
  const relation = current && saved && relationOf(current, saved);
  return relation === 'seen' || relation === 'diverged';
}

/** Reports whether the swarm has had the objects of the backup as its own, and so may lack one on purpose. */
export function mayHaveRemoved(current: Cluster | undefined, saved: Cluster | undefined): boolean {
  const taken = current && saved && takenBefore(current, saved);
  return keepsOwnEntries(current, saved) || taken?.isTakenOver === true;
}

/** Returns the swarms that `current` continues after the restore. A rehearsal of another one replaces the earlier. */
export function formerIdsAfter(current: Cluster, saved: Cluster): readonly string[] {
  const taken = takenBefore(current, saved);
  const replaced = taken === undefined ? [] : [taken.clusterId, ...taken.formerClusterIds];
  const kept = recoveryOf({ cluster: current }).formerClusterIds.filter((id) => !replaced.includes(id));
  return [...new Set([...kept, ...lineOf(saved)])];
}

/** Reports whether the swarm got the entry from an earlier backup. */
export function wasTaken(
  current: Cluster | undefined,
  saved: Cluster | undefined,
  entry: EntryName,
): boolean {
  const taken = current && saved && takenBefore(current, saved);
  return taken?.items.some((item) => entryKey(item) === entryKey(entry)) === true;
}

function digestsOf(entries: readonly ClusterEntry[]): ReadonlyMap<string, string> {
  return new Map(entries.map((entry) => [entryKey(entry), entry.digest]));
}

/** These let nobody in, and send no data anywhere. */
const HARMLESS_KINDS: readonly ClusterEntry['kind'][] = ['setting', 'limit', 'entry-point'];

/** Returns a warning for each entry that stays although the other swarm may have revoked it. Throws without consent. */
export function checkKeptEntries(
  current: Cluster,
  saved: Cluster,
  choices: RestoreChoices,
): readonly string[] {
  if (relationOf(current, saved) !== 'diverged') return [];
  const there = digestsOf(entriesOf(saved));
  const doubtful = entriesOf(current)
    .filter((entry) => !HARMLESS_KINDS.includes(entry.kind) && there.get(entryKey(entry)) !== entry.digest)
    .map(entryKey);
  if (doubtful.length === 0 || choices.keepsAccounts === true)
    return doubtful.map((what) => `this swarm keeps ${what}, which that of the backup may have revoked`);
  throw failedPrecondition(
    `the two swarms have a common past, but this one cannot tell what has changed since; that of the backup may have revoked ${shortList(doubtful)}`,
    {
      help: 'restore into a new swarm, or keep the accounts and settings of this one with --keep-accounts',
    },
  );
}

export interface Division {
  /** The swarm without the entries that the backup decides. */
  readonly own: Cluster;
  /** The backup without the entries that the swarm decides. */
  readonly offered: Cluster;
  /** By the names of the settings that an earlier backup gave the swarm: whether it has changed them since. */
  readonly isSettingChanged: ReadonlyMap<string, boolean>;
}

function withoutEntryAlone(cluster: Cluster, entry: EntryName): Cluster {
  return withAccess(withoutEntry(cluster, entry), { tokens: accessOf(cluster).tokens });
}

/** Leaves an entry on which both agree to one of them. */
function withOneCopy(own: Cluster, offered: Cluster, entry: EntryName): readonly [Cluster, Cluster] {
  const { kind, name } = entry;
  // The backup may have newer credentials, and other replicas that a limit has admitted.
  if (kind === 'storage' || kind === 'limit') return [withoutEntry(own, entry), offered];
  // It shows that the groups of the backup are those of this swarm.
  if (kind === 'sign-on') return [own, offered];
  if (kind === 'token') {
    const hasGoneWithOwner = accessOf(own).tokens.every((token) => token.name !== name);
    return [own, hasGoneWithOwner ? offered : withoutEntry(offered, entry)];
  }
  return [own, withoutEntryAlone(offered, entry)];
}

/** Of the entries from an earlier backup, the swarm that has changed one decides it. If both have, it ends, except a limit. */
export function divideEntries(current: Cluster, saved: Cluster): Division {
  const earlier = takenBefore(current, saved)?.items ?? [];
  const [here, there] = [digestsOf(entriesOf(current)), digestsOf(entriesOf(saved))];
  const passwordOf = (cluster: Cluster, name: string) =>
    usersOf(cluster).find((user) => user.name === name)?.passwordHash;
  let [own, offered] = [current, saved];
  for (const entry of earlier) {
    const [ours, theirs] = [here.get(entryKey(entry)), there.get(entryKey(entry))];
    if (ours === theirs) {
      [own, offered] = withOneCopy(own, offered, entry);
      continue;
    }
    const isConflict = ours !== entry.digest && theirs !== entry.digest;
    if (isConflict && entry.kind === 'limit') continue;
    // The tokens of a user outlast other grants, but not another password.
    const keepsTokens =
      entry.kind === 'user' &&
      !isConflict &&
      passwordOf(current, entry.name) === passwordOf(saved, entry.name);
    const without = keepsTokens ? withoutEntryAlone : withoutEntry;
    if (theirs !== entry.digest) own = without(own, entry);
    if (ours !== entry.digest) offered = without(offered, entry);
  }
  const settings = earlier.filter(({ kind }) => kind === 'setting');
  const isChanged = (setting: ClusterEntry) => here.get(entryKey(setting)) !== setting.digest;
  return { own, offered, isSettingChanged: new Map(settings.map((one) => [one.name, isChanged(one)])) };
}

/** Returns the entries of the backup that `next` has, or has had and changed. */
export function takenEntries(current: Cluster, saved: Cluster, next: Cluster): TakenEntries {
  const { items: earlier = [], isTakenOver = false } = takenBefore(current, saved) ?? {};
  const [before, now] = [digestsOf(earlier), digestsOf(entriesOf(next))];
  const items = entriesOf(saved).filter(
    (entry) =>
      entry.kind === 'setting' || before.has(entryKey(entry)) || now.get(entryKey(entry)) === entry.digest,
  );
  const { formerClusterIds } = recoveryOf({ cluster: saved });
  const { id: clusterId, version, updatedAtMs } = saved;
  return { clusterId, version, updatedAtMs, items, formerClusterIds, isTakenOver };
}

/** Names what `next` lacks of the backup or has in another form, and what it has lost. `planShares` names the shares. */
export function describeDifferences(current: Cluster, saved: Cluster, next: Cluster): readonly Omission[] {
  const [before, there, now] = [entriesOf(current), entriesOf(saved), digestsOf(entriesOf(next))];
  const removed = digestsOf(before.filter((entry) => !now.has(entryKey(entry))));
  const reasonFor = (key: string): string => {
    if (now.has(key)) return 'this swarm has another one, which stays';
    if (!removed.has(key)) return 'it may have been removed on purpose, so add it again if it is needed';
    return 'both swarms have changed it or its owner, so this one removes it; add it again if it is needed';
  };
  const differing = digestsOf(
    there.filter((entry) => entry.kind !== 'share' && now.get(entryKey(entry)) !== entry.digest),
  );
  const reason = 'this swarm removes it, because the backup no longer has it or the password of its owner';
  return [
    ...[...differing.keys()].map((what) => ({ what, reason: reasonFor(what) })),
    ...[...removed.keys()].filter((what) => !differing.has(what)).map((what) => ({ what, reason })),
  ];
}
