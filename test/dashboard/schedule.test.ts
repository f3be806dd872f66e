import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { blankServiceSpec } from '../../lib/services/blank-service.ts';
import { nodeRow, serviceRow } from '../samples/dashboard-rows.ts';
import { type Browser, openBrowser } from './browser.ts';
import { type PageDouble, servePage } from './page-double.ts';

const AT_MS = Date.parse('2026-07-01T01:00:00Z');

describe('the page of a service with a schedule', () => {
  let double: PageDouble;
  let browser: Browser;

  before(async () => {
    const schedule = {
      times: '0 3 * * * Europe/Berlin',
      nextAtMs: AT_MS,
      isSuspended: false,
      last: 'failed (3)',
    };
    const row = serviceRow('backup', { mode: 'replicated-job', running: 0, desired: 0, schedule });
    const run = {
      plannedAtMs: AT_MS,
      startedAtMs: AT_MS,
      endedAtMs: AT_MS + 5_000,
      state: 'failed',
      exitCode: 3,
    };
    const spec = blankServiceSpec('backup', { kind: 'replicated-job', replicas: 1 }, 'backup:1');
    double = await servePage(
      { nodes: [nodeRow('h1')], services: [row], tasks: [], networks: [], files: [] },
      ({ method }) =>
        method === 'getService'
          ? { value: { id: row.id, spec, runs: { plannedBy: '', items: [run] } } }
          : { value: {} },
    );
    browser = await openBrowser();
    await browser.page.goto(double.address);
  });

  after(async () => {
    await browser?.close();
    await double?.close();
  });

  it('shows previous runs, and can start a run', async () => {
    const { page } = browser;
    await page.evaluate("location.hash = '#/services/backup'");
    await page.getByRole('row', { name: 'exit code 3' }).waitFor();
    await page.getByText('0 3 * * * Europe/Berlin').waitFor();
    await page.getByRole('button', { name: 'Run now …' }).click();
    await page.getByRole('button', { name: 'Run', exact: true }).click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    const { method, request } = double.calls.at(-1) ?? {};
    assert.deepEqual([method, request], ['runService', { reference: 'service-backup' }]);
  });
});
