import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { filesOfSpec } from '../../../../lib/services/file-versions.ts';
import { NO_HEALTH_CHECK } from '../../../../lib/services/health-check.ts';
import { controlGroupFields } from '../../../../lib/specification/container-fields.ts';
import { withContainer } from '../../../../lib/specification/kept-parts.ts';
import { failureOfOrigin } from '../../../../manager/rules/stacks/repository-deploy.ts';
import { deployStackSteps } from '../../../../manager/rules/stacks/stack-rules.ts';
import { abortServiceRule } from '../../../../manager/rules/versions/release-rules.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { CANARY, MIGRATION, openShop, type Shop, shopSpec, withImage } from './shop.ts';

function deployStack(shop: Shop, parts: Partial<DeployStackRequest>) {
  const blank = { services: [], networks: [], externalNetworks: [], files: [], prune: false };
  const request = { ...blank, name: 'go', resolveImage: 'never', ...parts } as const;
  return shop.ask((view, context) => {
    const steps = deployStackSteps(view, context, request, new Map());
    for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
  });
}

describe('a deploy from a repository', () => {
  function deploy(
    shop: Shop,
    spec: ServiceSpec,
    fingerprint: string,
    failedVersions: 'retry' | 'skip' | 'refuse',
  ) {
    return deployStack(shop, { services: [{ spec }], repository: { fingerprint, failedVersions } });
  }

  for (const [what, settings, image] of [
    ['whose command failed', MIGRATION, 'app:unmigrated'],
    ['whose canary was withdrawn', CANARY, 'app:crash'],
    ['whose update is paused', {}, 'app:crash'],
  ] as const) {
    it(`tries a version ${what} again only on request`, () => {
      const shop = openShop();
      const bad = withImage(shopSpec(settings), image);
      deploy(shop, shopSpec(settings), 'good', 'skip');
      deploy(shop, bad, 'bad', 'skip');
      shop.starts.length = 0;
      assert.throws(() => deploy(shop, bad, 'bad', 'refuse'), /service "shop": update (paused|rolled back)/);
      shop.rotate('second');
      const [part] = deploy(shop, bad, 'another service changed', 'skip').parts;
      assert.equal(part?.outcome, 'unchanged');
      assert.match(failureOfOrigin(shop.service(), 'another service changed') ?? '', /update|failed before/);
      shop.starts.length = 0;
      deploy(shop, bad, 'bad', 'retry');
      assert.ok(shop.starts.some((start) => start.endsWith(image)));
    });
  }

  it('stays failed for the next commit if the paused update has replaced all tasks', () => {
    const shop = openShop();
    const spec = shopSpec({ update: { ...shopSpec({}).update, order: 'stop-first', parallelism: 0 } });
    deploy(shop, spec, 'good', 'skip');
    for (const fingerprint of ['bad', 'another service changed']) {
      deploy(shop, withImage(spec, 'app:crash'), fingerprint, 'skip');
      assert.match(failureOfOrigin(shop.service(), fingerprint) ?? '', /update paused/);
    }
  });

  it('leaves out a version that was scaled before it failed', () => {
    const shop = openShop();
    const bad = withImage(shopSpec(CANARY), 'app:2');
    deploy(shop, shopSpec(CANARY), 'good', 'skip');
    deploy(shop, bad, 'bad', 'skip');
    shop.scale(5);
    shop.crash();
    assert.equal(shop.service().spec.task.container.image, 'app:1');
    assert.equal(deploy(shop, bad, 'another service changed', 'skip').parts[0]?.outcome, 'unchanged');
  });

  it('reverts a change by hand that failed', () => {
    const shop = openShop();
    deploy(shop, shopSpec(MIGRATION), 'good', 'skip');
    shop.update('app:unmigrated');
    deploy(shop, shopSpec(MIGRATION), 'good', 'refuse');
    assert.equal(shop.service().spec.task.container.image, 'app:1');
  });
});

describe('content that a stack deploys', () => {
  function deploy(
    shop: Shop,
    kind: 'secret' | 'config',
    settings: ServiceSpec,
    image: string,
    content: string,
  ) {
    const files = [{ kind, spec: { name: 'settings', labels: {} }, data: new TextEncoder().encode(content) }];
    const items = [{ name: 'settings', target: 'settings', uid: '0', gid: '0', mode: 0o444 }];
    const container = { ...settings.task.container, image, [`${kind}s`]: { items } };
    const services = [{ spec: { ...settings, task: { ...settings.task, container } } }];
    deployStack(shop, { services, files });
  }
  const stateOf = (shop: Shop, kind: 'secret' | 'config') => {
    const { container } = shop.service().spec.task;
    return [container.image, filesOfSpec(container, kind)[0]?.version ?? 1];
  };

  for (const kind of ['secret', 'config'] as const) {
    it(`is taken back with the image that came with this ${kind} and failed`, () => {
      const [shop, spec] = [openShop(), shopSpec({}, 'rollback')];
      deploy(shop, kind, spec, 'app:1', 'old');
      deploy(shop, kind, spec, 'app:crash', 'new');
      assert.deepEqual(stateOf(shop, kind), ['app:1', 1]);
      assert.equal(
        /back at version 1 of the secret/.test(shop.service().updateStatus?.message ?? ''),
        kind === 'secret',
      );
    });

    it(`stays if this ${kind} alone changed during a canary`, () => {
      const [shop, spec] = [openShop(), shopSpec(CANARY)];
      for (const [image, content] of [
        ['app:1', 'old'],
        ['app:2', 'old'],
        ['app:2', 'new'],
      ] as const) {
        deploy(shop, kind, spec, image, content);
      }
      shop.ask((view, context) => abortServiceRule(view, context, 'shop'));
      assert.deepEqual(stateOf(shop, kind), ['app:1', 2]);
    });

    it(`stays in a rollback from a version that ran only for a secret: ${kind}`, () => {
      const [shop, spec] = [openShop(), shopSpec({})];
      deploy(shop, kind, spec, 'app:1', 'old');
      deploy(shop, kind, spec, 'app:2', 'new');
      shop.rollBack();
      assert.deepEqual(stateOf(shop, kind), ['app:1', kind === 'secret' ? 2 : 1]);
    });
  }
});

describe('a setting without a key in stack files', () => {
  it('stays when the stack is deployed again', () => {
    const shop = openShop();
    const services = [{ spec: shopSpec({}) }];
    deployStack(shop, { services });
    shop.change((spec) => ({ ...spec, onPartition: { action: 'keep' }, minAvailable: '1' }));
    assert.deepEqual(
      deployStack(shop, { services }).parts.map(({ outcome }) => outcome),
      ['unchanged'],
    );
    assert.deepEqual(shop.service().spec.onPartition, { action: 'keep' });
  });

  it('also stays in the mode, the placement and the container', () => {
    const shop = openShop();
    const job = { ...shopSpec({}), mode: { kind: 'replicated-job', replicas: 3 } } as const;
    const health = { ...NO_HEALTH_CHECK, test: ['CMD', 'true'] };
    const services = [{ spec: withContainer(job, { health }) }];
    deployStack(shop, { services });
    shop.change((spec) => ({
      ...spec,
      mode: { ...job.mode, maxConcurrent: 1 },
      task: {
        ...spec.task,
        placement: { ...spec.task.placement, strategy: 'binpack' },
        container: controlGroupFields.cpusetMems.set(
          { ...spec.task.container, health: { ...health, onUnhealthy: 'drop' } },
          '0',
        ),
      },
    }));
    const { spec } = shop.service();
    deployStack(shop, { services });
    assert.deepEqual(shop.service().spec, spec);
  });
});
