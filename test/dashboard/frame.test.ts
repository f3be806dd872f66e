import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { nodeRow, serviceRow } from '../samples/dashboard-rows.ts';
import { type Browser, openBrowser, requireFit } from './browser.ts';
import { type PageDouble, servePage } from './page-double.ts';

const TABLES = { nodes: [nodeRow('h1')], services: [serviceRow('web')], tasks: [], networks: [], files: [] };

describe('the page of an admin', () => {
  let double: PageDouble;
  let browser: Browser;
  before(async () => {
    double = await servePage(TABLES, undefined, 'admin');
    browser = await openBrowser();
    await browser.page.setViewportSize({ width: 1280, height: 800 });
    await browser.page.goto(double.address);
  });
  after(async () => {
    await browser?.close();
    await double?.close();
  });

  for (const [view, title] of [
    ['events', 'Events'],
    ['backups', 'Backups'],
    ['services/web/deploys', 'web'],
  ] as const) {
    it(`says that it waits for ${view}`, async () => {
      const { page } = browser;
      await page.evaluate(`location.hash = '#/${view}'`);
      await page.getByRole('heading', { name: title }).waitFor();
      assert.match(String(await page.locator('main').textContent()), /Asking the managers …$/);
    });
  }

  it('has room for its whole menu', () => requireFit(browser.page, 'menu'));
});
