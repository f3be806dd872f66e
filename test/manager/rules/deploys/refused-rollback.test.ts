import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { withDeploy } from '../../../../manager/rules/deploys/new-deploy.ts';
import { removalOf } from '../../../../manager/rules/files/file-rules.ts';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { MIGRATION, shopWith } from '../../orchestrator/rollout/shop.ts';
import { OR_BACK } from './application.ts';

describe('the automatic rollback of a single service that cannot return', () => {
  it('is in the history of the service, and is deleted with it', () => {
    const shop = shopWith({});
    const { id, spec } = shop.service();
    const container = { ...spec.task.container, image: 'app:slow', secrets: { items: [] } };
    const next = { ...spec, ...MIGRATION, task: { ...spec.task, container } };
    const request = { reference: id, version: 0, rollback: false, spec: next };
    shop.ask((view, by) =>
      withDeploy(view, by, updateServiceRule(view, by, request), { action: 'deploy', ...OR_BACK }),
    );
    shop.moveClock(600_000);
    shop.ask((view) => ({
      changes: [...view.secrets.values()].flatMap((secret) => removalOf(view, secret)),
      result: undefined,
    }));
    assert.deepEqual(
      shop.view.deploysBy.ofService(id).map(({ action, state }) => `${action} ${state}`),
      ['deploy failed', 'rollback failed'],
    );
    shop.ask(() => ({ changes: [{ kind: 'remove', objectKind: 'service', id }], result: undefined }));
    assert.equal(shop.view.deploys.size, 0);
  });
});
