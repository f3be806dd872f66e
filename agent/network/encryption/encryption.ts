import { generateKeyPair } from 'node:crypto';
import { promisify } from 'node:util';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import type { EncryptionKey, NodeEncryption } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import { createListeners, type Listeners } from '../../../lib/listeners.ts';
import type { NetlinkMessage } from '../../../lib/network/netlink-message.ts';
import { type EncryptionStage, sendsEncrypted } from '../../../lib/network/node-encryption.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { nextPauseMs, type RetryPauses } from '../../../lib/time/timing.ts';
import type { NetlinkAnswer } from '../../containers/executor/executor.ts';
import { type NodeFacts, usablePeers } from '../core/node-plan.ts';
import { type SendNetlink, sendAll } from '../kernel-port.ts';
import { nftProgram, type RunNft } from '../mesh/nft-command.ts';
import { getFamily, parseFamily } from '../netlink/core/generic-netlink.ts';
import { deleteLink, dumpMessage, findLink } from '../netlink/core/netlink-codec.ts';
import { parseAddresses } from '../netlink/core/netlink-parser.ts';
import { ATTEMPT_MS } from './core/encrypted-peers.ts';
import { DEVICE_IDS, encryptedLink, hasEncryptedPorts, keyDelayMs } from './core/encryption-names.ts';
import {
  DEVICE_ADDRESS,
  deleteInnerAddress,
  type EncryptedDevice,
  type EncryptionPlan,
  type EncryptionState,
  innerAddressesAmong,
  type KeyPair,
  keySchedule,
  planEncryption,
} from './core/encryption-plan.ts';
import { needsTable, renderEncryptionTable } from './core/encryption-ruleset.ts';
import { EMPTY_VIEW, type EncryptionView, encryptionView } from './core/encryption-view.ts';
import { encryptionReport, type PeerStatus, peerStatuses, silentSince } from './core/peer-status.ts';
import {
  type EncryptedLink,
  getDevice,
  keyText,
  parseDevice,
  parseEncryptedRoutes,
  parseLink,
} from './core/wireguard-codec.ts';
import { PROBE_TABLE_REMOVAL, probeSenders, type SendProbes, sendProbes } from './overlay-probes.ts';

/** The interval of full comparisons with the kernel, which also detect a WireGuard module that was loaded later. */
const FULL_COMPARE_MS = 60_000;
/** The interval and number of checks while peers have no handshake after a change. */
const HANDSHAKE_CHECK_MS = 1_000;
const MAX_HANDSHAKE_CHECKS = 60;
/** After this many checks, a node also contacts peers that should have started the handshake. */
const CHECKS_BEFORE_CONTACT = 20;
/** The size limit of a frame to the keeper. The keeper accepts 1 MiB, including overhead for each message. */
const MAX_FRAME_BYTES = 512 * 1024;
const RETRIES: RetryPauses = { firstMs: 500, longestMs: 60_000 };

export interface EncryptionStatus {
  readonly stage: EncryptionStage;
  readonly hasWireguard: boolean;
  readonly peers: readonly PeerStatus[];
}

export interface Encryption {
  /** Returns the public keys of this node, newest first; none while it cannot encrypt. */
  keys(): readonly EncryptionKey[];
  /** Returns how far the kernel has followed the swarm's stage; undefined at the stage `off`. */
  report(): NodeEncryption | undefined;
  /** Calls the listener when `keys`, `report` or `innerAddress` have changed. */
  onChange(listener: () => void): () => void;
  /** Returns the result of the last comparison; undefined at the stage `off`. */
  status(): EncryptionStatus | undefined;
  /** Returns the inner address that the node has now; null = none. */
  innerAddress(): string | null;
  /** The kernel is updated in the background. */
  apply(networkState: NetworkState): void;
  /** Sets the MTU of the devices, and compares everything with the kernel in the background. */
  useMtu(mtu: number): void;
  /** Called when the node joins or leaves a swarm. */
  moveTo(facts: NodeFacts): void;
  /** Compares everything with the kernel now. Resolves when that is done. */
  compare(): Promise<void>;
  /** Resolves when the kernel has the latest state, or the attempt has failed. */
  applied(): Promise<void>;
  /** Stops the updates. The kernel's state stays, so tasks can still communicate. */
  close(): Promise<void>;
  /** Stops the updates, and removes devices, routes and rules. */
  removeAll(): Promise<void>;
}

export interface EncryptionOptions {
  readonly facts: NodeFacts;
  readonly send: SendNetlink;
  readonly clock: Clock;
  readonly log: Log;
  /** Resolves when the rest of the network has the state that `apply` was last called with. */
  readonly overlayApplied: () => Promise<void>;
  readonly runNft?: RunNft;
  readonly sendProbes?: SendProbes;
}

/** What other parts of the node follow. */
interface Announced {
  readonly keys: readonly EncryptionKey[];
  readonly report: NodeEncryption | undefined;
  readonly innerAddress: string | null;
}

interface State {
  readonly options: EncryptionOptions;
  readonly runNft: RunNft;
  readonly listeners: Listeners<[]>;
  facts: NodeFacts;
  networkState: NetworkState | null;
  /** Null before the first network state. */
  view: EncryptionView | null;
  mtu: number | null;
  /** The stage that the overlay has in the kernel; null while it changes. */
  overlayStage: EncryptionStage | null;
  announced: Announced;
  status: EncryptionStatus | undefined;
  silentSinceMs: ReadonlyMap<string, number>;
  /** The table that was written last; null when unknown. */
  table: string | null;
  /** True when the kernel may have routes of encrypted networks, possibly from an earlier daemon. */
  mayHaveRoutes: boolean;
  /** The number of consecutive comparisons that found peers without a handshake. */
  handshakeChecks: number;
  isRequested: boolean;
  running: Promise<void> | null;
  retryMs: number;
  cancel: () => void;
  isClosed: boolean;
  hasLoggedMissing: boolean;
}

/** Starts managing the node's WireGuard devices. They get keys even when there are no encrypted networks. */
export function createEncryption(options: EncryptionOptions): Encryption {
  const state: State = {
    options,
    runNft: options.runNft ?? nftProgram(),
    listeners: createListeners(),
    facts: options.facts,
    networkState: null,
    view: null,
    mtu: null,
    overlayStage: null,
    announced: { keys: [], report: undefined, innerAddress: null },
    status: undefined,
    silentSinceMs: new Map(),
    table: null,
    mayHaveRoutes: true,
    handshakeChecks: 0,
    isRequested: true,
    running: null,
    retryMs: 0,
    cancel: () => undefined,
    isClosed: false,
    hasLoggedMissing: false,
  };
  const applied = async () => {
    while (state.running !== null) await state.running;
  };
  startIfRequested(state);
  return {
    keys: () => state.announced.keys,
    report: () => state.announced.report,
    innerAddress: () => state.announced.innerAddress,
    onChange: state.listeners.add,
    status: () => state.status,
    useMtu: (mtu) => {
      state.mtu = mtu;
      if (state.view !== null && needsTable(state.view)) state.table = null;
      requestComparison(state);
    },
    apply: (networkState) => {
      state.networkState = networkState;
      updateView(state);
    },
    moveTo: (facts) => {
      state.facts = facts;
      updateView(state);
      requestComparison(state);
    },
    compare: () => {
      state.handshakeChecks = 0;
      requestComparison(state);
      return applied();
    },
    applied,
    close: () => close(state),
    removeAll: async () => {
      await close(state);
      await removeAll(state);
    },
  };
}

/** Requests a comparison with the kernel only if the view has changed. Most network states do not change it. */
function updateView(state: State): void {
  const view = state.networkState === null ? null : encryptionView(state.networkState, state.facts);
  if (JSON.stringify(view) === JSON.stringify(state.view)) return;
  if (view !== null && view.stage !== state.view?.stage) void followOverlay(state, view.stage);
  state.view = view;
  state.handshakeChecks = 0;
  requestComparison(state);
}

async function followOverlay(state: State, stage: EncryptionStage): Promise<void> {
  state.overlayStage = null;
  await state.options.overlayApplied();
  if (state.view?.stage !== stage) return;
  state.overlayStage = stage;
  if (stage !== 'off' || state.announced.report !== undefined) requestComparison(state);
}

function requestComparison(state: State): void {
  state.isRequested = true;
  startIfRequested(state);
}

function startIfRequested(state: State): void {
  if (state.isClosed || state.running !== null || !state.isRequested) return;
  state.cancel();
  state.running = runComparison(state).finally(() => {
    state.running = null;
    if (state.retryMs === 0) startIfRequested(state);
  });
}

async function runComparison(state: State): Promise<void> {
  const { clock, log } = state.options;
  state.isRequested = false;
  let delayMs: number;
  try {
    delayMs = await compare(state);
    state.retryMs = 0;
  } catch (thrown) {
    state.table = null;
    state.mayHaveRoutes = true;
    state.retryMs = nextPauseMs(RETRIES, state.retryMs);
    log('error', 'Encryption between nodes could not be set up; retrying.', {
      error: describeError(thrown),
      retryMs: state.retryMs,
    });
    delayMs = state.retryMs;
  }
  if (!state.isClosed) state.cancel = clock.schedule(delayMs, () => requestComparison(state));
}

/** Compares once with the kernel. Returns the time until the next comparison. */
async function compare(state: State): Promise<number> {
  const { options, facts, view } = state;
  const { send, clock, log } = options;
  if (!hasEncryptedPorts(facts.dataPathPort)) return FULL_COMPARE_MS;
  const names = DEVICE_IDS.map(encryptedLink);
  const [answer, ...links] = await sendAll(send, [getFamily('wireguard'), ...names.map(findLink)]);
  const family = parseFamily(answer?.messages ?? []);
  if (family === null) {
    if (!state.hasLoggedMissing)
      log('info', 'The kernel of this node has no WireGuard, so it cannot use encrypted networks.');
    state.hasLoggedMissing = true;
    await noteResult(state, view, null);
    // The rules stay in place, so that nothing leaves unencrypted.
    await writeTable(state, view);
    return FULL_COMPARE_MS;
  }
  const nowMs = clock.nowMs();
  const schedule = keySchedule(nowMs, keyDelayMs(facts.nodeId));
  const plan = planEncryption({
    view,
    state: await readState(state, view, family, links),
    schedule,
    nodeId: facts.nodeId,
    dataPathPort: facts.dataPathPort,
    initiatesAll: state.handshakeChecks >= CHECKS_BEFORE_CONTACT,
    unreachedForMs: new Map(
      [...state.silentSinceMs].map(([nodeId, atMs]) => [nodeId, Math.max(0, nowMs - atMs)]),
    ),
    nowMs,
    mtu: state.mtu,
    family,
    newKeys: [await newKeyPair(), await newKeyPair()],
  });
  await writeTable(state, view);
  for (const frame of splitIntoFrames(plan.messages)) await sendAll(send, frame);
  if (plan.renewed.length > 0) {
    log('info', 'Renewed a WireGuard key of this node.', {
      devices: plan.renewed.map(encryptedLink).join(' '),
    });
    state.handshakeChecks = 0;
  }
  await noteResult(state, view, plan);
  // Other nodes may still wait for this node's probes.
  const hasToWait = plan.unanswered > 0 || view?.stage === 'accepted';
  const isEarly = state.handshakeChecks < MAX_HANDSHAKE_CHECKS;
  state.handshakeChecks = hasToWait ? state.handshakeChecks + 1 : 0;
  const laterMs = hasToWait && view?.stage !== 'off' ? ATTEMPT_MS : FULL_COMPARE_MS;
  return Math.min(hasToWait && isEarly ? HANDSHAKE_CHECK_MS : laterMs, schedule.nextMs);
}

/** Tells the other parts of the node what the kernel has now. `plan` is null without WireGuard. */
async function noteResult(
  state: State,
  view: EncryptionView | null,
  plan: EncryptionPlan | null,
): Promise<void> {
  const { options, facts, networkState } = state;
  const stage = view?.stage ?? 'off';
  const contacts = plan?.contacts ?? [];
  const senders = view?.stage === 'accepted' && plan !== null ? await exchangeProbes(state, view) : null;
  const others = networkState === null || stage === 'off' ? [] : usablePeers(networkState, facts);
  const peers = peerStatuses(others, contacts, senders);
  const nowMs = options.clock.nowMs();
  state.silentSinceMs = silentSince(state.silentSinceMs, contacts, nowMs);
  state.status = stage === 'off' ? undefined : { stage, hasWireguard: plan !== null, peers };
  const before = state.announced;
  const isComplete = state.overlayStage === stage;
  state.announced = {
    keys: plan?.keys ?? [],
    report: isComplete
      ? encryptionReport(before.report, stage, peers, state.silentSinceMs, nowMs)
      : before.report,
    innerAddress: plan === null ? null : (view?.innerAddress ?? null),
  };
  if (JSON.stringify(before) === JSON.stringify(state.announced)) return;
  const known = new Set(before.report?.unreachedNodeIds);
  const lost = new Set(state.announced.report?.unreachedNodeIds.filter((nodeId) => !known.has(nodeId)));
  if (lost.size > 0 && sendsEncrypted(stage) && before.report?.stage === stage) {
    options.log(
      'warn',
      'Other nodes do not answer through WireGuard. If they are up, run skep system check.',
      {
        nodes: peers.flatMap(({ nodeId, hostname }) => (lost.has(nodeId) ? [hostname] : [])).join(' '),
      },
    );
  }
  state.listeners.call();
}

/** Returns the inner addresses whose probes have arrived. */
async function exchangeProbes(
  { options, facts, runNft }: State,
  view: EncryptionView,
): Promise<ReadonlySet<string>> {
  const addresses = view.peers.flatMap(({ innerAddress }) => innerAddress ?? []);
  await (options.sendProbes ?? sendProbes)(addresses, facts.dataPathPort);
  return probeSenders(runNft, facts.dataPathPort);
}

/** Splits messages into frames for the keeper, because messages about peers are long. */
function splitIntoFrames(messages: readonly NetlinkMessage[]): readonly (readonly NetlinkMessage[])[] {
  const frames: NetlinkMessage[][] = [];
  let size = MAX_FRAME_BYTES; // So that the first message starts a frame.
  for (const message of messages) {
    size += message.bytes.length;
    if (size > MAX_FRAME_BYTES) {
      frames.push([message]);
      size = message.bytes.length;
    } else frames.at(-1)?.push(message);
  }
  return frames;
}

/** `links` are the kernel's answers to `findLink` for the two devices. */
async function readState(
  state: State,
  view: EncryptionView | null,
  family: number,
  links: readonly NetlinkAnswer[],
): Promise<EncryptionState> {
  const [first = null, second = null] = links.map(({ messages }) => parseLink(messages));
  const found = [first, second].filter((link) => link !== null).filter(({ isWireguard }) => isWireguard);
  // When nothing is encrypted, routes and addresses are read only while some may remain from earlier.
  const hasPeers = view !== null && (view.peers.length > 0 || view.innerAddress !== null);
  const wantsRoutes = view !== null && (hasPeers || state.mayHaveRoutes);
  const answers = await sendAll(state.options.send, [
    ...found.map(({ name }) => getDevice(family, name)),
    ...(wantsRoutes ? [dumpMessage('addresses'), dumpMessage('routes')] : []),
  ]);
  if (wantsRoutes) state.mayHaveRoutes = hasPeers;
  const addresses = wantsRoutes ? parseAddresses(answers.at(-2)?.messages ?? []) : [];
  const device = (link: EncryptedLink | null): EncryptedDevice | null =>
    link === null ? null : { link, device: parseDevice(answers[found.indexOf(link)]?.messages ?? []) };
  return {
    devices: [device(first), device(second)],
    routes: wantsRoutes ? parseEncryptedRoutes(answers.at(-1)?.messages ?? []) : [],
    innerAddresses: innerAddressesAmong(addresses),
    addressedLinks: addresses.flatMap(({ address, linkIndex }) =>
      address === DEVICE_ADDRESS ? linkIndex : [],
    ),
  };
}

/**
 * Writes the table at each comparison, because it is small, and cheaper to write than to compare. An unchanged table is
 * skipped when it is empty, or during the frequent checks for handshakes.
 */
async function writeTable(state: State, view: EncryptionView | null): Promise<void> {
  if (view === null) return;
  const table =
    renderEncryptionTable(view, state.facts) + (view.stage === 'accepted' ? '' : PROBE_TABLE_REMOVAL);
  if (state.table === table && (!needsTable(view) || state.handshakeChecks > 0)) return;
  await state.runNft(['-f', '-'], table);
  state.table = table;
}

async function close(state: State): Promise<void> {
  state.isClosed = true;
  state.cancel();
  while (state.running !== null) await state.running;
}

async function removeAll({ options, facts, runNft }: State): Promise<void> {
  const [answer] = await sendAll(options.send, [dumpMessage('addresses')]);
  // The routes of a device are removed with it.
  await sendAll(options.send, [
    ...DEVICE_IDS.map((deviceId) => deleteLink(encryptedLink(deviceId))),
    ...innerAddressesAmong(parseAddresses(answer?.messages ?? [])).map(deleteInnerAddress),
  ]);
  await runNft(['-f', '-'], renderEncryptionTable(EMPTY_VIEW, facts) + PROBE_TABLE_REMOVAL);
}

const generate = promisify(generateKeyPair);

/** The private key goes to the kernel and is not kept. */
export async function newKeyPair(): Promise<KeyPair> {
  const { publicKey, privateKey } = await generate('x25519');
  const bytes = (text: string | undefined) => new Uint8Array(Buffer.from(text ?? '', 'base64url'));
  return {
    privateKey: bytes(privateKey.export({ format: 'jwk' }).d),
    publicKey: keyText(bytes(publicKey.export({ format: 'jwk' }).x)),
  };
}
