// Where the data of one of Docker's services is, and what becomes of it.

import { tryOr } from '../../../lib/errors.ts';
import { isSameData, ownEntry } from '../../../lib/same-data.ts';
import { expandTemplate } from '../../../lib/services/task-template.ts';
import type { DockerMount, DockerService, DockerVolume, TextMap } from './docker-objects.ts';
import {
  boundPathOf,
  containerOf,
  dockerMounts,
  type Facts,
  hostnameOf,
  isInside,
  isShare,
  type RunningTask,
  runningTasks,
  successorOf,
} from './facts.ts';
import { changed, type Note, unsupported } from './notes.ts';

/** A volume, folder or file on one of Docker's nodes. */
export interface Data {
  /** `volume` and `anonymous` become volumes. The others keep their path. */
  readonly kind: 'volume' | 'anonymous' | 'folder' | 'file' | 'share';
  readonly nodeId: string;
  /** The name of Docker's volume, or the path. */
  readonly source: string;
  readonly path: string;
  /** The name of Skep's volume, or the path. */
  readonly name: string;
  /** False if Skep uses the same files. */
  readonly isCopied: boolean;
  readonly isWritten: boolean;
  /** A running task mounts it. */
  readonly isInUse: boolean;
  /** Its service has other data under this name on each node. */
  readonly isPerNode: boolean;
}

/** A volume that only consists of the options of a mount. */
export interface Storage {
  readonly nodeId: string;
  readonly name: string;
  readonly options: TextMap;
}

export interface AddedMount {
  readonly source: string;
  readonly target: string;
}

export interface ServiceData {
  readonly data: Data[];
  readonly storages: Storage[];
  readonly addedMounts: AddedMount[];
  /** The nodes with folders and disks to which Skep would not lead the tasks by itself. */
  readonly neededNodeIds: Set<string>;
  readonly notes: Note[];
}

interface Search extends ServiceData {
  readonly facts: Facts;
  readonly service: DockerService;
  readonly tasks: readonly RunningTask[];
}

type Use = Pick<Data, 'nodeId' | 'isWritten' | 'isInUse' | 'isPerNode'>;

/** Each server has its own, and a service that mounts one wants that of the server on which it runs. */
export const SYSTEM_PATH =
  /^(\/(proc|sys|dev|run|var\/run|boot|s?bin|lib(64)?|usr\/(s?bin|lib|share\/(zoneinfo|ca-certificates))|var\/log\/journal)(\/.*)?|\/(etc|usr|var|tmp|var\/log|etc\/(localtime|timezone|hostname|hosts|machine-id|os-release|passwd|group|resolv\.conf|ssl\/certs(\/ca-certificates\.crt)?))?)$/;

export function cleanPath(path: string): string {
  return `/${path
    .split('/')
    .filter((part) => part !== '' && part !== '.')
    .join('/')}`;
}

function expand(
  text: string,
  { ID, Spec }: DockerService,
  slot: number,
  node: { id: string; hostname: string },
): string {
  const task = {
    id: '',
    serviceId: ID,
    serviceName: Spec.Name,
    slot,
    nodeId: node.id,
    serviceLabels: { items: Spec.Labels ?? {} },
  };
  return tryOr(() => expandTemplate(text, { task, nodeHostname: node.hostname }), text);
}

function namesOf({ facts, service }: Search, text: string, slot: number, id: string) {
  return {
    old: expand(text, service, slot, { id, hostname: hostnameOf(facts, id) }),
    next: expand(text, service, slot, successorOf(facts, id)),
  };
}

function isOnSameServer({ facts }: Search, nodeId: string): boolean {
  return facts.successors.get(nodeId)?.isSameServer !== false;
}

function addPath(search: Search, use: Use, path: string, name = path): void {
  const host = search.facts.hosts.get(use.nodeId);
  const found = host?.paths.get(path);
  if (host === undefined || SYSTEM_PATH.test(path) || found?.kind === 'special') return;
  const root = host.info.DockerRootDir;
  if (isInside(path, root)) {
    search.notes.push(
      path.startsWith(`${root}/volumes/`)
        ? unsupported(`it mounts a volume by its path, ${path}; mount it by its name`)
        : changed(`${path} only has the files of Docker, and none of Skep`),
    );
    return;
  }
  if (found === undefined) {
    if (use.isInUse)
      search.notes.push(
        unsupported(
          `${path} no longer exists on ${hostnameOf(search.facts, use.nodeId)}; save its files from the container`,
        ),
      );
    return;
  }
  const kind = isShare(found) ? 'share' : found.kind;
  const isCopied = name !== path || (kind !== 'share' && !isOnSameServer(search, use.nodeId));
  search.data.push({ ...use, kind, source: path, path, name, isCopied });
  if (kind !== 'share') search.neededNodeIds.add(use.nodeId);
}

function isPlain({ Driver, Options }: DockerVolume): boolean {
  return Driver === 'local' && Options?.device === undefined;
}

function addVolume(
  search: Search,
  use: Use,
  volume: DockerVolume,
  name: string,
  kind: Data['kind'] = 'volume',
): void {
  const { Name: source, Driver, Mountpoint: path } = volume;
  const options = volume.Options ?? {};
  const boundPath = boundPathOf(volume);
  if (isPlain(volume)) {
    search.data.push({ ...use, kind, source, path, name, isCopied: true });
    return;
  }
  if (Driver !== 'local') {
    search.notes.push(
      unsupported(
        `volume ${source} needs Docker's plugin ${Driver}; move its files to a local volume or a share`,
      ),
    );
    return;
  }
  const fileSystem =
    boundPath === undefined
      ? options.type
      : search.facts.hosts.get(use.nodeId)?.paths.get(cleanPath(boundPath))?.fileSystem;
  const isOfNode = options.type !== 'tmpfs' && !isShare({ fileSystem: fileSystem ?? 'auto' });
  for (const nodeId of new Set([use.nodeId, ...(isOfNode ? [] : search.facts.successors.keys())]))
    if (isSameData(volumeOn(search, nodeId, source)?.Options, options))
      search.storages.push({ nodeId, name, options });
  if (boundPath !== undefined) addPath(search, use, cleanPath(boundPath));
  else if (isOfNode) {
    search.neededNodeIds.add(use.nodeId);
    if (!isOnSameServer(search, use.nodeId))
      search.notes.push(
        unsupported(`volume ${source} is a disk of its server; move its files to a local volume`),
      );
  }
}

function volumeOn({ facts }: Search, nodeId: string, name: string | undefined): DockerVolume | undefined {
  return facts.hosts.get(nodeId)?.volumes.find(({ Name }) => Name === name);
}

/** Returns the nodes whose folder counts, for a volume that the service does not use now. */
function idleHolders(search: Search, source: string, holderIds: readonly string[]): readonly string[] {
  const { facts } = search;
  const used = [...facts.tasks.values()]
    .flatMap(runningTasks)
    .filter((task) => containerOf(facts, task)?.Mounts.some(({ Name }) => Name === source));
  if (used.length > 0) return used.map(({ nodeId }) => nodeId);
  const choice = ownEntry(facts.choices.volumes, source);
  const chosen = holderIds.filter((id) => choice === undefined || hostnameOf(facts, id) === choice);
  const unread = choice === undefined ? [...facts.failures.keys()] : [];
  if (chosen.length === 1 && unread.length === 0) return chosen;
  const names = [...holderIds, ...unread].map((id) => hostnameOf(facts, id)).sort();
  if (names.length > 0)
    search.notes.push(
      unsupported(
        `no task uses volume ${source}, and its data may be on ${names.join(' or ')}; choose with --volume ${source}=NODE`,
      ),
    );
  return [];
}

/** Adds what a slot without a running task has left on the nodes, or a global service on drained ones. */
function addIdle(search: Search, { Type, Source = '', ReadOnly }: DockerMount, slot: number): void {
  const isPerNode = slot === 0 || /\.Node\./.test(Source);
  // A folder on an active node without a task is someone else's.
  const isIdle = (id: string) =>
    slot > 0 ||
    search.tasks.length === 0 ||
    search.facts.nodes.some(({ ID, Spec }) => ID === id && Spec.Availability !== 'active');
  const places = [...search.facts.hosts.keys()].filter(isIdle).map((nodeId) => {
    const { old, next } = namesOf(search, Source, slot, nodeId);
    const use = { nodeId, isWritten: ReadOnly !== true, isInUse: false, isPerNode };
    return { old, next, use, volume: volumeOn(search, nodeId, old) };
  });
  if (Type === 'bind') {
    for (const { use, old, next } of places) addPath(search, use, cleanPath(old), cleanPath(next));
    return;
  }
  const holderIds = places.flatMap(({ use, volume }) => (volume && isPlain(volume) ? use.nodeId : []));
  const isStorage = holderIds.length === 0 && places.some(({ volume }) => volume !== undefined);
  const chosen = isPerNode || isStorage ? holderIds : idleHolders(search, places[0]?.old ?? '', holderIds);
  for (const { use, next, volume } of places)
    if (volume !== undefined && (isStorage || chosen.includes(use.nodeId)))
      addVolume(search, use, volume, next);
}

/** No running task shows whether a node that does not answer has data of the mount. */
function refuseUnread(
  { facts, tasks, notes }: Search,
  { Type, Source = '', Target, ReadOnly }: DockerMount,
  inUse: readonly Data[],
): void {
  if (tasks.length > 0 && inUse.every(({ kind }) => kind === 'share')) return;
  if (Type === 'bind' && (ReadOnly === true || SYSTEM_PATH.test(cleanPath(Source)))) return;
  for (const nodeId of facts.failures.keys())
    notes.push(
      unsupported(
        `${hostnameOf(facts, nodeId)} cannot be read, and may have data for ${Target}; bring it back, or give it up with docker node rm`,
      ),
    );
}

function isGlobal({ Spec: { Mode } }: DockerService): boolean {
  return (Mode.Global ?? Mode.GlobalJob) !== undefined;
}

function addMount(search: Search, mount: DockerMount, kind: Data['kind'] = 'volume'): void {
  const { facts, service, tasks, notes } = search;
  const { Source = '', Target } = mount;
  const isOfSlot = Source.includes('.Task.Slot') && !isGlobal(service);
  const isPerNode = isGlobal(service) || (!isOfSlot && new Set(tasks.map(({ nodeId }) => nodeId)).size > 1);
  const known = search.data.length;
  for (const task of tasks) {
    const { nodeId, slot } = task;
    const use = { nodeId, isWritten: mount.ReadOnly !== true, isInUse: true, isPerNode };
    const { old, next } = namesOf(search, Source, slot, nodeId);
    const mounted = containerOf(facts, task)?.Mounts.find(
      ({ Destination }) => cleanPath(Destination) === cleanPath(Target),
    );
    const volume = volumeOn(search, nodeId, kind === 'anonymous' ? mounted?.Name : old);
    if (mount.Type === 'bind') addPath(search, use, cleanPath(old), cleanPath(next));
    else if (volume !== undefined && !Source.includes('.Service.ID'))
      addVolume(search, use, volume, next, kind);
    else if (mounted !== undefined)
      notes.push(
        unsupported(
          `the name of the volume at ${Target} would change with the IDs; use {{.Service.Name}} and {{.Task.Slot}}`,
        ),
      );
  }
  if (isOfSlot && tasks.some(({ slot }) => slot > tasks.length))
    notes.push(
      unsupported(
        `its slots have gaps, so new tasks would get other data at ${Target}; scale it to ${tasks.at(-1)?.slot}`,
      ),
    );
  if (isOfSlot && mount.Type === 'bind' && search.neededNodeIds.size > 1)
    notes.push(
      unsupported(
        `each slot has its own folder for ${Target}, and could start on another node; use a volume`,
      ),
    );
  if (kind === 'anonymous') return;
  // For a single volume, the user can choose a node.
  const isSingleVolume = mount.Type !== 'bind' && !Source.includes('.Node.');
  if (isOfSlot || isGlobal(service) || (tasks.length === 0 && !isSingleVolume))
    refuseUnread(search, mount, search.data.slice(known));
  if (isOfSlot && mount.Type !== 'bind') addIdleSlots(search, mount);
  else if (tasks.length === 0 || isGlobal(service)) addIdle(search, mount, isGlobal(service) ? 0 : 1);
}

/** A service that was larger has left the volumes of higher slots. */
function addIdleSlots(search: Search, mount: DockerMount): void {
  const hosts = [...search.facts.hosts];
  const lastSlot = hosts.reduce((count, [, { volumes }]) => count + volumes.length, 0);
  for (let slot = search.tasks.length + 1; slot <= lastSlot; slot++) {
    if (!hosts.some(([id]) => volumeOn(search, id, namesOf(search, mount.Source ?? '', slot, id).old)))
      return;
    addIdle(search, mount, slot);
  }
}

function addAnonymous(search: Search): void {
  const { facts, service, tasks, notes, addedMounts } = search;
  const { Name } = service.Spec;
  const named = dockerMounts(service.Spec).flatMap(({ Source, Target }) => (Source ? cleanPath(Target) : []));
  const targets = tasks
    .flatMap((task) => containerOf(facts, task)?.Mounts ?? [])
    .flatMap(({ Type, Destination }) => (Type === 'volume' ? cleanPath(Destination) : []))
    .filter((target) => !named.includes(target));
  const suffix = tasks.length > 1 && !isGlobal(service) ? '-{{.Task.Slot}}' : '';
  for (const target of new Set(targets.sort())) {
    if (facts.choices.temporary.includes(Name)) {
      notes.push(changed(`the files at ${target} end with Docker's tasks, because of --temporary`));
      continue;
    }
    const source = `${Name}_${target.slice(1).replaceAll(/[^\w.]/g, '-')}${suffix}`;
    addedMounts.push({ source, target });
    addMount(search, { Source: source, Target: target }, 'anonymous');
    notes.push(
      changed(
        `the anonymous volume at ${target} becomes the volume ${source}; if its files are of no value, add --temporary ${Name}`,
      ),
    );
  }
  for (const { kind, nodeId, name } of search.data) {
    if (kind === 'anonymous' && volumeOn(search, nodeId, name) !== undefined)
      notes.push(
        unsupported(
          `Docker already has a volume ${name} on ${hostnameOf(facts, nodeId)}; mount or remove it`,
        ),
      );
  }
}

export function dataOfService(
  facts: Facts,
  service: DockerService,
  tasks: readonly RunningTask[],
): ServiceData {
  const found: ServiceData = { data: [], storages: [], addedMounts: [], neededNodeIds: new Set(), notes: [] };
  const search = { ...found, facts, service, tasks };
  for (const mount of dockerMounts(service.Spec)) if (mount.Source) addMount(search, mount);
  addAnonymous(search);
  for (const { nodeId, isCopied } of found.data) {
    const host = facts.hosts.get(nodeId);
    const hostname = hostnameOf(facts, nodeId);
    if (isCopied && host?.hasRsync === false)
      found.notes.push(unsupported(`its data cannot be copied; install rsync 3.1.3 or later on ${hostname}`));
    if (host?.info.SecurityOptions?.includes('name=userns'))
      found.notes.push(
        unsupported(`its files on ${hostname} have other owners, because of userns-remap; move it by hand`),
      );
  }
  return found;
}
