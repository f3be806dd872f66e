// What a manager does whose disk may be a copy, or older than it was (docs/decisions/0058-disk-images.md).

import { readdir, readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { DEFAULT_API_PORT } from '../../lib/defaults.ts';
import type { KeptState } from '../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../lib/errors.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import type { Clock } from '../../lib/seams.ts';
import { keepsPlace } from '../../manager/dispatcher/core/machines.ts';
import { FORGOTTEN_ENTRIES } from '../../manager/raft/core/accept.ts';
import { decodeEnvelope } from '../../manager/raft/keys/envelope.ts';
import { pause } from '../../platform/system-clock.ts';
import { findPortState } from '../../platform/try-ports.ts';
import type { ManagerAddress } from '../../proto/messages.ts';
import { certificateAuthorityMethods, dispatcherMethods } from '../../proto/services.ts';
import { withManager } from '../identity/ask-managers.ts';
import { channelCredentials } from '../identity/channel-credentials.ts';
import type { IdentityHolder } from '../identity/node-identity.ts';
import { isOnInterface, usableAddresses } from './addresses.ts';
import { KEY_FILE } from './manager-role.ts';
import type { MembershipContext } from './membership-context.ts';
import { type NodeState, saveNodeState } from './node-state.ts';

const ASK_TIMEOUT_MS = 2_000;
const ASK_AGAIN_MS = 300;
const ELECTION_TIMEOUT_MS = 4_000;

/** Returns where a node keeps the states that it has set aside, each in a folder named after the time. */
export function outdatedFolder(dataRoot: string): string {
  return join(dataRoot, 'manager.outdated');
}

export async function newestKeptState(dataRoot: string): Promise<string | undefined> {
  const names = await readdir(outdatedFolder(dataRoot)).catch(() => []);
  const newest = names.sort().at(-1);
  return newest && join(outdatedFolder(dataRoot), newest);
}

export async function readKeptState(dataRoot: string): Promise<KeptState | undefined> {
  const folder = outdatedFolder(dataRoot);
  const names = await readdir(folder).catch(() => []);
  const isLocked = async (file: string) => decodeEnvelope(file, await readFile(file), null).kind === 'locked';
  const locks = await Promise.all(
    names.map((name) => isLocked(join(folder, name, KEY_FILE)).catch(() => false)),
  );
  return names.length === 0 ? undefined : { isLocked: locks.every(Boolean) };
}

export function withConfirmedMachine(state: NodeState): NodeState {
  const ownAddresses = usableAddresses(networkInterfaces()).map(({ address }) => address);
  return { ...state, confirmed: { advertiseAddress: state.advertiseAddress, ownAddresses } };
}

export function mayBeCopy({ confirmed, advertiseAddress }: NodeState): boolean {
  if (confirmed === undefined) return false;
  const interfaces = networkInterfaces();
  return (
    confirmed.advertiseAddress !== advertiseAddress ||
    confirmed.ownAddresses.some((address) => !isOnInterface(address, interfaces))
  );
}

export function isOutdated({ raftId, outdatedRaftId }: NodeState): boolean {
  return raftId === outdatedRaftId;
}

/**
 * Marks the Raft ID as outdated if another manager knows that it was removed. After --force-new-cluster, those that
 * were left behind have a quorum among themselves, and would run a second swarm.
 */
export async function withCheckedRaftId(
  { options, log }: MembershipContext,
  state: NodeState,
  identities: IdentityHolder,
): Promise<NodeState> {
  const { raftId, managers } = state;
  if (raftId === 0 || isOutdated(state)) return state;
  const ask = ({ address }: ManagerAddress) =>
    withManager(certificateAuthorityMethods, address, channelCredentials(identities), (calls) =>
      calls.checkMember({ raftId }, { timeoutMs: ASK_TIMEOUT_MS }),
    );
  const answers = await Promise.allSettled(managers.filter(({ nodeId }) => nodeId !== state.nodeId).map(ask));
  const isRemoved = answers.some((answer) => answer.status === 'fulfilled' && answer.value.isRemoved);
  if (!isRemoved) return state;
  log('warn', 'The swarm has gone on without this manager, which therefore does not start.', { raftId });
  const outdated = { ...state, outdatedRaftId: raftId };
  // If the disk refuses the mark, the next start asks again.
  await saveNodeState(options.dataRoot, outdated).catch(() => undefined);
  return outdated;
}

export function hasForgottenEntries({ cause }: SkepError): boolean {
  return cause instanceof SkepError && cause.subject === FORGOTTEN_ENTRIES;
}

/** Reports whether the swarm has a leader while the manager of this machine does not run. Waits for an election. */
export async function hasLeaderElsewhere(
  known: readonly ManagerAddress[],
  identities: IdentityHolder,
  clock: Clock,
): Promise<boolean> {
  const ask = ({ address }: ManagerAddress) =>
    withManager(dispatcherMethods, address, channelCredentials(identities), async (calls) => {
      const leader = await calls.leader({}, { timeoutMs: ASK_TIMEOUT_MS });
      if (!leader.isSelf && leader.address === '')
        throw new SkepError('NOT_LEADER', 'the managers have no leader');
    });
  const untilMs = clock.nowMs() + ELECTION_TIMEOUT_MS;
  for (;;) {
    try {
      await Promise.any(known.map(ask));
      return true;
    } catch (thrown) {
      const isElecting =
        thrown instanceof AggregateError && thrown.errors.some((one) => hasCode(one, 'NOT_LEADER'));
      if (!isElecting || clock.nowMs() >= untilMs) return false;
    }
    await pause(clock, ASK_AGAIN_MS);
  }
}

/**
 * A manager that may be a copy waits for its session. Without a leader who could grant one, it only waits for a daemon
 * that may be restarting at its former address, because the quorum may need it.
 */
export async function awaitsSession(
  { standing, activatedAtMs, clock }: MembershipContext,
  { managers, confirmed, advertiseAddress }: NodeState,
  identities: IdentityHolder,
): Promise<boolean> {
  if (standing !== 'unconfirmed' || confirmed === undefined) return false;
  if (await hasLeaderElsewhere(managers, identities, clock)) return true;
  const { host, port } = splitHostPort(confirmed.advertiseAddress, DEFAULT_API_PORT);
  // Behind NAT, the machine itself may answer at an address that it does not have.
  const wasOwn = confirmed.ownAddresses.includes(host) || confirmed.advertiseAddress !== advertiseAddress;
  if (!wasOwn || isOnInterface(host, networkInterfaces())) return false;
  return keepsPlace(clock.nowMs() - activatedAtMs, true) && (await findPortState(host, port)) !== 'silent';
}
