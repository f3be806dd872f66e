// With SKEP_TEST_PICTURES=FOLDER, each page is also saved as a picture, at both widths.

import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { skipReason } from '../agent/containers/executor/test-node.ts';
import { NODE_ADDRESS, until } from '../daemon/local-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { type Browser, openBrowser, openWhenServed, requireFit } from './browser.ts';
import { asRoot, PASSWORD, startTeamNode, TEAM } from './two-stacks-node.ts';

const PATIENCE_MS = 120_000;

const fileOf = (stack: string) => `# <b>${stack}</b>
services:
  web:
    image: box
    command: [sh, -c, 'cat /run/secrets/word >/data/index.html; echo "<i>up</i>"; exec httpd -f -h /data']
    secrets: [word]
    volumes: [data:/data]
    x-ingress: {domains: [{host: ${stack}.test, port: 80, http: true}]}
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 0s}}
secrets:
  word: {environment: WORD}
volumes: {data: }
`;

describe('a stack in a browser', { skip: skipReason }, () => {
  const node = duringSuite(startTeamNode, async (started) => {
    await asRoot(started, `swarm init --advertise-addr ${NODE_ADDRESS}`);
    await asRoot(started, 'user add linus --role deployer --stack shop', PASSWORD);
    await asRoot(started, 'share add image box --stack shop');
  });
  let browser: Browser;
  before(async () => {
    browser = await openBrowser(['nsenter', ...node.enter]);
    browser.page.setDefaultTimeout(PATIENCE_MS);
    const session = await browser.page.context().newCDPSession(browser.page);
    await session.send('Security.setIgnoreCertificateErrors', { ignore: true });
  });
  after(() => browser?.close());

  const open = (view: string) => browser.page.evaluate(`location.hash = '#/${view}'`);
  const click = (name: string) => browser.page.getByRole('button', { name, exact: true }).click();
  const follow = (name: string) => browser.page.getByRole('link', { name, exact: true }).click();
  const field = (name: string) => browser.page.getByLabel(name, { exact: true });
  const shows = (text: string | RegExp) => browser.page.locator('#page').getByText(text).first().waitFor();
  const fits = (name: string) => requireFit(browser.page, name);
  const reports = (hasText: RegExp) => field('Last deploy').filter({ hasText }).waitFor();
  const serves = (stack: string) =>
    until(
      'the site',
      () =>
        node.outside(
          `curl -s -m 5 --noproxy '*' -H 'Host: ${stack}.test' http://${NODE_ADDRESS}/ || true`,
        ) === 'honey',
    );

  async function submit(
    opener: string,
    texts: Readonly<Record<string, string>>,
    verb: string,
  ): Promise<void> {
    await click(opener);
    for (const [name, text] of Object.entries(texts))
      await browser.page.getByRole('dialog').getByLabel(name, { exact: true }).fill(text);
    await fits(opener.replace(/\W+/g, '-'));
    await click(verb);
  }

  async function plan(text: string): Promise<void> {
    await field('Stack file').fill(text);
    await field('Variables').fill('WORD=honey');
    await click('Show the plan …');
  }

  async function deployAndRollBack(stack: string): Promise<void> {
    const file = fileOf(stack);
    await follow('Apps');
    await follow('Deploy a stack');
    await field('Name of the stack').fill(stack);
    await plan(file.replace('secrets: [word]', 'secrets: [<u>wort]'));
    await shows(/Line 6.*<u>wort/);
    assert.deepEqual(await browser.page.locator('.has-error').allTextContents(), ['6']);
    await fits(`${stack}-mistake`);
    await plan(file);
    await shows(`The service ${stack}_web is created`);
    await fits(`${stack}-plan`);
    await click('Deploy');
    await reports(/Deploy 1.*succeeded/);
    await serves(stack);
    await browser.page.getByRole('row', { name: /_data [\d.]+ ?k?B/ }).waitFor();
    await shows(/^Memory \d/);
    assert.doesNotMatch((await field('Last deploy').textContent()) ?? '', /name the port/);
    await fits(`${stack}-overview`);
    assert.equal(await asRoot(node, `stack diff -c - ${stack}`, file, { WORD: 'honey' }), 'No changes.');
    assert.doesNotMatch(JSON.stringify(await node.control().getStackFile({ name: stack })), /honey/);

    await follow('Edit …');
    await shows('The stack has the file of deploy 1');
    assert.equal(await field('Stack file').inputValue(), file);
    await plan(file.replace('[sh,', '[absent,'));
    await click('Deploy');
    await reports(/Deploy 2.*failed/);
    await fits(`${stack}-failed`);
    await submit('Roll back …', {}, 'Roll back');
    await reports(/Deploy 3.*succeeded/);
    await serves(stack);
    await follow('File');
    await shows('The file of deploy 1 may not describe the stack');
    assert.equal(await field('Stack file').inputValue(), '');
    assert.equal(await field('Variables').inputValue(), 'WORD');
    await fits(`${stack}-outdated`);
    await click('Start from that file');
    assert.equal(await field('Stack file').inputValue(), file);
  }

  it('takes an admin from an empty swarm to a site, through a failing change, and back', async () => {
    await browser.page.goto(await asRoot(node, 'dashboard'));
    await deployAndRollBack('blog');
    await follow('Logs');
    await shows('<i>up</i>');
    await fits('logs');
    await follow('Deploys');
    await field('Roll back to deploy 1').waitFor();
    await fits('deploys');
    await open('services/blog_web/deploys');
    await shows(/ · changed: /);
    await fits('revisions');
  });

  it('has buttons for backups, channels and shares', async () => {
    const storage = join(node.folder, 'storage');
    await mkdir(storage);
    await open('backups');
    await submit(
      'Schedule a backup …',
      { Volume: 'blog_data', Storage: storage, Schedule: '0 3 29 2 *' },
      'Save and start',
    );
    await shows('This key encrypts all backups');
    await click('Done');
    await open('alerts');
    await submit(
      'Add a channel …',
      { Name: 'team', Address: 'http://127.0.0.1:9/hook', 'Only these stacks': 'wiki' },
      'Add',
    );
    await browser.page.getByRole('row', { name: /team webhook .* wiki/ }).waitFor();
    await fits('alerts');
    await open('shares');
    await submit('Add a share …', { Name: 'shop.test', Stack: 'shop' }, 'Add');
    await field('Remove shop.test from shop').waitFor();
    await fits('shares');
    await open('nodes');
    await browser.page.getByRole('row', { name: /% of .*% of / }).waitFor();
    await fits('nodes');
    await open('audit');
    await shows('deploy stack/blog');
    await fits('audit');
    const details = await browser.page.getByRole('columnheader', { name: 'Details' }).boundingBox();
    assert.ok(details !== null && details.width > 350);
    await open('backups');
    await shows('succeeded');
    await submit('Verify blog_data', {}, 'Verify');
    await shows('1 file restored and compared');
    await click('Done');
    await fits('backups');
    await submit('Back up blog_data', {}, 'Start');
    await browser.page.getByRole('dialog').waitFor({ state: 'detached' });
  });

  it('fits the other views on both screens', async () => {
    for (const [view, text] of Object.entries({
      'nodes/node': 'blog_web',
      'services/blog_web/configuration': 'httpd',
      files: 'blog_word',
      volumes: 'blog_data',
      networks: 'blog_default',
      certificates: 'certificate',
      events: 'blog_web',
      users: 'linus',
      tokens: 'token',
    })) {
      await open(view);
      await shows(text);
      await fits(`view-${view.replaceAll('/', '-')}`);
    }
  });

  it('does not edit a stack that follows a repository', async () => {
    await open('stacks');
    await submit(
      'Connect a repository …',
      { Stack: 'wiki', Address: 'https://127.0.0.1:9/wiki.git' },
      'Connect',
    );
    await follow('File');
    await shows('so it is not edited here');
    await fits('git');
    await open('new-stack');
    await field('Name of the stack').fill('wiki');
    await plan(fileOf('wiki'));
    await shows('stack "wiki" follows a repository');
  });

  it('keeps the name of a new stack with its draft', async () => {
    await follow('Apps');
    await follow('Deploy a stack');
    assert.equal(await field('Name of the stack').inputValue(), 'wiki');
  });

  it('says what a prune keeps, and after the deploy which data does not last', async () => {
    const folder = join(node.folder, 'store');
    await mkdir(folder);
    await writeFile(join(folder, 'Dockerfile'), 'FROM box\nVOLUME /rows\n');
    await asRoot(node, `build -t store ${folder}`);
    await open('stacks/blog/file');
    await shows('The file of deploy 1');
    await field('Remove what is no longer in the file').check();
    await plan('services: {db: {image: store, command: sleep 999, stop_grace_period: 0s}}');
    await shows('is kept for a rollback');
    await fits('prune');
    await click('Deploy');
    await reports(/succeeded.*blog_db: the image has VOLUME \/rows/);
    await field('Snapshot blog_data').waitFor();
    await fits('pruned');
  });

  it('lets a deployer do the same with its own rights, and under its name', async () => {
    await asRoot(node, 'stack limit shop --tasks 5');
    await openWhenServed(browser.page, TEAM);
    await field('Name').fill('linus');
    await field('Password').fill(PASSWORD);
    await click('Log in');
    await deployAndRollBack('shop');
    await plan(fileOf('shop').replace('[data:/data]', '[/srv:/data]'));
    await shows(/Line 3.*linus may not/);
    await plan(`${fileOf('shop')}# again\n`);
    await click('Deploy');
    await reports(/Deploy 4.*succeeded/);
    await shows('1 of 5');
    await submit('Snapshot shop_data', {}, 'Copy now');
    await shows('The snapshot is');
    await click('Done');
    await browser.page.getByRole('rowheader', { name: /^shop_data./ }).waitFor();
    await fits('snapshot');
    await asRoot(node, 'service scale -d shop_web=0');
    await follow('File');
    await shows('the service shop_web has changed since');
    await open('alerts');
    await submit('Add a silence …', { Comment: 'a <b>move</b>' }, 'Silence');
    await browser.page.getByRole('cell', { name: 'a <b>move</b>' }).waitFor();
    await open('stacks/shop');
    await submit('Remove …', { 'Type shop to confirm': 'shop' }, 'Remove');
    await shows('There is no stack shop');
    assert.match(await asRoot(node, 'audit --user linus --stack shop'), /deploy +stack\/shop/);
    assert.deepEqual(
      browser.complaints.filter((line) => !/401|WebSocket/.test(line)),
      [],
    );
  });

  it('lets a user change its password', async () => {
    await open('account');
    const texts = {
      'Current password': PASSWORD,
      Password: `${PASSWORD} 2`,
      'Password again': `${PASSWORD} 2`,
    };
    await submit('New password …', texts, 'Change');
    await shows('Your session has ended');
  });
});
