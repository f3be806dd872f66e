import { createManagerLinks, type ManagerConnection } from '../../../../agent/swarm/session/manager-links.ts';
import { pause, systemRandom } from '../../../../platform/system-clock.ts';
import type { LeaderResponse } from '../../../../proto/messages.ts';
import { fastClock } from './fast-clock.ts';

export type Answer = (LeaderResponse & { readonly afterMs?: number }) | Error | 'silent';

export const IS_LEADER = { isSelf: true, address: '' };
export const names = (address: string) => ({ isSelf: false, address, canRelay: address !== '' });

export function connectionWith(call: object): ManagerConnection {
  let isClosed = false;
  return {
    call: call as ManagerConnection['call'],
    watch: () => undefined,
    isBroken: () => isClosed,
    close() {
      isClosed = true;
    },
  };
}

/** Returns a search among managers with these answers, and the lists of its connections and questions. */
export function managersWith(answers: Record<string, Answer>, known = Object.keys(answers)) {
  const clock = fastClock();
  const [connected, asked]: [string[], string[]] = [[], []];
  const connectTo = (address: string) => {
    connected.push(address);
    return connectionWith({
      async leader() {
        asked.push(address);
        const answer = answers[address] ?? 'silent';
        if (answer === 'silent') return new Promise(() => undefined);
        if (answer instanceof Error) throw answer;
        await pause(clock, answer.afterMs ?? 1);
        return answer;
      },
    });
  };
  const links = createManagerLinks(connectTo, clock);
  return { managers: () => known, links, clock, random: systemRandom, connected, asked };
}
