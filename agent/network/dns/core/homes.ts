// The stack of a client, whose names come before all others.

import type { BackendItem, BalancerItem, NetworkState } from '../../../../lib/domain/assignment.ts';

export interface Home {
  /** Changes with the other fields. */
  readonly id: number;
  readonly serviceIds: ReadonlySet<string>;
  /** These never lead to other stacks, even while the stack has no task for them. */
  readonly names: ReadonlySet<string>;
}

export type HomeOf = (client: BackendItem) => Home | undefined;

/** Returns a function to call with each state. A task keeps its last home while it outlives its service. */
export function createHomeFinder(): (state: Pick<NetworkState, 'balancers'>) => HomeOf {
  let known: readonly BalancerItem[] = [];
  let byContent = new Map<string, Home>();
  let ofServices = new Map<string, Home | undefined>();
  let ofClients = new Map<string, Home | undefined>();
  let count = 0;

  function index(balancers: readonly BalancerItem[]): void {
    const before = byContent;
    [known, byContent, ofServices] = [balancers, new Map(), new Map()];
    for (const [stack, members] of Map.groupBy(balancers, (one) => one.stack)) {
      const ids = members.map(({ id }) => id).sort();
      const names = members.flatMap((one) => one.names ?? []).sort();
      const content = JSON.stringify([ids, names]);
      const home = before.get(content) ?? { id: ++count, serviceIds: new Set(ids), names: new Set(names) };
      byContent.set(content, home);
      for (const id of ids) ofServices.set(id, stack === undefined ? undefined : home);
    }
  }

  return ({ balancers }) => {
    if (balancers.length !== known.length || balancers.some((one, place) => one !== known[place]))
      index(balancers);
    const before = ofClients;
    ofClients = new Map();
    return ({ id, serviceId }) => {
      const home = ofServices.has(serviceId) ? ofServices.get(serviceId) : before.get(id);
      ofClients.set(id, home);
      return home;
    };
  };
}
