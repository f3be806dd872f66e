import assert from 'node:assert/strict';
import { hasEnded } from '../../../lib/services/deploys.ts';
import { CONTROLLERS } from '../../../manager/control-loop.ts';
import { plannedRemovals } from '../../../manager/rules/deploys/last-removals.ts';
import { serviceRemoval } from '../../../manager/rules/services/service-rules.ts';
import { sitesNeeding } from '../../../manager/rules/stacks/stack-domains.ts';
import { routesOf } from '../../../manager/rules/web/web-routes.ts';
import { routeFor } from '../../lib/ingress/labelled-services.ts';
import { ADMINISTRATOR, tokenCaller } from '../../samples/call.ts';
import { openTwoStacks } from './two-stacks.ts';

export const PORT = 'services.app.loadbalancer.server.port=80';
export const labelled = (...lines: readonly string[]) => ({
  deploy: { labels: ['traefik.enable=true', ...lines.map((line) => `traefik.http.${line}`)] },
});
export const header = (value: string) => `middlewares.m.headers.customrequestheaders.X-Stack=${value}`;
export const site = (stack: string, ...lines: readonly string[]) =>
  labelled(`routers.web.rule=Host(\`${stack}.test\`)`, ...lines);
export const guarded = (stack: string, ...lines: readonly string[]) =>
  site(stack, PORT, 'routers.web.middlewares=m', ...lines);

export async function openSwarm(role: string) {
  const { control, store, must, admin, image } = await openTwoStacks();
  await admin('network create -d overlay common');
  for (const stack of ['one', 'two']) await admin(`share add network common --stack ${stack}`);
  const skep = (stack: string, line: string, input = '') =>
    must(role === 'admin' ? ADMINISTRATOR : tokenCaller({ role: 'deployer', stack }), line, input);
  const deploy = (stack: string, parts: Readonly<Record<string, object>>) => {
    const services = Object.fromEntries(
      Object.entries(parts).map(([name, part]) => [name, { image, ...part }]),
    );
    const file = JSON.stringify({ services, networks: { common: { external: true } } });
    return skep(stack, `stack deploy -q --detach --prune -c - ${stack}`, file);
  };
  const routeOf = (stack: string) =>
    routeFor(routesOf(store.view()), `https://${stack}.test`) ?? assert.fail(`${stack} has no route`);
  const succeed = async () => {
    await store.update((view) =>
      [...view.services.values()]
        .filter((one) => one.prunedUntilMs !== undefined && sitesNeeding(view, one).length === 0)
        .map(serviceRemoval),
    );
    await store.update((view) =>
      [...view.deploys.values()]
        .filter((one) => !hasEnded(one))
        .flatMap((one) => [
          ...plannedRemovals(view, one),
          { kind: 'put', object: { ...one, state: 'succeeded' } },
        ]),
    );
  };
  const asOfEarlierRelease = () =>
    store.update(({ services }) =>
      [...services.values()].map(({ boundNames: _, ...object }) => ({ kind: 'put', object })),
    );
  const settle = async (nowMs = Date.now()) => {
    const decide = CONTROLLERS.find(({ name }) => name === 'web-names')?.decide;
    for (let pass = 0; pass < 6; pass++)
      await store.update((view) => decide?.(view, { nowMs, newId: () => '' }).changes ?? []);
  };
  return { control, settle, store, must, admin, skep, deploy, routeOf, succeed, asOfEarlierRelease };
}
