import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { BLANK_INGRESS, claimedAddresses } from '../../../../lib/ingress/ingress.ts';
import { pauseReasonOf } from '../../../../lib/services/previous-version.ts';
import { parseMount } from '../../../../lib/specification/mount.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { decideAllocation } from '../../../../manager/allocator/allocation.ts';
import { findNetwork } from '../../../../manager/rules/find.ts';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { deployStackSteps } from '../../../../manager/rules/stacks/stack-rules.ts';
import { createMountLookup } from '../../../../manager/rules/volumes/volume-users.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { network, port } from '../../api/cluster-samples.ts';
import {
  CANARY,
  FROM_ZERO,
  openShop,
  type Shop,
  shopSpec,
  shopWith,
  withImage,
} from '../../orchestrator/rollout/shop.ts';

const SITE = { ingress: FROM_ZERO.ingress };
const IN_STACK = { labels: { [STACK_LABEL]: 'mall' } };

function onPort(number: number): Partial<ServiceSpec> {
  return { endpoint: { mode: 'vip', ports: [port(number)] } };
}

/** Stores an update, which only the allocator sees. */
function beginUpdate(shop: Shop, image: string, edit: (spec: ServiceSpec) => ServiceSpec): void {
  const spec = withImage(edit(shop.service().spec), image);
  shop.store((view, context) =>
    updateServiceRule(view, context, { reference: 'shop', version: 0, rollback: false, spec }),
  );
  shop.store((view, context) => ({ ...decideAllocation(view, context), result: undefined }));
}

const withoutSite = ({ ingress: _, ...spec }: ServiceSpec): ServiceSpec => spec;
const wait = (shop: Shop) => shop.ask(() => ({ changes: [], result: undefined }));

function deployOn(shop: Shop, name: string, image: string): void {
  const blank = withImage(shopSpec({ mode: { kind: 'replicated', replicas: 1 } }, 'rollback'), image);
  const spec: ServiceSpec = {
    ...blank,
    update: { ...blank.update, order: 'stop-first' },
    task: { ...blank.task, networks: [{ target: name, aliases: [] }] },
  };
  const request: DeployStackRequest = {
    name: 'mall',
    services: [{ spec }],
    networks: [network(name).spec],
    externalNetworks: [],
    files: [],
    prune: true,
    resolveImage: 'never',
  };
  shop.ask((view, context) => {
    const steps = deployStackSteps(view, context, request, new Map());
    for (;;) {
      const { done, value } = steps.next();
      if (done === true) return value;
    }
  });
}

describe('the previous version of a service', () => {
  it('keeps a pruned network until the update has succeeded', () => {
    const shop = openShop();
    deployOn(shop, 'old', 'app:1');
    deployOn(shop, 'new', 'app:crash');
    assert.deepEqual(shop.running(), ['app:1 pw1']);
    deployOn(shop, 'new', 'app:2');
    assert.throws(() => findNetwork(shop.view, 'old'), /No such network/);
  });

  for (const [what, claim, edit] of [
    ['shop.test', SITE, withoutSite],
    ['port 8080/tcp', onPort(8080), (spec: ServiceSpec) => ({ ...spec, ...onPort(8081) })],
  ] as const) {
    it(`keeps ${what} until the update has succeeded`, () => {
      const shop = shopWith(claim, 'rollback');
      const take = () => shop.create(shopSpec({ name: 'other', ...claim }));
      beginUpdate(shop, 'app:2', edit);
      assert.throws(take, new RegExp(`${what} returns to service "shop"`));
      wait(shop);
      take();
    });

    it(`does not keep ${what} if a failure only pauses`, () => {
      const shop = shopWith(claim);
      beginUpdate(shop, 'app:2', edit);
      shop.create(shopSpec({ name: 'other', ...claim }));
    });
  }

  it('keeps its volume from prunes until the update has succeeded', () => {
    const shop = shopWith({}, 'rollback');
    const mounting =
      (source: string) =>
      (spec: ServiceSpec): ServiceSpec => ({
        ...spec,
        task: {
          ...spec.task,
          container: { ...spec.task.container, mounts: [parseMount(`source=${source},target=/data`)] },
        },
      });
    shop.change(mounting('old'));
    beginUpdate(shop, 'app:2', mounting('new'));
    assert.deepEqual(createMountLookup(shop.view)('old'), [shop.service()]);
    wait(shop);
    assert.deepEqual(createMountLookup(shop.view)('old'), []);
  });
});

describe('a rollback onto a domain that another service of the stack has taken', () => {
  for (const [title, settings, image] of [
    ['a failed update', {}, 'app:crash'],
    ['a failed canary', CANARY, 'app:crash'],
    ['an aborted canary', CANARY, 'app:2'],
  ] as const) {
    const failWith = (claim: Partial<ServiceSpec>): Shop => {
      const shop = shopWith({ ...IN_STACK, ...claim, ...onPort(8080), ...settings }, 'rollback');
      beginUpdate(shop, image, (spec) => ({ ...withoutSite(spec), ...IN_STACK, ...onPort(8081) }));
      const { warnings } = shop.create(shopSpec({ name: 'other', ...SITE, ...IN_STACK, ...onPort(8080) }));
      if (image === 'app:2') shop.rollBack();
      assert.deepEqual(
        shop.view.servicesBy.onDomain('shop.test').map(({ spec }) => spec.name),
        ['other'],
      );
      assert.match(warnings.join(), /if the update of service "shop" fails, it cannot get shop.test back/);
      return shop;
    };

    it(`takes back ${title} without the domain`, () => {
      const shop = failWith(SITE);
      assert.match(shop.service().updateStatus?.reason ?? '', /another service keeps shop.test.* port 8080/);
      assert.deepEqual(shop.running(), ['app:1 pw1']);
    });

    it(`takes back ${title} with the other addresses of the router`, () => {
      const labels = {
        ...IN_STACK.labels,
        'traefik.enable': 'true',
        'traefik.http.routers.shop.rule': 'Host(`shop.test`) || (Host(`b.test`) && PathPrefix(`/shop`))',
        'traefik.http.services.shop.loadbalancer.server.port': '80',
      };
      const shop = failWith({ labels });
      assert.deepEqual(claimedAddresses(shop.service().spec), ['b.test/shop']);
      assert.deepEqual(shop.running(), ['app:1 pw1']);
    });

    it(`pauses ${title} if the domain was a redirect`, () => {
      const routes = [{ host: 'b.test', path: '', port: 80 }];
      const shop = failWith({ ingress: { ...BLANK_INGRESS, routes, redirects: ['shop.test'] } });
      assert.match(
        pauseReasonOf(shop.service()) ?? '',
        /cannot be rolled back: .*already a domain of service "other"/,
      );
      if (settings === CANARY) assert.deepEqual(shop.running(), ['app:1 pw1']);
    });

    it(`takes back ${title} without the router of the domain`, () => {
      const labels = {
        ...IN_STACK.labels,
        'traefik.enable': 'true',
        'traefik.http.routers.shop.rule': 'Host(`shop.test`)',
        'traefik.http.services.shop.loadbalancer.server.port': '80',
      };
      const shop = failWith({ labels });
      assert.match(shop.service().updateStatus?.reason ?? '', /another service keeps shop.test/);
      assert.deepEqual(shop.running(), ['app:1 pw1']);
    });
  }
});
