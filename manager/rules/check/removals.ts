// Why an object may not be removed. `after` is the state with the whole write.

import type {
  Change,
  Config,
  Network,
  Secret,
  Service,
  StoreObject,
  Volume,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition, type SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { filesOfSpec } from '../../../lib/services/file-versions.ts';
import { labelOwner, PROXY_LABEL } from '../../../lib/services/own-proxies.ts';
import { specsInUse } from '../../../lib/services/references.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { versionsOf } from '../files/file-users.ts';
import { proxyFactsOf, routesOf } from '../web/web-routes.ts';
import type { ObjectUser } from './users.ts';
import { describeUsers, isSoonUnused, usersOfObject } from './users.ts';

export const HELD_HELP = 'its previous version may need it again: wait until its update has completed';

function networkRefusal(after: StoreView, network: Network): SkepError | undefined {
  const { name, driver } = network.spec;
  if (driver === 'host') return failedPrecondition(`network "${name}" is predefined and cannot be removed`);
  const users = usersOfObject(after, network);
  if (users.length === 0) return undefined;
  let help = 'first remove them, or disconnect them from the network';
  if (users.every(({ kind }) => kind === 'earlier-version')) help = HELD_HELP;
  else if (isSoonUnused(after, network)) help = 'its last tasks are stopping; skep service ps shows them';
  return failedPrecondition(`network "${name}" is in use by ${describeUsers(users)}`, { help });
}

function usesVersion(user: ObjectUser, { kind, id }: Secret | Config): boolean {
  const specs = 'service' in user ? specsInUse(user.service) : [];
  return specs.some(({ task }) => filesOfSpec(mainContainerOf(task), kind).some((file) => file.id === id));
}

function fileRefusal(after: StoreView, file: Secret | Config): SkepError | undefined {
  const { kind, spec } = file;
  const all = usersOfObject(after, file);
  if (all.length === 0) return undefined;
  const isLast = versionsOf(kind === 'secret' ? after.secrets : after.configs, file.id).length === 0;
  const users = isLast ? all : all.filter((user) => usesVersion(user, file));
  const names = users.flatMap((user) => ('service' in user ? user.name : []));
  if (names.length > 0) {
    const [noun, example] = names.length === 1 ? ['service', names[0]] : ['services', 'SERVICE'];
    return failedPrecondition(`${kind} "${spec.name}" is in use by ${noun} ${shortList(names)}`, {
      help: users.some((user) => user.kind === 'service')
        ? `first remove it from each service: skep service update --${kind}-rm ${spec.name} ${example}`
        : 'wait until their update has replaced the tasks that still use it',
    });
  }
  // The secret of a volume's backups may be removed to create it again. Without it, they fail and raise an alert.
  const user = users.find((each) => each.kind !== 'volume-backup');
  if (user === undefined) return undefined;
  return failedPrecondition(`secret "${spec.name}" has the credentials for ${describeUsers([user])}`, {
    help:
      user.kind === 'repository'
        ? `first give it others with skep gitops add --secret NAME, or remove it with skep gitops rm ${user.name}`
        : 'first give them others with skep swarm backup --secret NAME, or end them with skep swarm backup rm',
  });
}

/** Without its record, a task would get an empty folder on any node. */
function volumeRefusal(after: StoreView, volume: Volume): SkepError | undefined {
  const users = describeUsers(usersOfObject(after, volume));
  return users === '' ? undefined : failedPrecondition(`volume ${volume.id} is in use by ${users}`);
}

export function removalRefusal(after: StoreView, object: StoreObject): SkepError | undefined {
  switch (object.kind) {
    case 'network':
      return networkRefusal(after, object);
    case 'secret':
    case 'config':
      return fileRefusal(after, object);
    case 'volume':
      return volumeRefusal(after, object);
    default:
      return undefined;
  }
}

/** Until all managers can store that a guarding proxy is gone, nodes would serve its sites without it. */
export function proxyRefusal(
  view: StoreView,
  changes: readonly Change[],
  { spec }: Service,
): SkepError | undefined {
  if (managersHave(view, 'ownProxies')) return undefined;
  const after = proxyFactsOf(view, changes);
  if (!after.known.some(({ name, role }) => name === spec.name && role === 'guarding')) return undefined;
  if (labelOwner({ ...after, known: [] }) !== undefined) return undefined;
  if ([...routesOf(view, changes).values()].every(({ rules }) => rules.size === 0)) return undefined;
  return failedPrecondition(
    `cannot remove service ${spec.name} during the upgrade: nodes would serve Traefik's labels without its protection`,
    { help: `first upgrade all managers, or accept that with the label ${PROXY_LABEL}=false on the service` },
  );
}
