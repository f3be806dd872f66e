import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';

import type { HeldContainer, HeldDisk } from '../../proto/messages.ts';
import { eventually } from '../harness/eventually.ts';
import { nodeRow } from '../samples/dashboard-rows.ts';
import { type Browser, openBrowser } from './browser.ts';
import { type PageDouble, type Reply, servePage } from './page-double.ts';

const NODE = nodeRow('h1');
const GIB = 1024 ** 3;
const CONTAINER: HeldContainer = {
  ...{ id: 'c', name: '<b id=run>ledger</b>', image: 'ledger:1', state: 'running', createdAtMs: 1 },
  ...{ startedAtMs: 2, exitCode: 0, health: '', error: '', ports: [] },
};
const DISK: HeldDisk = {
  ...{ folder: '/var/lib/skep', sizeBytes: 10 * GIB, freeBytes: GIB },
  shares: [{ kind: 'images', usedBytes: 2 * GIB, reclaimableBytes: GIB }, { kind: 'volumes' }],
};

describe('the page of a node', () => {
  let double: PageDouble;
  let browser: Browser;
  let isAnswering = true;

  const reply = (method: string): Reply | undefined => {
    if (method === 'nodeDisk') return { value: DISK };
    if (method !== 'nodeContainers' || !isAnswering) return undefined;
    return { value: { containers: [CONTAINER], total: 1_200 } };
  };

  before(async () => {
    const tables = { nodes: [NODE], services: [], tasks: [], networks: [], files: [] };
    double = await servePage(tables, ({ method }) => reply(method));
    browser = await openBrowser();
    await browser.page.clock.install();
  });

  after(async () => {
    await browser?.close();
    await double?.close();
  });

  const open = async (part = '') => {
    await browser.page.goto('about:blank');
    await browser.page.goto(`${double.address}#/nodes/h1${part}`);
  };
  const countRequests = () => double.calls.filter(({ method }) => method === 'nodeContainers').length;

  it('escapes HTML in names, and shows that a list is incomplete', async () => {
    await open();
    await browser.page.getByText(CONTAINER.name).waitFor();
    assert.equal(await browser.page.locator('#run').count(), 0);
    await browser.page.getByText('The first 1 of 1200.').waitFor();
  });

  it('repeats a request after its response, but only while the page is visible', async () => {
    await open();
    await browser.page.getByText(CONTAINER.name).waitFor();
    const setVisibility = (state: string) =>
      browser.page.evaluate(
        `Object.defineProperty(document, 'visibilityState', { configurable: true, value: '${state}' })`,
      );
    await setVisibility('hidden');
    // A request may have been in progress.
    await browser.page.clock.runFor(60_000);
    const first = countRequests();
    await browser.page.clock.runFor(60_000);
    assert.equal(countRequests(), first);
    isAnswering = false;
    try {
      await setVisibility('visible');
      await browser.page.clock.runFor(60_000);
      await eventually('another request', async () => countRequests() > first || undefined);
      await browser.page.clock.runFor(60_000);
      assert.equal(countRequests(), first + 1);
    } finally {
      isAnswering = true;
    }
  });

  it('shows the use of the disk, and parts that were not measured', async () => {
    await open('/disk');
    await browser.page.getByText('90 % full').waitFor();
    const row = (name: string) => browser.page.getByRole('row').filter({ hasText: name });
    await row('Images').getByText('skep image prune --all').waitFor();
    await row('Volumes').getByText('takes too long to measure').waitFor();
    assert.deepEqual(browser.complaints, []);
  });
});
