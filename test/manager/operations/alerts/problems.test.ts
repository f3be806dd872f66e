import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fullDiskAfter } from '../../../../lib/cluster/nodes.ts';
import { withRebootMark } from '../../../../lib/cluster/reboot-mark.ts';
import type {
  Backup,
  FullDisk,
  Node,
  Repository,
  Service,
  ServiceRun,
  SiteCertificate,
  StoreObject,
  Volume,
} from '../../../../lib/domain/objects.ts';
import { withChangedRuns } from '../../../../lib/schedules/runs.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../../lib/text/units.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import { endBackupRun } from '../../../../manager/orchestrator/volume-backups.ts';
import { stateFromObjects, viewOfState } from '../../../../manager/store/core/memory-state.ts';
import type { Caller } from '../../../../proto/messages.ts';
import { ADMINISTRATOR, callBy, tokenCaller } from '../../../samples/call.ts';
import { DEPLOYER, openTwoStacks } from '../../access/two-stacks.ts';
import { UPGRADED_CLUSTER } from '../../api/api-store.ts';
import { cluster, NOW_MS, node, service, task, taskSpec } from '../../api/cluster-samples.ts';
import { sampleObject } from '../../store/store-samples.ts';

const ONE = { mode: { kind: 'replicated', replicas: 1 } } as const;
const running = task('t', 'web', 'RUNNING', {
  nodeId: 'w1',
  runningSinceMs: NOW_MS,
  desiredState: 'RUNNING',
});
const web = (fields: Partial<Service>) => [service('web', ONE, fields), running];
const status = (state: 'updating' | 'paused' | 'rollback_completed', more = {}) => ({
  updateStatus: { state, startedAtMs: NOW_MS, message: 'm', ...more },
});
const stopped = task('old', 'web', 'SHUTDOWN', {
  desiredState: 'SHUTDOWN',
  runningSinceMs: NOW_MS,
  updatedAtMs: NOW_MS,
});
const starting = task('new', 'web', 'STARTING', { nodeId: 'w1', desiredState: 'RUNNING' });
const UPDATING = { specVersion: 2, ...status('updating') };
const RELEASE = {
  sinceMs: NOW_MS,
  startedAtMs: NOW_MS,
  newVersion: 1,
  step: 0,
  share: 10,
  policy: { kind: 'canary', steps: [10], promote: 'manual' },
} as const;
const job = (...items: readonly Partial<ServiceRun>[]) =>
  service(
    'job',
    { mode: { kind: 'replicated-job', replicas: 1 }, schedule: { cron: '@daily' } },
    {
      runs: { plannedBy: '', items: items.map((run) => ({ plannedAtMs: NOW_MS, state: 'failed', ...run })) },
    },
  );
const OVERLAP = { state: 'skipped', cause: 'overlap' } as const;
const sample = <Kind extends StoreObject>(kind: Kind['kind'], fields: Partial<Kind>) =>
  ({ ...sampleObject(kind, 'a', 'a'), createdAtMs: NOW_MS, ...fields }) as Kind;
const down = (id: string, changes: Partial<Node> = {}): Node => ({
  ...node(id),
  status: { state: 'down', message: '', address: '', downSinceMs: NOW_MS },
  ...changes,
});
const manager = {
  raftId: 1,
  address: '',
  leader: false,
  reachability: 'reachable',
  raftAddress: '',
} as const;
const failedOrder = { message: 'no', atMs: NOW_MS, attempts: 1, pauses: [] };
const token = (days: number) => ({
  ...cluster(),
  access: {
    users: [],
    contexts: [],
    grants: [],
    shares: [],
    tokens: [{ name: 'ci', hash: '', createdAtMs: NOW_MS, expiresAtMs: NOW_MS + days * DAY_MS }],
  },
});
const repository = sample<Repository>('repository', {});
const oomKilled = (id: string) =>
  task(id, 'web', 'FAILED', {
    desiredState: 'SHUTDOWN',
    slot: 1,
    statusAppliedAtMs: NOW_MS,
    status: { state: 'FAILED', timestampMs: 0, message: '', container: { containerId: id, oomKilled: true } },
  });

const formerManager = node('w2', { description: { keptState: { isLocked: false } } });

/** The objects, the kinds of their problems, and when these appear. */
const CASES: Readonly<Record<string, readonly [readonly StoreObject[], string, number?]>> = {
  'a healthy service': [web({}), ''],
  'a stopped service': [[service('web', { mode: { kind: 'replicated', replicas: 0 } })], ''],
  'a lost node': [[down('w2')], 'node-lost', MINUTE_MS],
  'a drained node that is down': [
    [down('w2', { spec: { role: 'worker', availability: 'drain', labels: {} } })],
    '',
  ],
  'two of three managers': [
    [{ ...node('m2'), manager }, { ...node('m3'), manager }, down('m4', { manager })],
    'node-lost quorum-at-risk',
    MINUTE_MS,
  ],
  'a node that a reboot has left drained': [
    [{ ...node('w2'), updatedAtMs: NOW_MS, spec: withRebootMark(node('w2').spec, true) }],
    'reboot-unfinished',
    30 * MINUTE_MS,
  ],
  'an open state of a former manager': [[formerManager], ''],
  'such a state with autolock': [
    [formerManager, cluster({ spec: { ...cluster().spec, autolockManagers: true } })],
    'state-exposed',
  ],
  'a full disk': [[node('w2', { description: { fullDisk: { percent: 80, sinceMs: NOW_MS } } })], 'disk-full'],
  'a volume of a removed node': [[sample<Volume>('volume', { nodeId: 'gone' })], 'volume-lost'],
  'a service that never started': [
    [service('web', ONE), task('t', 'web', 'PENDING')],
    'no-tasks',
    5 * MINUTE_MS,
  ],
  'a task that does not come back': [[service('web', ONE), stopped, starting], 'no-tasks', MINUTE_MS],
  'an update whose task starts slowly': [
    [service('web', ONE, UPDATING), stopped, { ...starting, specVersion: 2 }],
    'no-tasks',
    5 * MINUTE_MS,
  ],
  'an update whose image took long to download': [
    [service('web', ONE, UPDATING), stopped, { ...starting, specVersion: 2, createdAtMs: NOW_MS - HOUR_MS }],
    'no-tasks',
    5 * MINUTE_MS,
  ],
  'an update whose task has no node': [
    [service('web', ONE, UPDATING), stopped, task('new', 'web', 'PENDING', { specVersion: 2, nodeId: '' })],
    'no-tasks',
    MINUTE_MS,
  ],
  'one of two tasks': [
    [service('web'), running, task('u', 'web', 'PENDING', { slot: 2 })],
    'too-few-tasks',
    5 * MINUTE_MS,
  ],
  'three kills for memory': [[...web({}), ...['x', 'y', 'z'].map(oomKilled)], 'out-of-memory'],
  'kills of the previous version': [[...web({ specVersion: 2 }), ...['x', 'y', 'z'].map(oomKilled)], ''],
  'a paused update': [web(status('paused')), 'update-paused'],
  'a rollback by the managers': [web(status('rollback_completed', { reason: 'crash' })), 'update-withdrawn'],
  'a rollback by a user': [web(status('rollback_completed')), ''],
  'an aborted canary': [
    web({
      ...status('rollback_completed', { reason: 'abort' }),
      release: { ...RELEASE, state: 'withdrawn', failure: { cause: 'aborted' } },
    }),
    '',
  ],
  'a canary for a person': [
    web({ release: { ...RELEASE, state: 'watching' } }),
    'awaits-promotion',
    MINUTE_MS,
  ],
  'a canary without requests': [
    web({ release: { ...RELEASE, state: 'watching', policy: { kind: 'canary', steps: [10] } } }),
    'awaits-promotion',
    20 * MINUTE_MS,
  ],
  'a failed migration': [
    web({
      ...status('paused'),
      deployment: {
        phase: 'failed',
        result: { command: 'before', endedAtMs: NOW_MS, problem: 'exit code 1' },
      },
    }),
    'command-failed',
  ],
  'a job that has failed for good': [
    [
      service('job', { mode: { kind: 'replicated-job', replicas: 1 } }),
      task('t', 'job', 'FAILED', {
        spec: taskSpec({ restart: { ...taskSpec().restart, condition: 'none' } }),
      }),
    ],
    'run-failed',
  ],
  'a global service that suits no node': [
    [
      service('web', {
        mode: { kind: 'global' },
        task: taskSpec({ placement: { constraints: ['node.labels.typo==x'], maxReplicasPerNode: 0 } }),
      }),
    ],
    'no-tasks',
    5 * MINUTE_MS,
  ],
  'a failed run': [[job({}, { state: 'running' })], 'run-failed'],
  'a run after a failed one': [[job({}, { state: 'succeeded' })], ''],
  'one skipped run': [[job({ state: 'running' }, OVERLAP)], ''],
  'a run that never ends': [[job({ state: 'running' }, OVERLAP, OVERLAP, OVERLAP)], 'run-overdue'],
  'a failed backup': [
    [
      sample<Backup>('backup', {
        last: {
          startedAtMs: 0,
          endedAtMs: 0,
          nodeId: '',
          backupId: '',
          totalBytes: 0,
          fileCount: 0,
          problem: 'no',
        },
      }),
    ],
    'backup-failed',
  ],
  'a backup that does not begin': [
    [sample<Backup>('backup', { nextAtMs: NOW_MS })],
    'backup-overdue',
    HOUR_MS,
  ],
  'an unreadable repository': [
    [{ ...repository, status: { ...repository.status, state: 'failed', sinceMs: NOW_MS } }],
    'commit-failed',
    5 * MINUTE_MS,
  ],
  'a failed first order': [
    [sample<SiteCertificate>('certificate', { problem: failedOrder })],
    'certificate-failed',
    5 * MINUTE_MS,
  ],
  'a certificate of a user': [
    [sample<SiteCertificate>('certificate', { source: 'own', notAfterMs: NOW_MS + 15 * DAY_MS })],
    'certificate-expires',
    DAY_MS,
  ],
  'a renewal that fails': [
    [
      sample<SiteCertificate>('certificate', {
        server: 's',
        notAfterMs: NOW_MS + DAY_MS,
        problem: failedOrder,
      }),
    ],
    'certificate-expires',
  ],
  'a token': [[token(90)], 'access-expires', 83 * DAY_MS],
  'a token for a day': [[token(1)], ''],
};

describe('the list of problems', () => {
  for (const [title, [objects, kinds, afterMs = 0]] of Object.entries(CASES)) {
    it(`has ${kinds || 'nothing'} for ${title}`, () => {
      const others = UPGRADED_CLUSTER.filter(
        ({ kind, id }) => !objects.some((one) => one.kind === kind && one.id === id),
      );
      const view = viewOfState(stateFromObjects([...others, ...objects], 1));
      if (afterMs > 0) {
        const early = findProblems(view, NOW_MS + afterMs - 1);
        assert.deepEqual([early.problems, early.changesAtMs], [[], NOW_MS + afterMs]);
      }
      const { problems } = findProblems(view, NOW_MS + (kinds === '' ? 5 * MINUTE_MS : afterMs));
      assert.equal(problems.map(({ kind }) => kind).join(' '), kinds);
      for (const { help } of problems) assert.match(help, /skep/);
    });
  }

  it('explains the runs that wait for a lost node with that node', () => {
    const tasks = [
      task('old', 'job', 'COMPLETE', { nodeId: 'w2' }),
      task('new', 'job', 'PENDING', { nodeId: '' }),
    ];
    const objects = [down('w2'), job({ state: 'running' }, OVERLAP, OVERLAP, OVERLAP), ...tasks];
    const { problems } = findProblems(viewOfState(stateFromObjects(objects, 1)), NOW_MS + MINUTE_MS);
    assert.deepEqual(
      problems.map(({ causedBy }) => causedBy),
      [undefined, 'node/w2'],
    );
  });

  it('does not blame a paused update for a lost node', () => {
    const view = viewOfState(stateFromObjects([down('w1'), ...web(status('paused'))], 1));
    const { problems } = findProblems(view, NOW_MS + 2 * MINUTE_MS);
    assert.equal(problems.find(({ kind }) => kind === 'update-paused')?.severity, 'warning');
  });

  it('dates failed runs and backups from the first failure of a series', () => {
    let runs = job();
    let backup = sample<Backup>('backup', {});
    const since = [false, true, true, true, true, false, true].map((fails, index) => {
      const endedAtMs = NOW_MS + index;
      const run = { plannedAtMs: endedAtMs, endedAtMs, state: fails ? 'failed' : 'succeeded' } as const;
      runs = withChangedRuns(job(...(runs.runs?.items ?? []), { ...run, state: 'running' }), [run], 2);
      const backups = new Map([['a', { ...backup, run: { id: 'r', startedAtMs: 0 } }]]);
      const result = { startedAtMs: 0, endedAtMs, nodeId: '', backupId: '', totalBytes: 0, fileCount: 0 };
      const [change] = endBackupRun({ backups }, 'r', fails ? { ...result, problem: 'no' } : result);
      backup = change?.kind === 'put' ? (change.object as Backup) : assert.fail();
      const { problems } = findProblems(viewOfState(stateFromObjects([runs, backup], 1)), endedAtMs);
      return problems.map(({ sinceMs }) => sinceMs - NOW_MS).join();
    });
    assert.deepEqual(since, ['', '1,1', '1,1', '1,1', '1,1', '', '6,6']);
  });

  it('advises a restore only for a lost volume that has a backup', () => {
    const volume = sample<Volume>('volume', { nodeId: 'gone' });
    const backup = sample<Backup>('backup', {});
    const helpWith = (name: string) => {
      const objects = [volume, { ...backup, spec: { ...backup.spec, volume: name } }];
      return findProblems(viewOfState(stateFromObjects(objects, 1)), NOW_MS).problems[0]?.help ?? '';
    };
    assert.match(
      helpWith(volume.id),
      /^restore it with skep volume backup restore .*, or accept an empty one/,
    );
    assert.match(helpWith('other'), /^accept an empty one with skep volume reset .*knows of no backup\)$/);
  });

  it('counts a backup that no file defines to the stack of its volume', () => {
    const volume = sample<Volume>('volume', { nodeId: '' });
    const backup = sample<Backup>('backup', { nextAtMs: 1 });
    const { stack: _, ...byHand } = { ...backup, spec: { ...backup.spec, volume: volume.id } };
    const objects = [{ ...volume, spec: { ...volume.spec, labels: { [STACK_LABEL]: 'blog' } } }, byHand];
    const { problems } = findProblems(viewOfState(stateFromObjects(objects, 1)), NOW_MS);
    assert.equal(problems.find(({ kind }) => kind === 'backup-overdue')?.stack, 'blog');
  });

  it('gives users only next commands that they may run', async () => {
    const { store, control, must, admin } = await openTwoStacks();
    const web = store.view().servicesBy.named('shop_web')[0] ?? assert.fail();
    const labels = { [STACK_LABEL]: 'shop' };
    const volume = sample<Volume>('volume', { nodeId: 'gone' });
    const objects = [
      down('w9', { status: { state: 'down', message: '', address: '', downSinceMs: 1 } }),
      { ...web, release: { ...RELEASE, state: 'watching', sinceMs: 1 } } as const,
      { ...volume, spec: { ...volume.spec, labels } },
      sample<Backup>('backup', { nextAtMs: 1, stack: 'shop' }),
      {
        ...repository,
        spec: { ...repository.spec, name: 'shop' },
        status: { ...repository.status, state: 'failed', sinceMs: 1 },
      } as const,
    ];
    await store.update(() => objects.map((object) => ({ kind: 'put', object })));
    const next = async (caller: Caller) => {
      const { problems } = await control.listProblems({}, callBy(caller));
      return Object.fromEntries(
        problems.map(({ problem }) => [problem.kind, problem.help.replace(/,.*/, '')]),
      );
    };
    const viewer = tokenCaller({ role: 'viewer', stack: 'shop' });
    const ofOthers = {
      'node-lost': 'tell an operator of the swarm',
      'volume-lost': 'tell an admin',
      'backup-overdue': 'tell an admin',
      'no-tasks': 'skep service ps --no-trunc shop_web',
    };
    assert.deepEqual(await next(viewer), {
      ...ofOthers,
      'awaits-promotion': 'tell a deployer',
      'commit-failed': 'tell a deployer',
    });
    assert.deepEqual(await next(DEPLOYER), {
      ...ofOthers,
      'awaits-promotion': 'skep service promote shop_web',
      'commit-failed': 'skep gitops ls',
    });
    assert.doesNotMatch(await admin('alert ls'), /next: tell/);
    for (const line of ['ingress ls', 'service ps --no-trunc shop_web', 'service inspect --pretty shop_web'])
      await must(viewer, line);
  });

  it('has no output of a build', () => {
    const message = 'step 2 failed (exit code 7) (last lines of its output:\nsesame)';
    const failed = { ...repository, status: { ...repository.status, state: 'failed', message } } as const;
    const [problem] = findProblems(viewOfState(stateFromObjects([failed], 1)), NOW_MS).problems;
    assert.equal(problem?.cause, 'step 2 failed (exit code 7)');
  });

  it('keeps the level of a disk until its use is five points lower', () => {
    let disk: FullDisk | undefined;
    const levels = [79, 80, 76, 95, 91, 89, 74, 79].map((used) => {
      disk = fullDiskAfter(disk, used, 0);
      return disk?.percent;
    });
    assert.deepEqual(levels, [undefined, 80, 80, 95, 95, 80, undefined, undefined]);
  });

  it('marks services in their list, and shows a deployer only the problems of its stack', async () => {
    const { store, must, admin, skep } = await openTwoStacks();
    await store.update((view) =>
      [...view.services.values()].map((one) => ({
        kind: 'put',
        object: { ...one, ...status('paused', { message: `\u001b[31m${one.spec.name}\nfailed` }) },
      })),
    );
    assert.match(await admin('service ls'), /PROBLEM\n(.*\n)*.*shop_web .* update-paused/);
    assert.match(
      await admin('alert ls'),
      /service\/blog_web +update-paused .*\n +the update .*: \[31mblog_web failed\n +next: skep service ps/,
    );
    assert.doesNotMatch(await must(DEPLOYER, 'alert ls'), /blog/);
    await admin('alert silence stack/shop --for 2h');
    assert.match(await must(DEPLOYER, 'alert ls'), /service\/shop_web +update-paused .* in \d+ \w+\n/);
    assert.match((await skep(DEPLOYER, 'alert silence all --for 2h')).output, /operator/);
    await admin('alert unsilence stack/shop');
    assert.equal(store.view().cluster?.alerting, undefined);
  });
});

describe('a channel', () => {
  it('never shows its address, also not when it is refused', async () => {
    const { skep, admin } = await openTwoStacks();
    await admin('alert channel add ops --slack -', '\uFEFFhttps://chat.test/hooks/sesame\r\n');
    await admin('alert channel add bot --telegram 12:sesame --to -100');
    assert.match(
      await admin('alert channel ls'),
      /bot +telegram +api.telegram.org +-100 .*\nops +slack +chat.test /,
    );
    await admin('alert channel add relay --mail smtp://a.test --from a@b.test --to a@b.test --plain-text');
    assert.match(await admin('alert channel ls'), /relay +mail +a.test \(plain text\) /);
    assert.doesNotMatch(await admin('alert channel ls --format json'), /sesame/);
    for (const [flags, reason] of [
      ['OPS --webhook https://a.test/sesame', /exists/],
      ['x --webhook ftp://a.test/sesame', /https:\/\/ or http:\/\//],
      ['x --webhook https://a:sesame%@a.test/', /%25/],
      ['x --webhook https://a.test/sesame --to a@b.test', /only mail and Telegram/],
      ['x --webhook https://a.test/sesame --ntfy https://a.test/sesame', /exactly one/],
      ['x --telegram 12:sesame', /one chat/],
      ['x --webhook http://a.test/sesame --plain-text', /only mail to smtp:/],
      [
        'x --mail smtp://a:sesame@a.test --from a@b.test --to a@b.test --plain-text',
        /password is not sent in plain text/,
      ],
      ['x --mail smtp://a:sesame@a.test --to a@b.test', /--from/],
      ['x --mail smtp://a:sesame@a.test --from a@b.test --to a@b.test,c@d.test', /not a mail address/],
    ] as const) {
      const { code, output } = await skep(ADMINISTRATOR, `alert channel add ${flags}`);
      assert.notEqual(code, 0);
      assert.match(output, reason);
      assert.doesNotMatch(output, /sesame/);
    }
  });

  it('is refused while a manager has an earlier release', async () => {
    const { store, skep } = await openTwoStacks();
    await store.update(() => [
      { kind: 'put', object: node('m2', { spec: { role: 'manager' }, description: { logFormat: 7 } }) },
    ]);
    assert.match(
      (await skep(ADMINISTRATOR, 'alert channel add ops --webhook http://a.test')).output,
      /earlier version of Skep without support for alerts/,
    );
  });
});
