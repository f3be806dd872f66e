// Decides everything about the restore of a swarm. Each leader plans again, and leaves out what is already there.

import { nodeVolumeId, splitVolume } from '../../../../lib/backups/volume-reference.ts';
import { nodeName } from '../../../../lib/cluster/nodes.ts';
import type {
  Backup,
  Change,
  Cluster,
  Node,
  Rehearsal,
  Repository,
  Service,
  SiteCertificate,
  Stack,
  StoreObject,
} from '../../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../../lib/errors.ts';
import { claimedAddresses } from '../../../../lib/ingress/ingress.ts';
import { hostsOf, isNameFor } from '../../../../lib/ingress/site-certificates.ts';
import { shortList } from '../../../../lib/lists.ts';
import { isLoopback } from '../../../../lib/network/port-access.ts';
import { nodeMatches, parseConstraints } from '../../../../lib/placement/placement.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import type { Omission, RestorePlan } from '../../../../proto/backup-messages.ts';
import { transactionCodec } from '../../../../proto/messages.ts';
import { checkedChanges } from '../../../rules/check/check-write.ts';
import { isSameStack } from '../../../rules/owners/places.ts';
import { constraintWarnings } from '../../../rules/services/service-checks.ts';
import { removalObstacle } from '../../../rules/stacks/stack-list.ts';
import { recoveryOf, withRecovery } from '../../../rules/swarm/recovery.ts';
import { setBackupKeyRule } from '../../../rules/volumes/backup-access.ts';
import { backupFor } from '../../../rules/volumes/node-volumes.ts';
import { whyLost } from '../../../rules/volumes/volume-places.ts';
import { withSavedPaths } from '../../../rules/web/closed-path-rules.ts';
import { labelWarnings } from '../../../rules/web/route-warnings.ts';
import { proxyFactsOf, routesOf } from '../../../rules/web/web-routes.ts';
import { findObject } from '../../../store/core/indexes.ts';
import { MAX_CHANGES_PER_ENTRY, MAX_ENTRY_BYTES } from '../../../store/core/pending-entry.ts';
import { type DecisionContext, requireCluster, type StoreView } from '../../../store/store.ts';
import { nameOfImage, serviceOmissions, servicesOfUsers, unusedVolumes } from './coverage.ts';
import { checkKeptEntries } from './later-restores.ts';
import { oldNodesOf, withLabelsOf } from './node-map.ts';
import { describeResumable, planRepositories, requireNoOtherRehearsal, withRehearsal } from './rehearsal.ts';
import { lostRecord, newNodeOf, planData, type RestoredData, type Restoring } from './restored-data.ts';
import { withSavedLimits } from './restored-limits.ts';
import { isSameRecord, planOwners } from './restored-owners.ts';
import { planShares } from './restored-references.ts';
import { planServices } from './restored-services.ts';
import {
  requireProtection,
  requireUnservedLabels,
  restoredSettings,
  withOwnProxies,
} from './restored-settings.ts';

export interface Plan extends Pick<RestoredData, 'volumes' | 'images'> {
  /** The IDs of the new nodes by those of the old ones. */
  readonly nodeIds: Readonly<Record<string, string>>;
  /** The swarm with its new settings and the rehearsal, and those of its objects that the restore changes. */
  readonly settings: readonly [Cluster, ...(Node | Repository | Stack)[]];
  /** Everything else, in the order in which it is stored. Each group needs one transaction. */
  readonly groups: readonly (readonly StoreObject[])[];
  readonly shown: Omit<RestorePlan, 'backup' | 'restoreId'>;
}

function requireNoTwin({ view, restore }: Restoring): void {
  const { stack } = restore.choices;
  const names = {
    gitops: [...view.repositories.values()].map(({ spec }) => spec.name),
    stack: [
      ...[...view.services.values()].map(stackOf),
      ...[...view.stacks.values()].map(({ name }) => name),
    ],
  };
  for (const [command, ofKind] of Object.entries(names)) {
    const twin = ofKind.find((name) => name !== stack && isSameStack(name, stack));
    if (twin === undefined) continue;
    throw failedPrecondition(`the swarm has a stack ${twin}, and letter case does not tell stacks apart`, {
      help: `remove it first: skep ${command} rm ${twin}`,
    });
  }
}

/**
 * Returns the stack that the restore takes out of its removal, as a deploy would: a neighbour that uses one of its
 * networks or files holds that up for good. Throws until its tasks have ended.
 */
function keptStacks({ view, restore }: Restoring): readonly Stack[] {
  const { stack } = restore.choices;
  return [...view.stacks.values()]
    .filter(({ name, removing }) => removing && (stack === '' || name === stack))
    .map((one) => {
      if (stack !== '' && one.leavingServices.every((id) => view.tasksOfService(id).length === 0))
        return { ...one, removing: false, leavingServices: [], leavingNetworks: [] };
      const obstacle = removalObstacle(view, one);
      throw failedPrecondition(`a stack is still being removed${obstacle && `: ${obstacle}`}`, {
        help: `try again when ${stack === '' ? `skep stack ls no longer lists ${one.name}` : 'its tasks have ended'}`,
      });
    });
}

function requireRoom({ view, saved, restore }: Restoring): void {
  const { stack } = restore.choices;
  // A restore that continues finds its own services.
  const others = servicesOfUsers(view).filter(({ id }) => !(restore.hasSettings && saved.services.has(id)));
  const names = others
    .filter((service) => stack === '' || stackOf(service) === stack)
    .map(({ spec }) => spec.name);
  if (stack === '' && names.length > 0) {
    throw failedPrecondition(
      `a backup is only restored into a swarm without services, and this one has ${shortList(names.sort())}`,
      {
        help: 'use a new swarm, or restore one stack with --stack NAME',
      },
    );
  }
  if (names.length === 0) return;
  const isFollowed = [...view.repositories.values()].some(
    ({ spec }) => spec.name === stack && !spec.suspended,
  );
  throw failedPrecondition(`the swarm already has the stack ${stack}`, {
    help: isFollowed
      ? `first run skep gitops suspend ${stack} and skep stack rm ${stack}`
      : `remove it first: skep stack rm ${stack}`,
  });
}

/** Returns the changes that store objects of a backup, whose services are `restoredIds`. Throws if they are refused. */
export function restoringChanges(
  view: StoreView,
  objects: readonly StoreObject[],
  restoredIds: ReadonlySet<string>,
): readonly Change[] {
  const changes = objects.map((object): Change => ({ kind: 'put', object }));
  const hintFor = () => 'remove that service, or take the port or domain away from it';
  return checkedChanges(view, changes, { writer: 'backup', restoredIds, hintFor });
}

/** Returns the data with nodes that have the labels of their old ones. A single stack changes no node. */
function withLabels({ restore }: Restoring, data: RestoredData): RestoredData {
  if (restore.choices.stack !== '') return data;
  const labelled = (node: Node): Node =>
    oldNodesOf(data.nodes, node).reduce((sum, old) => withLabelsOf(old, sum), node);
  return { ...data, nodes: new Map([...data.nodes].map(([old, node]) => [old, labelled(node)])) };
}

function backupsToRestore({ view, saved, restore }: Restoring, { mounted, volumes }: RestoredData) {
  const isWhole = restore.choices.stack === '';
  const all = [...saved.backups.values()]
    .filter(({ spec }) => isWhole || mounted.some(({ name }) => name === splitVolume(spec.volume).name))
    .flatMap((backup) => {
      const { name, node } = splitVolume(backup.spec.volume);
      const placed = volumes.find(({ part }) => part.name === name && part.nodeId === node);
      if (node === undefined || view.nodes.has(node)) return backup;
      return placed === undefined ? [] : backupFor(nodeVolumeId(name, placed.nodeId), backup);
    })
    .filter(({ id, spec }) =>
      [...view.backups.values()].every(
        (own) => own.id === id || own.spec.volume !== spec.volume || own.spec.to !== spec.to,
      ),
    )
    .map(({ run: _, ...backup }): Backup => backup);
  if (isWhole || (view.cluster?.backupKey ?? saved.cluster?.backupKey) === saved.cluster?.backupKey)
    return { backups: all, omissions: [] };
  const reason = 'this swarm has another key for backups';
  return {
    backups: [],
    omissions: all.map(
      ({ spec }): Omission => ({ what: `the backups of volume ${spec.volume} to ${spec.to}`, reason }),
    ),
  };
}

function certificatesToRestore({ view, saved, restore }: Restoring, { services }: RestoredData) {
  const hosts = services.flatMap(({ spec }) => hostsOf(spec));
  const keyOf = ({ names, source }: SiteCertificate): string => `${source === 'own'} ${names.join()}`;
  const present = new Map([...view.certificates.values()].map((one) => [keyOf(one), one.id]));
  const all = [...saved.certificates.values()]
    .filter(
      ({ names }) =>
        restore.choices.stack === '' || names.some((name) => hosts.some((host) => isNameFor(name, host))),
    )
    .filter((certificate) => (present.get(keyOf(certificate)) ?? certificate.id) === certificate.id)
    .map(({ order: _, ...certificate }): SiteCertificate => certificate);
  // The swarm removes the certificates that it renews where an uploaded one covers their names.
  const ofOthers = [...view.certificates.values()]
    .filter(({ source, unusedSinceMs }) => source !== 'own' && unusedSinceMs === undefined)
    .flatMap(({ names }) => names)
    .filter((host) => restore.choices.stack !== '' && !hosts.includes(host));
  const replacedBy = ({ source, names }: SiteCertificate) =>
    ofOthers.filter((host) => source === 'own' && names.some((name) => isNameFor(name, host)));
  return {
    certificates: all.filter((one) => replacedBy(one).length === 0),
    omissions: all
      .filter((one) => replacedBy(one).length > 0)
      .map(
        (one): Omission => ({
          what: `the uploaded certificate for ${shortList(one.names)}`,
          reason: `it would replace that of ${shortList(replacedBy(one))}; skep certificate add brings it back`,
        }),
      ),
  };
}

function placementWarnings(
  view: StoreView,
  data: RestoredData,
  services: readonly Service[],
): readonly string[] {
  const nodes = new Map([...view.nodes, ...[...data.nodes.values()].map((node) => [node.id, node] as const)]);
  const addresses = new Set(
    [...nodes.values()].flatMap(({ description }) => description?.dataPathAddress ?? []),
  );
  const otherKinds = [...data.nodes].filter(
    ([old, node]) => old.description && old.description.architecture !== node.description?.architecture,
  );
  const ofServices = services.flatMap(({ id, spec }) => {
    const constraints = parseConstraints(spec.task.placement.constraints);
    const misplaced = (data.volumesOf.get(id) ?? []).filter(({ part, nodeId }) => {
      const node = nodes.get(nodeId);
      return part.isBound && node !== undefined && !nodeMatches(constraints, node);
    });
    const gone = spec.endpoint.ports
      .flatMap(({ access }) => access?.addresses ?? [])
      .filter((one) => !isLoopback(one) && !addresses.has(one));
    return [
      ...constraintWarnings({ ...view, nodes }, spec),
      ...misplaced.map(
        ({ part }) =>
          `its constraints exclude the new node of volume ${part.name}; choose another with --node ${part.nodeName}=NODE`,
      ),
      ...(gone.length > 0
        ? [`its ports are only open on ${shortList(gone)}, which the new nodes may not have`]
        : []),
    ].map((text) => `service ${spec.name}: ${text}`);
  });
  const inactive = [...new Set(data.volumes.flatMap(({ nodeId }) => nodes.get(nodeId) ?? []))]
    .filter(({ spec }) => spec.availability !== 'active')
    .map((node) => `node ${nodeName(node)} gets volumes, but accepts no tasks, so their services wait`);
  if (otherKinds.length === 0 || data.images.length === 0) return [...inactive, ...ofServices];
  return [
    ...inactive,
    ...ofServices,
    `the images of the backup may not run on ${shortList(otherKinds.map(([, node]) => nodeName(node)))}, whose processors differ from the old ones`,
  ];
}

/** Returns the cluster with the settings of the backup and the rehearsal. A single stack only brings the key, its proxies and limits. */
function planSettings(
  restoring: Restoring,
  services: readonly Service[],
  { heldIds, ...added }: Omit<Rehearsal, 'isWhole'> & { readonly heldIds: readonly string[] },
) {
  const { view, saved, restore } = restoring;
  const old = requireCluster(saved);
  const current = withOwnProxies(requireCluster(view), saved, restore.choices.stack);
  const isWhole = restore.choices.stack === '';
  if (!restore.choices.allowsUnprotected) requireProtection(current, old);
  const warnings = isWhole && !restore.hasSettings ? checkKeptEntries(current, old, restore.choices) : [];
  if (isWhole && old.backupKey !== undefined) setBackupKeyRule(view, old.backupKey);
  const key = added.volumes.length > 0 && old.backupKey !== undefined ? { backupKey: old.backupKey } : {};
  const limited = isWhole ? current : withSavedLimits(current, saved, restore.choices.stack, services);
  const { cluster, channelIds, omissions } =
    isWhole && !restore.hasSettings
      ? restoredSettings(restoring, current, services)
      : { cluster: { ...key, ...limited }, channelIds: [], omissions: [] };
  const rehearsal = { ...added, isWhole, ids: [...added.ids, ...channelIds] };
  return {
    cluster: withRecovery(
      withSavedPaths(cluster, saved, restore.choices.stack),
      withRehearsal(recoveryOf({ cluster }), rehearsal, heldIds),
    ),
    rehearsal,
    omissions,
    warnings,
  };
}

/** Returns the objects that services do not name in their specifications. */
function planOthers(restoring: Restoring, data: RestoredData) {
  const { view, saved, restore } = restoring;
  const { stack } = restore.choices;
  const isWanted = (name: string): boolean => stack === '' || name === stack;
  const { backups, omissions } = backupsToRestore(restoring, data);
  const ofSites = certificatesToRestore(restoring, data);
  const stacks = [...saved.stacks.values()]
    .filter(
      ({ name, removing }) =>
        isWanted(name) && !removing && [...view.stacks.values()].every((own) => own.name !== name),
    )
    .map((one) => ({ ...one, leavingServices: [], leavingNetworks: [] }));
  // Nothing mounts these, but their own backups can bring them back.
  const unmounted = [...new Set(backups.map(({ spec }) => spec.volume))]
    .filter((name) => data.mounted.every((volume) => volume.name !== name) && !view.volumes.has(name))
    .flatMap((name) => saved.volumes.get(name) ?? [])
    .map((record) => lostRecord(saved, record));
  return {
    backups,
    stacks,
    unmounted,
    omissions: [...omissions, ...ofSites.omissions],
    certificates: ofSites.certificates,
  };
}

function keyWarnings({ view, restore }: Restoring, next: Cluster): readonly string[] {
  const key = view.cluster?.backupKey;
  if (key === next.backupKey) return [];
  if (key !== undefined) return ["the old swarm's key for backups replaces the one that this swarm has"];
  return restore.choices.stack === ''
    ? []
    : ["this swarm gets the old swarm's key for backups, which those of the stack's volumes need"];
}

function relabelledNodes(view: StoreView, { nodes }: RestoredData): readonly Node[] {
  return [...new Map([...nodes.values()].map((node) => [node.id, node])).values()].filter(
    ({ id, spec }) => !isSameData(spec, view.nodes.get(id)?.spec),
  );
}

function dataOmissions({ saved, contents, restore }: Restoring, data: RestoredData): readonly Omission[] {
  const isWhole = restore.choices.stack === '';
  const uncopied = contents.missing.filter(
    ({ volume }) => isWhole || volume === undefined || data.mounted.some(({ name }) => name === volume),
  );
  return [
    ...uncopied.map(({ what, reason }) => ({ what, reason: `it was not copied: ${reason}` })),
    ...data.omissions,
    ...serviceOmissions(saved, data.services),
    ...(isWhole ? unusedVolumes(saved, data.mounted) : []),
  ];
}

/** Throws if the restore would change what the swarm has, or bring back less than the user expects. */
export function planRestore(restoring: Restoring, context: DecisionContext): Plan {
  const { view, saved, restore } = restoring;
  const isWhole = restore.choices.stack === '';
  requireRoom(restoring);
  const kept = keptStacks(restoring);
  const data = withLabels(restoring, planData(restoring));
  requireNoTwin(restoring);
  const { backups, stacks, unmounted, certificates, omissions } = planOthers(restoring, data);
  const repositories = planRepositories(restoring, data);
  const ownership = planOwners(restoring, data, context.nowMs);
  const secretNames = [...backups, ...repositories.restored].map(({ spec }) => spec.secret);
  const planned = planServices(restoring, data, secretNames, context);
  const unshared = planShares(restoring, data);
  const services = planned.services.map(({ service }) => service);
  const ids = new Set(services.map(({ id }) => id));
  const missing = services.filter(({ id }) => !view.services.has(id));
  const puts = services.map((object) => ({ kind: 'put', object }) as const);
  const storages = [...backups, ...(isWhole ? recoveryOf(saved).backups : [])].map(({ spec }) => spec.to);
  const settings = planSettings(restoring, services, {
    sinceMs: context.nowMs,
    heldIds: repositories.heldIds,
    storages: [...new Set(isWhole ? [restore.from, ...storages] : storages)],
    volumes: backups.map(({ spec }) => spec.volume),
    ids: [
      ...planned.suspendedIds,
      ...repositories.resumedIds,
      ...certificates
        .filter(({ id, source }) => source === 'acme' && !view.certificates.has(id))
        .map(({ id }) => id),
    ],
  });
  const withSettings = isWhole ? { ...view, cluster: settings.cluster } : view;
  restoringChanges(withSettings, missing, ids);
  const [labels, oldLabels] = [settings.cluster, saved.cluster].map(
    (one) => one?.spec.ingress?.traefikLabels,
  );
  if (restore.choices.servesLabels !== true && (!isWhole || labels !== oldLabels))
    requireUnservedLabels(withSettings, saved, puts);
  if (!isWhole && restore.choices.takesOver) {
    const ownIds = [...services, ...repositories.restored, ...certificates].map(({ id }) => id);
    requireNoOtherRehearsal(view, restore.choices.stack, {
      ids: [...ownIds, ...repositories.heldIds],
      volumes: settings.rehearsal.volumes,
    });
  }
  const first = [
    ...planned.needed,
    ...data.records,
    ...unmounted,
    ...stacks,
    ...ownership.owners,
    ...certificates,
    ...backups,
    ...repositories.restored,
  ];
  return {
    volumes: data.volumes,
    images: data.images,
    settings: [settings.cluster, ...relabelledNodes(view, data), ...repositories.changed, ...kept],
    nodeIds: Object.fromEntries([...data.nodes].map(([old, node]) => [old.id, node.id])),
    groups: [
      ...first.map((object) => [object]),
      ...planned.services.map(({ service, tasks }) => [service, ...tasks]),
      ...planned.revisions.map((object) => [object]),
    ],
    shown: {
      ...shownData(data),
      omissions: [
        ...dataOmissions(restoring, data),
        ...omissions,
        ...repositories.omissions,
        ...settings.omissions,
        ...unshared,
      ],
      warnings: [
        ...keyWarnings(restoring, settings.cluster),
        ...settings.warnings,
        ...data.warnings,
        ...ownership.warnings,
        ...planned.warnings,
        ...repositories.warnings,
        ...labelWarnings(view, proxyFactsOf(view, puts), routesOf(view)),
        ...placementWarnings(view, data, services),
      ],
      suspended: restore.choices.takesOver
        ? []
        : describeResumable({ ...saved, cluster: settings.cluster }, settings.rehearsal),
    },
  };
}

function shownData({ nodes, volumes, images, services }: RestoredData) {
  const placeOf = (oldName: string, node: Node | undefined) => ({
    oldName,
    newName: node ? nodeName(node) : '',
  });
  return {
    nodes: [...nodes].map(([old, node]) => placeOf(nodeName(old), node)),
    volumes: volumes.map(({ part: { name, nodeId, nodeName: oldName, totalBytes } }) => ({
      ...{ name, totalBytes },
      node: placeOf(oldName, newNodeOf(nodes, nodeId)),
    })),
    images: images.map(({ part }) => nameOfImage(part)),
    services: services.map(({ spec }) => spec.name).sort(),
  };
}

/** Reports whether the swarm still lacks a restored object. Another owner and a lost volume give way to it. */
export function isMissing(view: StoreView, object: StoreObject): boolean {
  const stored = findObject(view, object.kind, object.id);
  if (stored?.kind === 'owner' && object.kind === 'owner') return !isSameRecord(object, stored);
  if (stored?.kind !== 'volume') return stored === undefined;
  return stored.nodeId === '' || whyLost(view, stored) !== undefined;
}

/** Divides the groups among transactions. Services that share an address keep their order of age, which decides. */
export function* batchesOf(groups: Plan['groups']): Generator<Plan['groups'], void> {
  let batch: (readonly StoreObject[])[] = [];
  let size = { bytes: 0, changes: 0, addresses: new Set<string>() };
  for (const group of groups) {
    const changes = group.map((object) => ({ kind: 'put' as const, object }));
    const bytes = transactionCodec.encode({ changes, proposedAtMs: 0 }).byteLength;
    const addresses = group.flatMap((object) =>
      object.kind === 'service' ? claimedAddresses(object.spec) : [],
    );
    const isFull =
      size.bytes + bytes > MAX_ENTRY_BYTES / 2 || size.changes + group.length > MAX_CHANGES_PER_ENTRY / 2;
    if (batch.length > 0 && (isFull || addresses.some((address) => size.addresses.has(address)))) {
      yield batch;
      batch = [];
      size = { bytes: 0, changes: 0, addresses: new Set() };
    }
    batch.push(group);
    size.bytes += bytes;
    size.changes += group.length;
    for (const address of addresses) size.addresses.add(address);
  }
  if (batch.length > 0) yield batch;
}
