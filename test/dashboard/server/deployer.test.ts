import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { PAGE_METHODS } from '../../../dashboard/server/page-calls.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { withDaemon } from '../../cli/daemon-double.ts';
import { until } from '../../daemon/local-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { HOLES } from '../../manager/access/holes.ts';
import { IN_SHOP } from '../../manager/access/two-stacks.ts';
import { asRoot, deployTwoStacks, PASSWORD, runningTask, startTeamNode, TEAM } from '../two-stacks-node.ts';
import { type PageCall, startBrowser } from './visits.ts';

const noResolveImage = true;
const of = (reference: string) => ({ reference });
const exec = (reference: string, privileged = false): PageCall => ({
  method: 'exec',
  request: { exec: { reference, argv: ['true'], privileged } },
});

describe('a deployer of one stack on the dashboard', { skip: skipReason }, () => {
  const node = duringSuite(startTeamNode, deployTwoStacks);
  const browser = duringSuite(async () => startBrowser(node.enter));
  let [ca, cookie, blogTask, shopTask] = ['', '', '', ''];

  const logIn = async (name: string, password: string) => {
    const body = new URLSearchParams({ name, password }).toString();
    return (
      await browser.visit({ url: `${TEAM}/login`, method: 'POST', headers: { origin: TEAM }, ca, body })
    )[0];
  };

  before(async () => {
    [blogTask, shopTask] = [await runningTask(node, 'blog_web'), await runningTask(node, 'shop_web')];
    ca = await asRoot(node, 'dashboard ca');
    await until('a certificate', () =>
      browser.visit({ url: TEAM, ca }).then(
        () => true,
        () => false,
      ),
    );
    cookie = String((await logIn('linus', PASSWORD))?.headers['set-cookie']).split(';')[0] ?? '';
  });

  async function onPage(calls: readonly PageCall[]) {
    const [seen] = await browser.visit({ url: `${TEAM}/live`, headers: { cookie, origin: TEAM }, ca, calls });
    assert.equal(seen?.status, 101);
    return seen;
  }

  /** Returns `ok` or the refusal for each call. */
  async function outcomesOf(...calls: readonly PageCall[]): Promise<readonly string[]> {
    const { answers } = await onPage(calls);
    return answers.map(([first]) =>
      first?.kind === 'refused' ? `${first.code}: ${first.message}; ${first.help}` : 'ok',
    );
  }

  const state = async () =>
    (await node.control().listServices({})).services.map(({ id, spec }) => [id, spec]);

  /** Returns the specification that `service create` would send, and creates nothing. */
  async function specOf(flags: string): Promise<ServiceSpec> {
    const specs: ServiceSpec[] = [];
    const createService = async ({ spec }: { readonly spec: ServiceSpec }) => {
      specs.push(spec);
      throw new SkepError('CANCELLED', 'only the request is needed');
    };
    await withDaemon({ control: { createService } }, async ({ run }) => {
      await run(
        `service create -d --no-resolve-image ${IN_SHOP} --name shop_x --replicas 0 ${flags} box`.split(' '),
      );
    });
    assert.ok(specs[0] !== undefined, flags);
    return specs[0];
  }

  it('learns nothing about the other stack from any method, and changes nothing in it', async () => {
    const { id: nodeId, spec: nodeSpec } = await node.control().getNode(of('node'));
    const { id, spec } = await node.control().getService(of('blog_web'));
    const file = { kind: 'config', reference: 'blog_key', data: 'eA==' };
    const labels = { 'com.docker.stack.namespace': 'blog' };
    const grant = { grantee: { kind: 'user', name: 'linus' }, right: { role: 'admin' } };
    const each = (methods: string, request: unknown) =>
      methods.split(' ').map((method) => ({ method, request }));
    const update = { reference: id, spec, noResolveImage };
    const filtered = [
      ...each('listStackLimits', { stack: '' }),
      ...each('listStacks listClusterVolumes listCertificates', {}),
      ...each('getNode nodeVolumes', of(nodeId)),
      ...each('listBackups readAudit listShares listSilences listPastAlerts', {}),
      ...each('serviceHistory', { reference: 'shop_web', spanMs: 3_600_000 }),
      ...each('networkUse', of('ingress')),
      ...each('events', { sinceMs: 1 }),
      ...each('stats', { references: [] }),
    ];
    const refused = [
      ...each('getService listRevisions serviceConnections removeService rebalanceService', of(id)),
      ...each('runService suspendService promoteService abortService', of(id)),
      ...each('getRevision planRollBack rollBackService', { reference: id, number: 1 }),
      ...each('serviceHistory', { reference: id, spanMs: 3_600_000 }),
      ...each('listDeploys', { of: 'service', reference: id }),
      ...each('updateService', update),
      ...each('planChange', { updateService: update }),
      ...each('createService', { spec: { ...spec, name: 'blog_x' }, noResolveImage }),
      ...each('getTask explainTask inspect', of(blogTask)),
      ...each('logs', { selector: { taskIds: [blogTask] }, options: { tail: -1 } }),
      ...each('logs', { selector: { serviceIds: [id] }, options: { tail: -1 } }),
      ...each('stats', { references: [blogTask] }),
      exec(blogTask),
      ...each('networkUse removeNetwork', of('blog_default')),
      ...each('createNetwork', { spec: { name: 'blog_x', driver: 'overlay', labels } }),
      ...each('getFile removeFile', { kind: 'config', reference: 'blog_key' }),
      ...each('updateFile', file),
      ...each('createFile', { kind: 'secret', spec: { name: 'blog_x', labels }, data: file.data }),
      ...each('nodeContainers nodeNetworks nodeDisk nodeLoad removeNode', of(nodeId)),
      ...each('updateNode', { reference: nodeId, spec: nodeSpec }),
      ...each('createNodeVolume removeNodeVolume', { reference: nodeId, name: 'blog_data' }),
      ...each('createClusterVolume', { spec: { name: 'shop_x', scope: 'one-node' }, node: nodeId }),
      ...each('moveVolume', { name: 'blog_data', toNode: nodeId }),
      ...each('listUsers listTokens listGrants', {}),
      ...each('readAudit', { stack: 'blog' }),
      ...each('getRecovery listStoredBackups', {}),
      ...each('restoreBackup', { backup: { volume: 'blog_data' } }),
      ...each('syncRepository suspendRepository', of('blog')),
      ...each('deployStack planStack', { name: 'blog', pastedFile: { text: '' } }),
      ...each('getStackFile planStackRollback rollBackStack followRepository', { name: 'blog' }),
      ...each('removeStack removeRepository', of('blog')),
      ...each('backUpVolume', { spec: { volume: 'blog_data', keep: {} } }),
      ...each('removeBackup snapshotVolume', { volume: 'blog_data' }),
      ...each('listSnapshots', of('blog_data')),
      ...each('backUpSwarm', { spec: { keep: {} } }),
      ...each('verifySwarmBackup', { source: {} }),
      ...each('addCertificate addShare removeShare listChannels', {}),
      ...each('addChannel addLimitedChannel testChannel removeChannel', {}),
      ...each('addSilence', { name: 'stack/blog', durationMs: 60_000 }),
      ...each('rotateToken updateUser', { name: 'eve' }),
      ...each('addGrant removeGrant', grant),
      ...each('addUser', { name: 'eve', password: PASSWORD, rights: [grant.right] }),
      ...each('createToken', { name: 'eve', rights: [grant.right] }),
      ...each('removeUser removeToken', of('linus')),
    ];
    const [deploy] = (await node.control().listDeploys({ of: 'stack', reference: 'blog' })).deploys;
    await asRoot(node, 'alert silence stack/blog --for 1h');
    const hidden = [...each('getDeploy', of(deploy?.id ?? '')), ...each('removeSilence', of('stack/blog'))];
    for (const outcome of await outcomesOf(...hidden))
      assert.match(outcome, /^(NOT_FOUND|PERMISSION_DENIED)/);
    assert.deepEqual(
      new Set([...filtered, ...refused, ...hidden].map(({ method }) => method)),
      new Set(PAGE_METHODS.keys()),
    );
    const before = await state();
    const seen = await onPage(filtered);
    for (const [first] of seen.answers) assert.notEqual(first?.kind, 'refused', JSON.stringify(first));
    for (const part of [seen.received, seen.answers]) {
      assert.match(JSON.stringify(part), /shop_web/);
      assert.doesNotMatch(JSON.stringify(part), new RegExp(`blog|${blogTask}|${id}`));
    }
    for (const [at, outcome] of (await outcomesOf(...refused)).entries())
      assert.match(
        outcome,
        /^PERMISSION_DENIED: user linus may not .* that needs/,
        `${refused[at]?.method}: ${outcome}`,
      );
    assert.deepEqual(await state(), before);
  });

  it('cannot create a service that leads out of its stack, nor turn a harmless one into that', async () => {
    // Routes need HAProxy, and the only node is a manager.
    const holes = HOLES.filter(([flags]) => !/traefik|--domain|--constraint/.test(flags));
    const before = await state();
    for (const [flags, reason] of holes) {
      if (flags === '--network net') await asRoot(node, 'network create -d overlay net');
      const spec = await specOf(flags);
      const outcomes = await outcomesOf(
        { method: 'createService', request: { spec, noResolveImage } },
        {
          method: 'updateService',
          request: { reference: 'shop_web', spec: { ...spec, name: 'shop_web' }, noResolveImage },
        },
      );
      for (const outcome of outcomes) {
        assert.match(outcome, /^PERMISSION_DENIED/, `${flags}: ${outcome}`);
        assert.match(outcome, reason);
      }
    }
    assert.deepEqual(await state(), before);
  });

  it('has no other way in: no other method, no odd path', async () => {
    const outcomes = await outcomesOf(
      ...['getCluster', 'constructor'].map((method) => ({ method, request: {} })),
    );
    for (const outcome of outcomes) assert.match(outcome, /^UNIMPLEMENTED/);
    assert.match(
      (await outcomesOf({ method: 'deployStack', request: { name: 'shop' } })).join(),
      /needs its stack file/,
    );
    for (const path of [
      '//services/blog_web',
      '/x/../services/blog_web',
      '/../../package.json',
      '/%2e%2e/cli/start.cjs',
      '/server/logins.js',
      '//live',
      '/metrics',
    ]) {
      const [seen] = await browser.visit({ url: TEAM, path, headers: { cookie }, ca });
      assert.equal(seen?.status, 404, path);
    }
  });

  it('lets no visitor make an account, whether there are admins or not', async () => {
    const body = 'name=admin&password=correct+horse+battery';
    for (const path of ['/users', '/setup', '/login']) {
      const [seen] = await browser.visit({
        url: TEAM + path,
        method: 'POST',
        headers: { origin: TEAM },
        ca,
        body,
      });
      assert.deepEqual(
        [seen?.status, seen?.headers['set-cookie']],
        [path === '/login' ? 401 : 404, undefined],
      );
    }
    assert.equal(await asRoot(node, 'user ls -q'), 'linus');
  });

  it('gets a terminal only with that right, and only in its stack', async () => {
    assert.match((await outcomesOf(exec(shopTask))).join(), /needs a grant with --terminal/);
    await asRoot(node, 'grant add linus deployer --stack shop --terminal');
    const [own, other, privileged] = await outcomesOf(exec(shopTask), exec(blogTask), exec(shopTask, true));
    assert.equal(own, 'ok');
    assert.match(`${other} ${privileged}`, /may not see the container.*may not run a privileged program/);
  });

  it('may use ordinary volumes, and scale a service with a password that it does not see', async () => {
    const spec = await specOf('--mount src=shop_more,dst=/data');
    assert.deepEqual(await outcomesOf({ method: 'createService', request: { spec, noResolveImage } }), [
      'ok',
    ]);
    const mount =
      'src=shop_share,dst=/s,volume-opt=type=none,volume-opt=device=/usr,volume-opt=o=password=honey';
    await asRoot(
      node,
      `service update -d --no-resolve-image --constraint-add node.labels.a==b --mount-add ${mount} shop_x`,
    );
    const [[read] = []] = (await onPage([{ method: 'getService', request: of('shop_x') }])).answers;
    assert.ok(read?.kind === 'answer' && !JSON.stringify(read).includes('honey'));
    const scaled = {
      ...(read.value as { spec: ServiceSpec }).spec,
      mode: { kind: 'replicated', replicas: 1 },
    };
    const request = { reference: 'shop_x', spec: scaled, noResolveImage };
    assert.deepEqual(
      await outcomesOf(
        { method: 'planChange', request: { updateService: request } },
        { method: 'updateService', request },
      ),
      ['ok', 'ok'],
    );
    assert.match(JSON.stringify(await node.control().getService(of('shop_x'))), /password=honey/);
  });

  it('keeps no session from a link that a removed token has made', async () => {
    const token = await asRoot(node, 'token create boss --role admin');
    const url = await asRoot(node, 'dashboard', '', { SKEP_TOKEN: token });
    const [entered] = await browser.visit({ url });
    const home = {
      url: new URL(url).origin,
      headers: { cookie: String(entered?.headers['set-cookie']).split(';')[0] ?? '' },
    };
    assert.equal((await browser.visit(home))[0]?.status, 200);
    await asRoot(node, 'token rm boss');
    assert.equal((await browser.visit(home))[0]?.status, 401);
  });
});
