import { networkInterfaces } from 'node:os';
import { DEFAULT_API_PORT, RAFT_PORT_OFFSET } from '../../lib/defaults.ts';
import type { StoreObject } from '../../lib/domain/objects.ts';
import { describeError, type SkepError } from '../../lib/errors.ts';
import { requireFreePorts } from '../../lib/host-check/port-check.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import { OVERLAY_LINK } from '../../lib/network/link-names.ts';
import { nodePorts } from '../../lib/network/ports.ts';
import { createSender } from '../../manager/operations/alerts/send-message.ts';
import { readPortHolders } from '../../platform/host-facts/port-holders.ts';
import type { ManagerAddress, RaftPeer } from '../../proto/messages.ts';
import { renewIdentity } from '../identity/join-cluster.ts';
import { createIdentityHolder, type IdentityHolder, type NodeIdentity } from '../identity/node-identity.ts';
import type { NodeSecrets } from '../identity/node-secrets.ts';
import { startRenewal } from '../identity/renewal.ts';
import { registrySettings } from '../options/image-options.ts';
import { startAgent } from './agent-role.ts';
import {
  awaitsSession,
  hasForgottenEntries,
  isOutdated,
  mayBeCopy,
  newestKeptState,
  readKeptState,
  withCheckedRaftId,
  withConfirmedMachine,
} from './disk-images.ts';
import { probeDisk } from './follow-disk.ts';
import { type ManagerRole, startManager } from './manager-role.ts';
import type { MembershipContext } from './membership-context.ts';
import { loadNodeState, type NodeState, saveNodeState } from './node-state.ts';

/** The pause before a manager that failed is restarted. */
const RESTART_DELAY_MS = 5_000;

/** Reports whether the node is a manager that the other managers have admitted to the Raft group or etcd store. */
export function isAdmittedManager({ role, raftId, storeAddress }: NodeState): boolean {
  return role === 'manager' && (raftId > 0 || storeAddress !== '');
}

/** Returns the replication address of this manager; empty when etcd stores the state. */
export function raftAddressOf({ advertiseAddress, storeAddress }: NodeState): string {
  if (storeAddress !== '') return '';
  const { host, port } = splitHostPort(advertiseAddress, DEFAULT_API_PORT);
  return `${host}:${port + RAFT_PORT_OFFSET}`;
}

/** Returns the address at which a node reaches its local manager: loopback if the manager listens on all addresses. */
function localManagerAddress(state: NodeState): ManagerAddress {
  const { host, port } = splitHostPort(state.listenAddress, DEFAULT_API_PORT);
  return { nodeId: state.nodeId, address: `${host === '0.0.0.0' ? '127.0.0.1' : host}:${port}` };
}

/** Returns the addresses of the managers: the local manager first, then the last known addresses of the others. */
export function managersFor(state: NodeState, hasManager: boolean): readonly ManagerAddress[] {
  const others = state.managers.filter(({ nodeId }) => nodeId !== state.nodeId);
  return hasManager ? [localManagerAddress(state), ...others] : others;
}

export function startManagerOf(
  context: MembershipContext,
  state: NodeState,
  { identities, secrets }: { readonly identities: IdentityHolder; readonly secrets: NodeSecrets },
  start: { readonly first: readonly StoreObject[] | null; readonly peers: readonly RaftPeer[] },
): Promise<ManagerRole> {
  const { options, clock, random, log } = context;
  return startManager({
    dataRoot: options.dataRoot,
    runRoot: options.runRoot,
    nodeId: state.nodeId,
    raftId: state.raftId,
    storeAddress: state.storeAddress,
    etcd: options.etcd,
    listen: splitHostPort(state.listenAddress, DEFAULT_API_PORT),
    address: state.advertiseAddress,
    raftAddress: raftAddressOf(state),
    identities,
    secrets,
    renew: async () => {
      await context.active?.renewal.renewNow();
    },
    ...start,
    onFailure: (error: SkepError) => restartManager(context, error),
    diskFault: () => context.active?.agent.diskFault(),
    registry: context.engine.registry,
    recorder: context.recorders.clusterPort,
    onOwnChanges: context.recorders.ownChanges,
    askAuthority: context.engine.authorities.ask,
    send: createSender(registrySettings(options).certificateFolders),
    clock,
    random,
    log,
  });
}

/** Restarts the manager after any failure, because the cause may disappear, such as a full disk. */
function restartManager(context: MembershipContext, error: SkepError): void {
  context.log('error', 'The manager of this node failed; restarting it.', {
    error: describeError(error),
  });
  void context.runSerially(async () => {
    const { active } = context;
    if (active === null || active.manager === null) return;
    const { manager } = active;
    active.manager = null;
    active.managerFailure = describeError(error);
    active.stoppedStore = manager.replica.store;
    await manager.close();
    if (hasForgottenEntries(error))
      await remember(context, (state) => ({ ...state, outdatedRaftId: state.raftId }));
    context.cancelRoleCheck();
    context.cancelRoleCheck = context.clock.schedule(RESTART_DELAY_MS, context.checkRole);
  });
}

/** The change holds for this run of the daemon even if the disk refuses it. */
async function remember(
  { active, options, log }: MembershipContext,
  change: (state: NodeState) => NodeState,
): Promise<void> {
  if (active === null) return;
  const state = change(active.state);
  if (JSON.stringify(active.state) === JSON.stringify(state)) return;
  active.state = state;
  await saveNodeState(options.dataRoot, state).catch((thrown: unknown) => {
    log('warn', 'Cannot store the membership of this node.', { error: describeError(thrown) });
  });
}

function noteRejection(context: MembershipContext, error: SkepError): void {
  const isCopy = error.code === 'ALREADY_EXISTS';
  context.rejection = isCopy ? `${error.message}; ${error.help}` : error.message;
  if (!isCopy) return;
  context.standing = 'copy';
  void context.runSerially(async () => {
    const { active, standing } = context;
    if (active === null || standing !== 'copy') return;
    const { manager } = active;
    active.manager = null;
    active.managerFailure = context.rejection;
    await manager?.close();
  });
}

/** Checks the ports in advance, because the error of a failed listen does not name the program that uses the port. */
async function requireFreeNodePorts(state: NodeState): Promise<void> {
  const { host, port: api } = splitHostPort(state.listenAddress, DEFAULT_API_PORT);
  const { dataPathPort: dataPath } = state;
  // If a previous daemon created the overlay interface, that interface already holds the data path port.
  const hasOverlay = OVERLAY_LINK in networkInterfaces();
  // The ports for image transfers and encrypted networks are not checked, because the node can start without them.
  const needed = nodePorts({ api, dataPath, transfer: 0 }).filter(({ port, ofManagers }) =>
    ofManagers ? isAdmittedManager(state) : port === dataPath && !hasOverlay,
  );
  requireFreePorts(needed, host, await readPortHolders(needed), process.pid);
}

/** A node whose manager cannot write goes on without it. The check of its role then tries again. */
async function unlessDiskFails(starting: Promise<ManagerRole> | null, dataRoot: string) {
  try {
    return { manager: await starting, managerFailure: '' };
  } catch (thrown) {
    // A new or restored swarm has no stored membership yet, and its command has to fail.
    if ((await loadNodeState(dataRoot)) === null || (await probeDisk(dataRoot)) === undefined) throw thrown;
    return { manager: null, managerFailure: describeError(thrown) };
  }
}

/**
 * Starts everything that a node in a cluster runs. `first` contains the initial objects of a new cluster, and is null
 * for an existing cluster. A manager that has not been admitted yet starts as a worker and requests admission.
 */
export async function activate(
  context: MembershipContext,
  stored: NodeState,
  { identity, secrets }: { readonly identity: NodeIdentity; readonly secrets: NodeSecrets },
  first: readonly StoreObject[] | null,
): Promise<void> {
  const { options, engine, clock, random, log } = context;
  await requireFreeNodePorts(stored);
  const identities = createIdentityHolder(identity);
  const state = await withCheckedRaftId(context, stored, identities);
  const hasKeptState = (await newestKeptState(options.dataRoot)) !== undefined;
  context.activatedAtMs = clock.nowMs();
  context.standing = mayBeCopy(state) ? 'unconfirmed' : 'node';
  const mayStart =
    isAdmittedManager(state) && !isOutdated(state) && !(await awaitsSession(context, state, identities));
  const starting = mayStart
    ? startManagerOf(context, state, { identities, secrets }, { first, peers: [] })
    : null;
  const { manager, managerFailure } = await unlessDiskFails(starting, options.dataRoot);
  const managers = () => {
    const current = context.active ?? { state, manager };
    // The machine that this one was copied from may be the only manager.
    if (context.standing !== 'node' && current.manager === null) return current.state.managers;
    return managersFor(current.state, current.manager !== null);
  };
  const renewal = startRenewal({
    identities,
    clock,
    random,
    log,
    renew: () =>
      renewIdentity(
        identities,
        managers().map(({ address }) => address),
      ),
    save: secrets.save,
  });
  try {
    const agent = await startAgent({
      options,
      engine,
      state,
      identities,
      managers,
      ownManager: localManagerAddress(state).address,
      localContainers: context.localContainers,
      nodeHandlers: context.nodeHandlers,
      keptState: async () =>
        context.active?.hasKeptState === false ? undefined : readKeptState(options.dataRoot),
      clock,
      random,
      log,
      onSession: (message) => {
        const { managers: known, roots } = message;
        engine.ingress.health.follow(message);
        context.rejection = '';
        context.standing = 'node';
        if (roots !== undefined) renewal.follow(roots);
        void context.runSerially(() =>
          remember(context, (last) =>
            withConfirmedMachine(known.length === 0 ? last : { ...last, managers: known }),
          ),
        );
        context.checkRole();
      },
      onSlowDisk: () => context.active?.manager?.compareDisks(),
      onRejected: (error) => noteRejection(context, error),
    });
    context.active = { identities, secrets, renewal, manager, managerFailure, agent, state, hasKeptState };
  } catch (thrown) {
    renewal.stop();
    await manager?.close();
    throw thrown;
  }
}
