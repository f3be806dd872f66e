import { mkdir, readFile } from 'node:fs/promises';
import { release } from 'node:os';
import { dirname } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import type { NetlinkMessage } from '../../../lib/network/netlink-message.ts';
import type { Log } from '../../../lib/seams.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import { checkBinds } from './bind-sources.ts';
import {
  changeLimits,
  currentJoinPaths,
  groupOfFirstProcess,
  removeAdditionalGroups,
} from './change-limits.ts';
import { groupPathOf } from './change-plan.ts';
import { openContainerStream } from './container-stream.ts';
import { normalizeCgroupParent, readCgroupLayout } from './core/cgroup-plan.ts';
import {
  type ContainerMetadata,
  capabilitiesOf,
  decodeNote,
  encodeNote,
  filterPath,
  type HostFacts,
  labelsOfNote,
  planContainer,
  planExec,
  planReplacement,
  type StartPlan,
} from './core/container-plan.ts';
import { joinedIds, type NamespaceNote, withJoinedNamespaces } from './core/namespace-plan.ts';
import type { ContainerRequest, ContainerState, ExecResult, Executor, NetlinkAnswer } from './executor.ts';
import { type ExitTracker, trackExits } from './exit-tracker.ts';
import { exitCodeOfFailure, keeperError } from './keeper-errors.ts';
import { type KeeperLink, openKeeperLink } from './keeper-link.ts';
import type { SecurityLabels } from './label-plan.ts';
import { encodeLogSettings } from './log-fields.ts';
import { chownToMappedIds } from './mapped-owners.ts';
import { withMemoryProtection } from './memory-protection.ts';
import { withNamedDevices } from './named-devices.ts';
import { findDevices } from './node-devices.ts';
import {
  bytesField,
  decodeContainer,
  decodeNetlinkAnswers,
  encodeNetlink,
  encodeSteps,
  FIELDS,
  type Field,
  fieldBytes,
  fieldNumber,
  type KeeperContainer,
  numberField,
  type RequestKind,
  stringField,
} from './protocol.ts';
import { createFilterSource, parseKernelRelease } from './seccomp/filter-source.ts';
import { openSecurityModules, type SecurityModules } from './security-modules.ts';
import { thermalPaths } from './thermal-paths.ts';
import { openWritableLayers, removeLeftovers, type WritableLayers } from './writable-layers.ts';

export interface ExecutorOptions {
  readonly keeperSocketPath: string;
  readonly keeperBinaryPath: string;
  /** Absolute; contains the containers' folders. One keeper has one state folder. */
  readonly stateFolder: string;
  /** Absolute; contains the writable layers that are removed with their containers. Absent = in the state folder. */
  readonly writableFolder?: string;
  /** The parent group of every container's group, in every hierarchy: `/skep`. Created when missing. */
  readonly cgroupParent: string;
  readonly log: Log;
}

type ContainerActions = Omit<Executor, 'list' | 'netlink' | 'onExit'>;

export interface NodeExecutor extends Executor {
  /** Closes the connection to the keeper. The keeper and its containers keep running. */
  close(): void;
  /** A unique ID for each run of a keeper: containers of other runs no longer exist. */
  readonly keeperInstance: string;
  /** Ends and removes containers that are neither in the keeper's list nor in `known`. */
  cleanLeftovers(known: readonly string[]): Promise<void>;
  /** Ends the keeper and with it all running containers. */
  shutdownKeeper(): Promise<void>;
}

/** The keeper's own limit for a start is 60 s. */
const START_TIMEOUT_MS = 70_000;
const EXEC_SLACK_MS = 10_000;
const REPLACE_TIMEOUT_MS = 10_000;
const ATTACH_TIMEOUT_MS = 10_000;
/** Maximum size of a request with netlink messages, below the keeper's frame limit. */
const NETLINK_BATCH_BYTES = 512 * 1024;
/** Long lists are split, because the keeper does nothing else during a request. */
const NETLINK_BATCH_MESSAGES = 1_024;

export function encodeStart(request: ContainerRequest, plan: StartPlan): Uint8Array[] {
  return [
    stringField(FIELDS.id, request.id),
    numberField(FIELDS.namespaces, plan.namespaces),
    stringField(FIELDS.logPath, request.logPath),
    ...encodeLogSettings(request.log),
    bytesField(FIELDS.note, encodeNote(plan.note)),
    ...(plan.joins.pid === undefined ? [] : [stringField(FIELDS.joinPid, plan.joins.pid)]),
    ...(plan.joins.ipc === undefined ? [] : [stringField(FIELDS.joinIpc, plan.joins.ipc)]),
    ...(plan.joins.net === undefined ? [] : [stringField(FIELDS.joinNet, plan.joins.net)]),
    ...(plan.oomPath === null ? [] : [stringField(FIELDS.oomPath, plan.oomPath)]),
    ...(request.openStdin === true ? [numberField(FIELDS.input, 1)] : []),
    ...(request.stdinOnce === true ? [numberField(FIELDS.inputOnce, 1)] : []),
    ...(request.holdOutput === true ? [numberField(FIELDS.holdOutput, 1)] : []),
    ...(plan.cloneIntoCgroup === null ? [] : [stringField(FIELDS.cgroup, plan.cloneIntoCgroup)]),
    encodeSteps(plan.steps),
  ];
}

function batchNetlink(messages: readonly NetlinkMessage[], isInside: boolean): Uint8Array[][] {
  const batches: Uint8Array[][] = [];
  let bytes = Number.POSITIVE_INFINITY; // So that the first message starts a batch.
  for (const message of messages) {
    const field = encodeNetlink(message.protocol, message.bytes, isInside ? message.namespaceOffset : null);
    const full =
      bytes + field.length > NETLINK_BATCH_BYTES || batches.at(-1)?.length === NETLINK_BATCH_MESSAGES;
    if (full) {
      batches.push([]);
      bytes = 0;
    }
    batches.at(-1)?.push(field);
    bytes += field.length;
  }
  return batches;
}

/** Sends a request and returns the fields of its answer; a refusal becomes a SkepError that begins with `operation`. */
async function callKeeper(
  link: KeeperLink,
  kind: RequestKind,
  operation: string,
  fields: readonly Uint8Array[],
  timeoutMs?: number,
): Promise<readonly Field[]> {
  const reply = await link.request(kind, fields, timeoutMs);
  if ('refused' in reply) throw keeperError(operation, reply.refused);
  return reply.fields;
}

async function listKeeperContainers(link: KeeperLink): Promise<KeeperContainer[]> {
  const fields = await callKeeper(link, 'list', 'list containers', []);
  return fields
    .filter((field) => field.tag === FIELDS.container)
    .map((field) => decodeContainer(field.bytes));
}

/** Returns each container's labels from its note (the metadata that the keeper stores for it); empty if unreadable. */
async function listLabels(link: KeeperLink): Promise<ReadonlyMap<string, SecurityLabels>> {
  const containers = await listKeeperContainers(link);
  return new Map(containers.map(({ state, note }) => [state.id, labelsOfNote(note)]));
}

/** Returns the note of each container in the keeper, and caches the notes of running containers. */
async function listNotes(link: KeeperLink, exits: ExitTracker): Promise<ReadonlyMap<string, Uint8Array>> {
  const notes = new Map<string, Uint8Array>();
  for (const { state, note } of await listKeeperContainers(link)) {
    notes.set(state.id, note);
    if (state.exit !== null) continue;
    try {
      exits.notes.set(state.id, decodeNote(note));
    } catch {
      // Ignore an unreadable note here, so that only requests for that container fail.
    }
  }
  return notes;
}

async function runExec(
  link: KeeperLink,
  id: string,
  note: ContainerMetadata,
  argv: readonly string[],
  options: Parameters<Executor['exec']>[2],
  filter: Uint8Array | null,
): Promise<ExecResult> {
  const fields = [
    stringField(FIELDS.id, id),
    numberField(FIELDS.timeoutMs, Math.max(1, Math.ceil(options.timeoutMs))),
    encodeSteps(planExec(note, argv, options, filter)),
  ];
  const reply = await link.request('exec', fields, options.timeoutMs + EXEC_SLACK_MS);
  if (!('refused' in reply)) {
    return {
      exitCode: fieldNumber(reply.fields, FIELDS.exitCode),
      timedOut: fieldNumber(reply.fields, FIELDS.timedOut) === 1,
      output: new TextDecoder().decode(fieldBytes(reply.fields, FIELDS.output)),
    };
  }
  const failure = reply.refused;
  const exitCode = exitCodeOfFailure(failure, true);
  // A program that cannot run fails the health check, as with a shell's 127. Any other failure is a node error.
  if (failure.kind === 'step-failed' && exitCode !== 125)
    return { exitCode, timedOut: false, output: failure.text };
  throw keeperError(`exec in container ${id}`, failure, true);
}

async function hostFacts(options: ExecutorOptions): Promise<HostFacts> {
  if (!options.stateFolder.startsWith('/')) {
    throw new SkepError(
      'INVALID_ARGUMENT',
      `the state folder ${options.stateFolder} is not an absolute path`,
    );
  }
  return {
    cgroups: readCgroupLayout(await readFile('/proc/self/mountinfo', 'utf8')),
    cgroupParent: normalizeCgroupParent(options.cgroupParent),
    stateFolder: options.stateFolder,
    hiddenPaths: await thermalPaths(),
  };
}

/** Returns the note with the current control groups of the first process, which may have moved to a new group. */
async function withCurrentGroups(
  id: string,
  note: ContainerMetadata,
  pid: number | undefined,
): Promise<ContainerMetadata> {
  if (pid === undefined) return note;
  const groups = await textOrNull(`/proc/${pid}/cgroup`);
  return { ...note, joinPaths: groupOfFirstProcess(id, note.joinPaths, groups ?? '') };
}

/** Adds the namespaces of joined containers. Throws FAILED_PRECONDITION when one is not running. */
async function joinContainers(link: KeeperLink, request: ContainerRequest): Promise<ContainerRequest> {
  const ids = joinedIds(request);
  if (ids.length === 0) return request;
  const containers = await listKeeperContainers(link);
  const notes = new Map<string, NamespaceNote>();
  for (const id of ids) {
    const target = containers.find((container) => container.state.id === id);
    if (target === undefined || target.state.exit !== null) {
      throw new SkepError(
        'FAILED_PRECONDITION',
        `container ${request.id}: cannot join container ${id}, which is not running`,
        { help: 'start that container first' },
      );
    }
    notes.set(id, decodeNote(target.note));
  }
  return withJoinedNamespaces(request, notes);
}

function containerActions(
  link: KeeperLink,
  exits: ExitTracker,
  host: HostFacts,
  modules: SecurityModules,
  { keeperSocketPath: socketPath }: ExecutorOptions,
): ContainerActions {
  const filterFor = createFilterSource({
    version: parseKernelRelease(release()),
    architecture: process.arch,
  });
  const filterOf = async (id: string, note: ContainerMetadata): Promise<Uint8Array | null> => {
    if (note.syscallFilter === 'none') return null;
    if (note.syscallFilter === 'default') return filterFor(undefined, note.capabilities);
    return readFile(filterPath(host.stateFolder, id));
  };
  /** Cgroup paths of containers whose limits were changed. A change can add cgroups that `remove` must clean up. */
  const changedGroupPaths = new Map<string, string>();
  let pendingList: Promise<ReadonlyMap<string, Uint8Array>> | null = null;
  // Concurrent callers share one list request: after a restart, all containers run their first health check at once.
  const listNotesOnce = (): Promise<ReadonlyMap<string, Uint8Array>> => {
    pendingList ??= listNotes(link, exits).finally(() => {
      pendingList = null;
    });
    return pendingList;
  };
  const noteOf = async (id: string): Promise<ContainerMetadata> => {
    const cached = exits.notes.get(id);
    if (cached !== undefined) return cached;
    const mayBeOutdated = pendingList !== null;
    let bytes = (await listNotesOnce()).get(id);
    // The shared request may have been sent before the container started, so ask once more.
    if (bytes === undefined && mayBeOutdated) bytes = (await listNotesOnce()).get(id);
    if (bytes === undefined) {
      throw new SkepError('NOT_FOUND', `exec in container ${id}: no such container`);
    }
    const note = exits.notes.get(id) ?? decodeNote(bytes);
    const current = { ...note, joinPaths: await currentJoinPaths(host.cgroups, note.joinPaths) };
    if (exits.notes.has(id)) exits.notes.set(id, current);
    return current;
  };

  /** Returns the note for an exec in the container. Reloads the AppArmor profile if it is missing. */
  const noteForExec = async (id: string): Promise<ContainerMetadata> => {
    const note = await noteOf(id);
    await modules.restoreProfile(note);
    return host.cgroups.version === 1 ? note : withCurrentGroups(id, note, exits.running.get(id)?.pid);
  };

  const sendAction = async (kind: 'kill' | 'pause' | 'unpause' | 'remove', id: string): Promise<void> => {
    await callKeeper(link, kind, `${kind} container ${id}`, [stringField(FIELDS.id, id)]);
  };

  return {
    start: async (original) => {
      const request = await withNamedDevices(await joinContainers(link, original));
      // As in Docker, a privileged container has a filter only when it names one.
      const unfiltered = request.privileged === true && request.seccompProfile === undefined;
      const filter = unfiltered ? null : filterFor(request.seccompProfile, capabilitiesOf(request));
      const found = await findDevices(request);
      const { fields, note } = await modules.startWithLabels(request, async (labels) => {
        const plan = planContainer(request, host, filter, found, labels);
        await checkBinds(request);
        await mkdir(dirname(request.logPath), { recursive: true });
        const reply = await link.request('start', encodeStart(request, plan), START_TIMEOUT_MS);
        if (!('refused' in reply)) return { fields: reply.fields, note: plan.note };
        if (reply.refused.kind !== 'exists') exits.forget(request.id);
        // An earlier version of the keeper does not know the steps that label files.
        if (reply.refused.kind === 'malformed' && labels.file !== undefined) return null;
        throw keeperError(`container ${request.id}`, reply.refused);
      });
      const { state } = decodeContainer(fieldBytes(fields, FIELDS.container));
      exits.notes.set(request.id, note);
      exits.running.set(request.id, state);
      return state;
    },
    signal: async (id, signal) => {
      const fields = [stringField(FIELDS.id, id), numberField(FIELDS.signal, signal)];
      await callKeeper(link, 'signal', `signal container ${id}`, fields);
    },
    kill: (id) => sendAction('kill', id),
    pause: (id) => sendAction('pause', id),
    unpause: (id) => sendAction('unpause', id),
    remove: async (id) => {
      await sendAction('remove', id);
      await removeAdditionalGroups(host.cgroups, changedGroupPaths.get(id) ?? `${host.cgroupParent}/${id}`);
      changedGroupPaths.delete(id);
    },
    limit: async (id, change) => {
      const note = await noteOf(id);
      const joinPaths = await changeLimits(host.cgroups, id, note.joinPaths, change);
      exits.notes.set(id, { ...note, joinPaths });
      changedGroupPaths.set(id, groupPathOf(host.cgroups, joinPaths));
    },
    exec: async (id, argv, execOptions) => {
      const note = await noteForExec(id);
      return runExec(link, id, note, argv, execOptions, await filterOf(id, note));
    },
    attach: (id, { stdin, output }) => {
      const fields = [
        stringField(FIELDS.id, id),
        numberField(FIELDS.input, stdin ? 1 : 0),
        numberField(FIELDS.wantOutput, output ? 1 : 0),
      ];
      return openContainerStream(
        socketPath,
        'attach',
        fields,
        `attach to container ${id}`,
        ATTACH_TIMEOUT_MS,
      );
    },
    execStream: async (id, argv, execOptions) => {
      const note = await noteForExec(id);
      const filter = await filterOf(id, note);
      const fields = [
        stringField(FIELDS.id, id),
        numberField(FIELDS.input, execOptions.stdin ? 1 : 0),
        encodeSteps(planExec(note, argv, execOptions, filter)),
      ];
      return openContainerStream(
        socketPath,
        'execStream',
        fields,
        `exec in container ${id}`,
        START_TIMEOUT_MS,
      );
    },
    replaceFiles: async (id, files) => {
      const note = await noteOf(id);
      if (note.idMap !== undefined) await chownToMappedIds(files, note.idMap);
      const fields = [
        stringField(FIELDS.id, id),
        numberField(FIELDS.timeoutMs, REPLACE_TIMEOUT_MS),
        encodeSteps(planReplacement(note, id, files)),
      ];
      const operation = `replace files of container ${id}`;
      const reply = await callKeeper(link, 'exec', operation, fields, REPLACE_TIMEOUT_MS + EXEC_SLACK_MS);
      const exitCode = fieldNumber(reply, FIELDS.exitCode);
      if (exitCode !== 0) throw new SkepError('INTERNAL', `${operation}: failed with exit code ${exitCode}`);
    },
  };
}

/** Errors of a start after which the container may still be running and use its layer. */
const MAY_BE_RUNNING: ReadonlySet<string> = new Set(['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'ALREADY_EXISTS']);

/** Gives each container that has no writable folder a folder from `layers`, which is removed with the container. */
function withWritableLayers(actions: ContainerActions, layers: WritableLayers): ContainerActions {
  return {
    ...actions,
    start: async (request) => {
      if (request.writableFolder !== undefined) return actions.start(request);
      const { id } = request;
      const onLayer = { ...request, writableFolder: layers.folderOf(id), writableIsVolatile: true };
      try {
        return await actions.start(onLayer);
      } catch (thrown) {
        if (!(thrown instanceof SkepError && MAY_BE_RUNNING.has(thrown.code))) await layers.discard(id);
        throw thrown;
      }
    },
    remove: async (id) => {
      await actions.remove(id);
      await layers.discard(id);
    },
  };
}

/**
 * Creates the executor of this node; connects to its keeper or starts one. Rejects with FAILED_PRECONDITION when the
 * node lacks a feature that containers need, UNAVAILABLE when the keeper does not start.
 */
export async function createExecutor(options: ExecutorOptions): Promise<NodeExecutor> {
  const host = await hostFacts(options);
  const paths = {
    binaryPath: options.keeperBinaryPath,
    socketPath: options.keeperSocketPath,
    stateFolder: options.stateFolder,
  };
  const exits = trackExits(options.log);
  const link: KeeperLink = await openKeeperLink(
    paths,
    {
      onExit: (container) => exits.reportExit(container.state),
      onConnected: async (connected) => {
        const known = [...exits.running.keys()];
        exits.reconcile(await listKeeperContainers(connected), known, Date.now());
      },
    },
    options.log,
  );

  const list = async (): Promise<readonly ContainerState[]> => {
    const containers = await listKeeperContainers(link);
    for (const { state } of containers) if (state.exit === null) exits.running.set(state.id, state);
    return containers.map((container) => container.state);
  };

  const modules = openSecurityModules(options.log, () => listLabels(link));
  const { writableFolder, log } = options;
  const { cgroups, cgroupParent } = host;
  const plain = containerActions(link, exits, host, modules, options);
  const actions =
    cgroups.version === 1 ? plain : withMemoryProtection(plain, `${cgroups.mountPoint}${cgroupParent}`, log);
  const layers = writableFolder === undefined ? null : await openWritableLayers(writableFolder, log);
  return {
    ...(layers === null ? actions : withWritableLayers(actions, layers)),
    list,
    netlink: async (messages, containerId) => {
      const answers: NetlinkAnswer[] = [];
      const target = containerId === undefined ? [] : [stringField(FIELDS.id, containerId)];
      for (const batch of batchNetlink(messages, containerId !== undefined)) {
        answers.push(
          ...decodeNetlinkAnswers(await callKeeper(link, 'netlink', 'netlink', [...target, ...batch])),
        );
      }
      return answers;
    },
    onExit: (listener) => {
      exits.listeners.add(listener);
      return () => exits.listeners.delete(listener);
    },
    close: () => link.close(),
    get keeperInstance() {
      return link.instance();
    },
    cleanLeftovers: async (known) => {
      const owned = new Set([...known, ...(await list()).map((state) => state.id)]);
      const found = await removeLeftovers(host.cgroups, host.cgroupParent, host.stateFolder, owned);
      const count = Math.max(found.length, (await layers?.removeOrphans(owned)) ?? 0);
      if (count > 0) log('info', 'Removed the remains of lost containers.', { count });
    },
    shutdownKeeper: async () => {
      try {
        await callKeeper(link, 'shutdown', 'stop the keeper', []);
      } finally {
        // Otherwise the link would start another keeper when the connection ends before the answer.
        link.close();
      }
    },
  };
}
