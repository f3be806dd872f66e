import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { servedRoutesOf } from '../../../../manager/rules/web/web-routes.ts';
import { routeFor } from '../../../lib/ingress/labelled-services.ts';
import { guarded, PORT, site } from '../../access/sites-of-stacks.ts';
import { OR_BACK, openApplication } from './application.ts';

const [KEPT, REMOVED, ADDED] = ['10.1.0.0/16', '10.2.0.0/16', '10.3.0.0/16'];
const edge = (image: string, ...ranges: readonly string[]) => ({
  image,
  ...site('edge', PORT, `middlewares.m.ipallowlist.sourcerange=${ranges.join()}`),
});

async function openShared(others = {}) {
  const app = openApplication();
  await app.deploy({ services: { old: edge('app:1', KEPT, REMOVED), ...others } });
  await app.deploy({ services: { site: { image: 'app:1', ...guarded('one') } } }, { name: 'one' });
  const admitted = () => routeFor(servedRoutesOf(app.view), 'https://one.test')?.steps.at(-1)?.allow?.blocks;
  return { ...app, admitted };
}

describe('a shared middleware that changes while its service is renamed', () => {
  for (const options of [{}, OR_BACK]) {
    it(`has the new list if the successor fails${options === OR_BACK ? ' and is rolled back' : ''}`, async () => {
      const { deploy, admitted } = await openShared();
      await deploy({ services: { next: edge('app:crash', KEPT) } }, { prune: true, ...options });
      assert.deepEqual(admitted(), [KEPT]);
    });
  }

  it('admits nobody again with a rollback', async () => {
    const { deploy, rollBack, admitted } = await openShared();
    await deploy({ services: { next: edge('app:2', KEPT) } }, { prune: true });
    rollBack();
    assert.deepEqual(admitted(), [KEPT]);
  });

  it('admits nobody new to old code', async () => {
    const web = (image: string) => ({ web: { image, ...guarded('own') } });
    const { deploy, admitted } = await openShared(web('app:1'));
    const next = edge('app:2', KEPT, ADDED);
    await deploy({ services: { next, ...web('app:crash') } }, { prune: true });
    assert.deepEqual(admitted(), [KEPT]);
    await deploy({ services: { next, ...web('app:2') } }, { prune: true });
    assert.deepEqual(admitted(), [KEPT, ADDED]);
  });
});
