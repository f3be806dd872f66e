// With SKEP_TEST_PICTURES=FOLDER, each page is also saved as a picture, at both widths.

import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { findInit } from '../../playground/boot.ts';
import { readHierarchies } from '../../playground/cgroup.ts';
import { requireCommand } from '../../playground/command.ts';
import { CLIENT_HOST, hostPaths } from '../../playground/core/names.ts';
import { execInHost, killHost, startHost } from '../../playground/playground.ts';
import { type Browser, openBrowser, requireFit } from '../dashboard/browser.ts';
import { serveSsh } from './ssh-host.ts';
import {
  bringUp,
  eventually,
  requireSkep,
  serviceOf,
  skip,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

const PATIENCE_MS = 120_000;

const stackFile = (version: number) => `services:
  web:
    build: {dockerfile_inline: "FROM hello-web:1\\nRUN echo compiled-${version} && test ${version} != 0\\n"}
    environment: [VERSION=${version}]
    x-before-deploy: sh -c 'echo "<b>migration</b> $$VERSION"; test $$VERSION = 1'
    x-after-deploy: echo announced
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 0s}}
`;

describe('deploys in the dashboard', { skip }, () => {
  let cluster: TestCluster;
  let browser: Browser;

  const skep = (line: string, ...words: string[]) => requireSkep(cluster, 'h1', ...line.split(' '), ...words);

  async function logIn(...flags: string[]): Promise<void> {
    await browser.page.goto((await skep('dashboard', ...flags)).trim());
    await browser.page.locator('.column').first().waitFor();
  }

  before(async () => {
    cluster = await bringUp('deploys', { managers: 2, workers: 0 });
    await skep('node update --availability drain h2');
    const init = await findInit(await readHierarchies(), hostPaths(cluster.name, 'h1').cgroup);
    browser = await openBrowser(['nsenter', `--net=/proc/${init}/ns/net`]);
    browser.page.setDefaultTimeout(PATIENCE_MS);
    await logIn();
  });

  after(async () => {
    await browser?.close();
    await cluster?.close();
  });

  const open = (view: string) => browser.page.evaluate(`location.hash = '#/${view}'`);
  const button = (name: string) => browser.page.getByRole('button', { name, exact: true });
  const region = (name: string) => browser.page.getByRole('region', { name, exact: true });
  const shows = (text: string | RegExp) => browser.page.getByText(text).first().waitFor();

  async function confirm(opener: string, verb: string): Promise<void> {
    await button(opener).click();
    await button(verb).click();
    await browser.page.getByRole('dialog').waitFor({ state: 'detached' });
  }

  const fits = (name: string) => requireFit(browser.page, name);

  it('shows a commit with its build and the output of its failed migration, and suspends the stack', async () => {
    const { page } = browser;
    const ssh = await serveSsh(cluster, CLIENT_HOST);
    const repository = join(cluster.folder, 'shop');
    await requireCommand(['git', 'init', '--quiet', '--initial-branch=main', repository]);
    const git = ['git', '-C', repository, '-c', 'user.name=Ada', '-c', 'user.email=ada@example.com'];
    const commit = async (version: number) => {
      await writeFile(join(repository, 'compose.yaml'), stackFile(version));
      await requireCommand([...git, 'add', '--all']);
      await requireCommand([...git, 'commit', '--quiet', '--message', 'Change']);
      return (await requireCommand([...git, 'rev-parse', 'main'])).trim();
    };
    const first = await commit(1);
    await skep('secret create deploy-key', ssh.key);
    await skep(
      'gitops add --name shop --interval 1h --secret deploy-key',
      `root@${ssh.address}:${repository}`,
    );
    await open('services/shop_web/deploys');
    await region('After the deploy').getByText('succeeded').waitFor();
    await region('Before the deploy').getByText('succeeded').waitFor();
    await open('stacks');
    await page.getByRole('row', { name: new RegExp(`deployed.*${first.slice(0, 7)}`) }).waitFor();

    const broken = await commit(0);
    await confirm('Sync shop', 'Sync');
    await open('services/shop_web/deploys');
    const unbuilt = page.getByRole('listitem', { name: `Commit ${broken.slice(0, 7)}` });
    await unbuilt.getByText(/^compiled-0/m).waitFor();
    await fits('failed-build');
    await open('stacks');

    const second = await commit(2);
    await confirm('Sync shop', 'Sync');
    await shows('shop_web: the command before the deploy failed');
    await shows(`commit ${second.slice(0, 7)} failed`);
    await confirm('Suspend shop', 'Suspend');
    await shows('suspended');
    assert.equal(await page.getByText('deployed').count(), 0);
    await fits('stacks');
    await open('stacks/shop');
    await button('Resume shop').waitFor();
    await page.locator('.count.troubled').waitFor();
    await open('stacks/shop/deploys');
    await page
      .getByRole('row', {
        name: new RegExp(`failed.*old version: shop_web.*built from ${second.slice(0, 7)}`),
      })
      .waitFor();
    await fits('stack');

    await open('services/shop_web.deploy');
    await shows('Git controls this service');
    await region('Commit').getByText(second).waitFor();
    await region('Changes').getByText('VERSION=2').waitFor();
    await region('Before the deploy').getByText('<b>migration</b> 2').waitFor();
    await region('Build').getByRole('button').click();
    await region('Build')
      .getByText(/\d compiled-2/)
      .waitFor();
    assert.equal(await page.getByRole('listitem', { name: /^Commit/ }).count(), 0);
    await fits('migration');
    await skep('swarm update --task-history-limit 1');
    await eventually('the managers forget the first commands', async () => {
      const { deployment } = await serviceOf(cluster, 'shop_web');
      return (await tasksOf(cluster, deployment?.jobId ?? '')).length === 1 ? '' : 'they know them';
    });
    const earlier = page.getByRole('listitem', { name: 'Revision 1' });
    await earlier.getByRole('button', { name: 'Details' }).click();
    await earlier.getByRole('region', { name: 'Before the deploy' }).getByRole('button').click();
    await earlier.getByText('<b>migration</b> 1').waitFor();
    assert.equal(await earlier.getByRole('log').locator('.text').count(), 1);
    await skep('swarm update --task-history-limit 5');
    assert.equal(await skep('service history --format {{.Commit}} shop_web'), `${second}\n${first}\n`);
  });

  it('draws a canary with both versions, and keeps its steps after an abort', async () => {
    const { page } = browser;
    const policy = '--canary 25%,50% --canary-promote manual --update-monitor 0s --stop-grace-period 0s';
    await skep(
      `service create --name site --replicas 2 --domain site.test:8080 --domain-http ${policy} hello-web:1`,
    );
    await skep('service update --detach --env-add VERSION=2 site');
    await open('services/site');
    const { address } =
      cluster.state.hosts.find(({ host }) => host === 'h1') ?? assert.fail('there is an h1');
    const urls = Array.from({ length: 30 }, () => `http://${address}/`);
    const measures = async (share: number) => {
      await page.getByRole('img', { name: `The new version gets ${share} % of the traffic` }).waitFor();
      await eventually('both versions are measured', async () => {
        await execInHost(cluster.name, CLIENT_HOST, [
          'curl',
          '-s',
          '-m',
          '40',
          '-H',
          'Host: site.test',
          ...urls,
        ]);
        const texts = await page.locator('.version').allTextContents();
        return texts.every((text) => /Requests[1-9]\d*Errors\d+ \(.*within\d/.test(text)) ? '' : texts.join();
      });
    };
    await measures(25);
    await confirm('Promote …', 'Promote');
    await measures(50);
    await shows('canary at 50 %, 1 new and 2 old tasks');
    assert.match((await page.locator('.head .count').textContent()) ?? '', /^2\/2\s\+1$/);
    assert.deepEqual((await page.locator('tbody .badge').allTextContents()).sort(), ['new', 'old', 'old']);
    await fits('canary');
    await confirm('Abort …', 'Abort');
    await open('services/site/deploys');
    await region('Steps').getByText('withdrawn').waitFor();
    assert.match(
      (await region('Steps').textContent()) ?? '',
      /25 % passed\d+ of \d+ failed.*50 % withdrawn.*100 % not reached/,
    );
    await fits('withdrawn');
  });

  it('lists a failed run among the problems, with its silence and a link to its log', async () => {
    const { page } = browser;
    await skep('service create --name nightly --schedule @yearly hello-web:1 sh -c', 'echo no disk; exit 2');
    await open('services/nightly');
    await confirm('Run now …', 'Run');
    await page.getByRole('row', { name: 'non-zero exit (2)' }).first().waitFor();
    assert.equal(await button('Rebalance …').count(), 0);
    await fits('schedule');
    await page.getByRole('link', { name: 'Log', exact: true }).click();
    await page.getByRole('log').getByText('no disk').waitFor();
    await open('');
    const problem = region('Problems').getByRole('listitem').filter({ hasText: 'skep service logs nightly' });
    await problem.getByText('Last output: no disk').waitFor();
    await skep('alert silence service/nightly --for 2h');
    await problem.getByText('silenced until').waitFor();
    await fits('map');
    await open('services');
    await page.getByRole('rowheader', { name: 'nightly' }).getByRole('img').waitFor();
    await fits('services');
  });

  it('restores a backup, but replaces files only after the name of the volume is typed', async () => {
    const { page } = browser;
    const storage = join(cluster.folder, 'share');
    await mkdir(storage);
    await skep(
      'service create --name db --stop-grace-period 0s --mount source=data,target=/data hello-web:1',
    );
    await skep('exec db.1 sh -c', 'echo first >/data/file');
    await skep('volume backup data --schedule @yearly --to', storage);
    await skep('exec db.1 sh -c', 'echo second >/data/file');
    await skep('swarm backup --exclude data --to', storage);
    await open('backups');
    await page.getByRole('row', { name: /data succeeded.*1 file/ }).waitFor();
    await page.getByRole('row', { name: /the whole swarm succeeded/ }).waitFor();
    await fits('backups');
    await page.getByRole('link', { name: 'data', exact: true }).click();
    await page.getByRole('button', { name: /^Restore / }).click();
    await page.getByLabel('In place of the files of data').check();
    await page.getByRole('dialog').getByRole('link', { name: 'db' }).waitFor();
    assert.equal(await button('Replace the files').isDisabled(), true);
    await page.getByLabel('Type data to confirm').fill('data');
    await fits('restore');
    await button('Replace the files').click();
    await shows(/Restored backup \w+ into volume data\./);
    await fits('restored');
    await eventually('the service has the old file', async () => {
      const text = await skep('exec db.1 cat /data/file');
      return text === 'first\n' ? '' : text;
    });
  });

  it('gives a viewer the states, but no buttons, build logs or backups', async () => {
    const { page } = browser;
    await logIn('--read-only');
    await open('stacks');
    await shows('suspended');
    assert.equal(await button('Resume shop').count(), 0);
    await open('services/shop_web/deploys');
    await region('Build').getByText('built in').waitFor();
    assert.equal(await region('Build').getByRole('button').count(), 0);
    await open('volumes');
    await page.getByRole('heading', { name: 'Volumes' }).waitFor();
    assert.equal(await page.getByRole('link', { name: 'Backups' }).count(), 0);
    assert.deepEqual(browser.complaints, []);
  });

  it('says that its manager has no leader, until it has one again', async () => {
    const banner = browser.page.getByRole('alert').getByText('This manager cannot reach a leader');
    await open('');
    assert.equal(await banner.count(), 0);
    await killHost(cluster.name, 'h2');
    await banner.waitFor();
    await fits('no-leader');
    await startHost(cluster.name, 'h2');
    await banner.waitFor({ state: 'hidden' });
  });
});
