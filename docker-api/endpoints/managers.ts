import type { Network } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Call } from '../../proto/method.ts';
import type { Endpoint, NodeCalls, Route } from '../endpoint.ts';
import { noManager } from '../swarm/no-manager.ts';

/** Error codes that may mean that this node is not a manager. */
const MAY_BE_NO_MANAGER: ReadonlySet<string> = new Set(['FAILED_PRECONDITION', 'UNAVAILABLE']);

/** Runs `request`. If it fails because this node is not a manager, throws Docker's error for that case instead. */
export async function callManagers<Response>(
  { local }: Pick<NodeCalls, 'local'>,
  call: Call,
  request: () => Promise<Response>,
): Promise<Response> {
  try {
    return await request();
  } catch (thrown) {
    if (!(thrown instanceof SkepError) || !MAY_BE_NO_MANAGER.has(thrown.code)) throw thrown;
    throw noManager(await local.info({}, call)) ?? thrown;
  }
}

function withManagerErrors(answer: Endpoint): Endpoint {
  return (request, node) => callManagers(node, request.call, () => answer(request, node));
}

/** Docker returns 500 for an update with an outdated version number. Clients only read the error text. */
const STATUSES = { FAILED_PRECONDITION: 400, CONFLICT: 500 } as const;

export function managerRoutes(routes: readonly Route[]): readonly Route[] {
  return routes.map((route) => ({
    ...route,
    answer: withManagerErrors(route.answer),
    statuses: { ...STATUSES, ...route.statuses },
  }));
}

export async function networksById(
  { control }: Pick<NodeCalls, 'control'>,
  call: Call,
): Promise<ReadonlyMap<string, Network>> {
  const { networks } = await control.listNetworks({}, call);
  return new Map(networks.map((network) => [network.id, network]));
}
