import { hasRebootMark } from '../../../lib/cluster/reboot-mark.ts';
import type { HealthPathState } from '../../../lib/domain/assignment.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { HealthPathStatus, SessionMessage } from '../../../proto/messages.ts';
import type { PeerWatch } from '../reach/peer-watch.ts';
import { mapFileName } from './core/configuration.ts';
import { HEALTH_KEY, PROBE_VARIABLE, RENEW_COMMAND, RENEW_PERIOD_MS } from './core/health-lines.ts';
import { parseMap } from './core/worker-state.ts';
import { type HaproxyPaths, masterSocketPath } from './haproxy-process.ts';
import { askHaproxy } from './runtime-socket.ts';
import { connectWorkers } from './workers.ts';

/** A node counts as probed for this long after a probe. */
const PROBED_FOR_MS = 120_000;
/** HAProxy forgets its last probe with each reload, so the daemon remembers it. */
const REMEMBER_PERIOD_MS = 20_000;
const ANSWER_TIMEOUT_MS = 2_000;
const MAX_FINISH_MS = 30_000;
const POLL_MS = 100;

export interface HealthPathOptions {
  readonly place: HaproxyPaths;
  /** The time that load balancers need to notice a change. */
  readonly delayMs: number;
  /** Resolves when the latest network state is in the kernel. */
  readonly networkApplied: () => Promise<unknown>;
  readonly peers: Pick<PeerWatch, 'reported' | 'firewall' | 'onReported'>;
  readonly onChange: () => void;
  readonly clock: Clock;
  readonly log: Log;
}

/** Decides what HAProxy tells load balancers about this node. */
export interface HealthPath {
  state(): HealthPathState;
  status(): Promise<HealthPathStatus>;
  /** Must be called after the network has got a state from the managers. */
  awaitNetwork(): void;
  follow(session: SessionMessage): void;
  /** Takes note of whether other nodes get new routes from the managers while this one does not. */
  setLeftOut(isLeftOut: boolean): void;
  /** Fails the path for good. If it is probed, waits until balancers have noticed and open requests have ended. */
  announceStop(): Promise<void>;
  close(): void;
}

function askWorker(place: HaproxyPaths, command: string): Promise<string | undefined> {
  return askHaproxy(masterSocketPath(place), `@1 ${command};quit\n`, ANSWER_TIMEOUT_MS).catch(
    () => undefined,
  );
}

async function untilRequestsEnded({ place, clock }: HealthPathOptions): Promise<void> {
  const workers = connectWorkers(masterSocketPath(place));
  const deadlineMs = clock.nowMs() + MAX_FINISH_MS;
  while (clock.nowMs() < deadlineMs) {
    const open = await workers.openRequests().catch(() => new Map<string, number>());
    if ([...open.values()].every((count) => count === 0)) return;
    await pause(clock, POLL_MS);
  }
}

function stateInSwarm({ node, nodeCount, isCutOff }: SessionMessage, missesPeers: boolean): HealthPathState {
  if (node.spec.availability === 'drain') return 'drained';
  if (hasRebootMark(node.spec) && nodeCount !== 1) return 'rebooting';
  // Only managers can tell a broken overlay from dead peers, but the node sees the repair without them.
  return isCutOff === true && missesPeers ? 'cut-off' : 'ok';
}

export async function openHealthPath(options: HealthPathOptions): Promise<HealthPath> {
  const { place, delayMs, peers, onChange, clock, log } = options;
  const earlier = await askWorker(place, `show map ${mapFileName('health')}`);
  // The kernel still has the network that an earlier daemon has loaded.
  let hasNetwork = earlier !== undefined && parseMap(earlier).get(HEALTH_KEY) !== 'starting';
  let session: SessionMessage | undefined;
  let isStopping = false;
  let isLeftOut = false;
  let probedAtMs = Number.NEGATIVE_INFINITY;
  const state = (): HealthPathState => {
    if (isStopping) return 'stopping';
    if (!hasNetwork) return 'starting';
    if (isLeftOut) return 'cut-off';
    return session === undefined
      ? 'ok'
      : stateInSwarm(session, peers.reported().length > 0 || peers.firewall() !== undefined);
  };
  const isProbed = async () => {
    const seconds = /value=<(\d+)>/.exec((await askWorker(place, `get var ${PROBE_VARIABLE}`)) ?? '')?.[1];
    if (seconds !== undefined) probedAtMs = Number(seconds) * 1_000;
    return clock.nowMs() - probedAtMs < PROBED_FOR_MS;
  };
  const renew = async () => void (await askWorker(place, RENEW_COMMAND));
  if (earlier !== undefined) await renew();
  const stops = [
    runPeriodically(clock, RENEW_PERIOD_MS, renew),
    runPeriodically(clock, REMEMBER_PERIOD_MS, async () => void (await isProbed())),
    peers.onReported(onChange),
  ];
  return {
    state,
    status: async () => ({ isProbed: await isProbed(), state: state(), delayMs }),
    awaitNetwork() {
      if (hasNetwork) return;
      void options.networkApplied().then(() => {
        hasNetwork = true;
        onChange();
      });
    },
    follow(message) {
      const before = state();
      session = message;
      if (state() !== before) onChange();
    },
    setLeftOut(value) {
      if (value === isLeftOut) return;
      isLeftOut = value;
      onChange();
    },
    async announceStop() {
      isStopping = true;
      onChange();
      // A daemon that has not reached a manager since its start applies no states.
      await askWorker(place, `set map ${mapFileName('health')} ${HEALTH_KEY} ${state()}`);
      if (!(await isProbed())) return;
      log('info', 'The health path fails; waiting for load balancers to notice.', { delayMs });
      await pause(clock, delayMs);
      await untilRequestsEnded(options);
    },
    close() {
      for (const stop of stops) stop();
    },
  };
}
