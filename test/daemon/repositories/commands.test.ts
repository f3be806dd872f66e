import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { nameOfUrl } from '../../../cli/commands/gitops/repositories.ts';
import type { Store } from '../../../manager/store/store.ts';
import { LOG_FORMAT, SECOND_FORMAT } from '../../../proto/log-format.ts';
import { withDaemon } from '../../cli/daemon-double.ts';
import { CLUSTER, openApi } from '../../manager/api/api-store.ts';
import { node } from '../../manager/api/cluster-samples.ts';
import { repositoriesOf } from '../../manager/calls/volumes-of.ts';

async function openStore(logFormat = LOG_FORMAT): Promise<Store> {
  const manager = node('m1', { spec: { role: 'manager' }, description: { logFormat } });
  return (await openApi(...CLUSTER, manager)).store;
}

async function skep(
  store: Store,
  line: string,
): Promise<{ exitCode: number; stdout: string; stderr: string }> {
  let outcome = { exitCode: -1, stdout: '', stderr: '' };
  await withDaemon({ control: repositoriesOf().over(store) }, async ({ run }) => {
    outcome = await run(line.split(' '));
  });
  return outcome;
}

const URL = 'https://example.com/acme/shop.git';

describe('skep gitops', () => {
  let store: Store;
  before(async () => {
    store = await openStore();
  });

  it('adds, lists, suspends and removes repositories', async () => {
    const added = await skep(store, `gitops add --detach --path ./deploy/ --interval 5m ${URL}`);
    assert.deepEqual([added.exitCode, added.stdout], [0, 'shop: New\n'], added.stderr);
    const shown = '{{.Stack}} {{.Repository}} {{.Path}} {{.Interval}} {{.State}}';
    const format = shown.replaceAll(' ', '/');
    assert.equal((await skep(store, `gitops ls --format ${format}`)).stdout, `shop/${URL}/deploy/300s/New\n`);
    await skep(store, 'gitops suspend shop');
    const again = await skep(store, `gitops add --self-heal ${URL}`);
    assert.equal(again.stdout, 'shop: Suspended\n');
    assert.match((await skep(store, 'gitops sync shop')).stderr, /is suspended.*gitops resume shop/);
    assert.deepEqual(await skep(store, 'gitops rm shop').then(({ stdout, stderr }) => [stdout, stderr]), [
      'shop\n',
      '',
    ]);
    assert.match((await skep(store, 'gitops diff shop')).stderr, /No such repository: shop/);
  });

  const refused: readonly (readonly [flags: string, message: RegExp])[] = [
    ['shop', /invalid address "shop"/],
    ['--name shop ext::sh', /invalid address/],
    ['--name shop -- --upload-pack=sh', /invalid address/],
    ['https://ada:secret@example.com/shop.git', /password, which everyone could see.*--secret/],
    [`--path ../etc ${URL}`, /invalid path "\.\.\/etc"/],
    [`--path /etc ${URL}`, /invalid path "\/etc"/],
    [`--branch -x ${URL}`, /invalid branch "-x"/],
    [`--interval 1s ${URL}`, /the interval must be between 10 s and a year/],
    [`--secret none ${URL}`, /No such secret: none/],
    [`--name -shop ${URL}`, /not a valid DNS label/],
  ];
  for (const [flags, message] of refused) {
    it(`refuses gitops add ${flags}`, async () => {
      const { exitCode, stderr } = await skep(store, `gitops add --detach ${flags}`);
      assert.notEqual(exitCode, 0);
      assert.match(stderr, message);
      assert.equal(store.view().repositories.size, 0);
    });
  }

  it('does not claim that nothing changes if the last check failed', async () => {
    const own = await openStore();
    await skep(own, `gitops add --detach ${URL}`);
    await own.update(({ repositories }) =>
      [...repositories.values()].map((found) => ({
        kind: 'put',
        object: { ...found, status: { ...found.status, state: 'failed', message: 'no such file' } },
      })),
    );
    const { exitCode, stdout, stderr } = await skep(own, 'gitops diff shop');
    assert.deepEqual([exitCode, stdout], [2, '']);
    assert.match(stderr, /cannot compare shop with its repository: no such file/);
  });

  it('does not replace the repository of a stack by accident', async () => {
    const own = await openStore();
    await skep(own, `gitops add --detach ${URL}`);
    const { stderr } = await skep(own, 'gitops add --detach git@example.com:other/shop.git');
    assert.match(stderr, /"shop" already follows the repository https.*--name/);
  });

  it('requires that all managers support it', async () => {
    const { stderr } = await skep(await openStore(SECOND_FORMAT), `gitops add --detach ${URL}`);
    assert.match(stderr, /without support for stacks that follow a repository/);
  });

  it('derives the name of the stack from the URL', () => {
    const names = [URL, 'git@example.com:Acme/My.Shop.git', 'git@example.com:shop', '/srv/git/shop/'];
    assert.deepEqual(names.map(nameOfUrl), ['shop', 'my-shop', 'shop', 'shop']);
  });
});
