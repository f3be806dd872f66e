import { SkepError } from '../../../../lib/errors.ts';
import { isNetworkSysctl } from '../../../../lib/validation/process-options.ts';
import type { ContainerBind, ContainerRequest, IdMap, NamespaceChoice } from '../executor.ts';

/** CLONE_NEW… (linux/sched.h). */
export const CLONE_FLAGS = {
  mount: 0x0002_0000,
  cgroup: 0x0200_0000,
  uts: 0x0400_0000,
  ipc: 0x0800_0000,
  user: 0x1000_0000,
  pid: 0x2000_0000,
  network: 0x4000_0000,
} as const;

/** Files that containers with a shared network also share. */
const NETWORK_FILES: readonly string[] = ['/etc/hosts', '/etc/hostname', '/etc/resolv.conf'];

export interface NetworkFile {
  readonly target: string;
  readonly source: string;
}

/** The data needed to join a container's namespaces, either from another container or with an exec. */
export interface NamespaceNote {
  readonly ipcShareable: boolean;
  readonly hostname: string;
  readonly files: readonly NetworkFile[];
  /** Absent = the node's users. */
  readonly idMap?: IdMap;
  /** The ID of the container that owns the user namespace, which may be this container; empty = the node's. */
  readonly usersOf: string;
}

/** IDs of the containers whose namespaces a start joins. */
export interface Joins {
  readonly pid?: string;
  readonly ipc?: string;
  readonly net?: string;
}

function containerIdOf(choice: NamespaceChoice | undefined): string | undefined {
  return choice?.kind === 'container' ? choice.id : undefined;
}

export function joinsOf(request: ContainerRequest): Joins {
  const pid = containerIdOf(request.pidNamespace);
  const ipc = containerIdOf(request.ipcNamespace);
  const net = request.network.kind === 'container' ? request.network.id : undefined;
  return {
    ...(pid === undefined ? {} : { pid }),
    ...(ipc === undefined ? {} : { ipc }),
    ...(net === undefined ? {} : { net }),
  };
}

export function joinedIds(request: ContainerRequest): readonly string[] {
  const { pid, ipc, net } = joinsOf(request);
  return [...new Set([pid, ipc, net].filter((id) => id !== undefined))];
}

function isPrivate(choice: NamespaceChoice | undefined): boolean {
  return choice === undefined || choice.kind === 'own';
}

/** Returns the CLONE_NEW… flags of new namespaces, except the cgroup namespace, which unshare creates later. */
export function namespacesOf(request: ContainerRequest): number {
  const networkIsNew = request.network.kind === 'none' || request.network.kind === 'link';
  return (
    CLONE_FLAGS.mount +
    (isPrivate(request.pidNamespace) ? CLONE_FLAGS.pid : 0) +
    (isPrivate(request.ipcNamespace) ? CLONE_FLAGS.ipc : 0) +
    (isPrivate(request.utsNamespace) ? CLONE_FLAGS.uts : 0) +
    (networkIsNew ? CLONE_FLAGS.network : 0)
  );
}

/** Returns the host name to set; empty when the container shares a UTS namespace, whose name must not change. */
export function hostnameToSet(request: ContainerRequest): string {
  return isPrivate(request.utsNamespace) ? request.hostname : '';
}

function refuse(request: ContainerRequest, problem: string, help = ''): SkepError {
  return new SkepError('FAILED_PRECONDITION', `container ${request.id}: ${problem}`, { help });
}

const UNMAPPED_HELP = 'run it with --userns host';

function checkUserMapping(request: ContainerRequest): void {
  if (request.privileged === true) {
    throw refuse(
      request,
      'a privileged container cannot have mapped users, which have no rights on the node',
      UNMAPPED_HELP,
    );
  }
  const shared = [
    { name: 'network', kind: request.network.kind },
    { name: 'pid namespace', kind: request.pidNamespace?.kind },
    { name: 'IPC namespace', kind: request.ipcNamespace?.kind },
  ].find(({ kind }) => kind === 'host');
  if (shared !== undefined) {
    throw refuse(request, `with mapped users it cannot share the ${shared.name} of the node`, UNMAPPED_HELP);
  }
}

/** Throws FAILED_PRECONDITION for a sysctl of a namespace that the container shares. */
function checkSysctls(
  request: ContainerRequest,
  namespace: { readonly name: string; readonly kind: string | undefined },
  isInNamespace: (sysctl: string) => boolean,
): void {
  if (namespace.kind !== 'host' && namespace.kind !== 'container') return;
  const sysctl = Object.keys(request.sysctls ?? {}).find(isInNamespace);
  if (sysctl === undefined) return;
  const owner = namespace.kind === 'host' ? 'the node' : 'another container';
  throw refuse(
    request,
    `cannot set sysctl ${sysctl}: the container shares the ${namespace.name} of ${owner}`,
  );
}

/** Throws FAILED_PRECONDITION for namespaces that cannot be combined. */
export function checkNamespaces(request: ContainerRequest): void {
  if (request.idMap !== undefined) checkUserMapping(request);
  if (joinedIds(request).includes(request.id)) throw refuse(request, 'it cannot join its own namespaces');
  checkSysctls(request, { name: 'network', kind: request.network.kind }, isNetworkSysctl);
  checkSysctls(
    request,
    { name: 'IPC namespace', kind: request.ipcNamespace?.kind },
    (sysctl) => !isNetworkSysctl(sysctl),
  );
}

/** Returns the data to store for other containers; `filesFolder` contains the request's files in order. */
export function namespaceNote(request: ContainerRequest, filesFolder: string): NamespaceNote {
  const sharing = request.ipcSharing ?? 'private';
  const base = {
    ipcShareable: !isPrivate(request.ipcNamespace) || sharing === 'shareable',
    hostname: request.hostname,
    files: [
      ...request.files.map(({ target }, index) => ({ target, source: `${filesFolder}/${index}` })),
      ...request.binds.map(({ target, source }) => ({ target, source })),
    ].filter(({ target }) => NETWORK_FILES.includes(target)),
  };
  if (request.idMap === undefined) return { ...base, usersOf: '' };
  return { ...base, idMap: request.idMap, usersOf: request.usersOf ?? request.id };
}

/** Returns the `usersOf` that the joined containers share. Throws if their ID maps differ from the request's. */
function userNamespaceOwner(request: ContainerRequest, notes: ReadonlyMap<string, NamespaceNote>): string {
  const owners = new Set([...notes.values()].map((note) => note.usersOf));
  if (owners.size > 1) {
    throw refuse(request, 'cannot join containers that are in different user namespaces');
  }
  const idMap = JSON.stringify(request.idMap ?? null);
  for (const [id, note] of notes) {
    if (JSON.stringify(note.idMap ?? null) === idMap) continue;
    const userMode = note.idMap === undefined ? "uses the node's users" : 'has mapped users';
    const help = note.idMap === undefined ? UNMAPPED_HELP : 'run both with the same --userns';
    throw refuse(request, `it cannot join container ${id}, which ${userMode}`, help);
  }
  return [...owners][0] ?? '';
}

/** Uses the other container's hosts, host name and resolver files, because they belong to the shared network. */
function shareFiles(request: ContainerRequest, note: NamespaceNote): ContainerRequest {
  const shared = note.files.map(({ target, source }): ContainerBind => {
    return { source, target, readOnly: request.readOnlyRoot, propagation: 'rprivate', isManaged: true };
  });
  const targets = shared.map(({ target }) => target);
  const defaultEntry = `HOSTNAME=${request.hostname}`;
  return {
    ...request,
    hostname: note.hostname,
    env: request.env.map((entry) => (entry === defaultEntry ? `HOSTNAME=${note.hostname}` : entry)),
    files: request.files.filter(({ target }) => !targets.includes(target)),
    binds: [...shared, ...request.binds],
  };
}

/** Adds the settings of joined containers from `notes` by ID. Throws FAILED_PRECONDITION for impossible joins. */
export function withJoinedNamespaces(
  request: ContainerRequest,
  notes: ReadonlyMap<string, NamespaceNote>,
): ContainerRequest {
  const { ipc, net } = joinsOf(request);
  if (ipc !== undefined && notes.get(ipc)?.ipcShareable !== true) {
    throw refuse(
      request,
      `it cannot join the IPC namespace of container ${ipc}, which is not shareable`,
      'run that container with --ipc shareable',
    );
  }
  const usersOf = userNamespaceOwner(request, notes);
  const hasOwnFiles = request.network.kind === 'container' && request.network.hasOwnFiles === true;
  const note = net === undefined || hasOwnFiles ? undefined : notes.get(net);
  const result = note === undefined ? request : shareFiles(request, note);
  return usersOf === '' ? result : { ...result, usersOf };
}
