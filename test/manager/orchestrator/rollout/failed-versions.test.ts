import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { scaleFromZero } from '../../../../lib/services/autoscale.ts';
import { trackImageRule } from '../../../../manager/rules/images/image-pinning.ts';
import { abortServiceRule, promoteServiceRule } from '../../../../manager/rules/versions/release-rules.ts';
import { listRevisions, rollBackServiceRule } from '../../../../manager/rules/versions/revision-rules.ts';
import { progressOfServices } from '../../../../manager/rules/versions/service-progress.ts';
import { describeNode } from '../../../sim/cluster/objects.ts';
import { CANARY, FROM_ZERO, MIGRATION, openShop, type Shop, shopSpec, shopWith, withImage } from './shop.ts';

const abort = (shop: Shop) => shop.ask((view, context) => abortServiceRule(view, context, 'shop'));
const promote = (shop: Shop) =>
  shop.ask((view, context) => promoteServiceRule(view, context, { reference: 'shop', full: true }));
const rollBackTo = (shop: Shop, number: number) =>
  shop.ask((view, context) => rollBackServiceRule(view, context, { reference: 'shop', version: 0, number }));
const outcomes = ({ view }: Shop) => listRevisions(view, 'shop').map(({ outcome }) => outcome);
const wake = (shop: Shop) =>
  shop.ask((_, { nowMs }) => {
    const object = scaleFromZero(shop.service(), nowMs);
    assert.ok(object !== undefined);
    return { changes: [{ kind: 'put', object }], result: undefined };
  });

describe('a rollback', () => {
  it('does not return to a version whose command failed', () => {
    const shop = shopWith(MIGRATION);
    shop.update('app:unmigrated');
    shop.rollBack();
    assert.throws(shop.rollBack, /previous version, which failed/);
    assert.deepEqual(shop.starts, ['migrate app:unmigrated']);
    assert.deepEqual(outcomes(shop), ['ran', 'failed', 'ran']);
  });

  it('still happens if the service was scaled while its update watched the tasks', () => {
    const shop = shopWith({ update: { ...shopSpec({}, 'rollback').update, monitorMs: 120_000 } });
    shop.update('app:2');
    shop.scale(3);
    shop.crash();
    assert.deepEqual(shop.running(), ['app:1 pw1']);
  });

  it('is not undone by a restart, although the name of the image still has the later build', () => {
    const shop = shopWith({});
    const tag = (place: number) =>
      shop.ask(({ nodes }) => ({
        changes: [...nodes.values()].map((node) => {
          const { images, ...description } = describeNode(node.id);
          const named = images.map((image, at) =>
            at === place ? { ...image, localReferences: ['app:1'] } : image,
          );
          return { kind: 'put', object: { ...node, description: { ...description, images: named } } };
        }),
        result: undefined,
      }));
    const restart = () =>
      shop.change((spec) => ({ ...spec, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } }));
    const imageId = () => shop.service().spec.task.container.imageId?.at(-1);
    for (const place of [1, 2]) {
      tag(place);
      restart();
      assert.equal(imageId(), String(place));
    }
    shop.rollBack();
    assert.match(restart().warnings.join(), /names an image that the service has left/);
    assert.equal(imageId(), '1');
  });

  it('keeps a number of replicas that was set after the update', () => {
    const shop = shopWith(MIGRATION);
    shop.update('app:unmigrated');
    shop.scale(3);
    shop.rollBack();
    assert.deepEqual(shop.service().spec.mode, { kind: 'replicated', replicas: 3 });
  });

  it('keeps an allow list and a port that were added during the update', () => {
    const { ingress } = FROM_ZERO;
    const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8050, publishMode: 'ingress' } as const;
    for (const [settings, image] of [
      [CANARY, 'app:2'],
      [MIGRATION, 'app:unmigrated'],
    ] as const) {
      const shop = shopWith({ ...settings, ingress });
      shop.update(image);
      shop.change((spec) => ({ ...spec, ingress: { ...ingress, allowed: ['192.0.2.0/24'] } }));
      shop.change((spec) => ({ ...spec, endpoint: { ...spec.endpoint, ports: [port] } }));
      shop.rollBack();
      const { spec } = shop.service();
      assert.deepEqual(
        [shop.running(), spec.ingress?.allowed, spec.endpoint.ports],
        [['app:1 pw1'], ['192.0.2.0/24'], [port]],
      );
    }
  });

  it('does not return to a paused or aborted version', () => {
    const paused = shopWith({});
    paused.update('app:crash');
    paused.rollBack();
    const aborted = shopWith(CANARY);
    aborted.update('app:2');
    abort(aborted);
    const continued = shopWith({ update: { ...shopSpec({}).update, failureAction: 'continue' } });
    continued.update('app:crash');
    continued.rollBack();
    const switched = shopWith({ release: { kind: 'blue-green', steps: [] } });
    switched.update('app:2');
    abort(switched);
    for (const shop of [paused, aborted, switched, continued]) {
      assert.throws(shop.rollBack, /previous version, which failed/);
      assert.deepEqual(shop.running(), ['app:1 pw1']);
    }
  });

  it('does not return to a first version whose command failed, also when it is automatic', () => {
    const shop = openShop();
    shop.create(withImage(shopSpec(MIGRATION, 'rollback'), 'app:unmigrated'));
    shop.change(({ deployCommands: _, ...spec }) => withImage(spec, 'app:2'));
    assert.throws(shop.rollBack, /previous version, which failed/);
    shop.update('app:crash');
    assert.deepEqual(shop.running(), ['app:2 pw1']);
    assert.ok(!shop.starts.includes('app:unmigrated'));
  });

  it('is not needed for a first version whose command failed: new content of its secret tries it again', () => {
    const shop = openShop();
    shop.create(withImage(shopSpec(MIGRATION), 'app:unmigrated'));
    shop.rotate('second');
    assert.deepEqual(shop.starts, ['migrate app:unmigrated', 'migrate app:unmigrated']);
  });

  it('goes back and forth between versions that ran, without commands', () => {
    const shop = shopWith(MIGRATION);
    shop.update('app:2');
    shop.rollBack();
    assert.deepEqual(shop.running(), ['app:1 pw1']);
    shop.rollBack();
    assert.deepEqual(shop.running(), ['app:2 pw1']);
    assert.deepEqual(
      shop.starts.filter((start) => start.startsWith('migrate')),
      ['migrate app:2'],
    );
  });

  it('to a revision that failed is reported as failed if the managers take it back again', () => {
    const shop = shopWith({}, 'rollback');
    shop.update('app:crash');
    rollBackTo(shop, 2);
    const [progress] = progressOfServices(shop.view, [
      { serviceId: shop.service().id, operation: 'rollback' },
    ]);
    assert.deepEqual([progress?.outcome, shop.running()], ['failed', ['app:1 pw1']]);
  });

  it('to a revision that never ran repeats its command and its canary', () => {
    const migrated = shopWith(MIGRATION);
    migrated.update('app:unmigrated');
    migrated.rollBack();
    assert.match(rollBackTo(migrated, 2).warnings.join(), /failed or never run/);
    assert.deepEqual(migrated.starts, ['migrate app:unmigrated', 'migrate app:unmigrated']);
    const released = shopWith(CANARY);
    released.update('app:2');
    abort(released);
    rollBackTo(released, 2);
    assert.deepEqual(released.running(), ['app:1 pw1', 'app:2 pw1']);
  });
});

describe('a rotated secret', () => {
  it('stays when a canary is aborted', () => {
    const shop = shopWith(CANARY);
    shop.update('app:2');
    assert.equal(shop.rotate('second').followers[0]?.delay, 'release');
    assert.deepEqual(abort(shop).warnings, []);
    assert.deepEqual(shop.running(), ['app:1 pw2']);
  });

  it('does not continue a failed update, and stays when that is rolled back', () => {
    for (const [settings, image] of [
      [MIGRATION, 'app:unmigrated'],
      [{}, 'app:crash'],
    ] as const) {
      const shop = shopWith(settings);
      shop.update(image);
      const { updateStatus, deployment } = shop.service();
      assert.equal(shop.rotate('second').followers[0]?.delay, 'paused');
      assert.deepEqual([shop.service().updateStatus, shop.service().deployment], [updateStatus, deployment]);
      shop.rollBack();
      assert.deepEqual(shop.running(), ['app:1 pw2']);
    }
  });

  it('does not interrupt a running command, which a rollback stops with a warning', () => {
    const shop = shopWith(MIGRATION);
    shop.update('app:slow');
    assert.deepEqual(
      shop.rotate('second').followers.map(({ serviceName }) => serviceName),
      ['shop'],
    );
    assert.deepEqual(shop.starts, ['migrate app:slow']);
    assert.match(shop.rollBack().warnings.join(), /command before the deploy is stopped/);
    assert.deepEqual(shop.running(), ['app:1 pw2']);
  });

  it('stays in a rollback to an old revision', () => {
    const shop = shopWith({});
    shop.update('app:2');
    shop.rotate('second');
    rollBackTo(shop, 1);
    assert.deepEqual(shop.running(), ['app:1 pw2']);
  });

  it('stays in a rollback to a revision during an update', () => {
    const shop = shopWith(CANARY);
    shop.rotate('second');
    promote(shop);
    shop.update('app:2');
    rollBackTo(shop, 1);
    assert.deepEqual(shop.running(), ['app:1 pw2']);
  });

  it('is taken back by a rollback of the rotation itself, with a warning, until the update is repeated', () => {
    const shop = shopWith({});
    shop.rotate('second');
    assert.match(shop.rollBack().warnings.join(), /returns to version 1 of the secret pw/);
    assert.deepEqual(shop.running(), ['app:1 pw1']);
    const { isNewContent, followers } = shop.rotate('second');
    assert.deepEqual([isNewContent, followers.length, shop.running()], [false, 1, ['app:1 pw2']]);
    assert.deepEqual(shop.rotate('second').followers, []);
  });

  it('reaches the old tasks of a canary if they get a signal', () => {
    const spec = shopSpec(CANARY);
    const items = (spec.task.container.secrets?.items ?? []).map((secret) => ({
      ...secret,
      onChange: 'signal' as const,
      signal: 'HUP',
    }));
    const shop = shopWith({
      ...CANARY,
      task: { ...spec.task, container: { ...spec.task.container, secrets: { items } } },
    });
    shop.update('app:2');
    shop.rotate('second');
    assert.deepEqual(shop.running(), ['app:1 pw2', 'app:2 pw2']);
  });
});

describe('a service without tasks', () => {
  it('wakes for a canary', () => {
    const shop = shopWith({ ...FROM_ZERO, ...CANARY });
    shop.scale(0);
    shop.update('app:2');
    assert.deepEqual([shop.running(), shop.service().release?.share], [['app:1 pw1', 'app:2 pw1'], 50]);
    assert.deepEqual(outcomes(shop), ['ran', 'pending']);
  });

  it('wakes during a canary with the old version first', () => {
    const shop = shopWith({ ...FROM_ZERO, ...CANARY });
    shop.update('app:2');
    shop.scale(0);
    wake(shop);
    const [old, young] = shop.view.tasksOfService(shop.service().id);
    assert.deepEqual(shop.running(), ['app:1 pw1', 'app:2 pw1']);
    assert.ok(old !== undefined && young !== undefined && young.version > old.version);
  });

  it('goes back to sleep if the update that woke it is paused', () => {
    const shop = shopWith({ ...FROM_ZERO, update: { ...shopSpec({}).update, order: 'stop-first' } });
    shop.scale(0);
    shop.update('app:crash');
    wake(shop);
    assert.deepEqual(shop.running(), ['app:1 pw1']);
  });

  it('keeps its canary while no node can run the old version', () => {
    const shop = shopWith({ ...FROM_ZERO, ...CANARY });
    const setNodes = (availability: 'active' | 'pause') =>
      shop.ask(({ nodes }) => ({
        changes: [...nodes.values()].map((node) => ({
          kind: 'put',
          object: { ...node, spec: { ...node.spec, availability } },
        })),
        result: undefined,
      }));
    shop.scale(0);
    setNodes('pause');
    shop.update('app:2');
    setNodes('active');
    assert.deepEqual(shop.running(), ['app:1 pw1', 'app:2 pw1']);
  });

  it('is updated directly if its first version never started', () => {
    const shop = openShop();
    const spec = shopSpec(CANARY);
    const placement = { ...spec.task.placement, constraints: ['node.labels.zone==none'] };
    shop.create({ ...spec, task: { ...spec.task, placement } });
    shop.change(() => withImage(spec, 'app:2'));
    assert.deepEqual([shop.running(), shop.service().release], [['app:2 pw1'], undefined]);
  });

  it('wakes for an update, which rolls back a version that crashes', () => {
    const shop = shopWith(FROM_ZERO, 'rollback');
    shop.scale(0);
    shop.update('app:crash');
    assert.deepEqual([shop.running(), outcomes(shop)], [['app:1 pw1'], ['ran', 'failed', 'ran']]);
  });

  it('wakes with the version that ran while an update is paused', () => {
    for (const [settings, image] of [
      [MIGRATION, 'app:unmigrated'],
      [{}, 'app:crash'],
    ] as const) {
      const shop = shopWith({ ...FROM_ZERO, ...settings });
      shop.update(image);
      shop.scale(0);
      shop.starts.length = 0;
      wake(shop);
      assert.deepEqual(shop.starts, ['app:1']);
    }
  });

  it('starts with its canary after a user had stopped it, before or during the update', () => {
    for (const isStoppedFirst of [true, false]) {
      const shop = shopWith(CANARY);
      if (isStoppedFirst) shop.scale(0);
      const updated = shop.update('app:2');
      assert.match((isStoppedFirst ? updated : shop.scale(0)).warnings.join(), /not tried yet/);
      assert.deepEqual(shop.running(), []);
      shop.scale(2);
      assert.deepEqual(shop.running(), ['app:1 pw1', 'app:2 pw1']);
      promote(shop);
      assert.deepEqual(shop.running(), ['app:2 pw1']);
    }
  });
});

describe('a tracked tag', () => {
  it('does not bring back an image that failed', () => {
    const digestOf = (digit: string) => `sha256:${digit.repeat(64)}`;
    const spec = withImage(shopSpec(CANARY), `app:1@${digestOf('1')}`);
    const shop = openShop();
    shop.create({
      ...spec,
      task: { ...spec.task, container: { ...spec.task.container, imagePolicy: 'track' } },
    });
    const lookUp = (digit: string) => {
      const answer = { kind: 'digest', reference: 'app:1', digest: digestOf(digit) } as const;
      return shop.ask((view, context) => trackImageRule(view, context, shop.service().id, answer)).isUpdated;
    };
    shop.update(`app:1@${digestOf('2')}`);
    abort(shop);
    assert.deepEqual(['2', '1', '2', '3'].map(lookUp), [false, false, false, true]);
  });
});

describe('a canary that began while the clock was ahead', () => {
  it('goes on when the clock is corrected', () => {
    const shop = shopWith({ release: { kind: 'canary', steps: [50], pauseMs: 40_000 } });
    shop.moveClock(86_400_000);
    shop.update('app:2');
    shop.moveClock(-86_400_000);
    for (const _ of [1, 2]) shop.ask(() => ({ changes: [], result: undefined }));
    assert.deepEqual(shop.running(), ['app:2 pw1']);
  });
});
