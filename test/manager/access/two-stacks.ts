import assert from 'node:assert/strict';
import type { Right } from '../../../lib/domain/objects.ts';
import { createRootControl } from '../../../manager/ca/rotate-root.ts';
import { controlHandlers } from '../../../manager/calls/control-handlers.ts';
import type { ImageResolver } from '../../../manager/operations/images/registry-answers.ts';
import { volumeCalls } from '../../../manager/operations/volumes/volume-calls.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import { guard, handlersOf } from '../../../proto/gate.ts';
import type { Caller } from '../../../proto/messages.ts';
import type { Call } from '../../../proto/method.ts';
import { controlMethods } from '../../../proto/services.ts';
import { withDaemon } from '../../cli/daemon-double.ts';
import { ADMINISTRATOR, callBy, tokenCaller } from '../../samples/call.ts';
import { openApi, UPGRADED_CLUSTER } from '../api/api-store.ts';
import { accountsOf, addressesOf, alertsOf, certificatesOf, repositoriesOf } from '../calls/volumes-of.ts';

export const SHOP: Right = { role: 'deployer', stack: 'shop' };
export const DEPLOYER = tokenCaller(SHOP);
export const IN_SHOP = '--label com.docker.stack.namespace=shop';

const DIGEST = `sha256:${'d'.repeat(64)}`;

/** A registry with public images, and with private ones for the password `right`. */
const resolve: ImageResolver = async (reference, login) => {
  if (reference.includes('-free')) return { kind: 'failed', reference, reason: 'not found', isAbsent: true };
  return reference.includes('private') && login?.password !== 'right'
    ? { kind: 'failed', reference, reason: 'denied' }
    : { kind: 'digest', reference, digest: DIGEST };
};

export const BLOG = `services:
  web:
    image: web:2
    environment: [KEY=blog-value]
    volumes: [data:/data]
    deploy:
      labels:
        traefik.enable: "true"
        traefik.http.routers.blog.rule: Host(\`blog.example.com\`)
        traefik.http.routers.blog.middlewares: guard
        traefik.http.services.blog.loadbalancer.server.port: "80"
  edge:
    image: web:2
    deploy:
      labels:
        traefik.enable: "true"
        traefik.http.middlewares.guard.ipallowlist.sourcerange: 10.0.0.0/8
volumes: {data: }
`;

const NODES = UPGRADED_CLUSTER.map((object) =>
  object.kind === 'node' && object.description !== undefined
    ? { ...object, description: { ...object.description, webServer: '2.6' } }
    : object,
);

/** Returns a manager with the stacks blog and shop, and `skep`, which runs a command line as a caller. */
export async function openTwoStacks() {
  const { api, store } = await openApi(...NODES);
  const registry = { resolve };
  const leading = () => ({ volumes: { backups: { progressOf: () => undefined } } }) as never;
  const control = guard(
    controlMethods,
    controlHandlers({
      ...{ api, store },
      resolve: (...question) => registry.resolve(...question),
      root: createRootControl({ store, nowMs: Date.now, random: systemRandom, log: () => undefined }),
      volumes: volumeCalls({
        store,
        leading,
        clock: systemClock,
        random: systemRandom,
        log: () => undefined,
      }),
      certificates: certificatesOf(store),
      repositories: repositoriesOf(),
      alerts: alertsOf(store),
      addresses: addressesOf(store),
      accounts: accountsOf(store),
      logBroker: () => assert.fail('the call reached the logs'),
      dispatcher: () => assert.fail('the call reached the connections'),
    }),
  );
  const skep = async (caller: Caller, line: string, input = '') => {
    const asCaller = handlersOf(
      controlMethods,
      (_, name) =>
        (request, { signal }) =>
          (control[name] as (request: unknown, call: Call) => unknown)(request, callBy(caller, { signal })),
    );
    let outcome = { code: -1, output: '' };
    await withDaemon({ control: asCaller }, async ({ run }) => {
      const { exitCode, stdout, stderr } = await run(line.split(' '), { input });
      outcome = { code: exitCode, output: `${stdout}${stderr}`.trim() };
    });
    return outcome;
  };
  const must = async (caller: Caller, line: string, input = '') => {
    const { code, output } = await skep(caller, line, input);
    assert.equal(code, 0, `${line}: ${output}`);
    return output;
  };
  const admin = (line: string, input = '') => must(ADMINISTRATOR, line, input);
  await admin('stack deploy -q --detach -c - blog', BLOG);
  for (const kind of ['secret', 'config'])
    await admin(`${kind} create --label com.docker.stack.namespace=blog blog_key -`, 'blog-value');
  await must(DEPLOYER, `service create -d ${IN_SHOP} --name shop_web nginx@${DIGEST}`);
  return { registry, control, store, skep, must, admin, image: `nginx@${DIGEST}` };
}
