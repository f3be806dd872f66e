// Sends requests through the routes that nodes get, as proto/web.proto describes it. It uses none of the rules.

import { ingressStateOf } from '../../../../../agent/swarm/session/core/assignment-state.ts';
import type { WebMatch, WebStep } from '../../../../../lib/domain/objects.ts';
import { networkItems } from '../../../../../manager/dispatcher/core/assignment-set.ts';
import type { StoreView } from '../../../../../manager/store/store.ts';
import { ownerOf } from '../../../../cluster/protection/sequences.ts';

export const HOSTS = ['a.x.test', 'b.x.test'];
export const PATHS = ['', '/admin', '/admin/help'];
export const CLIENTS = ['10.0.0.0/8', '11.0.0.0/8', '12.0.0.0/8'] as const;

export interface Visit {
  readonly host: string;
  readonly path: string;
  /** The block of the client's address. */
  readonly client: string;
  /** The name of a user, or the path of the login that knows the visitor. */
  readonly credential: string;
}

export const VISITS: readonly Visit[] = HOSTS.flatMap((host) =>
  PATHS.flatMap((path) =>
    CLIENTS.flatMap((client) =>
      ['', 'ann', 'bob', '/staff'].map((credential) => ({ host, path: `${path}/`, client, credential })),
    ),
  ),
);

export interface Answer {
  /** A guard has `denied` the request, and a `broken` route has a mistake. */
  readonly result: 'served' | 'denied' | 'closed' | 'broken';
  readonly service: string;
  readonly match: WebMatch;
  readonly guards: readonly WebStep[];
}

export function passes({ client, credential }: Visit, { allow, password, login }: WebStep): boolean {
  if (allow !== undefined) return allow.blocks.includes(client);
  if (password !== undefined) return password.users.some(({ name }) => name === credential);
  return login?.path === credential;
}

/** Returns the answer to each visit that has a route. */
export function answersIn(view: StoreView): ReadonlyMap<Visit, Answer> {
  const state = ingressStateOf({ sequence: '', tasks: new Map(), network: networkItems(view) });
  const answers = new Map<Visit, Answer>();
  let owner: ReturnType<typeof ownerOf>;
  for (const visit of VISITS) {
    // The next visits differ from the stranger's only in their credentials.
    if (visit.credential === '') owner = ownerOf(state, { scheme: 'https', ...visit });
    if (owner === undefined) continue;
    const { name, route, match } = owner;
    const guards = route.steps.filter(({ allow, password, login }) => allow ?? password ?? login);
    const ofGuards = guards.every((guard) => passes(visit, guard)) ? 'served' : 'denied';
    const result = route.isClosed ? 'closed' : route.target === undefined ? 'broken' : ofGuards;
    answers.set(visit, { result, service: name, match, guards });
  }
  return answers;
}
