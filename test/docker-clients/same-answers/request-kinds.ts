import * as fc from 'fast-check';

import { CONTAINERS } from './container-kinds.ts';
import { type DrawnRequest, PROGRAMS, type RequestKind } from './draws.ts';
import { INSIDE, NETWORKS, VOLUMES } from './object-kinds.ts';
import { SERVICES } from './service-kinds.ts';

/** All kinds of requests except for services. */
const REQUEST_KINDS: Readonly<Record<string, RequestKind>> = {
  ...CONTAINERS,
  ...INSIDE,
  ...NETWORKS,
  ...VOLUMES,
};

/** A request with the name of its kind. */
export interface Step extends DrawnRequest {
  readonly kind: string;
}

/** Sequences start with a network and containers, because most other requests need them. */
const NETWORK: Step = {
  kind: 'network create',
  method: 'POST',
  path: '/networks/create',
  body: { Name: 'n1', IPAM: { Config: [{ Subnet: '10.77.1.0/24' }] } },
};
const INITIAL: readonly Step[] = [
  {
    kind: 'container create',
    method: 'POST',
    path: '/containers/create?name=k1',
    body: { Image: 'box', Cmd: ['sh', '-c', PROGRAMS.lasts], HostConfig: { NetworkMode: 'n1' } },
  },
  {
    kind: 'container create',
    method: 'POST',
    path: '/containers/create?name=k2',
    body: { Image: 'box', Cmd: ['sh', '-c', PROGRAMS.ends], HostConfig: { Binds: ['v1:/data'] } },
  },
  { kind: 'container start', method: 'POST', path: '/containers/k1/start' },
  { kind: 'container start', method: 'POST', path: '/containers/k2/start', settles: true },
];

/** Returns all events since the start of the sequence. */
const EVENTS: Step = {
  kind: 'events',
  method: 'GET',
  path: '/events?since={since}&until={now}',
  answer: 'events',
};

function anyOf(
  kinds: Readonly<Record<string, RequestKind>>,
  minLength: number,
  maxLength: number,
): fc.Arbitrary<readonly Step[]> {
  const drawn = Object.entries(kinds).map(([kind, { weight, request }]) => ({
    weight,
    arbitrary: request.map((one): Step => ({ kind, ...one })),
  }));
  return fc.array(fc.oneof(...drawn), { minLength, maxLength, size: 'max' });
}

const SERVICE: Step = {
  kind: 'service create',
  method: 'POST',
  path: '/services/create',
  body: {
    Name: 's1',
    TaskTemplate: { ContainerSpec: { Image: 'box', Command: ['sh', '-c', PROGRAMS.lasts] } },
    Mode: { Replicated: { Replicas: 1 } },
  },
  settles: true,
};

/** Generates sequences of requests for swarms without services. */
export function serviceSequences(minLength: number, maxLength = minLength): fc.Arbitrary<readonly Step[]> {
  return anyOf(SERVICES, minLength, maxLength).map((others) => [SERVICE, ...others]);
}

/** Generates sequences of requests for engines without containers, networks and volumes. */
export function sequences(minLength: number, maxLength = minLength): fc.Arbitrary<readonly Step[]> {
  const any = anyOf(REQUEST_KINDS, minLength, maxLength);
  return fc
    .tuple(fc.subarray([...INITIAL]), any)
    .map(([first, others]) => [NETWORK, ...first, ...others, EVENTS]);
}
