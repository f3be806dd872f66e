import type { IngressPlan } from '../../../agent/network/ingress/core/ingress-plan.ts';
import { planIngress } from '../../../agent/network/ingress/core/ingress-plan.ts';
import { bySpecificity } from '../../../agent/network/ingress/core/route-lookup.ts';
import { NEW_SUFFIX, poolOf, serviceSections } from '../../../agent/network/ingress/core/service-sections.ts';
import { startFailure } from '../../../agent/network/ingress/refused-parts.ts';
import type { SessionDependencies } from '../../../agent/swarm/session/session.ts';
import type { IngressState } from '../../../lib/domain/assignment.ts';
import type { WebStep } from '../../../lib/domain/objects.ts';
import { separateRoutesOf } from '../../../lib/ingress/version-ports.ts';
import { createListeners } from '../../../lib/listeners.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { IngressOutcome } from '../../../proto/messages.ts';
import { checkRule } from '../cluster/inputs.ts';
import type { World } from '../cluster/world.ts';
import type { NodeMachine } from './machine.ts';

/* Models HAProxy and the loop of agent/network/ingress/ingress.ts. The plan that it follows is the real one. */

const MAX_APPLY_MS = 80;
const MAX_LATE_MS = 3_000;
const RETRY_MS = 1_000;
const SERVED: IngressOutcome = { refusals: [] };
const NOT_STARTED: IngressOutcome = { refusals: [], failure: startFailure('HAProxy failed to start') };

export interface WebRequest {
  readonly host: string;
  readonly path: string;
  readonly client?: string;
  readonly passwordHash?: string;
}

/** Where a request ends. */
export interface WebAnswer {
  readonly serviceId: string;
  /** False if the route turns the client away. */
  readonly isAdmitted: boolean;
  readonly taskIds: readonly string[];
}

function hasRoutes(state: IngressState | undefined): boolean {
  return state?.balancers.some(({ web }) => web !== undefined) === true;
}

/** Returns the ingress of the daemon that is starting. */
export function connectToProxy(
  { inputs, parts }: World,
  machine: NodeMachine,
): SessionDependencies['ingress'] {
  const { clock, chance } = inputs;
  const { proxy } = machine;
  let running: Promise<void> | undefined;
  let applied = Promise.resolve();
  let confirm = (): void => undefined;
  let outcome = SERVED;
  const listeners = createListeners<[]>();
  const finish = (next: IngressOutcome): void => {
    const isChanged = next !== outcome;
    outcome = next;
    if (isChanged) listeners.call();
    confirm();
  };
  const applyLatest = async (): Promise<void> => {
    await pause(clock, chance.below(proxy.health === 'late' ? MAX_LATE_MS : MAX_APPLY_MS));
    while (proxy.health === 'failing') {
      // Without a running HAProxy, no request can reach a task that is stopping.
      if (proxy.served === undefined) finish(NOT_STARTED);
      await pause(clock, RETRY_MS);
    }
    proxy.served = proxy.received;
    running = undefined;
    for (const part of parts) checkRule(inputs, () => part.onRoutes?.(machine));
    finish(SERVED);
  };
  return {
    apply(state) {
      proxy.received = state;
      if (running !== undefined || !(hasRoutes(state) || hasRoutes(proxy.served))) return;
      applied = new Promise((resolve) => {
        confirm = resolve;
      });
      running = applyLatest();
    },
    applied: () => applied,
    outcome: () => outcome,
    onChange: listeners.add,
    onNeeded: () => () => undefined,
    visitedServices: () => [],
  };
}

const PLANS = new WeakMap<IngressState, IngressPlan>();

function isInBlock(address: string, block: string): boolean {
  const [first = '', length = '32'] = block.split('/');
  const bitsOf = (text: string) => text.split('.').reduce((bits, part) => bits * 256 + Number(part), 0);
  return (bitsOf(address) ^ bitsOf(first)) >>> (32 - Number(length)) === 0;
}

function passes({ client = '203.0.113.1', passwordHash }: WebRequest, { allow, password }: WebStep): boolean {
  if (allow !== undefined) return allow.blocks.some((block) => isInBlock(client, block));
  return password?.users.some((user) => user.passwordHash === passwordHash) ?? true;
}

/** Sends a plain HTTP request to a node. Returns undefined if it has no route for it. */
export function visit({ proxy: { served } }: NodeMachine, request: WebRequest): WebAnswer | undefined {
  if (served === undefined) return undefined;
  const plan = PLANS.get(served) ?? planIngress(served);
  PLANS.set(served, plan);
  const wanted = `${request.host}/http${request.path || '/'}#`;
  const [key = ''] = [...plan.maps.routes.keys()].filter((one) => wanted.startsWith(one)).sort(bySpecificity);
  const [name, release] =
    plan.maps.routes
      .get(key)
      ?.replace(/^\d+\|/, '')
      .split('~') ?? [];
  for (const balancer of served.balancers) {
    const { backends } = serviceSections(balancer, separateRoutesOf(served.backends).get(balancer.id));
    const backend = backends.find((one) => one.name === name);
    if (backend === undefined) continue;
    const pools = (release === undefined ? [''] : ['', NEW_SUFFIX]).map(
      (suffix) => poolOf(backend.name) + suffix,
    );
    const taskNames = pools.flatMap((pool) => [...(plan.servers.get(pool)?.keys() ?? [])]);
    return {
      serviceId: balancer.id,
      isAdmitted: backend.target !== undefined && backend.guards.every((step) => passes(request, step)),
      taskIds: served.backends.flatMap(({ id, taskName }) => (taskNames.includes(taskName) ? id : [])),
    };
  }
  return undefined;
}
