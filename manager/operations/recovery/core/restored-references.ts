// The networks, secrets and configs that restored services use: those of the backup, or the swarm's with the same names.

import { accessOf } from '../../../../lib/access/accounts.ts';
import { isLimitedRepository } from '../../../../lib/access/repositories.ts';
import type {
  Config,
  FileKind,
  Network,
  Secret,
  Service,
  ServiceSpec,
  Share,
} from '../../../../lib/domain/objects.ts';
import { ensureError, failedPrecondition } from '../../../../lib/errors.ts';
import { addValue, type Multimap, shortList } from '../../../../lib/lists.ts';
import { fileIdOf } from '../../../../lib/services/file-versions.ts';
import { REFERENCES } from '../../../../lib/services/references.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { isSameName } from '../../../../lib/text/same-name.ts';
import type { Omission } from '../../../../proto/backup-messages.ts';
import { newestFiles, newestNamed } from '../../../rules/files/file-users.ts';
import { createNetworkRule } from '../../../rules/networks/network-rules.ts';
import { isSameStack, isShared } from '../../../rules/owners/places.ts';
import type { Ownership } from '../../../rules/owners/records.ts';
import type { DecisionContext, StoreView } from '../../../store/store.ts';
import { shareEntry } from './cluster-entries.ts';
import { servicesOfUsers } from './coverage.ts';
import { keepsOwnEntries, wasTaken } from './later-restores.ts';
import type { RestoredData, Restoring } from './restored-data.ts';
import { describeConflict, isSameOwner, meetsDeployers } from './restored-owners.ts';

export type StoredFile = Secret | Config;
type Referenced = Network | StoredFile;

function specsOf({ spec, previousSpec }: Service): readonly ServiceSpec[] {
  return previousSpec === undefined ? [spec] : [spec, previousSpec];
}

/** Returns the services by the IDs of the objects that they, or their rollbacks, use. */
function usersOf(services: readonly Service[], kind: FileKind | 'network'): Multimap<string, Service> {
  const users: Multimap<string, Service> = new Map();
  for (const service of services)
    for (const id of specsOf(service).flatMap(REFERENCES[kind])) addValue(users, id, service);
  return users;
}

function isSameContent(left: StoredFile, right: StoredFile): boolean {
  return (
    left.data.length === right.data.length && left.data.every((byte, index) => byte === right.data[index])
  );
}

function ownershipOf(object: Referenced): Ownership {
  const stack = stackOf(object);
  return stack === undefined ? {} : { stack };
}

function removeFirst(kind: Referenced['kind'], name: string): string {
  return `remove it first: skep ${kind} rm ${name}`;
}

function orShare(kind: Referenced['kind'], name: string, stack: string): string {
  return `or share it: skep share add ${kind} ${name} --stack ${stack}`;
}

/** An admin may have prepared the network of a stack, but not for services that were not on the old one. */
function requireNoStrangers(
  { view, saved }: Restoring,
  oldId: string,
  { id, spec }: Network,
  stack: string,
): void {
  const members = usersOf(servicesOfUsers(saved), 'network').get(oldId) ?? [];
  const others = servicesOfUsers(view).filter((service) => members.every((one) => one.id !== service.id));
  const strangers = usersOf(others, 'network').get(id);
  if (strangers === undefined || isShared(view, stack, 'network', spec.name)) return;
  const names = new Set(strangers.map((service) => service.spec.name));
  throw failedPrecondition(
    `the network ${spec.name} of this swarm is also used by ${shortList([...names])}`,
    { help: `${removeFirst('network', spec.name)}; ${orShare('network', spec.name, stack)}` },
  );
}

/** Reports whether an object with the same owner and name leads to more than that of the backup did. */
function givesMore(restored: Referenced, present: Referenced): boolean {
  if (restored.kind === 'network' || present.kind === 'network') return stackOf(present) !== undefined;
  return !isSameContent(restored, present);
}

/** Returns the stacks of the services, with '' for one that has none. */
function stacksOf(services: readonly Service[] = []): readonly string[] {
  return services.map((service) => stackOf(service) ?? '');
}

/**
 * Throws unless the swarm's object may stand for the one of the backup, to which the restore gives `stacks` access.
 * Returns a warning if a stack gets what is another's.
 */
function checkStandIn(
  restoring: Restoring,
  restored: Referenced,
  present: Referenced,
  stacks: readonly string[],
): readonly string[] {
  const { view, restore } = restoring;
  const { kind, spec } = present;
  const [old, own] = [ownershipOf(restored), ownershipOf(present)];
  const hasSameOwner = isSameOwner(old, own);
  const text = hasSameOwner
    ? `the ${kind} ${spec.name} of this swarm is not that of the backup`
    : describeConflict(`${kind} ${spec.name}`, old, own);
  const remove = removeFirst(kind, spec.name);
  const chosen = restore.choices.stack;
  if (old.stack !== undefined && (chosen === '' || isSameStack(old.stack, chosen))) {
    if (own.stack !== undefined && !hasSameOwner) throw failedPrecondition(text, { help: remove });
    if (present.kind === 'network') requireNoStrangers(restoring, restored.id, present, old.stack);
    return [];
  }
  if (hasSameOwner && (stacks.length === 0 || !givesMore(restored, present))) return [];
  const unshared = (stacks.length === 0 ? [''] : stacks).filter(
    (stack) => !isSameStack(stack, own.stack) && !isShared(view, stack, kind, spec.name),
  );
  // Another owner's deployers could also reach the restored services.
  const refused = unshared.find((stack) => meetsDeployers(restoring, hasSameOwner ? stack : undefined));
  if (refused === undefined)
    return hasSameOwner || unshared.length === 0 ? [] : [`${text}; the restored services get that one`];
  throw failedPrecondition(text, {
    help: refused === '' ? remove : `${remove}; ${orShare(kind, spec.name, refused)}`,
  });
}

function newNetwork(view: StoreView, context: DecisionContext, spec: Network['spec']): Network {
  try {
    return createNetworkRule(view, context, spec).result;
  } catch (cause) {
    throw failedPrecondition(ensureError(cause).message, {
      help: `remove what is in its way, or first create a network ${spec.name} for its services`,
      cause,
    });
  }
}

export function planNetworks(restoring: Restoring, services: readonly Service[], context: DecisionContext) {
  const { view, saved, restore } = restoring;
  const { stack } = restore.choices;
  const used = usersOf(services, 'network');
  const replaced = new Map<string, string>();
  const added: Network[] = [];
  const warnings: string[] = [];
  for (const network of saved.networks.values()) {
    const { id, spec } = network;
    if (view.networks.has(id) || spec.ingress) continue;
    if (stack !== '' && stackOf(network) !== stack && !used.has(id)) continue;
    const existing = [...view.networks.values()].find((other) => isSameName(other.spec.name, spec.name));
    if (existing === undefined) {
      // The pools of this swarm give it a subnet, unless the user chose one.
      added.push({ ...newNetwork(view, context, spec), id });
      continue;
    }
    warnings.push(...checkStandIn(restoring, network, existing, stacksOf(used.get(id))));
    const isWeaker =
      (spec.internal && !existing.spec.internal) || (spec.encrypted && !existing.spec.encrypted);
    if (isWeaker || existing.spec.driver !== spec.driver) {
      throw failedPrecondition(
        `the swarm has a network ${spec.name} with another driver or less protection than that of the backup`,
        { help: removeFirst('network', spec.name) },
      );
    }
    replaced.set(id, existing.id);
  }
  return { replaced, added, warnings };
}

/** `names` are the secrets that backups and repositories use. */
export function planFiles(
  restoring: Restoring,
  services: readonly Service[],
  kind: FileKind,
  names: readonly string[],
) {
  const { view, saved, restore } = restoring;
  const { stack } = restore.choices;
  const [ofBackup, ofSwarm] =
    kind === 'secret' ? [saved.secrets, view.secrets] : [saved.configs, view.configs];
  const used = usersOf(services, kind);
  const limited = [...saved.repositories.values()].filter(
    ({ spec }) => isLimitedRepository(spec) && (stack === '' || spec.name === stack),
  );
  const versions = Map.groupBy<string, StoredFile>(ofBackup.values(), ({ id }) => fileIdOf(id));
  const replaced = new Map<string, StoredFile>();
  const added: StoredFile[] = [];
  const warnings: string[] = [];
  for (const [fileId, file] of newestFiles(ofBackup)) {
    const { name } = file.spec;
    const isOwn = stack === '' || stackOf(file) === stack;
    if (!isOwn && !used.has(fileId) && !names.includes(name)) continue;
    const existing = newestNamed(ofSwarm, name);
    if (existing === undefined || ofBackup.has(existing.id)) {
      added.push(...(versions.get(fileId) ?? []));
      continue;
    }
    const isSame = isSameContent(existing, file);
    if (isOwn && !isSame) {
      throw failedPrecondition(`the swarm has a ${kind} ${name} with other content than that of the backup`, {
        help: removeFirst(kind, name),
      });
    }
    // A deployer chooses the server to which its repository sends the secret.
    const senders = limited.filter(({ spec }) => kind === 'secret' && spec.secret === name);
    const stacks = [...stacksOf(used.get(fileId)), ...senders.map(({ spec }) => spec.name)];
    warnings.push(...checkStandIn(restoring, file, existing, stacks));
    replaced.set(fileId, existing);
    if (isSame) continue;
    warnings.push(
      `the stack gets the ${kind} ${name} of this swarm, whose content differs from that of the backup`,
    );
  }
  return { replaced, added, warnings };
}

function usesShared(
  { saved }: Restoring,
  { services, mounted }: RestoredData,
  { kind, name, stack }: Share,
): boolean {
  const isMember = (service: Service) => isSameStack(stack, stackOf(service));
  if (kind === 'volume')
    return mounted.some((volume) => volume.name === name && volume.services.some(isMember));
  if (kind !== 'network' && kind !== 'secret' && kind !== 'config') return false;
  const objects = { network: saved.networks, secret: saved.secrets, config: saved.configs }[kind];
  const used = usersOf(services.filter(isMember), kind);
  return [...objects.values()].some(({ id, spec }) => isSameName(spec.name, name) && used.has(fileIdOf(id)));
}

/**
 * Returns the shares that do not come back. Only an admin can tell whether those of a single stack suit another swarm.
 * Throws if the services would give a deployer what an admin of this one has taken away.
 */
export function planShares(restoring: Restoring, data: RestoredData): readonly Omission[] {
  const { view, saved, restore } = restoring;
  const hasEnded = (share: Share) =>
    keepsOwnEntries(view.cluster, saved.cluster) || wasTaken(view.cluster, saved.cluster, shareEntry(share));
  const isLeftOut = (share: Share) =>
    restore.choices.stack === '' ? hasEnded(share) : isSameStack(share.stack, restore.choices.stack);
  const missing = accessOf(saved.cluster).shares.filter(
    (share) => isLeftOut(share) && !isShared(view, share.stack, share.kind, share.name),
  );
  return missing.map((share) => {
    const what = `the share of ${share.kind} ${share.name}`;
    const command = `skep share add ${share.kind} ${share.name} --stack ${share.stack}`;
    if (hasEnded(share) && meetsDeployers(restoring, share.stack) && usesShared(restoring, data, share))
      throw failedPrecondition(`${what} has ended, and the restored services need it`, {
        help: `first run ${command}`,
      });
    return {
      what,
      reason: `${hasEnded(share) ? 'it has ended' : 'a single stack brings none'}; the stack's deployers need ${command}`,
    };
  });
}
