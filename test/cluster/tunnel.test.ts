import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { credentials } from '@grpc/grpc-js';
import type { Task } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { hostPaths } from '../../playground/core/names.ts';
import { killDaemon } from '../../playground/playground.ts';
import type { StreamInput, StreamOutput } from '../../proto/messages.ts';
import { type Connection, connect } from '../../proto/rpc.ts';
import { containerMethods } from '../../proto/services.ts';
import {
  ask,
  awaitUp,
  bringUp,
  eventually,
  pause,
  requireSkep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const MANAGERS = ['h1', 'h2', 'h3'] as const;
const WORKER = 'h4';
const IMAGE = 'hello-web:1';

type Calls = Connection<typeof containerMethods>['call'];

/** Sends requests about containers to the daemon of a host. */
async function callContainers<Answer>(
  cluster: TestCluster,
  host: string,
  question: (calls: Calls) => Promise<Answer>,
): Promise<Answer> {
  const { socket } = hostPaths(cluster.name, host);
  const connection = connect(containerMethods, `unix:${socket}`, credentials.createInsecure());
  try {
    return await question(connection.call);
  } finally {
    connection.close();
  }
}

function run(reference: string, script: string): StreamInput {
  const argv = ['sh', '-c', script];
  const modes = { tty: false, stdin: true, privileged: false, detach: false };
  return {
    exec: { reference, argv, env: [], workdir: '', user: '', ...modes },
    data: new Uint8Array(),
    end: false,
  };
}

function type(words: string): StreamInput {
  return { data: Buffer.from(words), end: false };
}

const END: StreamInput = { data: new Uint8Array(), end: true };

/** Runs a script, and returns its standard output and exit code. */
async function exec(
  calls: Calls,
  reference: string,
  script: string,
  input = '',
): Promise<readonly unknown[]> {
  const requests = async function* () {
    yield* [run(reference, script), type(input), END];
  };
  let text = '';
  let last: StreamOutput | undefined;
  for await (const output of calls.exec(requests())) {
    if (output.stream === 'stdout') text += Buffer.from(output.data).toString();
    last = output;
  }
  return [text, last?.exitCode];
}

describe('requests for containers of other nodes', { skip }, () => {
  let cluster: TestCluster;
  let task: Task | undefined;
  let leader = '';
  let follower = '';
  before(async () => {
    cluster = await bringUp('tunnel', { managers: 3, workers: 1 });
    const flags = ['--quiet', '--detach', '--name', 'web', '--constraint', 'node.role==worker'];
    const script = 'echo started; exec sleep 100000';
    await requireSkep(cluster, 'h1', 'service', 'create', ...flags, IMAGE, 'sh', '-c', script);
    [task] = await awaitUp(cluster, 'web', 1);
    const { nodes } = await ask(cluster, (call) => call.listNodes({}));
    const hostOf = (isLeader: boolean) =>
      nodes.find(({ manager }) => manager?.leader === isLeader)?.description?.hostname ?? '';
    [leader, follower] = [hostOf(true), hostOf(false)];
  });
  after(() => cluster?.close());

  it('find a task on a worker from each manager, by each of its names', async () => {
    const id = task?.id ?? '';
    for (const host of MANAGERS) {
      await callContainers(cluster, host, async (calls) => {
        for (const reference of [id, 'web', 'web.1', `web.1.${id}`]) {
          const { taskId, state } = await calls.inspect({ reference, size: false });
          assert.deepEqual([taskId, state], [id, 'running'], `${reference} from ${host}`);
        }
      });
    }
  });

  it('forward input, output and the exit code of a program', () =>
    callContainers(cluster, follower, async (calls) => {
      const script = 'read a; echo "got $a"; cat; exit 7';
      assert.deepEqual(await exec(calls, 'web.1', script, 'one\ntwo\n'), ['got one\ntwo\n', 7]);
      const bytes = 4_000_000;
      assert.deepEqual(await exec(calls, 'web', 'wc -c', 'x'.repeat(bytes)), [`${bytes}\n`, 0]);
    }));

  it('return the log of a task', () =>
    callContainers(cluster, follower, async (calls) => {
      const lines: string[] = [];
      for await (const message of calls.logs({ reference: 'web.1', follow: false, tail: -1 })) {
        lines.push(...message.lines.map(({ data }) => Buffer.from(data).toString()));
      }
      assert.match(lines.join(''), /^started/);
    }));

  it('fail for unknown containers, and on a worker refer to the managers', async () => {
    const refusal = async (host: string, reference: string): Promise<SkepError> => {
      const thrown: unknown = await callContainers(cluster, host, (calls) =>
        calls.inspect({ reference, size: false }),
      ).catch((error: unknown) => error);
      assert.ok(thrown instanceof SkepError, `${reference} was found on ${host}`);
      return thrown;
    };
    const onWorker = await refusal(WORKER, 'nothing.1');
    assert.deepEqual(
      [onWorker.code, /this node is a worker.*:2377/.test(onWorker.help)],
      ['NOT_FOUND', true],
    );
    assert.equal((await refusal(follower, 'nothing.1')).code, 'NOT_FOUND');
    assert.equal((await refusal(follower, 'web.2')).code, 'NOT_FOUND');
  });

  it('fail with a clear error when the leader is killed, and then work again', async () => {
    let isOpen = false;
    const held = callContainers(cluster, follower, async (calls) => {
      const requests = async function* () {
        yield run('web.1', 'cat');
        yield type('hello');
        await new Promise<void>(() => undefined);
      };
      for await (const output of calls.exec(requests())) {
        if (output.data.byteLength > 0) isOpen = true;
      }
    });
    const outcome = held.catch((thrown: unknown) => thrown);
    while (!isOpen) await pause(20);
    await killDaemon(cluster.name, leader);
    const thrown = await outcome;
    assert.ok(thrown instanceof SkepError, String(thrown));
    assert.deepEqual([thrown.code, /leader/.test(thrown.message)], ['UNAVAILABLE', true], thrown.message);
    await eventually('the container is reached through the next leader', () =>
      callContainers(cluster, follower, async (calls) => {
        const output = await exec(calls, 'web.1', 'echo again');
        return output[0] === 'again\n' ? '' : String(output);
      }),
    );
  });
});
