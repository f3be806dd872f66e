import type { Chance } from '../../manager/raft/core/simulation/chance.ts';
import type { Schedule, SimProcess } from './schedule.ts';

/** How unreliable datagrams are at the moment. */
export interface NetworkFaults {
  lossRate: number;
  duplicateRate: number;
  /** The share of messages that take much longer than usual. */
  lateRate: number;
}

/** The number of datagrams by result. */
export interface NetworkCounts {
  delivered: number;
  lost: number;
  duplicated: number;
  late: number;
}

/** The names of the sender and receiver. */
export interface Route {
  readonly from: string;
  readonly to: string;
}

/** The network between the machines. */
export interface Network {
  readonly faults: NetworkFaults;
  readonly counts: NetworkCounts;
  /** The broken links in the form `from>to`. */
  readonly cut: Set<string>;
  isCut(route: Route): boolean;
  /** Delivers after a delay, maybe twice, late or never. Calls `target` on arrival, as the process may have ended. */
  sendDatagram(route: Route, target: () => SimProcess | undefined, deliver: () => void): void;
  /** Delivers once and in order, like a connection. Returns false if the link is broken. */
  sendOrdered(route: Route, target: SimProcess, deliver: () => void): boolean;
}

const MIN_DELAY_MS = 0.1;
const SPREAD_MS = 4;
const MAX_LATE_MS = 3_000;

export function createNetwork(schedule: Schedule, chance: Chance): Network {
  const cut = new Set<string>();
  const counts: NetworkCounts = { delivered: 0, lost: 0, duplicated: 0, late: 0 };
  const faults: NetworkFaults = { lossRate: 0, duplicateRate: 0, lateRate: 0 };
  const queues = new WeakMap<SimProcess, Map<string, (() => void)[]>>();
  const delay = (): number => MIN_DELAY_MS + chance.fraction() ** 2 * SPREAD_MS;
  const isCut = ({ from, to }: Route): boolean => cut.has(`${from}>${to}`);

  const carry = (
    route: Route,
    delayMs: number,
    target: () => SimProcess | undefined,
    deliver: () => void,
  ): void => {
    const owner = (): SimProcess | undefined => {
      const process = isCut(route) ? undefined : target();
      if (process === undefined) counts.lost++;
      else counts.delivered++;
      return process;
    };
    schedule.arrive(owner, delayMs, `frame ${route.from}>${route.to}`, deliver);
  };

  return {
    faults,
    counts,
    cut,
    isCut,
    sendDatagram: (route, target, deliver) => {
      if (chance.happens(faults.lossRate) || isCut(route)) {
        counts.lost++;
        return;
      }
      const isLate = chance.happens(faults.lateRate);
      if (isLate) counts.late++;
      carry(route, isLate ? chance.fraction() * MAX_LATE_MS : delay(), target, deliver);
      if (!chance.happens(faults.duplicateRate)) return;
      counts.duplicated++;
      carry(route, chance.fraction() * MAX_LATE_MS, target, deliver);
    },
    sendOrdered: (route, target, deliver) => {
      if (isCut(route)) {
        counts.lost++;
        return false;
      }
      const queue = queueOf(queues, target, route.from);
      queue.push(deliver);
      counts.delivered++;
      // The delays are random, but messages are always delivered in order.
      schedule.after(target, delay(), `stream ${route.from}>${route.to}`, () => queue.shift()?.());
      return true;
    },
  };
}

function queueOf(
  queues: WeakMap<SimProcess, Map<string, (() => void)[]>>,
  target: SimProcess,
  from: string,
): (() => void)[] {
  let byOrigin = queues.get(target);
  if (byOrigin === undefined) {
    byOrigin = new Map();
    queues.set(target, byOrigin);
  }
  let queue = byOrigin.get(from);
  if (queue === undefined) {
    queue = [];
    byOrigin.set(from, queue);
  }
  return queue;
}
