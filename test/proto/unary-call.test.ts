import assert from 'node:assert/strict';
import { createServer as createHttp2Server } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { describe, it } from 'node:test';
import { ChannelCredentials, Server, ServerCredentials } from '@grpc/grpc-js';
import { SkepError } from '../../lib/errors.ts';
import type { Arrival } from '../../proto/method.ts';
import { connect, type Handlers, serve, unary } from '../../proto/rpc.ts';
import { ConnectionError } from '../../proto/wire-error.ts';
import { refusal } from '../harness/refusal.ts';
import { SAMPLE_RULE } from '../samples/call.ts';
import { ANYTHING, textCodec } from './text-messages.ts';

const methods = { say: unary('/skep.test.Text/Say', textCodec, textCodec, SAMPLE_RULE) } as const;
type Connected = ReturnType<typeof connect<typeof methods>>['call'];

/** Runs `body` with a client and a server with this handler, and closes both afterwards. */
async function withServer(
  say: Handlers<typeof methods, Arrival>['say'],
  body: (call: Connected) => Promise<void>,
): Promise<void> {
  const server = new Server();
  serve(server, methods, { say });
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  const { call, close } = connect(methods, `127.0.0.1:${port}`, ChannelCredentials.createInsecure());
  try {
    await body(call);
  } finally {
    close();
    server.forceShutdown();
  }
}

describe('a unary call', () => {
  it('returns its own response, which can be empty', () =>
    withServer(
      async ({ word }) => ({ word: word === '' ? '' : `${word}!` }),
      async (call) => {
        const words = Array.from({ length: 50 }, (_, place) => `word ${place}`);
        assert.deepEqual(
          await Promise.all(words.map((word) => call.say({ word }))),
          words.map((word) => ({ word: `${word}!` })),
        );
        assert.deepEqual(await call.say({ word: '' }), { word: '' });
      },
    ));

  it('can have headers', () =>
    withServer(
      async (_text, { header }) => ({ word: header('skep-colour') ?? 'none' }),
      async (call) => {
        const headers = { 'skep-colour': 'blue' };
        assert.deepEqual(await call.say(ANYTHING, { headers }), { word: 'blue' });
        assert.deepEqual(await call.say(ANYTHING), { word: 'none' });
      },
    ));

  it('fails with the error of the server, including its help', () =>
    withServer(
      async () => {
        const cause = new SkepError('FAILED_PRECONDITION', 'no such program', { exitCode: 127 });
        throw new SkepError('CONFLICT', 'it changed meanwhile', { help: 'read it again', cause });
      },
      (call) =>
        assert.rejects(call.say(ANYTHING), (thrown) => {
          assert.ok(thrown instanceof SkepError);
          assert.deepEqual(
            [thrown.code, thrown.message, thrown.help, thrown.exitCode],
            ['CONFLICT', 'it changed meanwhile', 'read it again', 127],
          );
          return true;
        }),
    ));

  it('fails if the response is invalid', () =>
    withServer(
      async () => ({ word: 'unreadable' }),
      (call) => assert.rejects(call.say(ANYTHING), refusal('INTERNAL', /this is not a text/)),
    ));

  it('is cancelled on both sides after its timeout', async () => {
    let hasArrived = false;
    let cancel: (() => void) | undefined;
    const cancelled = new Promise<void>((resolve) => {
      cancel = resolve;
    });
    await withServer(
      async (_text, { signal }) => {
        hasArrived = true;
        if (signal.aborted) cancel?.();
        else signal.addEventListener('abort', () => cancel?.());
        await cancelled;
        return { word: 'too late' };
      },
      async (call) => {
        // On a busy machine, the timeout can end before the request is sent.
        for (let timeoutMs = 50; !hasArrived; timeoutMs *= 2) {
          await assert.rejects(call.say(ANYTHING, { timeoutMs }), refusal('DEADLINE_EXCEEDED', /no answer/));
        }
        await cancelled;
      },
    );
  });

  it('is cancelled by its signal, also if it was aborted before', async () => {
    const abort = new AbortController();
    await withServer(
      () => {
        abort.abort();
        return new Promise(() => undefined);
      },
      async (call) => {
        await assert.rejects(call.say(ANYTHING, { signal: abort.signal }), refusal('CANCELLED', /./));
        await assert.rejects(call.say(ANYTHING, { signal: abort.signal }), refusal('CANCELLED', /./));
      },
    );
  });

  it('fails with an error that shows that it was sent if the connection is lost', async () => {
    const server = createHttp2Server().on('stream', ({ session }) => session?.destroy());
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    const { call, close } = connect(methods, `127.0.0.1:${port}`, ChannelCredentials.createInsecure());
    try {
      await assert.rejects(call.say(ANYTHING), (thrown) => {
        assert.ok(thrown instanceof ConnectionError, String(thrown));
        return thrown.wasSent;
      });
    } finally {
      close();
      server.close();
    }
  });

  it('fails with an error that shows that it was not sent if nothing listens', async () => {
    const { call, close } = connect(methods, '127.0.0.1:1', ChannelCredentials.createInsecure());
    try {
      await assert.rejects(call.say(ANYTHING), (thrown) => {
        assert.ok(thrown instanceof ConnectionError);
        assert.deepEqual([thrown.code, thrown.wasSent], ['UNAVAILABLE', false]);
        return true;
      });
    } finally {
      close();
    }
  });
});
