import assert from 'node:assert/strict';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, it } from 'node:test';
import { formatAudit } from '../../../cli/format/audit-list.ts';
import { describeChanges } from '../../../daemon/audit/core/changes.ts';
import { createRecorders } from '../../../daemon/audit/recorders.ts';
import type { Service, ServiceSpec, StoreObject } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { projectRoot } from '../../../platform/project.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { admit, guard, handlersOf, recorded } from '../../../proto/gate.ts';
import * as generated from '../../../proto/generated/services.ts';
import { readContract } from '../../../proto/generator/contract.ts';
import type { AuditEntry, Caller } from '../../../proto/messages.ts';
import { type Call, type Method, type MethodTable, methodName } from '../../../proto/method.ts';
import { steppedClock } from '../../harness/stepped-clock.ts';
import { sampleService } from '../../manager/store/store-samples.ts';
import { ADMINISTRATOR, callBy, nodeCaller } from '../../samples/call.ts';

const { controlMethods: control, containersMethods: containers } = generated;
const VIEWER: Caller = {
  kind: 'user',
  name: 'ada',
  role: 'viewer',
  nodeId: 'm1',
  way: 'page',
  address: '::ffff:10.0.0.1',
};
const contract = await readContract(join(projectRoot(), 'proto'));

/** Returns a message in which each text is the path of its field in angle brackets. */
function marked(type: string, path: string, depth = 0): Record<string, unknown> {
  const fields = contract.messages.find(({ name }) => name === type)?.fields ?? [];
  const entries = fields.map(({ name, form, type: inner }) => {
    const at = path === '' ? name : `${path}.${name}`;
    const isMessage = contract.messages.some((message) => message.name === inner);
    const plain = { string: `<${at}>`, bytes: Buffer.from(`<${at}>`) }[inner] ?? 1;
    const one = isMessage ? (depth < 8 ? marked(inner, at, depth + 1) : {}) : plain;
    return [name, form === 'list' ? [one] : form === 'map' ? { key: one } : one];
  });
  return Object.fromEntries(entries);
}
const marksIn = (data: unknown) =>
  [...JSON.stringify(data).matchAll(/<([\w.]+)>/g)].map(([, path = '']) => path);

function setUp() {
  const entries: AuditEntry[] = [];
  const { clock, advance } = steppedClock(1_000);
  const recorders = createRecorders({
    ...{ add: (entry: AuditEntry) => void entries.push(entry), hostname: 'm1', clock, random: systemRandom },
    lookups: () => ({ view: undefined, localContainer: (reference) => reference }),
    log: (_level, message, fields) => assert.fail(`${message} ${fields?.error}`),
  });
  /** Calls a method whose handler reads its first request, and answers with the result of `answer`. */
  async function call(
    method: Method,
    request: unknown,
    caller: Caller,
    answer: (call: Call) => unknown = () => ({}),
  ) {
    const table: MethodTable = { method };
    const streams = {
      in: ['clientStream', 'bidi'].includes(method.kind),
      out: ['serverStream', 'bidi'].includes(method.kind),
    };
    const unary = async (input: unknown, context: Call) => {
      if (streams.in) for await (const _ of input as AsyncIterable<unknown>) break;
      return answer(context);
    };
    async function* stream(first: () => unknown) {
      yield await first();
    }
    const handlers = handlersOf(table, () =>
      streams.out ? (input, context) => stream(() => unary(input, context)) : unary,
    );
    const handler = recorded(table, guard(table, handlers), recorders.users)
      .method as unknown as typeof unary;
    try {
      const result = await handler(streams.in ? stream(() => request) : request, callBy(caller));
      if (streams.out) for await (const _ of result as AsyncIterable<unknown>) advance(2_000);
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
    }
    advance(0);
  }
  return { entries, recorders, advance, call };
}

const METHODS = contract.services.flatMap(({ fullName, methods }) =>
  methods.flatMap(({ name, request, response }) =>
    Object.values<MethodTable>(generated)
      .flatMap((table) => Object.values(table))
      .filter(
        ({ path, rule }) => path === `/${fullName}/${name}` && !['node', 'manager'].includes(rule.permission),
      )
      .map((method) => ({ method, request: marked(request, ''), response: marked(response, 'response') })),
  ),
);

/** The last parts of the fields that may be in the log. Add one only if it can never hold a secret. */
const HARMLESS =
  `reference references name volume network target image signal commit role node toNode fromNode into
  snapshot path container source user stack service kind of url branch`.split(/\s+/);

describe('the audit log', () => {
  it('has each change and refusal of all methods, without any field that may hold a secret', async () => {
    const { entries, call, recorders } = setUp();
    const fail = () => Promise.reject(new SkepError('INVALID_ARGUMENT', '<message>', { help: '<help>' }));
    const revealing: string[] = [];
    for (const { method, request, response } of METHODS) {
      const count = async (caller: Caller, answer: () => unknown) => {
        const before = entries.length;
        await call(method, request, caller, answer);
        recorders.flush();
        return entries.length - before;
      };
      const { changesState, permission } = method.rule;
      const allowed = await count(ADMINISTRATOR, () => response);
      if (changesState) assert.ok(allowed > 0, method.path);
      else if (allowed > 0) revealing.push(methodName(method));
      assert.equal(await count(ADMINISTRATOR, fail), changesState ? 1 : 0, method.path);
      if (permission !== 'anyone')
        assert.equal(await count({ kind: 'stranger', name: '', nodeId: '' }, fail), 1, method.path);
    }
    assert.deepEqual(revealing.sort(), [
      'CopyFrom',
      'GetCluster',
      'GetFile',
      'GetUnlockKey',
      'ReadBackupFile',
      'Save',
      'SaveBackup',
    ]);
    const leaked = marksIn(entries).filter(
      (path) => path.startsWith('response') || !HARMLESS.includes(path.split('.').at(-1) ?? ''),
    );
    assert.deepEqual([...new Set(leaked)], []);
    // The ID of a repository is the secret of its webhook.
    assert.ok(!entries.some(({ object }) => object === 'repository/<reference>'));
  });

  it('has no value of a changed object but those that are harmless', () => {
    const kinds = 'Cluster Node Network Secret Config Volume Backup SiteCertificate Repository Service'.split(
      ' ',
    );
    const leaked = kinds.flatMap((type) => {
      const kind = type === 'SiteCertificate' ? 'certificate' : type.toLowerCase();
      const [before, after] = ['old', 'new'].map(
        (side) => ({ ...marked(type, side), kind }) as unknown as StoreObject,
      );
      const changes = [
        { before, after },
        { before: undefined, after },
        { before, after: undefined },
      ];
      return marksIn(describeChanges(changes)).map((path) => path.split('.').at(-1) ?? '');
    });
    const harmless = ['availability', 'cron', 'hostname', 'image', 'kind', 'name', 'role', 'stack', 'volume'];
    assert.deepEqual(
      [...new Set(leaked)].filter((name) => !harmless.includes(name)),
      [],
    );
  });

  const web = sampleService('s1', 'web');
  const version = (replicas: number, image: string, env: readonly string[]): Service => {
    const task = { ...web.spec.task, container: { ...web.spec.task.container, image, env } };
    const spec: ServiceSpec = { ...web.spec, mode: { kind: 'replicated', replicas }, task };
    return { ...web, spec };
  };

  it('names the image of a build, a resumed schedule, and the address of a repository without its login', async () => {
    const { entries, call } = setUp();
    await call(
      generated.imagesMethods.build,
      { header: { references: ['shop-a'], dockerfile: '', network: 'default' } },
      ADMINISTRATOR,
    );
    await call(control.suspendService, { reference: 'job', suspended: false }, ADMINISTRATOR);
    await call(
      control.followRepository,
      { name: 'shop', url: 'https://sesame@git.test/shop?sesame' },
      ADMINISTRATOR,
    );
    assert.deepEqual(
      entries.map(({ verb, object, details }) => [verb, object, details.url]),
      [
        ['build', 'image/shop-a', undefined],
        ['resume', 'service/job', undefined],
        ['follow', 'repository/shop', 'https://git.test/shop'],
      ],
    );
  });

  it('says what changed', async () => {
    const { entries, call } = setUp();
    const change = {
      before: version(1, 'a:1', ['A=1', 'B=2', 'C=3']),
      after: version(2, 'a:2', ['A=1', 'B=9', 'c2VjcmV0==']),
    };
    await call(control.updateService, { reference: 'web' }, ADMINISTRATOR, ({ trail }) =>
      trail?.changed([change]),
    );
    assert.equal(
      formatAudit(entries, { format: '{{.Summary}}' }),
      'replicas 1 -> 2, image a:1 -> a:2, env B, env C, env\n',
    );
  });

  it('keeps an entry of a large stack small', async () => {
    const { entries, call } = setUp();
    const after = version(
      1,
      'a',
      Array.from({ length: 100 }, (_, index) => `VARIABLE_${index}=1`),
    );
    const changes = Array.from({ length: 300 }, (_, index) => ({
      before: undefined,
      after: { ...after, spec: { ...after.spec, name: `web${index}` } },
    }));
    await call(control.deployStack, { name: 'shop' }, ADMINISTRATOR, ({ trail }) => trail?.changed(changes));
    assert.ok(JSON.stringify(entries).length < 17_000);
    assert.equal((entries[0]?.changes.length ?? 0) + (entries[0]?.omittedChanges ?? 0), 300);
  });

  it("has the leader's own changes, but not its bookkeeping", () => {
    const { entries, recorders } = setUp();
    const run = { plannedAtMs: 5, state: 'running', startedAtMs: 5 } as const;
    const running = { ...web, runs: { plannedBy: '', items: [run] } };
    const updateStatus = { state: 'rollback_started', startedAtMs: 1, message: '' } as const;
    recorders.ownChanges([
      { before: web, after: { ...web, version: 9 } },
      { before: web, after: running },
      {
        before: running,
        after: { ...web, runs: { plannedBy: '', items: [{ ...run, state: 'succeeded' }] } },
      },
      { before: web, after: { ...version(1, 'old', []), updateStatus } },
    ]);
    assert.equal(
      formatAudit(entries, { format: '{{.User}} {{.Way}} {{.Verb}}' }),
      'skep schedule run\nskep automatic rollback\n',
    );
  });

  it('has the start and the end of a terminal, and the calls that a stop cuts off', async () => {
    const { entries, call, recorders } = setUp();
    const request = { exec: { reference: 'db', argv: ['psql', 'secret'] } };
    await call(containers.exec, request, ADMINISTRATOR, () => ({ exitCode: 3 }));
    void call(control.removeStack, { reference: 'shop' }, ADMINISTRATOR, () => new Promise(() => undefined));
    recorders.close();
    assert.deepEqual(
      formatAudit(entries, { format: '{{.Verb}} {{.Object}} {{.Outcome}} {{.Summary}}' }).split('\n'),
      [
        'exec container/db allowed program psql',
        'exec-end container/db allowed program psql, exitCode 3, seconds 2',
        'remove stack/shop failed ',
        '',
      ],
    );
  });

  it('counts a copy as done if its caller leaves after the result, and as failed before', async () => {
    const { entries, recorders } = setUp();
    const table = { snapshotVolume: control.snapshotVolume };
    for (const doing of ['done', 'copying']) {
      const handlers = handlersOf(table, () => () => Readable.from([{ doing }]));
      const { snapshotVolume } = recorded(table, guard(table, handlers), recorders.users);
      const leaving = new AbortController();
      const call = callBy(ADMINISTRATOR, { signal: leaving.signal });
      for await (const _ of snapshotVolume({ volume: 'data' } as never, call)) leaving.abort();
    }
    assert.deepEqual(
      entries.map(({ outcome }) => outcome),
      ['allowed', 'failed'],
    );
  });

  it('leaves out the calls of nodes and of the leader', async () => {
    const { entries, call } = setUp();
    await call(generated.dispatcherMethods.heartbeat, {}, nodeCaller('w1'));
    await call(containers.stop, {}, { kind: 'system', name: 'the leader', nodeId: '' });
    assert.deepEqual(entries, []);
  });

  it('counts repeated refusals, and bounds those of strangers from many addresses', async () => {
    const { entries, call, recorders, advance } = setUp();
    const table = { removeService: control.removeService };
    const guarded = recorded(table, guard(table, { removeService: () => assert.fail() }), recorders.users);
    const served = admit(table, guarded, () => {
      throw new SkepError('UNAUTHENTICATED', 'wrong token');
    });
    for (let count = 0; count < 200; count++) {
      await call(control.removeService, { reference: 'db' }, VIEWER);
      await assert.rejects(
        served.removeService({ reference: 'db' }, callBy(VIEWER, { peerAddress: `10.1.0.${count}:99` })),
      );
    }
    advance(60_000);
    const counts = (user: string) =>
      entries.filter((entry) => entry.user === user).map(({ count, address }) => `${count} ${address}`);
    assert.deepEqual(counts('ada'), ['1 10.0.0.1', '199 10.0.0.1']);
    assert.deepEqual(counts('stranger').slice(-2), ['1 10.1.0.29', '170 ']);
  });

  it('hides a token that is given instead of its name', async () => {
    const { entries, call } = setUp();
    for (const reference of [`skep_${'a'.repeat(43)}`, 'SWMTKN-1-a-b', 'skep_web'])
      await call(control.removeToken, { reference }, ADMINISTRATOR);
    assert.deepEqual(
      entries.map(({ object }) => object),
      ['token/***', 'token/***', 'token/skep_web'],
    );
  });

  it('keeps names as text, and hides a login in the name of an image', async () => {
    const { entries, call } = setUp();
    const digest = `shop:1@sha256:${'a'.repeat(64)}`;
    for (const reference of [
      'a\n\x1b[2J\u202e\x9b',
      'x'.repeat(100_000),
      'ada:p/w@registry.example/shop',
      digest,
    ])
      await call(generated.imagesMethods.pull, { reference }, ADMINISTRATOR);
    assert.deepEqual(
      entries.map(({ object }) => object),
      [
        'image/a\\u{a}\\u{1b}[2J\\u{202e}\\u{9b}',
        `image/${'x'.repeat(255)}…`,
        'image/***@registry.example/shop',
        `image/${digest}`,
      ],
    );
    const forged = entries
      .slice(0, 1)
      .map((entry) => ({ ...entry, user: 'a\n\x9b', details: { '\x9b': '\x9b' } }));
    for (const format of ['table', 'json']) assert.doesNotMatch(formatAudit(forged, { format }), /\x9b|a\n/);
  });
});
