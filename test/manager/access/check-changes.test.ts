import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { mapContainers } from '../../../lib/services/sidecars.ts';
import {
  type FieldRule,
  NETWORK_FIELDS,
  SERVICE_FIELDS,
  specialSettingOf,
} from '../../../manager/rules/services/ordinary-fields.ts';
import { projectRoot } from '../../../platform/project.ts';
import { readContract } from '../../../proto/generator/contract.ts';
import type { Caller } from '../../../proto/messages.ts';
import { ADMINISTRATOR, callBy, LOCAL_CALL, tokenCaller } from '../../samples/call.ts';
import { contentOf } from '../api/api-store.ts';
import { node, serviceSpec, WEB_2 } from '../api/cluster-samples.ts';
import { HOLES } from './holes.ts';
import { DEPLOYER, IN_SHOP, openTwoStacks } from './two-stacks.ts';

type Swarm = Awaited<ReturnType<typeof openTwoStacks>>;

async function refuses({ skep, store }: Swarm, caller: Caller, line: string, reason: RegExp, input = '') {
  const before = contentOf(store);
  const { code, output } = await skep(caller, line, input);
  assert.match(output, reason, line);
  assert.match(output, /may not .* that needs/, line);
  assert.equal(code, 1, line);
  assert.ok(contentOf(store) === before, `${line} changed the state`);
}

describe('the fields that a deployer may set', () => {
  it('are all classified, down to the last message', async () => {
    const { messages } = await readContract(join(projectRoot(), 'proto'));
    const unclassified = (type: string, rule: FieldRule | undefined, path: string): string[] => {
      const fields = messages.find(({ name }) => name === type)?.fields;
      if (rule === undefined || (rule === true && fields !== undefined)) return [path];
      if (typeof rule !== 'object') return [];
      return (fields ?? []).flatMap((field) =>
        unclassified(field.type, rule[field.name], `${path}.${field.name}`),
      );
    };
    assert.deepEqual(unclassified('ServiceSpec', SERVICE_FIELDS, 'service'), []);
    assert.deepEqual(unclassified('NetworkSpec', NETWORK_FIELDS, 'network'), []);
    assert.deepEqual(unclassified('ServiceMode', { kind: true, replicas: true }, 'mode'), [
      'mode.maxConcurrent',
    ]);
  });

  it('do not include one that nobody has listed', () => {
    assert.equal(specialSettingOf(serviceSpec()), undefined);
    assert.equal(specialSettingOf({ ...serviceSpec(), gpus: 'all' } as ServiceSpec), 'the setting gpus');
  });
});

describe('a deployer of one stack', () => {
  it("does not decide whether other stacks' Traefik labels are served, and sees that they are not", async () => {
    const swarm = await openTwoStacks();
    const proxy = `${swarm.image} --providers.swarm`;
    await refuses(swarm, DEPLOYER, `service create -d ${IN_SHOP} --name shop_edge ${proxy}`, /add a proxy/);
    await swarm.admin(`service create -d --name edge ${proxy}`);
    const { labelOwner } = await swarm.control.getCluster({ withoutTokens: true }, callBy(DEPLOYER));
    assert.deepEqual(labelOwner, { name: '', role: 'guarding', isGone: false });
  });

  it('meets the same refusal in a new service, an update, a stack, a plan and a sidecar', async () => {
    const swarm = await openTwoStacks();
    const { control, store, image } = swarm;
    const call = callBy(DEPLOYER);
    for (const [flags, reason] of HOLES) {
      await refuses(swarm, DEPLOYER, `service create -d ${IN_SHOP} --name shop_x ${flags} ${image}`, reason);
      // The same flags work for an admin, which gives the specification.
      await swarm.admin(`service create -d ${IN_SHOP} --name shop_x ${flags} ${image}`);
      const { spec } = await control.getService({ reference: 'shop_x' }, LOCAL_CALL);
      await swarm.admin('service rm shop_x');
      const update = {
        reference: 'shop_web',
        version: 0,
        rollback: false,
        spec: { ...spec, name: 'shop_web' },
      };
      const stack = {
        name: 'shop',
        services: [{ spec }],
        networks: [],
        externalNetworks: [],
        files: [],
        prune: false,
        resolveImage: 'never',
      } as const;
      const { container } = spec.task;
      const plain = (await control.getService({ reference: 'shop_web' }, call)).spec;
      const withSidecar = {
        ...plain,
        task: { ...plain.task, sidecars: { items: [{ name: 'side', container, limits: {} }] } },
      };
      const isOfContainer = /^--(mount|privileged|cap-add|device|security-opt|log-driver)/.test(flags);
      const before = contentOf(store);
      for (const attempt of [
        () => control.updateService(update, call),
        () => control.deployStack(stack, call),
        () => control.planStack(stack, call),
        () => control.planChange({ createService: { spec } }, call),
        ...(isOfContainer ? [() => control.updateService({ ...update, spec: withSidecar }, call)] : []),
      ])
        await assert.rejects(async () => attempt(), { code: 'PERMISSION_DENIED' }, `${flags}: ${attempt}`);
      assert.ok(contentOf(store) === before, flags);
    }
  });

  it('may use what ordinary services need', async () => {
    const { must, image } = await openTwoStacks();
    await must(DEPLOYER, `secret create ${IN_SHOP} shop_key -`, 'one');
    await must(DEPLOYER, `network create -d overlay ${IN_SHOP} shop_back`);
    const flags =
      '--secret shop_key --network shop_back --mount src=shop_db_data,dst=/data --mount type=tmpfs,dst=/tmp --mount dst=/cache --cap-drop ALL --cap-add NET_BIND_SERVICE --publish 8080:80 --domain shop.example.com --limit-memory 64M --constraint node.role==worker';
    const create = `service create -d ${IN_SHOP} --name shop_db ${flags} ${image}`;
    await must(DEPLOYER, create);
    await must(DEPLOYER, 'secret update shop_key -', 'two');
    await must(DEPLOYER, 'service update -d --env-add A=b shop_db');
    await must(DEPLOYER, 'service rollback -d shop_db');
    await must(DEPLOYER, 'service rm shop_db');
    await must(DEPLOYER, create);
    await must(DEPLOYER, 'stack rm --detach shop');
  });

  it('cannot leave its stack by a label or a name', async () => {
    const swarm = await openTwoStacks();
    const { image } = swarm;
    await swarm.admin('grant add group:eu deployer --stack shop_eu');
    for (const [line, reason] of [
      [`service create -d --name blog_x ${image}`, /stack blog, for which the name is reserved/],
      [
        `service create -d --label com.docker.stack.namespace=blog --name blog_x ${image}`,
        /deployer for stack blog/,
      ],
      [`service create -d ${IN_SHOP} --name blog_db ${image}`, /stack blog, for which the name is reserved/],
      [`service create -d ${IN_SHOP} --name shop_eu_db ${image}`, /stack shop_eu/],
      [`service create -d ${IN_SHOP} --name db ${image}`, /begin its name with shop_/],
      ['service update -d --mount-add src=shop_eu_data,dst=/x shop_web', /the volume shop_eu_data/],
      ['service update -d --mount-add src=shop_{{.Node.Hostname}},dst=/x shop_web', /template/],
      ['service update -d --label-add com.docker.stack.namespace=blog shop_web', /change the label/],
      ['service update -d --label-rm com.docker.stack.namespace shop_web', /change the label/],
      [
        `network create -d overlay ${IN_SHOP} --subnet 192.168.7.0/24 shop_lan`,
        /addresses of its own choice/,
      ],
      ['stack rm --detach blog', /deployer for stack blog/],
      ['service update -d --image web:2 shop_web', /the image web, which is that of another stack/],
      ['service update -d --no-resolve-image --image blog-api:1 shop_web', /the image blog-api/],
      [`service update -d --image ${WEB_2} shop_web`, /by its ID/],
      [`service update -d --image private@${WEB_2} shop_web`, /by its ID/],
    ] as const)
      await refuses(swarm, DEPLOYER, line, reason);
    const { spec } = await swarm.control.getService({ reference: 'shop_web' }, LOCAL_CALL);
    const task = mapContainers(spec.task, (container) => ({
      ...container,
      image: 'nginx:1',
      imageId: WEB_2,
    }));
    const update = { reference: 'shop_web', version: 0, rollback: false, spec: { ...spec, task } };
    await assert.rejects(swarm.control.updateService(update, callBy(DEPLOYER)), /by its ID/);
  });

  it('gets no volume that a removed stack has left', async () => {
    const swarm = await openTwoStacks();
    await swarm.admin(
      `service create -d --label com.docker.stack.namespace=shop_eu --name shop_eu_db --mount src=shop_eu_data,dst=/d ${swarm.image}`,
    );
    await swarm.admin('service rm shop_eu_db');
    const left = node('w3', { description: { volumes: ['shop_eu_files'] } });
    await swarm.store.update(() => [{ kind: 'put', object: left }]);
    await refuses(
      swarm,
      DEPLOYER,
      'service update -d --mount-add src=shop_eu_data,dst=/x shop_web',
      /does not belong/,
    );
    await refuses(
      swarm,
      DEPLOYER,
      'service update -d --mount-add src=shop_eu_files,dst=/x shop_web',
      /an earlier stack/,
    );
  });

  it('may use what an admin has shared, but not take it over', async () => {
    const swarm = await openTwoStacks();
    for (const share of [
      'network blog_default',
      'domain Blog.Example.com',
      'port 25',
      'image web:2',
      'secret blog_key',
    ])
      await swarm.admin(`share add ${share} --stack shop`);
    const flags =
      '--network-add blog_default --domain-add blog.example.com/shop --publish-add 25:25 --secret-add blog_key';
    await swarm.must(DEPLOYER, `service update -d ${flags} --image web:2 shop_web`);
    await refuses(
      swarm,
      DEPLOYER,
      'service update -d --domain-add blog.example.com,priority=9999 shop_web',
      /take the requests/,
    );
    await refuses(
      swarm,
      DEPLOYER,
      `service create -d ${IN_SHOP} --name shop_x --network name=blog_default,alias=blog_web web:2`,
      /the alias blog_web/,
    );
    await assert.rejects(
      async () => swarm.control.removeNetwork({ reference: 'blog_default' }, callBy(DEPLOYER)),
      /may not remove the network/,
    );
    await refuses(swarm, DEPLOYER, 'secret update blog_key -', /change the secret/, 'mine');
    assert.match(
      (await swarm.skep(ADMINISTRATOR, 'share rm secret blog_key --stack shop')).output,
      /in use by shop_web/,
    );
    await swarm.admin('share rm --force secret blog_key --stack shop');
  });

  it('can only scale and restart a service that an admin has given a way to the host', async () => {
    const swarm = await openTwoStacks();
    await swarm.must(DEPLOYER, `config create ${IN_SHOP} shop_script -`, 'true');
    await swarm.admin(
      'service update -d --mount-add type=bind,src=/,dst=/host --config-add shop_script shop_web',
    );
    const viewer = tokenCaller({ role: 'viewer', stack: 'shop' });
    await refuses(swarm, viewer, 'config inspect shop_script', /may not read the content of the config/);
    await swarm.must(DEPLOYER, 'service scale -d shop_web=3');
    await swarm.must(DEPLOYER, 'service update -d --force shop_web');
    await refuses(swarm, DEPLOYER, 'service update -d --args sh shop_web', /a path of the host/);
    await refuses(
      swarm,
      DEPLOYER,
      'config update shop_script -',
      /a service with a path of the host uses/,
      'sh',
    );
    await refuses(swarm, DEPLOYER, 'service update -d --mount-rm /host shop_web', /a path of the host/);
    // Once the version has run, the next update can be rolled back to it automatically.
    await swarm.store.update((view) =>
      view.servicesBy.named('shop_web').map(({ unproven: _, ...object }) => ({ kind: 'put', object })),
    );
    await swarm.admin('service update -d --mount-rm /host shop_web');
    await refuses(swarm, DEPLOYER, 'config update shop_script -', /a path of the host/, 'sh');
    await refuses(swarm, DEPLOYER, 'service rollback -d --to 2 shop_web', /a path of the host/);
  });

  it('gets a private image of another stack only with a login of its own, which stays in its stack', async () => {
    const { control, store } = await openTwoStacks();
    const withImage = async (name: string, caller: Caller, password?: string) => {
      const { spec } = await control.getService({ reference: name }, LOCAL_CALL);
      const task = mapContainers(spec.task, ({ imageId: _, ...container }) => ({
        ...container,
        image: 'registry.test/private:1',
      }));
      const login = password && {
        registryLogin: { server: 'registry.test', username: 'u', password, identityToken: '' },
      };
      return control.updateService(
        { reference: name, version: 0, rollback: false, spec: { ...spec, task }, ...login },
        callBy(caller),
      );
    };
    await withImage('blog_web', LOCAL_CALL.caller, 'of blog');
    await assert.rejects(withImage('shop_web', DEPLOYER), /the image registry.test\/private/);
    await assert.rejects(withImage('shop_web', DEPLOYER, 'wrong'), /the image registry.test\/private/);
    await withImage('shop_web', DEPLOYER, 'right');
    assert.equal(store.view().servicesBy.named('blog_web')[0]?.registryLogin?.password, 'of blog');
  });
});

describe('a deployer of one service', () => {
  it('keeps what the service has, and adds nothing of its stack', async () => {
    const swarm = await openTwoStacks();
    const caller = tokenCaller({ role: 'deployer', service: 'blog_web' });
    await swarm.must(caller, 'service update -d --image web:1 --env-add A=b blog_web');
    await refuses(swarm, caller, 'service update -d --secret-add blog_key blog_web', /the secret blog_key/);
    await refuses(swarm, caller, 'stack rm --detach blog', /deployer for stack blog/);
    assert.equal(await swarm.must(caller, 'service ls --format {{.Name}}'), 'blog_web');
  });
});

describe('a deployer of the whole swarm', () => {
  it('deploys each stack, but joins none to another', async () => {
    const swarm = await openTwoStacks();
    const caller = tokenCaller({ role: 'deployer' });
    await swarm.must(caller, 'service update -d --secret-add blog_key blog_web');
    await swarm.must(
      caller,
      'stack deploy -q --detach -c - wiki',
      `services: {web: {image: "${swarm.image}"}}`,
    );
    await refuses(swarm, caller, 'service update -d --secret-add blog_key shop_web', /the secret blog_key/);
    await refuses(swarm, caller, 'service update -d --cap-add ALL shop_web', /further capabilities/);
  });
});
