import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type Containers,
  type RemoteContainers,
  routeContainers,
} from '../../../daemon/calls/container-router.ts';
import { mergeStats } from '../../../daemon/calls/merge-stats.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { stateFromObjects, viewOfState } from '../../../manager/store/core/memory-state.ts';
import type { Store } from '../../../manager/store/store.ts';
import type {
  ContainerStatsMessage,
  ContainerUsage,
  LocalContainerMessage,
  StreamInput,
} from '../../../proto/messages.ts';
import type { Call } from '../../../proto/rpc.ts';
import { containerMethods } from '../../../proto/services.ts';
import { sampleService, sampleTask } from '../../manager/store/store-samples.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { PLAIN_EXEC } from '../../samples/container.ts';

/** Returns a node with these containers. Each response names the container and node. */
function nodeWith(node: string, ...names: readonly string[]): Containers {
  const find = (reference: string): string => {
    if (names.includes(reference)) return `${reference} on ${node}`;
    throw new SkepError('NOT_FOUND', `no such container: ${reference}`, { help: 'look' });
  };
  const none = () => assert.fail('not part of the test');
  const talk: Containers['exec'] = async function* (requests) {
    let reference = '';
    for await (const { exec, data } of requests) {
      reference ||= find(exec?.reference ?? '');
      yield { open: false, stream: reference, data, closed: false };
    }
    yield { open: false, stream: reference, data: new Uint8Array(), closed: true, exitCode: 7 };
  };
  const known: Partial<Containers> = {
    inspect: async ({ reference }) => ({ name: find(reference) }) as LocalContainerMessage,
    wait: async ({ reference }) => ({ exitCode: 3, error: find(reference) }),
    statPath: async ({ reference, path }) => {
      const container = find(reference);
      throw new SkepError('NOT_FOUND', `${container} has no ${path}`);
    },
    list: async () => ({ containers: names.map((name) => ({ name }) as LocalContainerMessage) }),
    async *logs({ reference }) {
      const data = Buffer.from(find(reference));
      yield { lines: [{ stream: 'stdout', timestampMs: 1, time: '', data }] };
    },
    async *stats({ references }) {
      yield { containers: references.map((reference) => usage(find(reference))) };
    },
    copyTo: async (requests) => {
      const all = await gather(requests);
      find(all[0]?.header?.reference ?? '');
      assert.equal(Buffer.concat(all.map(({ data }) => data)).toString(), 'abc');
      return {};
    },
    exec: talk,
  };
  const all = Object.keys(containerMethods).map((name) => [name, known[name as keyof Containers] ?? none]);
  return Object.fromEntries(all) as Containers;
}

function usage(name: string, sampledAtMs = 0): ContainerUsage {
  return { name, sampledAtMs } as ContainerUsage;
}

/** Calls the handlers of other nodes with encoded messages, as a tunnel does. */
function callThroughTunnel(
  nodes: Readonly<Record<string, Containers>>,
): Extract<RemoteContainers, { kind: 'tasks' }>['callNode'] {
  return async function* ({ nodeId, method: path }, requests) {
    const [name, method] = Object.entries(containerMethods).find(([, one]) => one.path === path) ?? [];
    const handlers = nodes[nodeId];
    assert.ok(name !== undefined && method !== undefined && handlers !== undefined);
    const handler = handlers[name as keyof Containers] as (request: unknown, call: Call) => unknown;
    const decoded = (async function* () {
      for await (const request of requests) yield method.request.decode(request);
    })();
    const isMany = method.kind === 'bidi' || method.kind === 'clientStream';
    const request = isMany ? decoded : (await decoded.next()).value;
    const encode = method.response.encode as (answer: unknown) => Uint8Array;
    if (method.kind === 'unary' || method.kind === 'clientStream')
      yield encode(await handler(request, LOCAL_CALL));
    else
      for await (const answer of handler(request, LOCAL_CALL) as AsyncIterable<unknown>) yield encode(answer);
  };
}

function task(id: string, nodeId: string, slot: number): Task {
  return {
    ...sampleTask(id, 's', nodeId, slot),
    serviceName: 'web',
    status: { state: 'RUNNING', timestampMs: 0, message: '' },
  };
}

/** Returns a manager n1 with a standalone container and a task, and tasks on n2 and n3. */
function manager(): Containers {
  const tasks = [task('t1', 'n1', 1), task('t2', 'n2', 2), task('t3', 'n3', 3)];
  const service = sampleService('s', 'web');
  const view = viewOfState(stateFromObjects([...tasks, service], 1));
  const elsewhere: RemoteContainers = {
    kind: 'tasks',
    nodeId: 'n1',
    replica: { readBarrier: async () => undefined, store: { view: () => view } as Store },
    callNode: callThroughTunnel({ n2: nodeWith('n2', 't2'), n3: nodeWith('n3', 't3') }),
  };
  return routeContainers(nodeWith('n1', 'own', 't1'), () => elsewhere);
}

async function gather<T>(answers: AsyncIterable<T>): Promise<readonly T[]> {
  const all: T[] = [];
  for await (const answer of answers) all.push(answer);
  return all;
}

async function* of<T>(...all: readonly T[]): AsyncGenerator<T> {
  yield* all;
}

function isError(code: string, message: RegExp, help = /(?:)/) {
  return (thrown: unknown): boolean => {
    assert.ok(thrown instanceof SkepError, String(thrown));
    assert.deepEqual(
      [thrown.code, message.test(thrown.message), help.test(thrown.help)],
      [code, true, true],
      String(thrown),
    );
    return true;
  };
}

describe('requests for containers', () => {
  it('are handled by the node that runs the container', async () => {
    const calls = manager();
    const wait = async (reference: string) =>
      (await calls.wait({ reference, condition: '' }, LOCAL_CALL)).error;
    assert.equal(await wait('own'), 'own on n1');
    assert.equal(await wait('web.1'), 't1 on n1');
    assert.equal(await wait('web.2'), 't2 on n2');
    assert.equal(await wait('web.3.t3'), 't3 on n3');
    assert.equal((await calls.inspect({ reference: 't2', size: false }, LOCAL_CALL)).name, 't2 on n2');
  });

  it('return streams from the node of the container', async () => {
    const calls = manager();
    for (const [reference, name] of [
      ['own', 'own on n1'],
      ['web.1', 't1 on n1'],
      ['web.2', 't2 on n2'],
    ] as const) {
      const request = { reference, follow: false, tail: -1 };
      const [message] = await gather(calls.logs(request, LOCAL_CALL));
      assert.equal(Buffer.from(message?.lines[0]?.data ?? []).toString(), name);
    }
  });

  it('send streams to the node of the container, with its reference there', async () => {
    const calls = manager();
    for (const [reference, name] of [
      ['own', 'own on n1'],
      ['web.1', 't1 on n1'],
      ['web.3', 't3 on n3'],
    ] as const) {
      const more = ['a', 'b'].map((word) => ({ data: Buffer.from(word), end: false }));
      const first = { exec: { ...PLAIN_EXEC, reference }, data: new Uint8Array(), end: false };
      const answers = await gather(calls.exec(of<StreamInput>(first, ...more), LOCAL_CALL));
      assert.deepEqual(
        answers.map(({ stream, data }) => `${stream}: ${Buffer.from(data)}`),
        [`${name}: `, `${name}: a`, `${name}: b`, `${name}: `],
      );
      assert.deepEqual([answers.at(-1)?.closed, answers.at(-1)?.exitCode], [true, 7]);
      const header = { reference, path: '/', keepOwner: false };
      await calls.copyTo(
        of({ header, data: new Uint8Array() }, { data: Buffer.from('a') }, { data: Buffer.from('bc') }),
        LOCAL_CALL,
      );
    }
  });

  it('distinguish a missing file from a missing container', async () => {
    const calls = manager();
    for (const [reference, where] of [
      ['own', /own on n1 has no \/x/],
      ['web.1', /t1 on n1 has no \/x/],
      ['web.2', /t2 on n2 has no \/x/],
    ] as const) {
      await assert.rejects(
        calls.statPath({ reference, path: '/x' }, LOCAL_CALL),
        isError('NOT_FOUND', where),
      );
    }
  });

  it('fail for unknown and ambiguous references, and list the choices', async () => {
    const calls = manager();
    const wait = (reference: string) => calls.wait({ reference, condition: '' }, LOCAL_CALL);
    await assert.rejects(wait('zzz'), isError('NOT_FOUND', /no such container: zzz/, /look/));
    await assert.rejects(wait('web'), isError('INVALID_ARGUMENT', /3 tasks/, /web\.1\.t1, web\.2\.t2/));
    const first = { exec: { ...PLAIN_EXEC, reference: 'zzz' }, data: new Uint8Array(), end: false };
    await assert.rejects(gather(calls.exec(of(first), LOCAL_CALL)), isError('NOT_FOUND', /zzz/));
  });

  it('on a worker fail with the addresses of the managers', async () => {
    const worker = routeContainers(nodeWith('n1', 'own'), () => ({
      kind: 'nothing',
      help: 'managers can access the containers of all nodes: 10.0.0.1:2377',
    }));
    await assert.rejects(
      worker.wait({ reference: 'web.1', condition: '' }, LOCAL_CALL),
      isError('NOT_FOUND', /no such container: web.1/, /10\.0\.0\.1:2377/),
    );
    const alone = routeContainers(nodeWith('n1', 'own'), () => ({ kind: 'nothing', help: '' }));
    await assert.rejects(
      alone.wait({ reference: 'web.1', condition: '' }, LOCAL_CALL),
      isError('NOT_FOUND', /no such container: web.1/, /^look$/),
    );
  });

  it('combine statistics of several nodes in one stream', async () => {
    const calls = manager();
    const names = async (...references: string[]) =>
      (await gather(calls.stats({ references, stream: false }, LOCAL_CALL))).map(({ containers }) =>
        containers.map(({ name }) => name),
      );
    assert.deepEqual(await names('own', 'web.1'), [['own on n1', 't1 on n1']]);
    assert.deepEqual(await names('web.2'), [['t2 on n2']]);
    assert.deepEqual(await names('web.3', 'own', 'web.2'), [['t3 on n3', 'own on n1', 't2 on n2']]);
    await assert.rejects(names('own', 'zzz'), isError('NOT_FOUND', /zzz/));
  });
});

describe('mergeStats', () => {
  const message = (name: string, at: number): ContainerStatsMessage => ({ containers: [usage(name, at)] });
  const times = (messages: readonly ContainerStatsMessage[]) =>
    messages.map(({ containers }) =>
      containers.map(({ name, sampledAtMs }) => `${name}${sampledAtMs}`).join(' '),
    );

  it('combines one message of each node, and omits nodes whose stream has ended', async () => {
    const left = of(message('a', 1), message('a', 2), message('a', 3));
    const right = of(message('b', 1));
    assert.deepEqual(times(await gather(mergeStats([left, right]))), ['a1 b1', 'a2', 'a3']);
  });

  it('does not wait for a slow node', async () => {
    let resume: () => void = () => undefined;
    const held = new Promise<void>((resolve) => {
      resume = resolve;
    });
    const slow = (async function* () {
      yield message('slow', 1);
      await held;
      yield message('slow', 2);
    })();
    const fast = (async function* () {
      for (const at of [1, 2, 3]) yield message('fast', at);
      resume();
    })();
    assert.deepEqual(times(await gather(mergeStats([slow, fast]))), [
      'slow1 fast1',
      'slow1 fast2',
      'slow2 fast3',
    ]);
  });

  it('fails if one of the streams fails', async () => {
    const broken = (async function* () {
      yield message('a', 1);
      throw new SkepError('UNAVAILABLE', 'the node is lost');
    })();
    await assert.rejects(
      gather(mergeStats([broken, of(message('b', 1))])),
      isError('UNAVAILABLE', /is lost/),
    );
  });
});
