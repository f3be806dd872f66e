import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { progressOfServices } from '../../../../manager/rules/versions/service-progress.ts';
import type { ProgressQuestion, ServiceResponse } from '../../../../proto/messages.ts';
import { CANARY, MIGRATION, type Shop, shopWith, withImage } from '../../orchestrator/rollout/shop.ts';

const REPLACED = /^failed another change replaced this version/;

function progressOf(
  shop: Shop,
  { service, revision }: ServiceResponse,
  fields: Partial<ProgressQuestion> = {},
): string {
  assert.ok(revision !== undefined);
  const question = { serviceId: service.id, operation: 'update', revision, ...fields } as const;
  const [progress] = progressOfServices(shop.view, [question]);
  return `${progress?.outcome} ${progress?.message}`.trim();
}

const withEnv =
  (...env: string[]) =>
  (spec: ServiceSpec): ServiceSpec => ({
    ...spec,
    task: { ...spec.task, container: { ...spec.task.container, env } },
  });
const withLabel = (spec: ServiceSpec): ServiceSpec => ({ ...spec, labels: { team: 'a' } });
const forced = (spec: ServiceSpec): ServiceSpec => ({
  ...spec,
  task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 },
});

describe('an update that another change follows', () => {
  it('fails if its version is replaced before it has run', () => {
    for (const image of ['app:1', 'app:3']) {
      const shop = shopWith(MIGRATION);
      const first = shop.update('app:slow');
      const second = shop.update(image);
      assert.match(progressOf(shop, first), REPLACED);
      assert.doesNotMatch(progressOf(shop, second), /^failed/);
    }
  });

  it('goes on after changes that keep its version', () => {
    const shop = shopWith(CANARY);
    const first = shop.change((spec) => forced(withEnv('A=1')(withImage(spec, 'app:2'))));
    const changes = [
      () => shop.scale(4),
      () => shop.change(withLabel),
      () => shop.change(withEnv('A=1', 'B=2')),
      () => shop.change(forced),
      () => shop.rotate('second'),
    ];
    for (const change of changes) {
      change();
      assert.equal(progressOf(shop, first), 'settled');
    }
    shop.change(withEnv('A=2', 'B=2'));
    assert.match(progressOf(shop, first), REPLACED);
  });

  it('succeeds if its version ran before it was replaced', () => {
    const shop = shopWith({});
    const first = shop.update('app:2');
    shop.update('app:3');
    assert.equal(progressOf(shop, first), 'settled');
  });

  it('answers only for its own changes, unless it sent a whole stack file', () => {
    const shop = shopWith(MIGRATION);
    shop.update('app:slow');
    const labelled = shop.change(withLabel);
    shop.update('app:3');
    assert.doesNotMatch(progressOf(shop, labelled), /^failed/);
    assert.match(progressOf(shop, labelled, { isWholeSpec: true }), REPLACED);
  });

  it('fails as a stack file that returns to the last version that ran, and is replaced', () => {
    const shop = shopWith(MIGRATION);
    shop.update('app:slow');
    const returned = shop.update('app:1');
    const labelled = shop.change(withLabel);
    shop.update('app:3');
    for (const deploy of [returned, labelled])
      assert.match(progressOf(shop, deploy, { isWholeSpec: true }), REPLACED);
  });

  it('still reports its own rollback with the reason', () => {
    const shop = shopWith({}, 'rollback');
    assert.match(progressOf(shop, shop.update('app:crash')), /^failed service update rolled back/);
  });

  it('fails as a rollback that is undone', () => {
    const shop = shopWith({});
    shop.update('app:2');
    const rollback = shop.rollBack();
    assert.equal(progressOf(shop, rollback, { operation: 'rollback' }), 'settled');
    shop.update('app:2');
    assert.match(progressOf(shop, rollback, { operation: 'rollback' }), REPLACED);
  });
});
