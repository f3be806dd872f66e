// A restored swarm leaves alone what the old one may still do, until the user says that it replaces it.

import type { Change, Recovery, Rehearsal, Repository, StoreObject } from '../../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../../lib/errors.ts';
import { withSuspension } from '../../../../lib/schedules/runs.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { counted } from '../../../../lib/text/units.ts';
import { withNextTime } from '../../../orchestrator/volume-backups.ts';
import { isSameStack } from '../../../rules/owners/places.ts';
import {
  changeRecovery,
  isStorageSuspended,
  isSuspended,
  recoveryOf,
  withRecovery,
} from '../../../rules/swarm/recovery.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';
import { requireCluster, type StoreView } from '../../../store/store.ts';
import { mayHaveRemoved } from './later-restores.ts';
import type { RestoredData, Restoring } from './restored-data.ts';

/** So many services always fit in one transaction. */
const MAX_RESUMED_AT_ONCE = 4;

/** Adds to the rehearsal of the swarm, or begins one. Its take-over will leave `heldIds` suspended. */
export function withRehearsal(
  recovery: Recovery,
  added: Rehearsal,
  heldIds: readonly string[] = [],
): Recovery {
  const { rehearsal = added } = recovery;
  const both = (list: 'storages' | 'volumes' | 'ids') => [...new Set([...rehearsal[list], ...added[list]])];
  const isWhole = rehearsal.isWhole || added.isWhole;
  const merged = {
    ...rehearsal,
    isWhole,
    storages: both('storages'),
    volumes: both('volumes'),
    ids: both('ids').filter((id) => !heldIds.includes(id)),
  };
  const { rehearsal: _, ...rest } = recovery;
  return !isWhole && merged.storages.length + merged.ids.length === 0 ? rest : { ...rest, rehearsal: merged };
}

/** Returns what a rehearsal has suspended among these objects: `2 schedules`. */
function describeSuspended(tables: ObjectTables, { ids, storages, isWhole }: Rehearsal): readonly string[] {
  const channels = new Set(tables.cluster?.alerting?.channels.map(({ id }) => id));
  const count = (table: Pick<ReadonlySet<string>, 'has'>, noun: string): readonly string[] => {
    const { length } = ids.filter((id) => table.has(id));
    return length === 0 ? [] : [counted(length, noun)];
  };
  const hasOrders = isWhole
    ? tables.cluster?.spec.acme !== undefined
    : ids.some((id) => tables.certificates.has(id));
  return [
    ...count(tables.services, 'schedule'),
    ...count(tables.repositories, 'git stack'),
    ...count(channels, 'alert channel'),
    ...(hasOrders ? ['orders of certificates'] : []),
    ...storages.map((to) => `backups to ${to}`),
  ];
}

/** Like {@link describeSuspended}, without the storages that have no backups to resume. */
export function describeResumable(tables: ObjectTables, rehearsal: Rehearsal): readonly string[] {
  const used = new Set(
    [...recoveryOf(tables).backups, ...tables.backups.values()].map(({ spec }) => spec.to),
  );
  return describeSuspended(tables, {
    ...rehearsal,
    storages: rehearsal.storages.filter((to) => used.has(to)),
  });
}

/** Throws if the take-over after the restore of one stack would also resume what another restore has suspended. */
export function requireNoOtherRehearsal(
  view: StoreView,
  stack: string,
  own: Pick<Rehearsal, 'ids' | 'volumes'>,
): void {
  const { rehearsal } = recoveryOf(view);
  if (rehearsal === undefined) return;
  const ownIds = new Set(own.ids);
  const ids = rehearsal.ids.filter((id) => !ownIds.has(id));
  // A stack that was removed since may be deployed again, with the same storage.
  const storages = rehearsal.volumes.every((volume) => own.volumes.includes(volume))
    ? []
    : rehearsal.storages;
  const others = rehearsal.isWhole ? rehearsal : { ...rehearsal, ids, storages };
  const suspended = describeSuspended(view, others);
  if (suspended.length === 0) return;
  throw failedPrecondition(
    `stack ${stack} cannot take over alone: that would end the rehearsal of an earlier restore, and resume ${suspended.join(', ')}`,
    {
      help: 'restore it without --take-over; when all of it replaces the old swarm, run skep swarm take-over',
    },
  );
}

function repositoryWith(repository: Repository, suspended: boolean): Repository {
  return { ...repository, spec: { ...repository.spec, suspended } };
}

/**
 * Suspends every repository that could deploy over a restored stack. The take-over resumes only those of the backup,
 * because another one may have a different application, and none that this swarm has removed since.
 */
export function planRepositories({ view, saved, restore }: Restoring, { services }: RestoredData) {
  const { stack } = restore.choices;
  const ofSwarm = [...view.repositories.values()];
  const followed = [...saved.repositories.values()].filter(({ spec }) => stack === '' || spec.name === stack);
  const isTaken = ({ id, spec }: Repository) =>
    ofSwarm.some((own) => own.id !== id && own.spec.name === spec.name);
  const restored = followed.filter((one) => !isTaken(one));
  const active = ofSwarm.filter(({ id, spec }) => !spec.suspended || isSuspended(view, id));
  const known = active.filter(({ id }) => restored.some((one) => one.id === id));
  const unknown = active.filter(
    (own) => !known.includes(own) && services.some((service) => isSameStack(own.spec.name, stackOf(service))),
  );
  const addedActive = restored.filter(
    ({ id, spec }) => !view.repositories.has(id) && (!spec.suspended || isSuspended(saved, id)),
  );
  const [added, removed] = mayHaveRemoved(view.cluster, saved.cluster)
    ? [[], addedActive]
    : [addedActive, []];
  return {
    restored: restored.map((one) => repositoryWith(one, true)),
    changed: [...known, ...unknown].map((one) => repositoryWith(one, true)),
    resumedIds: [...known, ...added].map(({ id }) => id),
    heldIds: unknown.map(({ id }) => id),
    omissions: followed.filter(isTaken).map(({ spec }) => ({
      what: `the repository of stack ${spec.name}`,
      reason: 'this swarm has its own',
    })),
    warnings: [...unknown, ...removed.filter(({ id }) => !isSuspended(view, id))].map(
      ({ spec }) =>
        `the repository of stack ${spec.name} stays suspended after a take-over; skep gitops resume ${spec.name} lets it deploy over the restored services`,
    ),
  };
}

function resumed(view: StoreView, id: string, nowMs: number): readonly StoreObject[] {
  const service = view.services.get(id);
  if (service?.runs?.suspended === true) return [withSuspension(service, false, nowMs)];
  const repository = view.repositories.get(id);
  return repository?.spec.suspended === true ? [repositoryWith(repository, false)] : [];
}

/** Returns the next changes that end the rehearsal; none once it has ended. Backups begin at their next time. */
export function takeOverStep(view: StoreView, nowMs: number): readonly Change[] {
  const { rehearsal, ...recovery } = recoveryOf(view);
  if (rehearsal === undefined) return [];
  const put = (object: StoreObject): Change => ({ kind: 'put', object });
  const waiting = rehearsal.ids.flatMap((id) => resumed(view, id, nowMs)).slice(0, MAX_RESUMED_AT_ONCE);
  if (waiting.length > 0) {
    const ids = rehearsal.ids.filter((id) => waiting.every((object) => object.id !== id));
    return [...waiting.map(put), ...changeRecovery(view, { rehearsal: { ...rehearsal, ids } })];
  }
  const ofVolumes = [...view.backups.values()].filter(({ spec }) =>
    isStorageSuspended(view, spec.to, spec.volume),
  );
  const backups = recovery.backups.map((backup) =>
    isStorageSuspended(view, backup.spec.to) ? withNextTime(backup, nowMs) : backup,
  );
  const taken = recovery.taken && { ...recovery.taken, isTakenOver: true };
  return [
    ...ofVolumes.map((backup) => put(withNextTime(backup, nowMs))),
    put(withRecovery(requireCluster(view), { ...recovery, backups, ...(taken && { taken }) })),
  ];
}
