import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { describe, it } from 'node:test';
import type { Role } from '../../../dashboard/protocol.ts';
import { PAGE_METHODS } from '../../../dashboard/server/page-calls.ts';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { Mount } from '../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import { withoutPasswords } from '../../../lib/services/masked-passwords.ts';
import { auditCalls } from '../../../proto/generated/calls.ts';
import { connectLocally } from '../../../proto/local/local-call.ts';
import type { auditMethods } from '../../../proto/services.ts';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { type LocalNode, NODE_ADDRESS, startLocalNode, until } from '../../daemon/local-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { refusal } from '../../harness/refusal.ts';
import { type PageCall, type Seen, startBrowser, type Visit } from './visits.ts';

const SWARM_TIMEOUT_MS = 60_000;
const TEAM = 'https://localhost:8443';
const PASSWORD = 'correct horse battery';
/** Secrets of the cluster, which the page must never contain. */
const SECRETS = ['a-login-of-a-registry', 'the-content-of-a-secret', PASSWORD, 'the-password-of-a-share'];

const blank = blankServiceSpec('web', { kind: 'replicated', replicas: 1 }, 'box');
const SHARE: Mount = {
  kind: 'volume',
  ...{ source: 'share', target: '/share', readOnly: true, noCopy: true },
  driver: { options: { type: 'none', device: '/usr', o: `bind,password=${SECRETS[3]}` } },
};
const container = {
  ...blank.task.container,
  args: ['sh', '-c', 'echo hello; exec sleep 1000'],
  stopGracePeriodMs: 0,
  mounts: [SHARE],
};
const WEB = { ...blank, task: { ...blank.task, container } };
const NIGHTLY = { mode: { kind: 'replicated-job', replicas: 1 }, schedule: { cron: '0 3 * * *' } } as const;
/** The node has the image, so a request to a registry is not needed. */
const noResolveImage = true;

const STACK = { name: 'wiki', resolveImage: 'never', pastedFile: { text: 'services: {}' } };
const CHANNEL = { name: 'team', kind: 'webhook', address: `http://127.0.0.1:9/${SECRETS[1]}` };
const SHARED_PORT = { kind: 'port', name: '8080', stack: 'wiki' };
const FURTHER_REQUESTS = {
  planStack: STACK,
  deployStack: STACK,
  getStackFile: { name: 'wiki' },
  planStackRollback: { name: 'absent' },
  rollBackStack: { name: 'absent' },
  removeStack: { reference: 'absent' },
  followRepository: {
    name: 'docs',
    url: 'https://127.0.0.1:9/docs.git',
    intervalMs: 60_000,
    suspended: true,
  },
  removeRepository: { reference: 'docs' },
  addShare: SHARED_PORT,
  listShares: {},
  removeShare: SHARED_PORT,
  addChannel: CHANNEL,
  addLimitedChannel: { ...CHANNEL, name: 'wiki', filter: { stacks: ['wiki'], severity: 'critical' } },
  listChannels: {},
  testChannel: { reference: 'absent' },
  removeChannel: { reference: 'team' },
  addSilence: { name: 'all', durationMs: 3_600_000 },
  listSilences: {},
  removeSilence: { reference: 'all' },
  listPastAlerts: {},
  snapshotVolume: { volume: 'absent', during: 'run' },
  listSnapshots: { reference: 'files' },
  removeBackup: { volume: 'absent' },
  verifySwarmBackup: { source: {} },
  backUpVolume: { spec: { volume: 'files', to: 'invalid', keep: {} } },
  backUpSwarm: { spec: { to: 'invalid', keep: {} } },
  addCertificate: { name: 'site', certificates: 'invalid' },
};
/** Besides admins, only the account itself may call them. */
const OF_ONE_ACCOUNT = ['updateUser', 'rotateToken'];

async function prepare(node: LocalNode): Promise<void> {
  const addresses = {
    advertiseAddress: NODE_ADDRESS,
    listenAddress: '',
    dataPathAddress: '',
    storeAddress: '',
  };
  const settings = { availability: 'active', spec: DEFAULT_CLUSTER_SPEC, forceNewCluster: false } as const;
  await node.local().swarmInit({ ...addresses, ...settings }, { timeoutMs: SWARM_TIMEOUT_MS });
  const [password = '', secret = ''] = SECRETS;
  const registryLogin = { server: 'registry.invalid', username: 'ada', password, identityToken: '' };
  await node.control().createService({ spec: WEB, registryLogin, noResolveImage });
  const spec = { name: 'key', labels: {} };
  await node.control().createFile({ kind: 'secret', spec, data: Buffer.from(secret) });
  await until('a task', async () =>
    (await tasksOf(node)).some(({ status: { state } }) => state === 'RUNNING'),
  );
}

async function tasksOf(node: LocalNode) {
  const filter = { serviceReferences: ['web'], nodeReferences: [], desiredRunning: true };
  return (await node.control().listTasks(filter)).tasks;
}

async function auditOf({ dockerSocket }: LocalNode) {
  const audit = connectLocally<typeof auditMethods>(auditCalls, `unix:${dirname(dockerSocket)}/skep.sock`);
  return (await audit.readAudit({ limit: 1_000 })).entries;
}

function cookieOf({ headers }: Seen): string {
  return String(headers['set-cookie']).split(';')[0] ?? '';
}

describe('the dashboard of a manager', { skip: skipReason }, () => {
  const node = duringSuite(() => startLocalNode(['--dashboard', '127.0.0.1:8443']), prepare);
  const browser = duringSuite(async () => startBrowser(node.enter));

  /** Opens a session with a new link. */
  async function enter(role: Role) {
    const { url } = await node.local().openDashboard({ readOnly: role === 'viewer' });
    const [entered] = await browser.visit({ url });
    assert.equal(entered?.status, 200);
    return { url, origin: new URL(url).origin, cookie: cookieOf(entered) };
  }

  /** Returns a valid request for each method, in an order that works. */
  async function everyCall(): Promise<readonly PageCall[]> {
    const [service, [task], { nodes }] = await Promise.all([
      node.control().getService({ reference: 'web' }),
      tasksOf(node),
      node.control().listNodes({}),
    ]);
    const [own] = nodes;
    assert.ok(task !== undefined && own !== undefined);
    const of = (reference: string) => ({ reference });
    const base64 = (text: string) => Buffer.from(text).toString('base64');
    // The page sends back the specification without passwords.
    const labelled = { ...(withoutPasswords(service.spec) as ServiceSpec), labels: { changed: 'yes' } };
    const plain = { env: [], workdir: '', user: '', privileged: false, detach: false, tty: false };
    const grant = { grantee: { kind: 'user', name: 'linus' }, right: { role: 'viewer' } };
    const requests: Readonly<Record<string, unknown>> = {
      getService: of('web'),
      listDeploys: { of: 'service', reference: 'web' },
      listRevisions: of('web'),
      getRevision: { reference: 'web', number: 1 },
      explainTask: of(task.id),
      getTask: of(task.id),
      getNode: of(own.id),
      networkUse: of('ingress'),
      nodeContainers: of(own.id),
      nodeVolumes: of(own.id),
      nodeNetworks: of(own.id),
      nodeDisk: of(own.id),
      nodeLoad: of(own.id),
      serviceHistory: { reference: 'web', spanMs: 3_600_000 },
      createNodeVolume: { reference: own.id, name: 'data' },
      removeNodeVolume: { reference: own.id, name: 'data' },
      listClusterVolumes: {},
      listCertificates: {},
      createClusterVolume: { spec: { name: 'files', scope: 'one-node' }, node: own.id },
      moveVolume: { name: 'files', toNode: own.id },
      createNetwork: { spec: { name: 'back', driver: 'overlay' } },
      removeNetwork: of('back'),
      createFile: { kind: 'config', spec: { name: 'site' }, data: base64('first') },
      getFile: { kind: 'config', reference: 'site' },
      updateFile: { kind: 'config', reference: 'site', data: base64('second') },
      removeFile: { kind: 'config', reference: 'site' },
      removeNode: { reference: own.id },
      listStacks: {},
      listStackLimits: { stack: '' },
      serviceConnections: of('web'),
      events: { sinceMs: 1 },
      logs: { selector: { taskIds: [task.id] }, options: { tail: -1, follow: true } },
      inspect: of(task.id),
      stats: { references: [task.id] },
      exec: { exec: { reference: task.id, argv: ['cat'], stdin: true, ...plain } },
      planChange: { updateService: { reference: 'web', spec: labelled, noResolveImage } },
      updateService: { reference: 'web', spec: labelled, noResolveImage },
      planRollBack: { reference: 'web', number: 1 },
      rollBackService: { reference: 'web', number: 1 },
      rebalanceService: of('web'),
      promoteService: { reference: 'web', full: false },
      abortService: of('web'),
      updateNode: { reference: own.id, spec: { ...own.spec, labels: { changed: 'yes' } } },
      createService: { spec: { ...WEB, ...NIGHTLY, name: 'other' }, noResolveImage },
      runService: of('other'),
      suspendService: { reference: 'other', suspended: true },
      removeService: of('other'),
      addUser: { name: 'linus', password: PASSWORD },
      addGrant: grant,
      listGrants: {},
      removeGrant: grant,
      updateUser: { name: 'linus', password: `${PASSWORD} 2` },
      listUsers: {},
      removeUser: of('linus'),
      createToken: { name: 'ci', rights: [grant.right] },
      rotateToken: { name: 'ci' },
      listTokens: {},
      removeToken: of('ci'),
      ...FURTHER_REQUESTS,
      getDeploy: of(
        (await node.control().listDeploys({ of: 'service', reference: 'web' })).deploys.at(-1)?.id ?? '',
      ),
      readAudit: {},
      getRecovery: {},
      listBackups: {},
      listStoredBackups: { volume: 'files' },
      restoreBackup: { backup: { volume: 'files' } },
      syncRepository: of('absent'),
      suspendRepository: { reference: 'absent', suspended: true },
    };
    const inputs = [{ data: Buffer.from('typed').toString('base64') }, { end: true }];
    assert.deepEqual(Object.keys(requests).sort(), [...PAGE_METHODS.keys()].sort());
    return Object.entries(requests).map(([method, request]) => ({
      ...{ method, request },
      ...(method === 'exec' ? { inputs } : {}),
    }));
  }

  const state = async () => {
    const [{ services }, { nodes }] = await Promise.all([
      node.control().listServices({}),
      node.control().listNodes({}),
    ]);
    return [...services, ...nodes].map(({ id, spec }) => [id, spec]);
  };

  it('shows nothing without a session', async () => {
    const { url, origin } = await enter('operator');
    const before = await state();
    const live = `${origin}/live`;
    const calls = await everyCall();
    for (const cookie of ['', 'skep=1', 'skep-00000000=']) {
      const headers = { cookie, origin };
      const answers = await browser.visit(
        ...['/', '/index.html', '/protocol.js', '/nothing'].map((path) => ({ url: origin + path, headers })),
        { url: live, headers, calls },
        { url, headers },
        { url: `${origin}/link/`, headers },
      );
      assert.deepEqual(
        answers.map(({ status }) => status),
        answers.map(() => 401),
      );
      for (const { text } of answers) assert.doesNotMatch(text, /web|node/);
    }
    assert.deepEqual(await state(), before);
  });

  it('lets a viewer read, but not change anything', async () => {
    const { origin, cookie } = await enter('viewer');
    const before = await state();
    // These two have nothing to read yet.
    const calls = (await everyCall()).filter(({ method }) => !['planRollBack', 'getFile'].includes(method));
    const [responses] = await browser.visit({ url: `${origin}/live`, headers: { cookie, origin }, calls });
    const outcomes = responses?.answers.map(([first], place) => {
      const { method = '' } = calls[place] ?? {};
      return [method, first?.kind === 'refused' ? first.code : 'answered'];
    });
    const expected = calls.map(({ method }) => [
      method,
      PAGE_METHODS.get(method)?.method.rule.permission === 'view' && !OF_ONE_ACCOUNT.includes(method)
        ? 'answered'
        : 'PERMISSION_DENIED',
    ]);
    assert.deepEqual(outcomes, expected);
    assert.deepEqual(await state(), before);
  });

  it('lets the owner of a link call all methods, and never shows a secret', async () => {
    const { origin, cookie } = await enter('operator');
    await node.control().addDashboardUser({ name: 'grace', role: 'viewer', password: PASSWORD });
    const calls = await everyCall();
    const [responses] = await browser.visit({ url: `${origin}/live`, headers: { cookie, origin }, calls });
    assert.ok(responses !== undefined);
    for (const [place, answers] of responses.answers.entries()) {
      const refused = answers.find(({ kind }) => kind === 'refused');
      const method = calls[place]?.method;
      // The last manager cannot be removed, and a volume cannot move to its current node.
      const code = refused?.kind === 'refused' ? refused.code : undefined;
      // There is no canary to promote or abort, and no backup.
      const isRefused = [
        'removeNode',
        'moveVolume',
        'promoteService',
        'abortService',
        'listStoredBackups',
        'restoreBackup',
      ].includes(method ?? '');
      const isAbsent =
        method === 'verifySwarmBackup' || JSON.stringify(calls[place]?.request).includes('"absent"');
      const expected = isRefused ? 'FAILED_PRECONDITION' : isAbsent ? 'NOT_FOUND' : undefined;
      const isInvalid = JSON.stringify(calls[place]?.request).includes('"invalid"');
      assert.equal(code, isInvalid ? 'INVALID_ARGUMENT' : expected, `${method}: ${JSON.stringify(refused)}`);
    }
    const changed = await node.control().getRevision({ reference: 'web', number: 2 });
    assert.match(changed.author, /^dashboard on \S+$/);
    assert.deepEqual(changed.spec?.task.container.mounts, container.mounts);
    const typed = responses.answers[calls.findIndex(({ method }) => method === 'exec')] ?? [];
    assert.match(JSON.stringify(typed), new RegExp(Buffer.from('typed').toString('base64')));
    const { joinTokens } = await node.control().getCluster({});
    // This is the help of the refused certificate.
    const text = JSON.stringify(responses).replace('"it begins with -----BEGIN PRIVATE KEY-----"', '');
    for (const secret of [...SECRETS, joinTokens.worker, joinTokens.manager, 'PRIVATE KEY', 'scrypt$']) {
      assert.ok(!text.includes(secret), secret);
      assert.ok(!text.includes(Buffer.from(secret).toString('base64').replace(/=+$/, '')), secret);
    }
  });

  it('refuses requests from pages of other sites', async () => {
    const { origin, cookie } = await enter('operator');
    const live = { url: `${origin}/live`, calls: await everyCall() };
    const otherOrigins = ['https://other.example', origin.replace('127.0.0.1', 'localhost'), 'null'];
    const foreign = otherOrigins.flatMap((otherOrigin) => [
      { ...live, headers: { cookie, origin: otherOrigin } },
      { url: `${origin}/logout`, method: 'POST', headers: { cookie, origin: otherOrigin } },
    ]);
    const host = 'other.example';
    const rebound = ['/', '/live', '/link/x', '/login'].map((path) => ({
      ...{ url: origin + path, headers: { cookie, host, origin: `http://${host}` } },
    }));
    const before = await state();
    const answers = await browser.visit(...foreign, ...rebound, { url: origin, headers: { cookie } });
    assert.deepEqual(
      answers.map(({ status }) => status),
      [...foreign.map(() => 403), ...rebound.map(() => 403), 200],
    );
    assert.deepEqual(await state(), before);
  });

  it('accepts a link repeatedly, but only in one browser', async () => {
    const { url, cookie } = await enter('operator');
    const [again, other] = await browser.visit({ url, headers: { cookie } }, { url });
    assert.deepEqual([again?.status, again?.headers['set-cookie'], other?.status], [200, undefined, 401]);
  });

  it('ends a session at log out', async () => {
    const { origin, cookie } = await enter('operator');
    const headers = { cookie, origin };
    const responses = await browser.visit(
      { url: origin, headers },
      { url: `${origin}/logout`, method: 'POST', headers },
      { url: origin, headers },
    );
    assert.deepEqual(
      responses.map(({ status }) => status),
      [200, 303, 401],
    );
  });

  it('accepts users with a password over TLS until they are removed', async () => {
    await node.control().addDashboardUser({ name: 'ada', role: 'operator', password: PASSWORD });
    const { users, authorityPem: ca } = await node.control().listDashboardUsers({});
    assert.ok(users.some(({ name, role }) => name === 'ada' && role === 'operator'));
    const login = (password: string): Visit => ({
      ...{ url: `${TEAM}/login`, method: 'POST', headers: { origin: TEAM }, ca },
      body: new URLSearchParams({ name: 'ada', password }).toString(),
    });
    const shows = () => browser.visit({ url: TEAM, ca }).then(([responses]) => responses?.status === 401);
    await until('a certificate', () => shows().catch(() => false));
    const [wrong, right] = await browser.visit(login('wrong horse'), login(PASSWORD));
    assert.ok(wrong !== undefined && right !== undefined);
    assert.deepEqual([wrong.status, wrong.headers['set-cookie'], right.status], [401, undefined, 303]);
    assert.match(String(right.headers['set-cookie']), /^__Host-skep=.*HttpOnly; SameSite=Strict;.*Secure$/);
    const headers = { cookie: cookieOf(right), origin: TEAM };
    const page = { url: `${TEAM}/live`, headers, ca, calls: [] };
    const [hello] = (await browser.visit(page))[0]?.received ?? [];
    assert.ok(hello?.kind === 'hello' && hello.user === 'ada' && hello.rights[0]?.role === 'operator');
    const grantee = { kind: 'user', name: 'ada' } as const;
    await node.control().addGrant({ grantee, right: { role: 'deployer', stack: 'shop' } });
    const ofAdmins = (await everyCall()).filter(
      ({ method }) => PAGE_METHODS.get(method)?.method.rule.permission === 'administer',
    );
    const [tried] = await browser.visit({ ...page, calls: ofAdmins });
    assert.deepEqual(
      tried?.answers.map(([first]) => first?.kind === 'refused' && first.code),
      ofAdmins.map(() => 'PERMISSION_DENIED'),
    );
    await node.control().removeGrant({ grantee, right: { role: 'operator' } });
    await node.control().removeGrant({ grantee, right: { role: 'deployer', stack: 'shop' } });
    const statuses = (await browser.visit(page, login(PASSWORD))).map(({ status }) => status);
    assert.deepEqual(statuses, [401, 401], 'a user without a role');
    await node.control().addGrant({ grantee, right: { role: 'operator' } });
    await node.control().removeDashboardUser({ reference: 'ada' });
    assert.equal((await browser.visit(page))[0]?.status, 401);
  });

  it('has recorded logins, refusals and changes without any secret', async () => {
    const entries = await auditOf(node);
    const lines = entries.map(({ user, way, proof, address, verb, object, outcome }) =>
      [user, way, proof, address, verb, object, outcome].join(' '),
    );
    for (const line of [
      'ada page password 127.0.0.1 login swarm refused',
      'ada page password 127.0.0.1 login swarm allowed',
      'link page link 127.0.0.1 logout swarm allowed',
      'link page link 127.0.0.1 create network/back refused',
      'link page link 127.0.0.1 read config/site allowed',
      'socket cli socket  create secret/key allowed',
    ])
      assert.ok(lines.includes(line), `${line} in\n${lines.join('\n')}`);
    for (const secret of [...SECRETS, 'wrong horse'])
      assert.ok(!JSON.stringify(entries).includes(secret), secret);
  });

  it('does not show addresses of other managers after the node has left the swarm', async () => {
    const { origin, cookie } = await enter('operator');
    await node.local().swarmLeave({ force: true });
    const responses = await browser.visit({ url: origin, headers: { cookie } }, { url: origin });
    assert.deepEqual(
      responses.map(({ status }) => status),
      [503, 503],
    );
    for (const { text } of responses) assert.ok(!text.includes(NODE_ADDRESS));
    await assert.rejects(node.local().openDashboard({ readOnly: false }), refusal('FAILED_PRECONDITION'));
  });
});
