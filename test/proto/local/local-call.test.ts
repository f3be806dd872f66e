import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { SkepError } from '../../../lib/errors.ts';
import { holdingsCalls } from '../../../proto/generated/calls.ts';
import { GREETING } from '../../../proto/local/json-lines.ts';
import { connectLocally } from '../../../proto/local/local-call.ts';
import { createLocalServer } from '../../../proto/local/local-server.ts';
import type { Arrival } from '../../../proto/method.ts';
import { clientStream, type Handlers, serve, serverStream, unary } from '../../../proto/rpc.ts';
import { holdingsMethods } from '../../../proto/services.ts';
import { SAMPLE_RULE } from '../../samples/call.ts';
import { ANYTHING, type Text, textCodec } from '../text-messages.ts';

const methods = {
  say: unary('/skep.test.Text/Say', textCodec, textCodec, SAMPLE_RULE),
  split: serverStream('/skep.test.Text/Split', textCodec, textCodec, SAMPLE_RULE),
  join: clientStream('/skep.test.Text/Join', textCodec, textCodec, SAMPLE_RULE),
} as const;
type Connected = ReturnType<typeof connectLocally<typeof methods>>;

async function inFolder(body: (socketPath: string) => Promise<void>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'skep-local-call-'));
  try {
    await body(join(folder, 'socket'));
  } finally {
    await rm(folder, { recursive: true });
  }
}

/** Runs `body` with a client and a server with this handler, and closes both afterwards. */
function withServer(
  say: Handlers<typeof methods, Arrival>['say'],
  body: (call: Connected, socketPath: string) => Promise<void>,
): Promise<void> {
  return inFolder(async (socketPath) => {
    const server = createLocalServer();
    server.serve(methods, {
      say,
      split: async function* ({ word }) {
        for (const part of word.split(' ')) yield { word: part };
      },
      join: async (words) => ({ word: (await all(words)).join(' ') }),
    });
    await new Promise<void>((resolve) => server.listener.listen(socketPath, resolve));
    try {
      await body(connectLocally<typeof methods>(methods, `unix:${socketPath}`), socketPath);
    } finally {
      server.close();
    }
  });
}

async function all(words: AsyncIterable<Text>): Promise<readonly string[]> {
  const received: string[] = [];
  for await (const { word } of words) received.push(word);
  return received;
}

function isError(code: string, message: RegExp): (thrown: unknown) => boolean {
  return (thrown) => thrown instanceof SkepError && thrown.code === code && message.test(thrown.message);
}

describe('a local call to the daemon', () => {
  it('returns the response for messages of any length', () =>
    withServer(
      async (text) => text,
      async (call) => {
        for (const length of [0, 1, 16_379, 16_380, 65_530, 65_531, 3_000_000]) {
          const word = 'é'.repeat(length / 2) + 'e'.repeat(length % 2);
          assert.deepEqual(await call.say({ word }), { word });
        }
      },
    ));

  it('can stream requests or responses', () =>
    withServer(
      async (text) => text,
      async (call) => {
        assert.deepEqual(await all(call.split({ word: 'a b c' })), ['a', 'b', 'c']);
        const words = async function* () {
          yield { word: 'd' };
          yield { word: 'e' };
        };
        assert.deepEqual(await call.join(words()), { word: 'd e' });
      },
    ));

  it('fails with the error of the daemon, including its help, with any length and characters', () =>
    withServer(
      async ({ word }) => {
        const cause = new SkepError('FAILED_PRECONDITION', 'no such program', { exitCode: 127 });
        throw new SkepError('CONFLICT', word, { help: `read {it} | "again" \\ <~>`, cause });
      },
      async (call) => {
        for (const word of ['it changed', 'Änderung 変更 100 %', 'long '.repeat(4_000)]) {
          await assert.rejects(call.say({ word }), (thrown) => {
            assert.ok(thrown instanceof SkepError);
            assert.deepEqual(
              [thrown.code, thrown.message, thrown.help, thrown.exitCode],
              ['CONFLICT', word, `read {it} | "again" \\ <~>`, 127],
            );
            return true;
          });
        }
      },
    ));

  it('fails if the response is invalid, or if the daemon does not support the call', () =>
    withServer(
      async () => ({ word: 'unreadable' }),
      async (call, socketPath) => {
        await assert.rejects(call.say(ANYTHING), /this is not a text/);
        const unknown = { shout: unary('/skep.test.Text/Shout', textCodec, textCodec, SAMPLE_RULE) } as const;
        await assert.rejects(
          connectLocally<typeof unknown>(unknown, `unix:${socketPath}`).shout(ANYTHING),
          isError('UNIMPLEMENTED', /does not support this call/),
        );
      },
    ));

  it('is cancelled on both sides after its timeout, or by its signal', async () => {
    const started = new Set<string>();
    const stopped = new Set<string>();
    const abort = new AbortController();
    await withServer(
      ({ word }, { signal }) =>
        new Promise(() => {
          started.add(word);
          signal.addEventListener('abort', () => stopped.add(word));
          if (word === 'given up') abort.abort();
        }),
      async (call) => {
        // On a busy machine, the timeout can pass before the call reaches the server.
        while (!started.has('late')) {
          await assert.rejects(
            call.say({ word: 'late' }, { timeoutMs: 500 }),
            isError('DEADLINE_EXCEEDED', /no answer/),
          );
        }
        const cancelled = assert.rejects(
          call.say({ word: 'given up' }, { signal: abort.signal }),
          isError('CANCELLED', /./),
        );
        await cancelled;
        await assert.rejects(
          call.say({ word: 'never' }, { signal: abort.signal }),
          isError('CANCELLED', /./),
        );
        while (stopped.size < 2) await new Promise((resolve) => setTimeout(resolve, 5));
        assert.deepEqual([...stopped], ['late', 'given up']);
      },
    );
  });

  it('fails if no daemon is listening, or if the connection is closed', () =>
    inFolder(async (socketPath) => {
      const call = connectLocally<typeof methods>(methods, `unix:${socketPath}`);
      await assert.rejects(call.say(ANYTHING), isError('UNAVAILABLE', /^cannot reach unix:.*ENOENT/));
      const server = createServer((socket) => {
        socket.resume().end(`${GREETING}\n`);
      });
      await new Promise<void>((resolve) => server.listen(socketPath, resolve));
      await assert.rejects(call.say(ANYTHING), isError('UNAVAILABLE', /^cannot reach unix:.*lost/));
      await new Promise((resolve) => server.close(resolve));
    }));

  it('uses gRPC if the daemon has another version', () =>
    inFolder(async (socketPath) => {
      const server = new Server();
      const refuse = () => assert.fail('not part of the test');
      const others = Object.fromEntries(Object.keys(holdingsMethods).map((name) => [name, refuse]));
      serve(server, holdingsMethods, {
        ...(others as unknown as Handlers<typeof holdingsMethods, Arrival>),
        nodeDisk: async ({ reference }) => {
          throw new SkepError('NOT_FOUND', `no node ${reference}`, { help: 'look again' });
        },
        nodeVolumes: async () => ({ total: 0, volumes: [] }),
      });
      await new Promise<void>((resolve, reject) => {
        server.bindAsync(`unix:${socketPath}`, ServerCredentials.createInsecure(), (error) =>
          error === null ? resolve() : reject(error),
        );
      });
      try {
        const call = connectLocally<typeof holdingsMethods>(holdingsCalls, `unix:${socketPath}`);
        assert.deepEqual(await call.nodeVolumes({ reference: 'one' }), { total: 0, volumes: [] });
        await assert.rejects(call.nodeDisk({ reference: 'one' }), isError('NOT_FOUND', /^no node one$/));
      } finally {
        server.forceShutdown();
      }
    }));
});
