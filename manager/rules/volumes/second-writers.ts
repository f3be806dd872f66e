// A service that is renamed without a prune would run twice on the same files, which destroys a database. All
// services that one file names may share files, and so may different programs from separate files.

import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import {
  isTerminal,
  type NodeImage,
  type Service,
  type ServiceSpec,
  type StackCalls,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { DATABASES } from '../../../lib/host-check/exposure-check.ts';
import { parseReferenceOrNull } from '../../../lib/images/image-reference.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { imageTest } from '../../../lib/services/hidden-volumes.ts';
import { mayRestart } from '../../../lib/services/restart-rule.ts';
import { replicasOf, wantsNoTasks } from '../../../lib/services/service-mode.ts';
import { containersOf, mountsOf } from '../../../lib/services/sidecars.ts';
import { mounterOf, namingOf, taskVolumes } from '../../../lib/services/task-volumes.ts';
import { isOnMachine, isSystemPath } from '../../../lib/services/volume-mounts.ts';
import { SHARES_FILES_LABEL, stackOf } from '../../../lib/text/labels.ts';
import { normalizePath } from '../../../lib/text/normalize-path.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { StackPart } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { isShared } from '../owners/places.ts';

/** Files that programs only read, and that stack files often mount without `:ro`. */
const SETTINGS_PATH =
  /^\/docker-entrypoint|(\/Caddyfile|\/conf\.d|\.(conf|cnf|cfg|ini|toml|ya?ml|env|sh|pem|crt|key))$/;

interface Writer {
  readonly serviceId: string;
  readonly spec: ServiceSpec;
  readonly container: ContainerSpec;
  /** The name of a volume, or a path of the node. */
  readonly source: string;
  readonly target: string;
  /** False for shared storage. */
  readonly isOnNode: boolean;
  readonly isBind: boolean;
  /** Equal for those that have the same files when they are on the same node. */
  readonly place: readonly string[];
}

/** Leaves out caches, and the files that the replicas of the service may share anyway. */
function writersOf({ volumes }: StoreView, service: Service): readonly Writer[] {
  const { spec } = service;
  if (jobOf(spec) !== undefined || (wantsNoTasks(spec) && spec.autoscale === undefined)) return [];
  const { maxReplicasPerNode } = spec.task.placement;
  const isAlone = replicasOf(spec.mode) <= 1 || maxReplicasPerNode === 1;
  const named = taskVolumes(mounterOf(service, 1));
  return containersOf(spec.task).flatMap((container) =>
    container.mounts.flatMap((mount) => {
      if (mount.kind === 'tmpfs' || mount.readOnly || mount.source === '') return [];
      const { name: source = mount.source, naming } = named.find((one) => one.mount === mount) ?? {};
      if (isSystemPath(source) || volumes.get(source)?.spec.scope === 'each-node') return [];
      if ((!isAlone && naming !== 'slot') || namingOf(source) === 'task') return [];
      return {
        serviceId: service.id,
        spec,
        container,
        source,
        target: mount.target,
        isOnNode: mount.kind === 'bind' || isOnMachine(mount),
        isBind: mount.kind === 'bind',
        place: mount.kind === 'volume' ? [source, mount.subpath ?? ''] : [normalizePath(source)],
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

function hasEndedForGood(view: StoreView, serviceId: string): boolean {
  const tasks = view.tasksOfService(serviceId);
  return (
    tasks.every(({ status }) => isTerminal(status.state)) && tasks.slice(-1).some((task) => !mayRestart(task))
  );
}

function mayMeet({ nodes }: StoreView, one: Writer, other: Writer): boolean {
  const [own, others] = [one.spec.task.placement.constraints, other.spec.task.placement.constraints];
  if (!one.isOnNode || !other.isOnNode || isSameData(own, others)) return true;
  const constraints = parseConstraints([...own, ...others]);
  return [...nodes.values()].some((node) => nodeMatches(constraints, node));
}

function hasSameFiles(view: StoreView, one: Writer, other: Writer): boolean {
  return isSameData(one.place, other.place) && (!one.isBind || mayMeet(view, one, other));
}

/** Returns the writer among `others` that the service would join. Those that it has joined already do not count. */
function joinedWriter(
  view: StoreView,
  service: Service,
  others: readonly Service[],
  isSame: (old: Writer, next: Writer) => boolean,
): Writer | undefined {
  const stored = view.services.get(service.id);
  const before = stored === undefined ? [] : writersOf(view, stored);
  const after = writersOf(view, service);
  return others
    .flatMap((other) => writersOf(view, other))
    .filter((old) => !before.some((one) => hasSameFiles(view, old, one)))
    .filter((old) => after.some((next) => hasSameFiles(view, old, next) && isSame(old, next)))
    .find(({ serviceId }) => !hasEndedForGood(view, serviceId));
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

function needsOwnFiles({ spec }: Service): boolean {
  return spec.mode.kind === 'replicated' && spec.labels[SHARES_FILES_LABEL] !== 'true';
}

function nameInStack(service: Pick<Service, 'spec'>): string | undefined {
  const stack = stackOf(service);
  return stack === undefined ? undefined : service.spec.name.slice(stack.length).toLowerCase();
}

function isWithin(path: string, folder: string): boolean {
  return `${normalizePath(path)}/`.startsWith(`${normalizePath(folder)}/`);
}

/**
 * Reports whether the mount has a VOLUME of the image. If no mount has one, the data is in a part of it, or where a
 * variable such as PGDATA leads. Some images of databases declare only their port.
 */
function isDataOf({ volumes: declared = [], exposedPorts }: NodeImage, writer: Writer): boolean {
  const { container, target, isBind } = writer;
  const hasData = (folder: string) => declared.some((path) => isWithin(path, folder));
  if (container.mounts.some((mount) => hasData(mount.target))) return hasData(target);
  if (declared.length === 0) {
    const isDatabase = exposedPorts?.items.some((port) => DATABASES.has(port)) === true;
    return isDatabase && !(isBind && container.mounts.some(({ kind }) => kind === 'volume'));
  }
  if (!runsProgramOfImage(writer)) return false;
  const named = container.env.flatMap((text) => /^[^=]*=(\/.*)/.exec(text)?.[1] ?? []);
  return declared.some((path) => isWithin(target, path)) || named.some((path) => isWithin(path, target));
}

function reportedImages({ nodes }: StoreView, { container }: Writer): readonly NodeImage[] {
  const isImage = imageTest(container);
  return [...nodes.values()].flatMap(({ description }) => description?.images.find(isImage) ?? []);
}

function allowsSharing(view: StoreView, one: Writer, other: Writer): boolean {
  const names = one.spec.labels[SHARES_FILES_LABEL]?.split(',') ?? [];
  return (
    names.some((name) => isSameName(name.trim(), other.spec.name)) ||
    isShared(view, stackOf(one) ?? '', 'volume', one.source)
  );
}

/**
 * Refuses a second server on the files that its image declares as its data, beside one outside of its stack. Until a node
 * has the image, a new service from the same file is refused with any files.
 */
export function requireNoWriterElsewhere(view: StoreView, service: Service, isNew: boolean): void {
  if (!needsOwnFiles(service) || writersOf(view, service).length === 0) return;
  const [stack, name] = [stackOf(service), nameInStack(service)];
  const sources = new Set(
    mountsOf(service.spec.task).flatMap((mount) =>
      mount.kind === 'tmpfs' ? [] : normalizePath(mount.source),
    ),
  );
  const mayOverlap = ({ spec }: Service) =>
    mountsOf(spec.task).some((mount) => mount.kind !== 'tmpfs' && sources.has(normalizePath(mount.source)));
  const others = [...view.services.values()].filter(
    (other) =>
      other.id !== service.id &&
      needsOwnFiles(other) &&
      mayOverlap(other) &&
      (stack === undefined || stackOf(other) !== stack),
  );
  const old = joinedWriter(view, service, others, (one, next) => {
    // Built images have no name that tells their program.
    const isSame = imageNameOf(one) === '' ? isCopy(one, next) : isSameProgram(one, next);
    if (!isSame || SETTINGS_PATH.test(next.target) || !mayMeet(view, one, next)) return false;
    if (allowsSharing(view, one, next) || allowsSharing(view, next, one)) return false;
    const answers = [one, next].flatMap((writer) =>
      reportedImages(view, writer).map((image) => isDataOf(image, writer)),
    );
    if (answers.length > 0) return answers.includes(true);
    return isNew && name !== undefined && nameInStack(one) === name;
  });
  if (old === undefined) return;
  const wait =
    reportedImages(view, old).length > 0
      ? ''
      : `deploy again when ${old.spec.name} runs and its image shows whether they are its data, `;
  throw failedPrecondition(
    `service ${service.spec.name} would write to the files in ${old.source} beside ${old.spec.name}, which can destroy them`,
    {
      help: `${wait}give it a volume of its own, or stop ${old.spec.name} first; if the program only reads them, mount them read-only; if it can share its files, add the label ${SHARES_FILES_LABEL}=true to the service`,
    },
  );
}
