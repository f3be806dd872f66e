import assert from 'node:assert/strict';
import { ingressStateOf } from '../../../../agent/swarm/session/core/assignment-state.ts';
import { networkItems } from '../../../../manager/dispatcher/core/assignment-set.ts';
import { ownerOf, runControllers } from '../../../cluster/protection/sequences.ts';
import { counter } from '../../../manager/api/cluster-samples.ts';
import { labelFlags, type WebSwarm } from './web-swarm.ts';

const user = (name: string, password = 'a') => `${name}:{SHA}${password.repeat(27)}=`;
export const [ANN, BOB, NEW_ANN] = [user('ann'), user('bob'), user('ann', 'b')];
const newId = counter('made');

/** Describes what nodes do with a request: its service, users and clients, or its status. */
export function answerTo({ store }: WebSwarm, path: string, host = 'a.test'): string {
  const state = ingressStateOf({ sequence: '', tasks: new Map(), network: networkItems(store.view()) });
  const owner = ownerOf(state, { scheme: 'https', host, path });
  if (owner?.route.target === undefined) return '404';
  const admitted = owner.route.steps.flatMap(
    ({ password, allow }) =>
      password?.users.map((one) => `${one.name}:${one.passwordHash}`) ?? allow?.blocks ?? [],
  );
  return [owner.name, ...admitted].join(' ');
}

export async function settle(swarm: WebSwarm, line: string, input = ''): Promise<string> {
  const { exitCode, stderr } = await swarm.run(line.split(' '), { input });
  assert.equal(exitCode, 0, stderr);
  await runControllers(swarm, newId, true);
  return stderr;
}

export const create = (swarm: WebSwarm, name: string, flags: string) =>
  settle(swarm, `service create -d --name ${name} ${flags} web:1`);
export const deploy = (swarm: WebSwarm, services: object) =>
  settle(swarm, 'stack deploy --detach --prune -c - st', JSON.stringify({ services }));
export const site = (ingress: object, more = {}) => ({ image: 'web:1', 'x-ingress': ingress, ...more });

export function routerFlags(name: string, rule: string, ...more: readonly string[]): string {
  const router = [`routers.${name}.rule=${rule}`, `routers.${name}.tls=true`];
  return labelFlags('enable=true', `services.${name}.loadbalancer.server.port=80`, ...router, ...more).join(
    ' ',
  );
}

export const guardedRouter = (rule: string, users: string) =>
  routerFlags('r', rule, 'routers.r.middlewares=m', `middlewares.m.basicauth.users=${users}`);
export const ADMIN = `--domain a.test/admin:80 --domain-auth ${ANN}`;

export const rollsBack = { update_config: { failure_action: 'rollback' } };
export const CRASH = { environment: { CRASH: '1' } };
export const statusOf = ({ store }: WebSwarm, name: string) =>
  store.view().servicesBy.named(name)[0]?.updateStatus;
