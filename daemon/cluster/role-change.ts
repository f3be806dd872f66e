import { mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { parseUnlockKey } from '../../lib/cluster/unlock-key.ts';
import type { NodeRole } from '../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import { timeStamp } from '../../lib/time/stamp.ts';
import { pathExists, syncFolder } from '../../platform/files.ts';
import { until } from '../../platform/until.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import type { JoinManagersResponse } from '../../proto/messages.ts';
import { managersMethods } from '../../proto/services.ts';
import { withAnyManager } from '../identity/ask-managers.ts';
import { saveIdentity } from '../identity/identity-file.ts';
import { isAdmittedManager, managersFor, raftAddressOf, startManagerOf } from './activation.ts';
import { awaitsSession, hasLeaderElsewhere, isOutdated, outdatedFolder } from './disk-images.ts';
import { type ManagerRole, managerFolder, raftFolder } from './manager-role.ts';
import type { ActiveMember, MembershipContext } from './membership-context.ts';
import { type NodeState, saveNodeState } from './node-state.ts';

const RETRY_MS = 2_000;
/** How long to wait for a new manager to receive the cluster state. */
const CATCH_UP_TIMEOUT_MS = 30_000;

function desiredRole(active: ActiveMember): NodeRole {
  return active.agent.session.node()?.spec.role ?? active.state.role;
}

function hasDesiredRole(active: ActiveMember): boolean {
  if (desiredRole(active) === 'manager') return active.manager !== null;
  // A manager that does not run still has its certificate, keys and data.
  return active.manager === null && active.state.role === 'worker';
}

/** Reports whether the node may have been demoted and promoted again without noticing. */
function mayBeFormerMember(active: ActiveMember): boolean {
  const node = active.agent.session.node();
  return node?.spec.role === 'manager' && node.manager === undefined && isAdmittedManager(active.state);
}

/** Reports whether the disk is from before the node's last admission. Raft IDs only grow. */
function hasEarlierRaftId({ agent, state }: ActiveMember): boolean {
  return state.raftId > 0 && state.raftId < (agent.session.node()?.manager?.raftId ?? 0);
}

/** Asks the leader, because the node of the session may be from before the admission. */
async function isFormerMember({ state, identities }: ActiveMember): Promise<boolean> {
  const addresses = managersFor(state, false).map(({ address }) => address);
  const endpoints = { address: state.advertiseAddress, raftAddress: raftAddressOf(state) };
  return withAnyManager(managersMethods, addresses, identities, async (calls) => {
    try {
      await calls.announce(endpoints);
      return false;
    } catch (thrown) {
      if (hasCode(thrown, 'NOT_FOUND')) return true;
      throw thrown;
    }
  });
}

/**
 * Changes the role of this node if it differs from the desired role, and retries until the change succeeds. Called for
 * every session message from the managers.
 */
export function checkRole(context: MembershipContext): void {
  context.cancelRoleCheck();
  void context.runSerially(async () => {
    const { active, clock, log } = context;
    if (active === null || context.standing === 'copy') return;
    if (hasDesiredRole(active) && !mayBeFormerMember(active) && !hasEarlierRaftId(active)) return;
    try {
      if (hasEarlierRaftId(active) && desiredRole(active) === 'manager') await stopManager(active);
      if (mayBeFormerMember(active) && (await isFormerMember(active))) await dropManager(context, active);
      if (hasDesiredRole(active)) return;
      if (desiredRole(active) === 'manager') await becomeManager(context, active);
      else await becomeWorker(context, active);
    } catch (thrown) {
      const reason = describeError(thrown);
      if (desiredRole(active) === 'manager') active.managerFailure = reason;
      log('warn', 'Cannot change the role of this node yet; retrying.', {
        wanted: desiredRole(active),
        reason,
      });
    }
    if (!hasDesiredRole(active) || mayBeFormerMember(active))
      context.cancelRoleCheck = clock.schedule(RETRY_MS, () => checkRole(context));
  });
}

async function setState(context: MembershipContext, active: ActiveMember, state: NodeState): Promise<void> {
  await saveNodeState(context.options.dataRoot, state);
  active.state = state;
}

/** Renews the node's certificate unless it already has this role. Throws UNAVAILABLE if it still has the other role. */
async function obtainCertificate({ identities, renewal }: ActiveMember, role: NodeRole): Promise<void> {
  if (identities.current().role !== role) await renewal.renewNow();
  if (identities.current().role === role) return;
  throw new SkepError('UNAVAILABLE', `the managers have not issued a ${role} certificate for this node yet`);
}

export async function becomeManager(context: MembershipContext, active: ActiveMember): Promise<void> {
  if (await awaitsSession(context, active.state, active.identities)) {
    throw new SkepError(
      'UNAVAILABLE',
      'this machine has other addresses than before, and waits up to a minute to learn whether it is a copy',
    );
  }
  await obtainCertificate(active, 'manager');
  let peers: JoinManagersResponse['peers'] = [];
  const answer = await admissionIfNeeded(context, active);
  if (answer !== undefined) {
    peers = answer.peers;
    // Save the role before adding keys: at startup, only a manager reads the key file that decrypts the identity.
    await setState(context, active, { ...active.state, role: 'manager' });
    await active.secrets.addKeys(answer.unlockKey === '' ? null : parseUnlockKey(answer.unlockKey));
    const { raftId, storeAddress } = answer;
    await setState(context, active, { ...active.state, raftId, storeAddress });
  }
  active.manager = await startManagerOf(context, active.state, active, { first: null, peers });
  active.managerFailure = '';
  active.stoppedStore = undefined;
  context.log('info', 'This node is a manager now.', { raftId: active.state.raftId });
}

/** Returns a new membership and clears the manager's folder for it; undefined if the manager continues with its data. */
async function admissionIfNeeded(
  context: MembershipContext,
  active: ActiveMember,
): Promise<JoinManagersResponse | undefined> {
  const { options, clock, log } = context;
  const { state, identities } = active;
  const folder = managerFolder(options.dataRoot);
  if (!isAdmittedManager(state)) {
    // If the node was a manager before, its old data does not match the new Raft ID.
    await rm(folder, { recursive: true, force: true });
    return requestAdmission(active);
  }
  if (!isOutdated(state) && !hasEarlierRaftId(active)) return undefined;
  if (!(await hasLeaderElsewhere(managersFor(state, false), identities, clock))) {
    if (state.managers.length > 2 || hasEarlierRaftId(active)) {
      throw new SkepError(
        'UNAVAILABLE',
        'this manager has returned with an older disk and must not vote, and the others have no leader',
        {
          help: 'start the other managers; if they are lost, run skep swarm init --force-new-cluster on the one with the newest data',
        },
      );
    }
    // Of two managers, the other has all entries and wins the election. In its new term it sends them again.
    const { outdatedRaftId: _, ...voting } = state;
    await setState(context, active, voting);
    return undefined;
  }
  // The admission comes first: it proves that the others have a quorum without this data.
  const answer = await requestAdmission(active);
  await setStateAside(context, active);
  log('warn', 'This manager has returned with an older disk, and joins as a new member.');
  return answer;
}

/** Moves the data of a stopped manager away, with all that opens it. Its key file stays as locked as it was. */
async function setStateAside(context: MembershipContext, active: ActiveMember): Promise<void> {
  const {
    options: { dataRoot },
    clock,
    log,
  } = context;
  const { identities, secrets } = active;
  if (!(await pathExists(raftFolder(dataRoot)))) return secrets.dropKeys();
  // After a crash, the manager must not start with an empty log.
  const state = { ...active.state, outdatedRaftId: active.state.raftId };
  await setState(context, active, state);
  const folder = managerFolder(dataRoot);
  const keys = secrets.keys();
  if (keys !== null) await saveIdentity(folder, identities.current(), keys.current().identityKey);
  // The other managers would demote the machine that opens it.
  await saveNodeState(folder, { ...state, managers: [] });
  await secrets.dropKeys();
  const keptIn = join(outdatedFolder(dataRoot), timeStamp(clock.nowMs()));
  await mkdir(outdatedFolder(dataRoot), { recursive: true, mode: 0o700 });
  await rename(folder, keptIn);
  active.hasKeptState = true;
  await syncFolder(outdatedFolder(dataRoot));
  log('warn', 'The state of this manager was set aside.', { keptIn });
}

/** Asks the managers in turn for a Raft ID. Throws the last error. */
async function requestAdmission({ state, identities }: ActiveMember): Promise<JoinManagersResponse> {
  const addresses = managersFor(state, false).map(({ address }) => address);
  return withAnyManager(managersMethods, addresses, identities, (calls) =>
    calls.join({ address: state.advertiseAddress, raftAddress: raftAddressOf(state), logFormat: LOG_FORMAT }),
  );
}

/** Demotes this node. The managers issue a worker certificate only after the node has left the quorum. */
async function becomeWorker(context: MembershipContext, active: ActiveMember): Promise<void> {
  await obtainCertificate(active, 'worker');
  await dropManager(context, active);
}

async function stopManager(active: ActiveMember): Promise<void> {
  const { manager } = active;
  active.manager = null;
  await manager?.close();
}

/** Stops the manager, and removes its data unless that may be newer than the state of the swarm. */
async function dropManager(context: MembershipContext, active: ActiveMember): Promise<void> {
  const node = active.agent.session.node();
  await stopManager(active);
  active.managerFailure = '';
  active.stoppedStore = undefined;
  if (node === null || node.isLeftBehind === true) await setStateAside(context, active);
  else await rm(outdatedFolder(context.options.dataRoot), { recursive: true, force: true });
  await active.secrets.dropKeys();
  await setState(context, active, { ...active.state, role: 'worker', raftId: 0, storeAddress: '' });
  await rm(managerFolder(context.options.dataRoot), { recursive: true, force: true });
  context.log('info', 'This node is a worker now.');
}

/** Resolves when a new manager has the state. Throws UNAVAILABLE after a timeout. */
export async function untilCaughtUp({ clock }: MembershipContext, { replica }: ManagerRole): Promise<void> {
  const hasState = () => replica.store.view().cluster !== undefined;
  if (await until(clock, hasState, { watch: replica.store.watch, timeoutMs: CATCH_UP_TIMEOUT_MS })) return;
  throw new SkepError(
    'UNAVAILABLE',
    'this node is a manager, but has not received the state of the swarm yet',
    { help: 'the node keeps trying; check that the other managers can reach its replication port' },
  );
}
