import { generateKeyPair } from 'node:crypto';
import { promisify } from 'node:util';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import type { EncryptionKey } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import { createListeners, type Listeners } from '../../../lib/listeners.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { nextPauseMs, type RetryPauses } from '../../../lib/time/timing.ts';
import type { NetlinkAnswer } from '../../containers/executor/executor.ts';
import type { NodeFacts } from '../core/node-plan.ts';
import { type SendNetlink, sendAll } from '../kernel-port.ts';
import { nftProgram, type RunNft } from '../mesh/nft-command.ts';
import { deleteLink, dumpMessage, findLink } from '../netlink/core/netlink-codec.ts';
import type { NetlinkMessage } from '../netlink/netlink-message.ts';
import {
  DEVICE_IDS,
  encryptedLink,
  encryptedMtu,
  hasEncryptedPorts,
  keyDelayMs,
} from './core/encryption-names.ts';
import {
  type EncryptedDevice,
  type EncryptionState,
  type KeyPair,
  keySchedule,
  planEncryption,
} from './core/encryption-plan.ts';
import { renderEncryptionTable } from './core/encryption-ruleset.ts';
import { EMPTY_VIEW, type EncryptionView, encryptionView } from './core/encryption-view.ts';
import {
  type EncryptedLink,
  getDevice,
  getFamily,
  keyText,
  parseDevice,
  parseEncryptedRoutes,
  parseFamily,
  parseLink,
} from './core/wireguard-codec.ts';

/** The interval of full comparisons with the kernel, which also detect a WireGuard module that was loaded later. */
const FULL_COMPARE_MS = 60_000;
/** The interval and number of checks while peers have no handshake after a change. */
const HANDSHAKE_CHECK_MS = 2_000;
const MAX_HANDSHAKE_CHECKS = 30;
/** After this many checks, a node also contacts peers that should have started the handshake. */
const CHECKS_BEFORE_CONTACT = 10;
/** The size limit of a frame to the keeper. The keeper accepts 1 MiB, including overhead for each message. */
const MAX_FRAME_BYTES = 512 * 1024;
const RETRIES: RetryPauses = { firstMs: 500, longestMs: 60_000 };

export interface Encryption {
  /** Returns the public keys of this node, newest first; none while it cannot encrypt. */
  keys(): readonly EncryptionKey[];
  onKeys(listener: () => void): () => void;
  /** The kernel is updated in the background. */
  apply(networkState: NetworkState): void;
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
  /** The MTU of the overlay: 50 bytes less than the host network's MTU. */
  readonly mtu?: number;
  readonly runNft?: RunNft;
}

interface State {
  readonly options: EncryptionOptions;
  readonly runNft: RunNft;
  readonly listeners: Listeners<[]>;
  facts: NodeFacts;
  networkState: NetworkState | null;
  /** Null before the first network state. */
  view: EncryptionView | null;
  keys: readonly EncryptionKey[];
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
    keys: [],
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
    keys: () => state.keys,
    onKeys: state.listeners.add,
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
  state.view = view;
  state.handshakeChecks = 0;
  requestComparison(state);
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
    log('error', 'Encrypted networks could not be set up; retrying.', {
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
  const [answer, ...links] = await sendAll(send, [getFamily(), ...names.map(findLink)]);
  const family = parseFamily(answer?.messages ?? []);
  if (family === null) {
    if (!state.hasLoggedMissing)
      log('info', 'The kernel of this node has no WireGuard, so it cannot use encrypted networks.');
    state.hasLoggedMissing = true;
    setKeys(state, []);
    // The rules stay in place, so that nothing leaves unencrypted.
    await writeTable(state, view);
    return FULL_COMPARE_MS;
  }
  const schedule = keySchedule(clock.nowMs(), keyDelayMs(facts.nodeId));
  const plan = planEncryption({
    view,
    state: await readState(state, family, links),
    schedule,
    nodeId: facts.nodeId,
    dataPathPort: facts.dataPathPort,
    initiatesAll: state.handshakeChecks >= CHECKS_BEFORE_CONTACT,
    mtu: encryptedMtu(options.mtu),
    family,
    newKeys: [await newKeyPair(), await newKeyPair()],
  });
  await writeTable(state, view);
  for (const frame of splitIntoFrames(plan.messages)) await sendAll(send, frame);
  if (plan.renewed.length > 0) {
    log('info', 'Renewed the key of this node for encrypted networks.', {
      devices: plan.renewed.map(encryptedLink).join(' '),
    });
    state.handshakeChecks = 0;
  }
  setKeys(state, plan.keys);
  const isWaiting = plan.unanswered > 0 && state.handshakeChecks < MAX_HANDSHAKE_CHECKS;
  state.handshakeChecks = plan.unanswered > 0 ? state.handshakeChecks + 1 : 0;
  return Math.min(isWaiting ? HANDSHAKE_CHECK_MS : FULL_COMPARE_MS, schedule.nextMs);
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
  family: number,
  links: readonly NetlinkAnswer[],
): Promise<EncryptionState> {
  const [first = null, second = null] = links.map(({ messages }) => parseLink(messages));
  const found = [first, second].filter((link) => link !== null).filter(({ isWireguard }) => isWireguard);
  // When no peer has encrypted tasks, routes are read only while some may remain from earlier networks.
  const hasPeers = state.view !== null && state.view.peers.length > 0;
  const wantsRoutes = state.view !== null && (hasPeers || state.mayHaveRoutes);
  const answers = await sendAll(state.options.send, [
    ...found.map(({ name }) => getDevice(family, name)),
    ...(wantsRoutes ? [dumpMessage('routes')] : []),
  ]);
  if (wantsRoutes) state.mayHaveRoutes = hasPeers;
  const device = (link: EncryptedLink | null): EncryptedDevice | null =>
    link === null ? null : { link, device: parseDevice(answers[found.indexOf(link)]?.messages ?? []) };
  return {
    devices: [device(first), device(second)],
    routes: wantsRoutes ? parseEncryptedRoutes(answers.at(-1)?.messages ?? []) : [],
  };
}

/**
 * Writes the table at each comparison, because it is small, and cheaper to write than to compare. An unchanged table is
 * skipped when it is empty, or while peers have no handshake.
 */
async function writeTable(state: State, view: EncryptionView | null): Promise<void> {
  if (view === null) return;
  const table = renderEncryptionTable(view);
  const isEmpty = view.subnets.length === 0 && view.subnets6.length === 0;
  if (
    state.table === table &&
    (isEmpty || (state.handshakeChecks > 0 && state.handshakeChecks < MAX_HANDSHAKE_CHECKS))
  )
    return;
  await state.runNft(['-f', '-'], table);
  state.table = table;
}

function setKeys(state: State, keys: readonly EncryptionKey[]): void {
  if (JSON.stringify(keys) === JSON.stringify(state.keys)) return;
  state.keys = keys;
  state.listeners.call();
}

async function close(state: State): Promise<void> {
  state.isClosed = true;
  state.cancel();
  while (state.running !== null) await state.running;
}

async function removeAll({ options, runNft }: State): Promise<void> {
  // The routes of a device are removed with it.
  await sendAll(
    options.send,
    DEVICE_IDS.map((deviceId) => deleteLink(encryptedLink(deviceId))),
  );
  await runNft(['-f', '-'], renderEncryptionTable(EMPTY_VIEW));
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
