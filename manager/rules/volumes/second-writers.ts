// A service that is renamed without a prune would run twice on the same files, which destroys a database. All
// services that one file names may share files, and so may different programs from separate files.

import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import { isTerminal, type Service, type ServiceSpec, type StackCalls } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { parseReferenceOrNull } from '../../../lib/images/image-reference.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { mayRestart } from '../../../lib/services/restart-rule.ts';
import { replicasOf, wantsNoTasks } from '../../../lib/services/service-mode.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import { mounterOf, namingOf, taskVolumes } from '../../../lib/services/task-volumes.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { StackPart } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { isShared } from '../owners/places.ts';

const SYSTEM_PATH = /^\/(dev|etc|proc|run|sys|var\/run)(\/|$)/;

interface Writer {
  readonly serviceId: string;
  readonly spec: ServiceSpec;
  readonly container: ContainerSpec;
  /** The name of a volume, or a path of the node. */
  readonly source: string;
  readonly target: string;
  /** Equal for those that have the same files. */
  readonly place: readonly string[];
}

/** Leaves out caches, and the files that the replicas of the service may share anyway. */
function writersOf({ volumes }: StoreView, service: Service): readonly Writer[] {
  const { spec } = service;
  if (jobOf(spec) !== undefined || (wantsNoTasks(spec) && spec.autoscale === undefined)) return [];
  const { constraints, maxReplicasPerNode } = spec.task.placement;
  const isAlone = replicasOf(spec.mode) <= 1 || maxReplicasPerNode === 1;
  const named = taskVolumes(mounterOf(service, 1));
  return containersOf(spec.task).flatMap((container) =>
    container.mounts.flatMap((mount) => {
      if (mount.kind === 'tmpfs' || mount.readOnly || mount.source === '') return [];
      const { name: source = mount.source, naming } = named.find((one) => one.mount === mount) ?? {};
      if (SYSTEM_PATH.test(source) || volumes.get(source)?.spec.scope === 'each-node') return [];
      if ((!isAlone && naming !== 'slot') || namingOf(source) === 'task') return [];
      const within = mount.kind === 'volume' ? [mount.subpath ?? ''] : constraints;
      return {
        serviceId: service.id,
        spec,
        container,
        source,
        target: mount.target,
        place: [source, ...within],
      };
    }),
  );
}

/** Returns `postgres` for any tag and registry; empty for a built image, which is renamed with its service. */
function imageNameOf({ spec, container: { image } }: Writer): string {
  const name = parseReferenceOrNull(image)?.path.split('/').at(-1) ?? image;
  if (image.includes('/')) return name;
  return isSameName(name.replaceAll('-', '_'), spec.name.replaceAll('-', '_')) ? '' : name;
}

function commandOf({ container: { command, args } }: Writer): readonly string[] {
  return [...command, ...args];
}

/** True without a command, for mere options, and for `redis-server --save 60` in the image `redis`. */
function runsProgramOfImage(writer: Writer): boolean {
  const [first = '-', second = '-'] = commandOf(writer);
  const name = imageNameOf(writer);
  return first.startsWith('-') || (name !== '' && first.startsWith(name) && second.startsWith('-'));
}

function isSameProgram(old: Writer, next: Writer): boolean {
  if (imageNameOf(old) !== imageNameOf(next)) return false;
  return isSameData(commandOf(old), commandOf(next)) || [old, next].every(runsProgramOfImage);
}

function isCopy(old: Writer, next: Writer): boolean {
  const settingsOf = (one: Writer) => [
    imageNameOf(one),
    commandOf(one),
    [...one.container.env].sort(),
    one.target,
    one.spec.task.placement.constraints,
  ];
  return isSameData(settingsOf(old), settingsOf(next));
}

function hasEndedForGood(view: StoreView, { id }: Service): boolean {
  const tasks = view.tasksOfService(id);
  return (
    tasks.every(({ status }) => isTerminal(status.state)) && tasks.slice(-1).some((task) => !mayRestart(task))
  );
}

/** Returns the writer among `others` that the service would join. What it writes already does not count. */
function joinedWriter(
  view: StoreView,
  service: Service,
  others: readonly Service[],
  isSame: (old: Writer, next: Writer) => boolean,
): Writer | undefined {
  const stored = view.services.get(service.id);
  const before = stored === undefined ? [] : writersOf(view, stored);
  const added = writersOf(view, service).filter(
    ({ place }) => !before.some((one) => isSameData(one.place, place)),
  );
  if (added.length === 0) return undefined;
  return others
    .filter((other) => !hasEndedForGood(view, other))
    .flatMap((other) => writersOf(view, other))
    .find((old) => added.some((next) => isSameData(old.place, next.place) && isSame(old, next)));
}

function refuse({ spec }: Service, { source, spec: old }: Writer, wayToShare: string): never {
  throw failedPrecondition(
    `service ${spec.name} would write to the files in ${source} beside ${old.name}, which can destroy them`,
    {
      help: `if it replaces ${old.name}, deploy with --prune or remove that first; to run both, ${wayToShare}`,
    },
  );
}

/** Reports whether the last file with the service also had one of `deployed`, and so was an earlier version of theirs. */
function hasLeftFileOf(view: StoreView, { serviceId }: Writer, deployed: readonly Service[]): boolean {
  const last = view.deploysBy
    .ofService(serviceId)
    .findLast(({ scope, action }) => scope === 'stack' && action === 'deploy');
  return deployed.some(({ id }) => last?.parts.some((part) => part.id === id));
}

/** Throws FAILED_PRECONDITION if a deployed service doubles one that has left the file and is not pruned. */
export function requireNoSecondWriter(
  view: StoreView,
  deployed: readonly Service[],
  leftovers: readonly StackPart[],
): void {
  const left = leftovers.flatMap(({ id, outcome }) => (outcome === 'left' && view.services.get(id)) || []);
  for (const service of left.length === 0 ? [] : deployed) {
    const old = joinedWriter(
      view,
      service,
      left,
      (one, next) => isSameProgram(one, next) || hasLeftFileOf(view, one, deployed),
    );
    if (old !== undefined) refuse(service, old, 'have both in the files of this deploy');
  }
}

/** A service that Docker's client has not sent yet may still be in its file, so only a new copy of it is refused. */
export function requireNoCopyOfPending(view: StoreView, service: Service, { pendingIds }: StackCalls): void {
  if (view.services.has(service.id)) return;
  const pending = pendingIds
    .flatMap((id) => view.services.get(id) ?? [])
    .filter((other) => stackOf(other) === stackOf(service));
  const old = joinedWriter(view, service, pending, isCopy);
  if (old !== undefined) refuse(service, old, 'let them differ in a variable, or use skep stack deploy');
}

function nameInStack(service: Service): string | undefined {
  const stack = stackOf(service);
  return stack === undefined ? undefined : service.spec.name.slice(stack.length).toLowerCase();
}

/** Refuses a file under a second name if one of its services would run twice on the same files. */
export function requireNoTwinInOtherStack(view: StoreView, service: Service): void {
  const name = nameInStack(service);
  if (name === undefined || service.spec.mode.kind !== 'replicated') return;
  if (writersOf(view, service).length === 0) return;
  const twins = [...view.services.values()].filter(
    (other) => other.id !== service.id && nameInStack(other) === name,
  );
  // Built images have no name that tells their program.
  const isSame = (one: Writer, next: Writer) =>
    imageNameOf(one) === '' ? isCopy(one, next) : isSameProgram(one, next);
  const isMeant = ({ spec, source }: Writer) => isShared(view, stackOf({ spec }) ?? '', 'volume', source);
  const old = joinedWriter(
    view,
    service,
    twins,
    (one, next) => isSame(one, next) && ![one, next].some(isMeant),
  );
  if (old === undefined) return;
  throw failedPrecondition(
    `service ${service.spec.name} would write to the files in ${old.source} beside the same service of another stack, which can destroy them`,
    {
      help: 'give it a volume of its own, or remove the other service first; if the program can share its files, give the two different names in their files',
    },
  );
}
