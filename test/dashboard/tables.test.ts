import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';

import { nodeRow, serviceRow, taskRow } from '../samples/dashboard-rows.ts';
import { type Browser, openBrowser } from './browser.ts';
import { type PageDouble, servePage } from './page-double.ts';

const NETWORK = { id: 'n', name: 'backend', driver: 'overlay', stack: '', problem: '', subnets: [] };

describe('tables of the dashboard', () => {
  let double: PageDouble;
  let browser: Browser;

  before(async () => {
    const ended = { id: 'old', state: 'FAILED', desiredState: 'SHUTDOWN' };
    double = await servePage({
      nodes: [nodeRow('h1')],
      services: [serviceRow('api', { running: 1, networks: ['n'] }), serviceRow('web', { running: 10 })],
      tasks: [taskRow('web', 1, 'h1'), taskRow('web', 1, 'h1', ended)],
      networks: [NETWORK],
      files: [],
    });
    browser = await openBrowser();
    await browser.page.goto(double.address);
  });

  after(async () => {
    await browser?.close();
    await double?.close();
  });

  const show = async (view: string) => {
    await browser.page.evaluate(`location.hash = '#/${view}'`);
    await browser.page.locator('tbody tr').first().waitFor();
  };
  const names = () => browser.page.locator('tbody th').allTextContents();

  it('are sorted by a column after a click or key press on its header', async () => {
    await show('services');
    const { page } = browser;
    const header = page.getByRole('columnheader', { name: 'Tasks' });
    assert.deepEqual([await names(), await header.getAttribute('aria-sort')], [['api', 'web'], null]);
    await header.getByRole('button').click();
    assert.deepEqual([await names(), await header.getAttribute('aria-sort')], [['api', 'web'], 'ascending']);
    await page.keyboard.press('Enter');
    assert.deepEqual([await names(), await header.getAttribute('aria-sort')], [['web', 'api'], 'descending']);
  });

  it('show which services use a network', async () => {
    await show('networks');
    await browser.page.getByRole('row', { name: 'backend' }).getByRole('link', { name: 'api' }).waitFor();
  });

  it('only show previous tasks on request', async () => {
    await show('services/web');
    assert.deepEqual(await names(), ['web.1']);
    await browser.page.getByLabel('Show 1 former task').check();
    assert.deepEqual(await names(), ['web.1', 'web.1']);
  });

  for (const [view, about, marks] of [
    [
      'services',
      { object: 'service/web', kind: 'requests-fail', serviceId: serviceRow('web').id },
      ['.count.troubled'],
    ],
    ['nodes', { object: 'node/h1', kind: 'disk-failed' }, ['.state .sick', '.badge:text("disk-failed")']],
  ] as const) {
    it(`mark ${view} while they have a problem`, async () => {
      await show(view);
      const texts = { key: 'k', stack: '', summary: 'it fails', cause: '', help: '' };
      const problem = { ...about, ...texts, severity: 'warning', sinceMs: 0 } as const;
      double.broadcast({ kind: 'problems', problems: [{ problem }] });
      for (const mark of marks) await browser.page.locator(`tbody ${mark}`).waitFor();
      double.broadcast({ kind: 'problems', problems: [] });
      for (const mark of marks) await browser.page.locator(`tbody ${mark}`).waitFor({ state: 'detached' });
    });
  }
});
