import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service, ServiceMode, ServiceSpec } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import { takeBack } from '../../../lib/services/previous-version.ts';
import { decideGlobal } from '../../../manager/orchestrator/global.ts';
import { decideJobs } from '../../../manager/orchestrator/jobs.ts';
import { decideReplicated } from '../../../manager/orchestrator/replicated.ts';
import { decideUpdate } from '../../../manager/orchestrator/rollout/update.ts';
import { findService } from '../../../manager/rules/find.ts';
import { updateServiceRule } from '../../../manager/rules/services/service-rules.ts';
import { rollBackTo } from '../../../manager/rules/versions/rollback-rules.ts';
import { progressOfServices } from '../../../manager/rules/versions/service-progress.ts';
import { openApplication, resultsOf } from '../rules/deploys/application.ts';
import { newId } from './model-store.ts';
import { openShop, shopSpec, withImage } from './rollout/shop.ts';

const MODES: readonly ServiceMode[] = [
  { kind: 'replicated-job', replicas: 1 },
  { kind: 'global-job' },
  { kind: 'replicated', replicas: 1 },
  { kind: 'global' },
];

/** Returns a shop that depends on the service `migrate`, whose first version has completed. */
function migratedShop(mode: ServiceMode, settings: Partial<ServiceSpec> = {}) {
  const shop = openShop();
  const blank = blankServiceSpec('migrate', mode, 'app:1');
  const container = { ...blank.task.container, args: ['migrate'] };
  const restart = { ...blank.task.restart, condition: 'none' } as const;
  const first = {
    ...blank,
    update: { ...blank.update, deadlineMs: 20_000 },
    task: { ...blank.task, container, restart },
  };
  shop.create(first);
  shop.create(
    shopSpec({ dependsOn: { items: [{ service: 'migrate', condition: 'completed' }] }, ...settings }),
  );
  shop.starts.length = 0;
  const job = () => findService(shop.view, 'migrate');
  const request = { reference: 'migrate', version: 0, rollback: false };
  const wait = () => shop.ask(() => ({ changes: [], result: undefined }));
  const storeMigration = (image: string) =>
    shop.store((view, context) =>
      updateServiceRule(view, context, { ...request, spec: withImage(first, image) }),
    );
  return {
    ...shop,
    job,
    wait,
    storeMigration,
    migrate(image: string) {
      storeMigration(image);
      wait();
    },
    put: (object: Service) => shop.ask(() => ({ changes: [{ kind: 'put', object }], result: undefined })),
    rollBackJob: () =>
      shop.ask((view, context) => updateServiceRule(view, context, { ...request, rollback: true })),
    outcome() {
      const earlierStatus = job().updateStatus;
      const question = {
        serviceId: job().id,
        operation: 'rollback',
        ...(earlierStatus && { earlierStatus }),
      } as const;
      return progressOfServices(shop.view, [question])[0]?.outcome;
    },
  };
}

for (const mode of MODES) {
  describe(`a migration in the mode ${mode.kind}`, () => {
    for (const image of ['app:unmigrated', 'app:slow']) {
      it(`lets the earlier version restart beside ${image}, and holds the new one after its rollback`, () => {
        const shop = migratedShop(mode);
        shop.migrate(image);
        shop.update('app:2');
        shop.crash();
        shop.wait();
        assert.deepEqual(
          shop.starts.filter((start) => !start.startsWith('migrate')),
          ['app:1', 'app:1'],
        );
        shop.starts.length = 0;
        shop.rollBackJob();
        shop.crash(shop.job());
        shop.wait();
        assert.deepEqual([shop.starts, shop.outcome()], [[], 'settled']);
        shop.migrate('app:2');
        assert.deepEqual(shop.running(), ['app:2 pw1']);
      });
    }

    it('lets the earlier version scale while the new one waits', () => {
      const shop = migratedShop(mode);
      shop.migrate('app:unmigrated');
      shop.update('app:2');
      shop.starts.length = 0;
      shop.scale(3);
      assert.deepEqual(shop.starts, ['app:1']);
    });

    it('lets a version get its first task after a later run has failed', () => {
      const shop = migratedShop(mode, { mode: { kind: 'replicated', replicas: 0 } });
      shop.wait();
      shop.migrate('app:unmigrated');
      shop.scale(1);
      assert.deepEqual(shop.running(), ['app:1 pw1']);
    });

    it('keeps its result for longer than its tasks and its revision', () => {
      const shop = migratedShop(mode);
      const { spec } = shop.job();
      for (let number = 2; number < 14; number++) shop.migrate(`app:${number}`);
      shop.starts.length = 0;
      const target = { spec, outcome: 'ran', isPrevious: false, undoneFiles: undefined } as const;
      shop.ask((view, context) => rollBackTo(view, context, shop.job(), target));
      assert.deepEqual([shop.starts, shop.outcome()], [[], 'settled']);
      shop.update('app:2');
      assert.deepEqual(shop.running(), ['app:2 pw1']);
    });

    it('does not repeat a run of an earlier release, which stored no results', () => {
      const shop = migratedShop(mode);
      const { spec } = shop.job();
      for (let number = 2; number < 14; number++) shop.migrate(`app:${number}`);
      shop.put({ ...shop.job(), history: { versions: [] } });
      shop.starts.length = 0;
      const target = { spec, outcome: 'ran', isPrevious: false, undoneFiles: undefined } as const;
      shop.ask((view, context) => rollBackTo(view, context, shop.job(), target));
      assert.deepEqual([shop.starts, shop.outcome()], [[], 'settled']);
    });

    it('takes such a result from its tasks, if nothing awaits it', () => {
      const shop = migratedShop(mode, { dependsOn: { items: [] } });
      shop.migrate('app:unmigrated');
      shop.starts.length = 0;
      shop.put(takeBack({ ...shop.job(), history: { versions: [] } }, 'it failed', 0, (spec) => spec));
      assert.deepEqual([shop.starts, shop.outcome()], [[], 'settled']);
    });

    it('keeps such a result when later runs displace its tasks', () => {
      const shop = migratedShop(mode, { dependsOn: { items: [] } });
      const { spec } = shop.job();
      shop.migrate('app:unmigrated');
      shop.put({ ...shop.job(), history: { versions: [] } });
      for (let number = 2; number < 14; number++) shop.migrate(`app:${number}`);
      shop.starts.length = 0;
      const target = { spec, outcome: 'ran', isPrevious: false, undoneFiles: undefined } as const;
      shop.ask((view, context) => rollBackTo(view, context, shop.job(), target));
      assert.deepEqual([shop.starts, shop.outcome()], [[], 'settled']);
    });

    it('runs no version while it is held back, nor when it is taken back then', () => {
      const shop = migratedShop(mode);
      shop.storeMigration('app:2');
      const held = { ...shop.job(), turn: { deployId: 'd1', serviceIds: [] } };
      shop.store(() => ({ changes: [{ kind: 'put', object: held }], result: undefined }));
      for (const decide of [decideUpdate, decideReplicated, decideGlobal, decideJobs])
        assert.deepEqual(decide(shop.view, { nowMs: held.updatedAtMs, newId }).changes, []);
      shop.put(takeBack(shop.job(), 'its deploy failed', 0, (spec) => spec));
      assert.deepEqual([shop.starts, shop.outcome()], [[], 'settled']);
    });

    it('does not run when the rollback of its stack creates it again', async () => {
      const app = openApplication();
      const web = { image: 'web:1' };
      const job = { image: 'job:1', command: ['migrate'], restart: 'no', deploy: { mode: mode.kind } };
      await app.deploy({ services: { web, job } });
      await app.deploy({ services: { web } }, { prune: true });
      assert.throws(() => app.service('job'));
      app.starts.length = 0;
      assert.deepEqual([resultsOf(app.rollBack()), app.starts], ['succeeded: app_job new', []]);
    });
  });
}
