import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createImageLimits } from '../../../daemon/calls/image-limits.ts';
import { ROUTE_PERMISSIONS } from '../../../docker-api/route-permissions.ts';
import { ROUTES } from '../../../docker-api/routes.ts';
import type { AccountKey } from '../../../lib/access/accounts.ts';
import { callerOfAccount } from '../../../manager/access/core/callers.ts';
import { findToken } from '../../../manager/access/tokens.ts';
import { limitedControl } from '../../../manager/calls/limited-control.ts';
import * as limits from '../../../manager/calls/node-limits.ts';
import type { Call, MethodTable } from '../../../proto/method.ts';
import * as services from '../../../proto/services.ts';
import { ADMINISTRATOR, callBy, tokenCaller } from '../../samples/call.ts';
import { contentOf } from '../api/api-store.ts';
import { node, task } from '../api/cluster-samples.ts';
import { DEPLOYER, IN_SHOP, openTwoStacks, SHOP } from './two-stacks.ts';

function forLimitedCallers(table: MethodTable): readonly string[] {
  const names = Object.keys(table).filter((name) =>
    ['view', 'deploy', 'terminal'].includes(table[name]?.rule.permission ?? ''),
  );
  return names.sort();
}

/** Endpoints that nobody but an admin may use. */
const FOR_ADMINS =
  /^\w+ \/(auth|system|images\/(create|load|get|search|prune|.*\/(get|push|history))|build\/prune|commit|swarm\/|networks\/(prune|.*connect)|containers\/(create|prune|\{id\}($|\/(start|stop|restart|kill|pause|unpause|rename|update|wait|attach|resize))))/;

describe('what limited callers reach', () => {
  it('is classified for each method', () => {
    const none = {} as never;
    assert.deepEqual(Object.keys(limitedControl(none)).sort(), forLimitedCallers(services.controlMethods));
    for (const [table, limit] of [
      [services.containerMethods, limits.CONTAINER_LIMITS],
      [services.localMethods, createImageLimits(none).local],
      [services.nodeNetworksMethods, limits.NETWORK_LIMITS],
      [services.detailsMethods, limits.DETAILS_LIMITS],
      [services.holdingsMethods, limits.HOLDINGS_LIMITS],
      [services.imageMethods, createImageLimits(none).images],
    ] as const)
      assert.deepEqual(Object.keys(limit(none, none)).sort(), forLimitedCallers(table));
  });

  it("is classified for each of Docker's endpoints", () => {
    const keys = ROUTES.map(({ method, path }) => `${method} ${path}`);
    assert.deepEqual(
      keys.filter((key) => !ROUTE_PERMISSIONS.has(key) && !FOR_ADMINS.test(key)),
      [],
    );
    assert.deepEqual(
      [...ROUTE_PERMISSIONS.keys()].filter((key) => !keys.includes(key)),
      [],
    );
  });

  it('has no values of request headers for a viewer', async () => {
    const { admin, must } = await openTwoStacks();
    await admin(
      'service update -d --domain-add shop.example.com:80 --domain-request-header-add Key:sesame shop_web',
    );
    assert.doesNotMatch(
      await must(tokenCaller({ ...SHOP, role: 'viewer' }), 'service inspect shop_web'),
      /sesame/,
    );
    assert.match(await must(DEPLOYER, 'service inspect shop_web'), /sesame/);
  });

  it('lets a refused push take back its own job, which does not run again', async () => {
    const { control, store, must, image } = await openTwoStacks();
    await must(DEPLOYER, `service create -d ${IN_SHOP} --mode replicated-job --name shop_job ${image}`);
    await must(DEPLOYER, 'service update -d --env-add A=b shop_job');
    const endedSlots = { items: [{ slot: 1, nodeId: '' }] };
    const request = { reference: 'shop_job', version: 0, rollback: true, endedSlots };
    const stranger = tokenCaller({ role: 'deployer', stack: 'blog' });
    await assert.rejects(async () => control.updateService(request, callBy(stranger)));
    const { service } = await control.updateService(request, callBy(DEPLOYER));
    const tasks = store.view().tasksOfService(service.id);
    assert.deepEqual(
      tasks.map(({ status }) => status.state),
      ['COMPLETE'],
    );
  });

  it('has no account that the audit log would show as root', async () => {
    const { skep } = await openTwoStacks();
    assert.match((await skep(ADMINISTRATOR, 'token create socket --role viewer')).output, /another meaning/);
  });

  it('leaves a webhook the check of a repository', async () => {
    const { control } = await openTwoStacks();
    const call = callBy({ kind: 'webhook', name: '', nodeId: 'm1' });
    await assert.rejects(control.checkRepository({ reference: 'none' }, call), { code: 'NOT_FOUND' });
  });

  for (const caller of [DEPLOYER, tokenCaller({ ...SHOP, role: 'viewer' })]) {
    it(`shows and changes nothing of another stack, through any method, for a ${caller.rights?.items[0]?.role}`, async () => {
      const { control, store } = await openTwoStacks();
      const [blog] = store.view().servicesBy.named('blog_web');
      assert.ok(blog);
      const ofBlog = { spec: blog.spec.task, serviceName: 'blog_web', nodeId: 'w1' };
      await store.update(() => [{ kind: 'put', object: task('task1', blog.id, 'RUNNING', ofBlog) }]);
      const before = contentOf(store);
      let answered = 0;
      for (const [name, method] of Object.entries(services.controlMethods as MethodTable)) {
        for (const reference of ['blog_web', blog.id, 'task1', 'blog_key', 'blog_default', 'blog', 'w1']) {
          const fields = {
            ...{
              reference,
              name: reference,
              kind: 'config',
              number: 1,
              sinceMs: 0,
              untilMs: Date.now(),
              serviceReferences: name === 'watch' ? [reference] : [],
            },
            ...{
              selector: { serviceIds: [reference], taskIds: [] },
              options: {},
              removeService: { reference },
            },
            ...(/^(create|update)Service$/.test(name) ? { spec: blog.spec } : {}),
            ...(name === 'listTasks' && reference === blog.id
              ? { progress: [{ serviceId: reference, operation: 'create' }] }
              : {}),
          };
          const request = method.request.decode(method.request.encode(fields));
          const handler = control[name as keyof typeof control] as (request: unknown, call: Call) => unknown;
          const stop = new AbortController();
          const ask = async () => {
            const answer = handler(request, callBy(caller, { signal: stop.signal }));
            return method.kind === 'unary'
              ? answer
              : (answer as AsyncIterable<unknown>)[Symbol.asyncIterator]().next();
          };
          const answer = await ask().catch((thrown: Error) =>
            assert.doesNotMatch(thrown.message, /the call reached/, name),
          );
          stop.abort();
          if (answer !== undefined) answered += 1;
          assert.doesNotMatch(JSON.stringify(answer) ?? '', /blog|SWMTKN|web:2/, `${name} ${reference}`);
          assert.ok(contentOf(store) === before, `${name} ${reference} changed the state`);
        }
      }
      assert.ok(answered > 70, `only ${answered} calls were answered`);
    });
  }

  it('has no passwords of volumes, and still allows scaling', async () => {
    const { admin, must, store, control } = await openTwoStacks();
    const options = 'volume-opt=type=cifs,volume-opt=device=//192.0.2.1/a,volume-opt=o=password=hunter2';
    await admin(`service update -d --mount-add src=shop_share,dst=/s,${options} shop_web`);
    assert.doesNotMatch(JSON.stringify(await control.listServices({}, callBy(DEPLOYER))), /hunter2/);
    await must(DEPLOYER, 'service scale -d shop_web=2');
    assert.match(JSON.stringify(store.view().servicesBy.named('shop_web')[0]?.spec), /hunter2/);
  });
});

describe('accounts', () => {
  const keyOf = (kind: AccountKey['kind'], { name, createdAtMs }: { name: string; createdAtMs: number }) => ({
    kind,
    name,
    createdAtMs,
    groups: [],
  });

  it('store only the hash of a token, which ends with its time, its grant or its removal', async () => {
    const { admin, store, skep } = await openTwoStacks();
    const [secret = ''] = (await admin('token create ci --role deployer --stack shop --ttl 2d')).split('\n');
    assert.doesNotMatch(JSON.stringify(store.view().cluster), new RegExp(secret));
    assert.throws(() => findToken(store.view(), secret, Date.now() + 49 * 3_600_000), /"ci" expired at/);
    const caller = callerOfAccount(
      store.view(),
      keyOf('token', findToken(store.view(), secret, Date.now())),
      'm1',
      Date.now(),
    );
    await admin('grant add token:ci viewer --stack blog');
    assert.equal((await skep(caller, 'service scale -d shop_web=2')).code, 0);
    await admin('grant add token:ci viewer --stack shop');
    assert.match((await skep(caller, 'service scale -d shop_web=3')).output, /token ci has lost a grant/);
    await admin('token rm ci');
    await admin('token create ci --role admin');
    assert.match((await skep(caller, 'service ls')).output, /token ci was removed/);
  });

  it('keep the users of the dashboard, whose role is a grant', async () => {
    const { admin, store } = await openTwoStacks();
    await admin('dashboard user add ada --role operator', 'a long password');
    assert.equal(store.view().cluster?.access, undefined);
    assert.equal(await admin('user ls --format {{.Name}}:{{.Rights}}'), 'ada:operator of the swarm');
    await admin('grant add ada deployer --stack shop');
    await admin('grant rm ada operator');
    assert.deepEqual(store.view().cluster?.dashboardAccess?.users, []);
    assert.equal(await admin('user ls --format {{.Rights}}'), 'deployer of stack shop');
    await admin('dashboard user rm ada');
    assert.equal(store.view().cluster?.access, undefined);
  });

  it('are refused while a manager has an earlier release', async () => {
    const { store, skep } = await openTwoStacks();
    await store.update(() => [
      { kind: 'put', object: node('m2', { spec: { role: 'manager' }, description: { logFormat: 7 } }) },
    ]);
    const earlier = /manager "m2" runs an earlier version/;
    assert.match((await skep(DEPLOYER, 'service ls')).output, earlier);
    assert.match(
      (await skep(tokenCaller({ role: 'admin' }), 'token create ci --role viewer')).output,
      earlier,
    );
    assert.match(
      (await skep(tokenCaller({ role: 'admin' }), 'context export dev --address a.test --role viewer -'))
        .output,
      earlier,
    );
  });

  it('refuse grants that would mean something else than they say', async () => {
    const { skep } = await openTwoStacks();
    for (const [line, reason] of [
      ['token create ci --stack shop', /--stack needs --role/],
      ['token create ci --role admin --stack shop', /no admin of stack shop/],
      ['token create ci --role viewer --stack=', /name/],
      ['grant add nobody viewer', /No such user: nobody/],
      ['grant rm group:a viewer', /is not viewer of the swarm/],
      ['share add network host --stack shop', /cannot be shared/],
    ] as const) {
      const { code, output } = await skep(tokenCaller({ role: 'admin' }), line);
      assert.match(output, reason);
      assert.notEqual(code, 0);
    }
  });
});
