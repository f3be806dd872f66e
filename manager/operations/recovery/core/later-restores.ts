// What a swarm takes from a backup if it has had those accounts and settings before. Nothing comes back that it has
// ended, and a rehearsal keeps nothing that the old swarm has ended.

import { accessOf, withAccess } from '../../../../lib/access/accounts.ts';
import type { Cluster, ClusterEntry, TakenEntries } from '../../../../lib/domain/objects.ts';
import type { Omission } from '../../../../proto/backup-messages.ts';
import { recoveryOf } from '../../../rules/swarm/recovery.ts';
import { type EntryName, entriesOf, entryKey, withoutEntry } from './cluster-entries.ts';

function takenBy(cluster: Cluster | undefined): TakenEntries | undefined {
  return recoveryOf({ cluster }).rehearsal?.taken;
}

/**
 * Reports whether the swarm knows better than the backup, because it has made it or was restored from that swarm. The
 * exception is a rehearsal that gets a newer backup than before.
 */
export function isContinued(current: Cluster | undefined, saved: Cluster | undefined): boolean {
  if (current === undefined || saved === undefined) return false;
  const taken = takenBy(current);
  const isNewer = taken?.clusterId === saved.id && saved.updatedAtMs > taken.updatedAtMs;
  const { formerClusterIds } = recoveryOf({ cluster: current });
  return current.id === saved.id || (formerClusterIds.includes(saved.id) && !isNewer);
}

/** Reports whether the rehearsal of the swarm got the entry from a backup. */
export function wasTaken(cluster: Cluster | undefined, entry: EntryName): boolean {
  return takenBy(cluster)?.items.some((item) => entryKey(item) === entryKey(entry)) === true;
}

function digestsOf(entries: readonly ClusterEntry[]): ReadonlyMap<string, string> {
  return new Map(entries.map((entry) => [entryKey(entry), entry.digest]));
}

export interface Division {
  /** The swarm without the entries that the backup decides. */
  readonly own: Cluster;
  /** The backup without the entries that the swarm decides. */
  readonly offered: Cluster;
  /** By the names of the settings that an earlier backup gave the swarm: whether it has changed them since. */
  readonly isSettingChanged: ReadonlyMap<string, boolean>;
  readonly taken: TakenEntries;
}

/** Leaves an entry on which both agree to one of them. */
function withOneCopy(own: Cluster, offered: Cluster, entry: EntryName): readonly [Cluster, Cluster] {
  const { kind, name } = entry;
  // The backup may have newer credentials.
  if (kind === 'storage') return [withoutEntry(own, entry), offered];
  // It shows that the groups of the backup are those of this swarm.
  if (kind === 'sign-on') return [own, offered];
  if (kind === 'token') {
    const hasGoneWithUser = accessOf(own).tokens.every((token) => token.name !== name);
    return [own, hasGoneWithUser ? offered : withoutEntry(offered, entry)];
  }
  return [own, withAccess(withoutEntry(offered, entry), { tokens: accessOf(offered).tokens })];
}

/** Of the entries from an earlier backup, the swarm that has changed one decides it. If both have, it ends. */
export function divideEntries(current: Cluster, saved: Cluster): Division {
  const earlier = takenBy(current)?.items ?? [];
  const savedEntries = entriesOf(saved);
  const [before, here, there] = [digestsOf(earlier), digestsOf(entriesOf(current)), digestsOf(savedEntries)];
  let [own, offered] = [current, saved];
  for (const entry of earlier) {
    const [ours, theirs] = [here.get(entryKey(entry)), there.get(entryKey(entry))];
    if (ours === theirs) {
      [own, offered] = withOneCopy(own, offered, entry);
      continue;
    }
    if (theirs !== entry.digest) own = withoutEntry(own, entry);
    if (ours !== entry.digest) offered = withoutEntry(offered, entry);
  }
  const settings = earlier.filter(({ kind }) => kind === 'setting');
  const items = savedEntries.filter(
    (entry) => entry.kind === 'setting' || before.has(entryKey(entry)) || !here.has(entryKey(entry)),
  );
  return {
    own,
    offered,
    isSettingChanged: new Map(settings.map((one) => [one.name, here.get(entryKey(one)) !== one.digest])),
    taken: { clusterId: saved.id, updatedAtMs: saved.updatedAtMs, items },
  };
}

/** Names what `next` lacks of the backup or has in another form, and what it has lost. `planShares` names the shares. */
export function describeDifferences(current: Cluster, saved: Cluster, next: Cluster): readonly Omission[] {
  const savedEntries = entriesOf(saved);
  const [there, now] = [digestsOf(savedEntries), digestsOf(entriesOf(next))];
  const omission = (entry: EntryName, reason: string) => ({ what: entryKey(entry).trim(), reason });
  const differing = savedEntries
    .filter((entry) => entry.kind !== 'share' && now.get(entryKey(entry)) !== entry.digest)
    .map((entry) =>
      now.has(entryKey(entry))
        ? omission(entry, 'this swarm has another one, which stays')
        : omission(entry, 'it may have been removed or changed on purpose, so add it again if it is needed'),
    );
  const removed = entriesOf(current)
    .filter((entry) => !now.has(entryKey(entry)) && !there.has(entryKey(entry)))
    .map((entry) => omission(entry, 'the backup no longer has it, so this swarm removes it'));
  return [...differing, ...removed];
}
