import type { AddressReport, AddressReports, AddressSpec } from '../../../lib/domain/objects.ts';
import { describeError, hasCode } from '../../../lib/errors.ts';
import { createListeners } from '../../../lib/listeners.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { createWakeup } from '../../../lib/time/timing.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { AddressPlan, LanCheck } from '../../../proto/messages.ts';
import {
  type AddressSight,
  foreignUse,
  type Holding,
  linkObstacle,
  nextAddressStep,
  placeOf,
} from './core/address-step.ts';

const CHECK_MS = 1_000;
/** For this long, a node that has failed to take an address is no candidate. */
const FAILURE_MS = 5_000;
/** A new daemon says nothing while it loads its routes, because its node may still serve. */
const LOADING_MS = 10_000;
/** How long a node that stops waits for the choice of another, and for the whole move. */
const CHOICE_MS = 3_000;
const HANDOVER_MS = 60_000;
const POLL_MS = 100;

/** The interfaces of a machine. What it holds outlives the daemon. */
export interface AddressHost {
  look(): Promise<AddressSight>;
  /** Replaces an earlier holding without a gap. Rejects with CONFLICT if another machine has a later generation. */
  hold(holding: Holding): Promise<void>;
  release(name: string): Promise<void>;
  /** Returns the MAC address of a neighbour that has the address; empty = none. */
  findUser(name: string, link: string): Promise<string>;
}

export interface NodeAddressesOptions {
  readonly host: AddressHost;
  /** Returns why the node serves no domains; empty = it does, or there are none. */
  readonly webFault: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

/** Follows the leader's plans for the addresses of the swarm. Without a leader, the last ones stay in force. */
export interface NodeAddresses {
  follow(plans: readonly AddressPlan[]): void;
  /** Must be called when the kernel and the ingress have applied a state. */
  noteServing(): void;
  reports(): AddressReports | undefined;
  onChange(listener: () => void): () => void;
  check(spec: AddressSpec): Promise<LanCheck>;
  /** Asks for other nodes to take the addresses, and waits a limited time for that. */
  handOver(): Promise<void>;
  close(): void;
  /** Takes all addresses off the node, after `close`. */
  leave(): Promise<void>;
}

interface State extends NodeAddressesOptions {
  plans: readonly AddressPlan[] | undefined;
  phase: 'loading' | 'late' | 'serving' | 'stopping';
  readonly failures: Map<string, Pick<AddressReport, 'obstacle' | 'superseded'>>;
}

async function followPlan(state: State, plan: AddressPlan, sight: AddressSight): Promise<void> {
  const { host, failures, clock, log } = state;
  const { name } = plan.spec;
  const step = nextAddressStep(plan, sight, state.phase === 'serving');
  if (step.kind === 'release') {
    await host.release(name);
    log('info', 'This node no longer has an address of the swarm.', { address: name });
  }
  if ((failures.get(name)?.superseded ?? plan.generation) !== plan.generation) failures.delete(name);
  if (step.kind !== 'hold' || failures.has(name)) return;
  try {
    await host.hold(step.holding);
    log('info', 'This node has an address of the swarm.', { address: name, link: step.holding.link });
  } catch (thrown) {
    log('warn', 'Cannot take an address of the swarm.', { address: name, error: describeError(thrown) });
    // No other node would fare better against a claim.
    failures.set(
      name,
      hasCode(thrown, 'CONFLICT')
        ? { obstacle: '', superseded: plan.generation }
        : { obstacle: describeError(thrown) },
    );
    clock.schedule(FAILURE_MS, () => failures.delete(name));
  }
}

function reportOf({ phase, failures }: State, spec: AddressSpec, sight: AddressSight): AddressReport {
  const { name } = spec;
  const held = sight.holdings.get(name);
  const generation = held?.isGuarded === true ? held.holding.generation : 0;
  if (phase === 'stopping') return { name, generation, obstacle: 'it is shutting down' };
  if (phase !== 'serving') return { name, generation, obstacle: 'it has not loaded its routes' };
  const obstacle = linkObstacle(spec, sight);
  return {
    name,
    generation,
    ...(obstacle === undefined ? (failures.get(name) ?? { obstacle: '' }) : { obstacle }),
  };
}

async function reconcile(state: State, plans: readonly AddressPlan[]): Promise<AddressReports | undefined> {
  const { host } = state;
  const before = await host.look();
  for (const name of before.holdings.keys())
    if (!plans.some(({ spec }) => spec.name === name)) await host.release(name);
  const hasWork = plans.some(
    (plan) => nextAddressStep(plan, before, state.phase === 'serving').kind !== 'rest',
  );
  const results = await Promise.allSettled(plans.map((plan) => followPlan(state, plan, before)));
  for (const result of results) if (result.status === 'rejected') throw result.reason;
  if (plans.length === 0 || state.phase === 'loading') return undefined;
  const after = hasWork ? await host.look() : before;
  return { items: plans.map(({ spec }) => reportOf(state, spec, after)), webFault: state.webFault() };
}

async function checkLan(host: AddressHost, spec: AddressSpec): Promise<LanCheck> {
  const sight = await host.look();
  const place = placeOf(spec, sight);
  if ('obstacle' in place) return { ...place, user: foreignUse(sight, spec.name)?.mac ?? '' };
  return { obstacle: '', user: await host.findUser(spec.name, place.link) };
}

async function untilHandedOver(state: State): Promise<void> {
  for (let waitedMs = 0; waitedMs < HANDOVER_MS; waitedMs += POLL_MS) {
    if (!state.plans?.some(({ isChosen, isReached }) => (isChosen ? waitedMs < CHOICE_MS : isReached)))
      return;
    await pause(state.clock, POLL_MS);
  }
}

export function startNodeAddresses(options: NodeAddressesOptions): NodeAddresses {
  const { host, clock, log } = options;
  const state: State = { ...options, plans: undefined, phase: 'loading', failures: new Map() };
  const listeners = createListeners<[]>();
  const closing = new AbortController();
  const wakeup = createWakeup(closing.signal);
  let reports: AddressReports | undefined;

  async function run(): Promise<void> {
    await wakeup.next();
    const cancelLoading = clock.schedule(LOADING_MS, () => {
      if (state.phase === 'loading') state.phase = 'late';
    });
    while (!closing.signal.aborted) {
      const { plans } = state;
      const before = reports;
      let isIdle = !plans?.length;
      try {
        reports = plans && (await reconcile(state, plans));
      } catch (thrown) {
        isIdle = false;
        log('warn', 'Cannot change the addresses of the swarm on this node.', {
          error: describeError(thrown),
        });
      }
      if (!isSameData(before, reports)) listeners.call();
      const cancel = isIdle ? undefined : clock.schedule(CHECK_MS, wakeup.wake);
      await wakeup.next();
      cancel?.();
    }
    cancelLoading();
  }

  const running = run();
  return {
    follow(plans) {
      if (!isSameData(plans, state.plans)) wakeup.wake();
      state.plans = plans;
    },
    noteServing() {
      if (state.phase === 'stopping' || state.phase === 'serving') return;
      state.phase = 'serving';
      wakeup.wake();
    },
    reports: () => reports,
    onChange: listeners.add,
    check: (spec) => checkLan(host, spec),
    handOver() {
      state.phase = 'stopping';
      wakeup.wake();
      return untilHandedOver(state);
    },
    close: () => closing.abort(),
    async leave() {
      await running;
      await reconcile(state, []);
    },
  };
}
