import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { Locator } from 'playwright-core';
import { findInit } from '../../playground/boot.ts';
import { readHierarchies } from '../../playground/cgroup.ts';
import { CLIENT_HOST, hostPaths } from '../../playground/core/names.ts';
import { execInHost, startHost, stopHost } from '../../playground/playground.ts';
import { type Browser, openBrowser } from '../dashboard/browser.ts';
import {
  awaitUp,
  bringUp,
  eventually,
  requireSkep,
  serviceOf,
  skip,
  type TestCluster,
  withServiceOn,
} from './test-cluster.ts';

const PATIENCE_MS = 60_000;

describe('the dashboard in a browser', { skip }, () => {
  let cluster: TestCluster;
  let browser: Browser;

  before(async () => {
    cluster = await bringUp('dashboard', { managers: 1, workers: 1 });
    const init = await findInit(await readHierarchies(), hostPaths(cluster.name, 'h1').cgroup);
    browser = await openBrowser(['nsenter', `--net=/proc/${init}/ns/net`]);
    browser.page.setDefaultTimeout(PATIENCE_MS);
  });

  after(async () => {
    await browser?.close();
    await cluster?.close();
  });

  /** Opens a new session and shows a view. */
  async function open(view: string, ...flags: string[]): Promise<void> {
    const link = (await requireSkep(cluster, 'h1', 'dashboard', ...flags)).trim();
    await browser.page.goto(link);
    await browser.page.locator('.column').first().waitFor();
    await browser.page.evaluate(`location.hash = ${JSON.stringify(view)}`);
  }

  const button = (name: string): Locator => browser.page.getByRole('button', { name, exact: true });
  const shows = (text: string | RegExp) => browser.page.getByText(text).first().waitFor();
  const field = (name: string) => browser.page.getByLabel(name, { exact: true });

  it('creates, scales and updates a service, and shows the progress', async () => {
    const { page } = browser;
    await open('#/services');
    await button('Create a service').click();
    await field('Name').fill('shop');
    await field('Image').fill('hello-web:1');
    await shows('shop.1');
    await button('Create').click();
    try {
      await page.getByRole('link', { name: 'shop' }).click();
      await shows('1/1');
      await button('Scale …').click();
      await page.getByRole('spinbutton', { name: 'Tasks' }).fill('2');
      await shows(/shop\.2 starts on h[12]/);
      await button('Scale').click();
      await shows('2/2');
      await button('Update …').click();
      await field('Environment, one per line').fill('GREETING=<b>hello</b>');
      await shows(/shop\.1 (?:is replaced on|moves from) h[12]/);
      await button('Update').click();
      await shows(/Update (?:in progress|completed)/);
      const { spec } = await serviceOf(cluster, 'shop');
      assert.deepEqual(spec.task.container.env, ['GREETING=<b>hello</b>']);
      assert.deepEqual(spec.mode, { kind: 'replicated', replicas: 2 });
    } finally {
      await requireSkep(cluster, 'h1', 'service', 'rm', 'shop');
    }
  });

  it('shows why a task failed, and its output with escaped HTML', async () => {
    const script = 'echo "<b id=run>no</b>" >&2; exit 3';
    const words = ['--detach', '--restart-condition', 'none', 'hello-web:1', '/bin/sh', '-c', script];
    await withServiceOn(cluster, 'broken', words, async () => {
      await open('#/');
      await browser.page.locator('.concerns').getByRole('link', { name: 'broken' }).click();
      await shows(/non-zero exit \(3\)/);
      await browser.page.getByRole('link', { name: 'Logs' }).click();
      await shows('<b id=run>no</b>');
      assert.equal(await browser.page.locator('#run').count(), 0);
      await field('Show only lines that contain').fill('yes');
      await shows('No line contains that, among the 1 line');
      await field('Show only lines that contain').fill('ID=Run');
      await shows('<b id=run>no</b>');
    });
  });

  it('shows the output of the last health checks', async () => {
    const check = [
      '--health-cmd',
      'echo "<i>too early</i>"; exit 4',
      '--health-interval',
      '1s',
      '--health-retries',
      '99',
    ];
    await withServiceOn(cluster, 'sick', ['--detach', ...check, 'hello-web:1'], async () => {
      await open('#/services/sick');
      await browser.page.getByRole('link', { name: 'sick.1' }).first().click();
      await shows('failed with exit code 4');
      await shows('<i>too early</i>');
    });
  });

  it('shows new connections to a service, which are also a metric of the node', async () => {
    await withServiceOn(cluster, 'counted', ['--publish', '8080:8080', 'hello-web:1'], async () => {
      await open('#/services/counted');
      await button('Live').click();
      const figure = browser.page.locator('.curve').filter({ hasText: 'Connections' }).locator('b');
      const { address } =
        cluster.state.hosts.find(({ host }) => host === 'h2') ?? assert.fail('there is an h2');
      await eventually('the connections are shown', async () => {
        const argv = ['curl', '-sS', '-o', '/dev/null', `http://${address}:8080/`];
        await execInHost(cluster.name, CLIENT_HOST, argv);
        const text = (await figure.textContent()) ?? '';
        return /^[\d.]*[1-9][\d.]*\/s$/.test(text) ? '' : text;
      });
      const scrape = ['curl', '-sS', 'http://127.0.0.1:9323/metrics'];
      const metrics = await Promise.all(
        cluster.hosts.map(async (host) => (await execInHost(cluster.name, host, scrape)).stdout),
      );
      assert.deepEqual(
        metrics.map((text) => /^skep_service_connections_total\{service="counted"\} [1-9]/m.test(text)),
        [false, true],
      );
    });
  });

  it('opens a terminal in a running container', async () => {
    await withServiceOn(cluster, 'calm', ['hello-web:1'], async () => {
      const [task] = await awaitUp(cluster, 'calm', 1);
      await open(`#/tasks/${task?.id}`);
      await button('Open a terminal …').click();
      await browser.page.locator('.xterm-rows').getByText('#').first().waitFor();
      const hidden = await browser.page.evaluate<number>(
        `document.querySelector('.xterm-screen').getBoundingClientRect().right -
          document.querySelector('.terminal-place').getBoundingClientRect().right`,
      );
      assert.ok(hidden <= 0, `${hidden} pixels of each line are cut off`);
      await browser.page.keyboard.type('echo $((6 * 7))$HOSTNAME; exit 5\n');
      await browser.page.locator('.xterm-rows').getByText(/^42/).waitFor();
      await shows('The shell ended with 5.');
    });
  });

  it('shows a lost node, and when it returns', async () => {
    await open('#/');
    const node = browser.page
      .locator('.column')
      .filter({ has: browser.page.getByRole('link', { name: 'h2' }) });
    await stopHost(cluster.name, 'h2');
    try {
      await node.getByText(/down|disconnected/).waitFor();
      await browser.page.evaluate(`location.hash = '#/nodes/h2/disk'`);
      await browser.page
        .getByRole('alert')
        .getByText(/node h2 is (?:down|disconnected|not connected)/)
        .waitFor();
      await browser.page.evaluate(`location.hash = '#/'`);
    } finally {
      await startHost(cluster.name, 'h2');
    }
    await node.getByText(/^worker$/).waitFor();
  });

  it('shows containers, volumes and networks of a single node', async () => {
    const { page } = browser;
    const volume = ['--volume', 'orders:/data'];
    await requireSkep(cluster, 'h2', 'run', '--detach', '--name', 'ledger', ...volume, 'hello-web:1');
    try {
      await open('#/nodes/h2');
      const row = (name: string) =>
        page.getByRole('row').filter({ has: page.getByRole('rowheader', { name, exact: true }) });
      await row('ledger').getByText('running').waitFor();
      await requireSkep(cluster, 'h2', 'stop', '--time', '0', 'ledger');
      await row('ledger').getByText('ended with').waitFor();
      const part = page.getByRole('navigation', { name: 'Parts' });
      await part.getByRole('link', { name: 'Volumes' }).click();
      await row('orders').getByText('ledger').waitFor();
      await part.getByRole('link', { name: 'Networks' }).click();
      await row('bridge').getByText('this node').waitFor();
      await part.getByRole('link', { name: 'Disk' }).click();
      await shows(/\d+ % full/);
      await row('Images').getByText(/\dMB/).waitFor();
    } finally {
      await requireSkep(cluster, 'h2', 'rm', '--force', 'ledger');
      await requireSkep(cluster, 'h2', 'volume', 'rm', 'orders');
    }
  });

  it('changes fields of a service, and shows the equivalent command', async () => {
    const { page } = browser;
    await withServiceOn(cluster, 'edited', ['hello-web:1'], async () => {
      await open('#/services/edited/configuration');
      await button('Change: Network').click();
      await field('Ports, one per line').fill('8099:8080');
      await shows('skep service update --publish-add 8099:8080 edited');
      await button('Update').click();
      await page.getByRole('region', { name: 'Network' }).getByText('8099:8080').waitFor();
      const [port] = (await serviceOf(cluster, 'edited')).spec.endpoint.ports;
      assert.deepEqual([port?.publishedPort, port?.targetPort], [8099, 8080]);
    });
  });

  it('names the site that the removal of a service closes', async () => {
    const site = (...flags: readonly string[]) => [...flags, '--replicas', '0', 'hello-web:1'];
    const create = (name: string, ...flags: readonly string[]) =>
      requireSkep(cluster, 'h1', 'service', 'create', '--detach', '--name', name, ...site(...flags));
    await create('site', '--domain', 'a.test:8080');
    try {
      await create('admin', '--domain', 'a.test/admin:8080', '--domain-allow', '10.0.0.0/8');
      await open('#/services/admin');
      await button('Remove …').click();
      await shows('requests for a.test/admin get the status 404');
    } finally {
      await requireSkep(cluster, 'h1', 'service', 'rm', 'site', 'admin');
    }
  });

  it('creates and removes a volume on another node', async () => {
    const { page } = browser;
    await open('#/volumes');
    await button('Create a volume').click();
    await field('Name').fill('orders');
    await page.getByRole('combobox', { name: 'Node' }).selectOption({ label: 'h2' });
    await button('Create').click();
    await button('Remove orders from h2').waitFor();
    assert.match(await requireSkep(cluster, 'h2', 'volume', 'ls', '--quiet'), /^orders$/m);
    await button('Remove orders from h2').click();
    await button('Remove').click();
    await button('Remove orders from h2').waitFor({ state: 'detached' });
    assert.doesNotMatch(await requireSkep(cluster, 'h2', 'volume', 'ls', '--quiet'), /^orders$/m);
  });

  it('reports a lost connection to the manager, and reconnects', async () => {
    const { page } = browser;
    let cut: () => void = () => assert.fail('the page has not connected');
    let isBroken = false;
    await page.routeWebSocket(/\/live$/, (socket) => {
      const close = () => void socket.close({ code: 4000 });
      if (isBroken) return close();
      socket.connectToServer();
      cut = close;
    });
    await open('#/');
    const notice = page.getByText('The connection to the manager is lost');
    isBroken = true;
    cut();
    await notice.waitFor();
    isBroken = false;
    await notice.waitFor({ state: 'hidden' });
  });

  it('has no buttons in a read-only session', async () => {
    await withServiceOn(cluster, 'seen', ['hello-web:1'], async () => {
      await open('#/services/seen', '--read-only');
      await shows('read-only');
      await shows('seen.1');
      assert.equal(await browser.page.getByRole('button', { name: /…$/ }).count(), 0);
    });
  });

  it('ends the session at log out', async () => {
    await open('#/');
    await button('Log out').click();
    await shows(/skep dashboard/);
    assert.equal(await browser.page.locator('.column').count(), 0);
  });

  it('only connects to its own host, and causes no errors in the browser', async () => {
    await open('#/');
    assert.deepEqual(
      [...browser.hosts].map((host) => host.replace(/:\d+$/, '')),
      ['127.0.0.1'],
    );
    // The browser reports status 401 after the session has ended.
    const complaints = browser.complaints.filter((text) => !text.includes('status of 401'));
    assert.deepEqual(complaints, []);
  });
});
