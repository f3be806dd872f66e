import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { skipReason } from '../agent/containers/executor/test-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { type Browser, openBrowser, openWhenServed } from './browser.ts';
import { asRoot, deployTwoStacks, PASSWORD, runningTask, startTeamNode, TEAM } from './two-stacks-node.ts';

const PATIENCE_MS = 60_000;

describe('roles in a browser', { skip: skipReason }, () => {
  const node = duringSuite(startTeamNode, deployTwoStacks);
  let browser: Browser;

  before(async () => {
    browser = await openBrowser(['nsenter', ...node.enter]);
    browser.page.setDefaultTimeout(PATIENCE_MS);
    const session = await browser.page.context().newCDPSession(browser.page);
    await session.send('Security.setIgnoreCertificateErrors', { ignore: true });
  });
  after(() => browser?.close());

  const button = (name: string) => browser.page.getByRole('button', { name, exact: true });
  const field = (name: string) => browser.page.getByLabel(name, { exact: true });
  const text = (wanted: string | RegExp) => browser.page.locator('#page').getByText(wanted).first();
  const show = async (view: string, wanted: string | RegExp) => {
    await browser.page.evaluate(`location.hash = '#/${view}'`);
    await browser.page.locator('main').getByText(wanted).first().waitFor();
  };
  const actions = () => browser.page.locator('main .actions button').allTextContents();

  async function requireFit(name: string): Promise<void> {
    const { page } = browser;
    await page.setViewportSize({ width: 360, height: 740 });
    const hidden = await page.evaluate<number>(
      `Math.max(...[document.documentElement, ...document.querySelectorAll('.scrolls, dialog')]
        .map(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth))`,
    );
    await page.setViewportSize({ width: 1440, height: 900 });
    assert.equal(hidden, 0, `${name} on a phone`);
  }

  it('show a deployer its stack, with its actions and the reasons for refusals', async () => {
    const { page } = browser;
    const task = await runningTask(node, 'shop_web');
    await openWhenServed(page, TEAM);
    await field('Name').fill('linus');
    await field('Password').fill(PASSWORD);
    await button('Log in').click();
    for (const [view, wanted] of [
      ['', 'shop_web'],
      ['files', 'shop_key'],
      ['volumes', 'shop_data'],
      ['networks', 'shop_default'],
      ['events', 'shop_web'],
      ['stacks', 'deployed'],
      [`tasks/${task}`, 'shop-value'],
      ['nodes/node', 'Platform'],
    ] as const) {
      await show(view, wanted);
      assert.doesNotMatch(String(await page.locator('#page').textContent()), /blog|may not|Tokens/, view);
      assert.deepEqual(await actions(), view === 'stacks' ? ['Connect a repository …'] : [], view);
    }
    await requireFit('node');
    await show('users', /user linus may not .* needs the role admin/);
    await show('services', 'Create a service');
    await button('Create a service').click();
    await field('Name').fill('db');
    await field('Image').fill('box');
    await text('Mounts, networks').click();
    await field('Mounts, one per line').fill('type=bind,source=/,target=/host');
    await text(/may not .*shop_db.* a path of the host/).waitFor();
    await requireFit('create');
    await button('Cancel').click();
    await show('files', 'Create a secret or config');
    await button('Create a secret or config').click();
    await field('Name').fill('pin');
    await field('Content').fill('1234');
    await button('Create').click();
    await button('Remove shop_pin').waitFor();
    await show('services/shop_web', 'Scale …');
    await button('Scale …').click();
    await page.getByRole('spinbutton', { name: 'Tasks' }).fill('2');
    await text(/shop_web\.2 starts/).waitFor();
    await button('Scale').click();
    await text('2/2').waitFor();
  });

  it('change an open page when grants change, and end it with the user', async () => {
    await asRoot(node, 'grant add linus viewer --stack blog --terminal');
    await show('services/blog_web/configuration', 'KEY=blog-value');
    assert.equal(await browser.page.locator('main button').count(), 0);
    await show(`tasks/${await runningTask(node, 'blog_web')}`, 'Open a terminal …');
    await asRoot(node, 'grant rm linus viewer --stack blog');
    await text('This task no longer exists').waitFor();
    await asRoot(node, 'user rm linus');
    await text('Your session has ended').waitFor();
  });

  it('let an admin manage users and their grants', async () => {
    await browser.page.goto(await asRoot(node, 'dashboard'));
    await browser.page.getByRole('link', { name: 'Access' }).click();
    await button('Add a user').click();
    await field('Name').fill('<b>ada</b>');
    for (const name of ['Password', 'Password again']) await field(name).fill(PASSWORD);
    await field('Role').selectOption('deployer');
    assert.ok(await button('Add').isDisabled(), 'a missing stack must not mean the whole swarm');
    await field('Stack').fill('shop');
    await button('Add').click();
    await text(/invalid name "<b>ada<\/b>"/).waitFor();
    await requireFit('add-user');
    await field('Name').fill('ada');
    await button('Add').click();
    await button('Add a grant for ada').click();
    await field('For').selectOption('the whole swarm');
    await requireFit('add-grant');
    await button('Add').click();
    await asRoot(node, 'grant add group:<i>team</i> viewer');
    await button('Remove from ada: viewer of the swarm').waitFor();
    await text('<i>team</i>').waitFor();
    await requireFit('users');
    await button('Remove from ada: deployer of stack shop').click();
    await button('Remove').click();
    await button('Remove from ada: deployer of stack shop').waitFor({ state: 'detached' });
    assert.equal(await asRoot(node, 'user ls --format {{.Rights}}'), 'viewer of the swarm');
    await button('Remove ada').click();
    await button('Remove').click();
    await text('There are no users yet').waitFor();
  });

  it('show a new token once', async () => {
    await show('tokens', 'There are no tokens yet');
    await button('Create a token').click();
    await field('Name').fill('ci');
    await field('Stack').fill('shop');
    await button('Create').click();
    const secret = String(await text(/^skep_/).textContent());
    await requireFit('new-token');
    assert.match(
      await asRoot(node, 'whoami', '', { SKEP_TOKEN: secret }),
      /^token ci: viewer of stack shop; expires/,
    );
    await button('Done').click();
    await text('in 90 days').waitFor();
    assert.ok(!(await browser.page.content()).includes(secret));
    await requireFit('tokens');
    await button('Remove ci').click();
    await button('Remove').click();
    await text('There are no tokens yet').waitFor();
  });

  it('filter the audit log, and turn its pages', async () => {
    for (let at = 0; at < 100; at++)
      await node
        .control()
        .removeUser({ reference: `<u>${at}` })
        .catch(() => undefined);
    await show('audit', 'user/<u>99');
    await button('Older entries').click();
    await text('replicas 1 -> 2').waitFor();
    await requireFit('audit');
    await button('Newer entries').click();
    await text('user/<u>99').waitFor();
    await field('User').fill('linus');
    await field('Period').selectOption('last hour');
    await text('replicas 1 -> 2').waitFor();
    assert.deepEqual(
      new Set(await browser.page.locator('tbody td:nth-child(2)').allTextContents()),
      new Set(['linus']),
    );
    await field('Only refused').check();
    await text('replicas 1 -> 2').waitFor({ state: 'detached' });
    await browser.page.locator('td.loss').first().waitFor();
    await field('Object').fill('service/none');
    await button('Search').click();
    await text('No entry was found').waitFor();
    assert.deepEqual(
      browser.complaints.filter((line) => !/401|WebSocket/.test(line)),
      [],
    );
  });
});
