import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { ChannelCredentials, Server, ServerCredentials } from '@grpc/grpc-js';
import { MAX_CALLS, serveTunnels } from '../../../agent/swarm/tunnel/serve-tunnels.ts';
import { SkepError } from '../../../lib/errors.ts';
import { openTunnel } from '../../../manager/calls/open-tunnel.ts';
import type { LeaderCalls, ToLeader } from '../../../manager/calls/to-leader.ts';
import type { Leading } from '../../../manager/leading.ts';
import type { Replica, ReplicaLeadership } from '../../../manager/store/replica.ts';
import { createTunnelBroker, type TunnelBroker } from '../../../manager/tunnel/tunnel-broker.ts';
import { systemClock, untilAborted } from '../../../platform/system-clock.ts';
import { guard } from '../../../proto/gate.ts';
import type { Caller } from '../../../proto/messages.ts';
import {
  bidi,
  clientStream,
  connect,
  type Handlers,
  serve,
  serverStream,
  unary,
} from '../../../proto/rpc.ts';
import { tunnelAgentMethods, tunnelMethods } from '../../../proto/tunnel-services.ts';
import {
  createTestStore,
  descriptionOf,
  nextId,
  nodeObject,
  put,
  settle,
} from '../../manager/dispatcher/cluster-fixture.ts';
import { gather, text, words } from '../../proto/streaming-server.ts';
import { ADMINISTRATOR, SAMPLE_RULE } from '../../samples/call.ts';

const methods = {
  echo: unary('/toy/Echo', text, text, SAMPLE_RULE),
  count: serverStream('/toy/Count', text, text, SAMPLE_RULE),
  join: clientStream('/toy/Join', text, text, SAMPLE_RULE),
  talk: bidi('/toy/Talk', text, text, SAMPLE_RULE),
} as const;

type TestCalls = Handlers<typeof methods>;
type MethodName = keyof typeof methods;

const unused = () => assert.fail('not part of the test');
const NO_HANDLERS: TestCalls = { echo: unused, count: unused, join: unused, talk: unused };

/** A leader, a node with a session, and a manager that calls the node. Each has a separate connection. */
interface TestCluster {
  readonly broker: TunnelBroker;
  call(
    name: MethodName | 'unknown',
    requests: AsyncIterable<string>,
    signal?: AbortSignal,
    caller?: Caller,
  ): AsyncIterable<string>;
  setLeader(leaderId: string | null): void;
  disconnectNode(): void;
}

async function listenOn(server: Server): Promise<string> {
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  return `127.0.0.1:${port}`;
}

async function withCluster(
  handlers: Partial<TestCalls>,
  body: (_: TestCluster) => Promise<void>,
): Promise<void> {
  const store = createTestStore();
  const status = { state: 'ready', message: '', address: '' } as const;
  await put(store, nodeObject('n1', { status, description: descriptionOf('host-n1') }));
  const broker = createTunnelBroker({ store, clock: systemClock, newId: nextId });
  const server = new Server();
  serve(server, tunnelAgentMethods, {
    listen: (_request, { signal }) => broker.listen({ nodeId: 'n1', signal }),
    serve: (answers, { signal }) => broker.serve(answers, { nodeId: 'n1', signal }),
  });
  serve(server, tunnelMethods, { openTunnel: (requests, { signal }) => broker.open(requests, signal) });
  const address = await listenOn(server);
  const node = connect(tunnelAgentMethods, address, ChannelCredentials.createInsecure());
  const manager = connect(tunnelMethods, address, ChannelCredentials.createInsecure());
  const session = new AbortController();
  const service = { table: methods, handlers: guard(methods, { ...NO_HANDLERS, ...handlers }) };
  const serving = serveTunnels(node.call, 's1', service, session.signal).catch((thrown: unknown) => thrown);
  let leadership: ReplicaLeadership = { isLeader: false, leaderId: 'n9', term: 1 };
  const followers = new Set<(now: ReplicaLeadership) => void>();
  const replica = {
    leadership: () => leadership,
    onLeadership: (listener: (now: ReplicaLeadership) => void) => {
      followers.add(listener);
      return () => followers.delete(listener);
    },
  } as unknown as Replica;
  const toLeader = {
    run: (_local: unknown, remote: (calls: LeaderCalls) => Promise<unknown>) =>
      remote(manager.call as unknown as LeaderCalls),
  } as unknown as ToLeader;
  const never = new AbortController().signal;
  try {
    await body({
      broker,
      async *call(name, requests, signal = never, caller = ADMINISTRATOR) {
        const path = name === 'unknown' ? '/toy/Unknown' : methods[name].path;
        const encoded = async function* () {
          for await (const request of requests) yield text.encode(request);
        };
        const answers = openTunnel(
          { toLeader, replica },
          { nodeId: 'n1', method: path, caller },
          encoded(),
          signal,
        );
        for await (const answer of answers) yield text.decode(answer);
      },
      setLeader(leaderId) {
        leadership = { isLeader: false, leaderId, term: leadership.term + 1 };
        for (const follower of [...followers]) follower(leadership);
      },
      disconnectNode: () => session.abort(),
    });
    assert.equal(followers.size, 0, 'all listeners for the leader are removed');
  } finally {
    session.abort();
    await serving;
    node.close();
    manager.close();
    broker.stop();
    server.forceShutdown();
  }
}

function isError(code: string, message: RegExp): (thrown: unknown) => boolean {
  return (thrown) => {
    assert.ok(thrown instanceof SkepError, String(thrown));
    assert.deepEqual([thrown.code, message.test(thrown.message)], [code, true], thrown.message);
    return true;
  };
}

async function awaitNoTunnels(broker: TunnelBroker): Promise<void> {
  for (let turn = 0; broker.load().tunnels > 0 && turn < 500; turn++) await settle();
  assert.equal(broker.load().tunnels, 0);
}

const LARGE = 'x'.repeat(64 * 1024);
const unhandled: unknown[] = [];
const recordUnhandled = (reason: unknown): void => void unhandled.push(reason);

describe('a call to a node through the leader', () => {
  before(() => process.on('unhandledRejection', recordUnhandled));
  after(() => {
    process.off('unhandledRejection', recordUnhandled);
    assert.deepEqual(unhandled, []);
  });

  it('can have single or streamed requests and responses', () =>
    withCluster(
      {
        echo: async (request) => `${request}!`,
        async *count(request) {
          for (let at = 0; at < Number(request); at++) yield String(at);
        },
        join: async (requests) => (await gather(requests)).join('+'),
        async *talk(requests) {
          yield 'hello';
          for await (const request of requests) yield `${request}?`;
          yield 'bye';
        },
      },
      async ({ call, broker }) => {
        assert.deepEqual(await gather(call('echo', words('a'))), ['a!']);
        assert.deepEqual(await gather(call('echo', words(''))), ['!'], 'an empty message is a message');
        assert.deepEqual(await gather(call('count', words('3'))), ['0', '1', '2']);
        assert.deepEqual(await gather(call('count', words('0'))), []);
        assert.deepEqual(await gather(call('join', words('a', 'b'))), ['a+b']);
        assert.deepEqual(await gather(call('join', words())), ['']);
        assert.deepEqual(await gather(call('talk', words('a', 'b'))), ['hello', 'a?', 'b?', 'bye']);
        await awaitNoTunnels(broker);
      },
    ));

  it('can have messages that are larger than a frame', () =>
    withCluster({ echo: async (request) => request + request }, async ({ call }) => {
      const large = LARGE.repeat(20);
      const [answer] = await gather(call('echo', words(large)));
      assert.ok(answer === large + large);
    }));

  it('fails with the error of the handler, including its help and causes', () =>
    withCluster(
      {
        async *talk() {
          yield 'one';
          throw new SkepError('CONFLICT', 'no more', {
            help: 'stop',
            cause: new Error('tired', { cause: new Error('late') }),
          });
        },
        echo: () => {
          throw new Error('plain');
        },
      },
      async ({ call, broker }) => {
        await assert.rejects(gather(call('talk', words())), (thrown) => {
          isError('CONFLICT', /^no more$/)(thrown);
          assert.ok(thrown instanceof SkepError && thrown.cause instanceof Error);
          const { cause } = thrown;
          assert.deepEqual(
            [thrown.help, cause.message, (cause.cause as Error).message],
            ['stop', 'tired', 'late'],
          );
          return true;
        });
        await assert.rejects(gather(call('echo', words('a'))), isError('INTERNAL', /^plain$/));
        await awaitNoTunnels(broker);
      },
    ));

  it('fails with the error of its request stream', () =>
    withCluster({ join: async (requests) => (await gather(requests)).join() }, async ({ call, broker }) => {
      const requests = async function* () {
        yield 'a';
        throw new Error('the disk is broken');
      };
      await assert.rejects(gather(call('join', requests())), /the disk is broken/);
      await awaitNoTunnels(broker);
    }));

  it('is canceled on the node when the caller cancels it', async () => {
    const seen: string[] = [];
    await withCluster(
      {
        echo: async (_request, { signal }) => {
          await untilAborted(signal);
          seen.push('echo');
          return '';
        },
        async *talk(_requests, { signal }) {
          yield 'hello';
          await untilAborted(signal);
          seen.push('talk');
        },
      },
      async ({ call, broker }) => {
        for (const name of ['echo', 'talk'] as const) {
          const abort = new AbortController();
          const endless = async function* () {
            for (;;) yield LARGE;
          };
          const answers = gather(call(name, name === 'echo' ? words('a') : endless(), abort.signal));
          for (let turn = 0; turn < 20; turn++) await settle();
          abort.abort();
          await assert.rejects(answers, isError('CANCELLED', /./));
          while (!seen.includes(name)) await settle();
        }
        await awaitNoTunnels(broker);
      },
    );
  });

  it('limits messages in transit to the speed of the receiver', async () => {
    let made = 0;
    let resume: () => void = () => undefined;
    const held = new Promise<void>((resolve) => {
      resume = resolve;
    });
    await withCluster(
      {
        async *count() {
          for (; made < 1_000; made++) yield LARGE;
        },
        join: async (requests) => {
          await held;
          return String((await gather(requests)).length);
        },
      },
      async ({ call }) => {
        const untilStable = async (read: () => number): Promise<number> => {
          for (let last = -1, same = 0; same < 10;) {
            await new Promise((resolve) => setTimeout(resolve, 10));
            same = read() === last ? same + 1 : 0;
            last = read();
          }
          return read();
        };
        const answers = call('count', words(''))[Symbol.asyncIterator]();
        await answers.next();
        const ahead = await untilStable(() => made);
        assert.ok(ahead < 250, `${ahead} answers were made ahead`);
        let taken = 1;
        while ((await answers.next()).done !== true) taken++;
        assert.equal(taken, 1_000);
        let sent = 0;
        const many = async function* () {
          for (; sent < 1_000; sent++) yield LARGE;
        };
        const answer = gather(call('join', many()));
        const sentAhead = await untilStable(() => sent);
        assert.ok(sentAhead < 250, `${sentAhead} requests were taken ahead`);
        resume();
        assert.deepEqual(await answer, ['1000']);
      },
    );
  });

  it('fails if the node is lost or the leader changes', async () => {
    const lose = {
      node: (cluster: TestCluster) => cluster.disconnectNode(),
      leader: (cluster: TestCluster) => cluster.setLeader('n8'),
      none: (cluster: TestCluster) => cluster.setLeader(null),
      stopped: (cluster: TestCluster) => cluster.broker.stop(),
    };
    const messages = {
      node: /connection to node host-n1 was lost/,
      leader: /because the leader changed or failed/,
      none: /because the leader changed or failed/,
      stopped: /the leader changed/,
    };
    for (const what of ['node', 'leader', 'none', 'stopped'] as const) {
      let isAborted = false;
      await withCluster(
        {
          async *talk(_requests, { signal }) {
            yield 'hello';
            await untilAborted(signal);
            isAborted = true;
          },
        },
        async (cluster) => {
          await assert.rejects(
            async () => {
              for await (const _ of cluster.call('talk', words('a'))) lose[what](cluster);
            },
            isError('UNAVAILABLE', messages[what]),
          );
          while (!isAborted) await settle();
          await awaitNoTunnels(cluster.broker);
        },
      );
    }
  });

  it('fails if the node has too many calls, or does not know the method', () =>
    withCluster(
      {
        async *talk(_requests, { signal }) {
          yield 'hello';
          await untilAborted(signal);
        },
        echo: async (request) => request,
      },
      async ({ call, broker }) => {
        const aborts = Array.from({ length: MAX_CALLS }, () => new AbortController());
        let open = 0;
        const all = aborts.map(async (abort) => {
          for await (const _ of call('talk', words(), abort.signal)) open++;
        });
        while (open < MAX_CALLS) await settle();
        await assert.rejects(
          gather(call('echo', words('a'))),
          isError('RESOURCE_EXHAUSTED', /64 are already in progress/),
        );
        for (const abort of aborts) abort.abort();
        await Promise.allSettled(all);
        await awaitNoTunnels(broker);
        const unknown = gather(call('unknown', words('a')));
        await assert.rejects(unknown, isError('UNIMPLEMENTED', /does not support the call \/toy\/Unknown/));
        await awaitNoTunnels(broker);
      },
    ));
});

describe('the caller of a call through a tunnel', () => {
  it('reaches the node, whose gate checks it again', () =>
    withCluster({ echo: async (_, { caller }) => `${caller.kind} ${caller.name}` }, async ({ call }) => {
      const by = (caller: Caller) => gather(call('echo', words('a'), undefined, caller));
      assert.deepEqual(await by({ kind: 'context', name: 'ci', nodeId: 'm2' }), ['context ci']);
      await assert.rejects(by({ kind: 'user', name: 'ada', role: 'viewer', nodeId: 'm2' }), {
        code: 'PERMISSION_DENIED',
      });
    }));
});

describe('a call to a node while the leader changes', () => {
  it('is repeated with the next leader if no node has started it', async () => {
    const store = createTestStore();
    await put(store, nodeObject('n1', { description: descriptionOf('host-n1') }));
    const replica = {
      leadership: () => ({ isLeader: true, leaderId: 'n9', term: 1 }),
      onLeadership: () => () => undefined,
    } as unknown as Replica;
    const brokers = [1, 2].map(() => createTunnelBroker({ store, clock: systemClock, newId: nextId }));
    const [former, present] = brokers;
    assert.ok(former !== undefined && present !== undefined);
    const toLeader = {
      async run(local: (leading: Leading) => Promise<unknown>) {
        const first = local({ tunnels: former } as unknown as Leading);
        await settle();
        former.stop();
        await assert.rejects(first, isError('NOT_LEADER', /./));
        return local({ tunnels: present } as unknown as Leading);
      },
    } as unknown as ToLeader;
    const session = new AbortController();
    const wire = {
      listen: () => present.listen({ nodeId: 'n1', signal: session.signal }),
      serve: (answers: Parameters<TunnelBroker['serve']>[0]) =>
        present.serve(answers, { nodeId: 'n1', signal: session.signal }),
    };
    const handlers = {
      ...NO_HANDLERS,
      join: async (requests: AsyncIterable<string>) => (await gather(requests)).join('+'),
    };
    const service = { table: methods, handlers: guard(methods, handlers) };
    const serving = serveTunnels(wire, 's1', service, session.signal).catch(() => undefined);
    const requests = async function* () {
      yield text.encode('a');
      yield text.encode('b');
    };
    const target = { nodeId: 'n1', method: '/toy/Join', caller: ADMINISTRATOR };
    const answers: string[] = [];
    for await (const answer of openTunnel(
      { toLeader, replica },
      target,
      requests(),
      new AbortController().signal,
    )) {
      answers.push(text.decode(answer));
    }
    assert.deepEqual(answers, ['a+b']);
    // The leader also returns errors of its own request streams.
    const leader = {
      ...toLeader,
      run: (local: (leading: Leading) => unknown) => local({ tunnels: present } as never),
    };
    const broken = async function* () {
      yield text.encode('a');
      throw new Error('the disk is broken');
    };
    const failing = openTunnel(
      { toLeader: leader as unknown as ToLeader, replica },
      target,
      broken(),
      new AbortController().signal,
    );
    await assert.rejects(failing.next(), /the disk is broken/);
    session.abort();
    await serving;
    for (const broker of brokers) assert.equal(broker.load().tunnels, 0);
  });
});
