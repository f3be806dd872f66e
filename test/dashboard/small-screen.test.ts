import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';

import type { Tables } from '../../dashboard/protocol.ts';
import { nodeRow, serviceRow, taskRow } from '../samples/dashboard-rows.ts';
import { type Browser, openBrowser } from './browser.ts';
import { type PageDouble, servePage } from './page-double.ts';

const LONG = 'registry.example.com:5000/platform/observability/metrics-gateway:2026.12.20-rc1';
const PORTS = ['*:8080->80/tcp', '*:8443->443/tcp'];
const TABLES: Tables = {
  nodes: [nodeRow('machine-with-a-long-name-in-a-rack', { version: '10.20.30' })],
  services: [serviceRow('gateway-for-all-the-customers', { image: LONG, ports: PORTS, stack: 'shop' })],
  tasks: [taskRow('gateway-for-all-the-customers', 1, 'machine-with-a-long-name-in-a-rack')],
  networks: [
    {
      ...{ id: 'n', name: 'backend', driver: 'overlay', stack: 'shop', problem: '' },
      subnets: ['10.0.0.0/24', 'fd82:e0b:51bd::/64'],
    },
  ],
  files: [
    {
      ...{ id: 'f', kind: 'secret', name: 'password-of-the-database', stack: 'shop', number: 1 },
      ...{ createdAtMs: 1, updatedAtMs: 1 },
    },
  ],
};
const AUDIT = {
  entries: [],
  gaps: [{ node: 'w2', reason: 'unreachable', message: 'node w2 is down' }],
};
const VIEWS = ['services', 'nodes', 'networks', 'files', 'stacks/shop', `nodes/${TABLES.nodes[0]?.name}`];

describe('tables on a phone', () => {
  let double: PageDouble;
  let browser: Browser;

  before(async () => {
    double = await servePage(TABLES, ({ method }) => (method === 'readAudit' ? { value: AUDIT } : undefined));
    browser = await openBrowser();
    await browser.page.setViewportSize({ width: 360, height: 740 });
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

  it('fit into the width of the screen', async () => {
    for (const view of VIEWS) {
      await show(view);
      const hidden = await browser.page.evaluate<number>(
        `Math.max(...[document.documentElement, ...document.querySelectorAll('.scrolls')]
          .map(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth))`,
      );
      assert.equal(hidden, 0, view);
    }
  });

  it('name the nodes whose entries are missing in the audit log', async () => {
    await browser.page.evaluate(`location.hash = '#/audit'`);
    await browser.page.getByText('Entries may be missing: node w2 is down').waitFor();
  });

  it('show a label in each cell, and stay tables for screen readers', async () => {
    await show('services');
    const label = await browser.page.evaluate<string>(
      `getComputedStyle(document.querySelector('tbody td:nth-child(4)'), '::before').content`,
    );
    assert.match(label, /^"Image "/);
    const session = await browser.page.context().newCDPSession(browser.page);
    const { nodes } = await session.send('Accessibility.getFullAXTree');
    const namesOf = (wanted: string) =>
      nodes.filter(({ role }) => role?.value === wanted).map(({ name }) => name?.value);
    assert.deepEqual(namesOf('columnheader'), [
      'Name',
      'Tasks',
      'Mode',
      'Image',
      'Ports',
      'Domains',
      'Stack',
    ]);
    assert.ok(namesOf('cell').includes(LONG));
  });
});
