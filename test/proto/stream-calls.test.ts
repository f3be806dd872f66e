import assert from 'node:assert/strict';
import { connect as connectSocket, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { SkepError } from '../../lib/errors.ts';
import { refusal } from '../harness/refusal.ts';
import {
  CONNECTS,
  endless,
  gather,
  LARGE,
  settled,
  signalled,
  watched,
  withServer,
  words,
} from './streaming-server.ts';

const proxied: Socket[] = [];

const unhandled: unknown[] = [];
const noteUnhandled = (reason: unknown): void => void unhandled.push(reason);
before(() => process.on('unhandledRejection', noteUnhandled));
after(() => {
  process.off('unhandledRejection', noteUnhandled);
  assert.deepEqual(unhandled, [], 'a rejection was not handled');
});

for (const [how, open] of Object.entries(CONNECTS)) {
  describe(`a bidirectional call ${how}`, () => {
    it('sends requests and responses independently', () =>
      withServer(
        open,
        {
          async *talk(requests) {
            yield 'hello';
            for await (const request of requests) {
              yield `${request}?`;
              yield `${request}!`;
            }
          },
        },
        async (call) => {
          assert.deepEqual(await gather(call.talk(words('a', 'b'))), ['hello', 'a?', 'a!', 'b?', 'b!']);
        },
      ));

    it('can send responses after the last request', () =>
      withServer(
        open,
        {
          async *talk(requests) {
            let count = 0;
            for await (const _ of requests) count++;
            await new Promise((resolve) => setTimeout(resolve, 20));
            yield `${count} came`;
            yield 'bye';
          },
        },
        async (call) => {
          assert.deepEqual(await gather(call.talk(words('a', 'b', 'c'))), ['3 came', 'bye']);
          assert.deepEqual(await gather(call.talk(words())), ['0 came', 'bye']);
        },
      ));

    it('can send responses after the handler stops reading, and closes the requests at its end', () =>
      withServer(
        open,
        {
          async *talk(requests) {
            for await (const request of requests) {
              yield `first: ${request.length}`;
              break;
            }
            yield 'bye';
          },
        },
        async (call) => {
          const { requests, isReleased } = watched(endless);
          assert.deepEqual(await gather(call.talk(requests)), [`first: ${LARGE.length}`, 'bye']);
          await isReleased;
        },
      ));

    it('closes waiting requests, and ignores errors that they then throw', () =>
      withServer(
        open,
        {
          async *talk() {
            yield 'bye';
          },
        },
        async (call) => {
          let fail: (reason: Error) => void = () => undefined;
          const requests: AsyncIterable<string> = {
            [Symbol.asyncIterator]: () => ({
              next: () =>
                new Promise((_resolve, reject) => {
                  fail = reject;
                }),
              return: async () => {
                fail(new Error('the input has ended'));
                throw new Error('cannot close the input');
              },
            }),
          };
          assert.deepEqual(await gather(call.talk(requests)), ['bye']);
        },
      ));

    it('sends all responses, and then fails with the error of the handler, including help and cause', () =>
      withServer(
        open,
        {
          async *talk() {
            yield 'one';
            throw new SkepError('CONFLICT', 'no more', { help: 'stop it', cause: new Error('tired') });
          },
        },
        async (call) => {
          const { requests, isReleased } = watched(endless);
          const answers: string[] = [];
          await assert.rejects(
            async () => {
              for await (const answer of call.talk(requests)) answers.push(answer);
            },
            (thrown) => {
              refusal('CONFLICT', /^no more$/)(thrown);
              assert.ok(thrown instanceof SkepError && thrown.cause instanceof Error);
              assert.deepEqual([thrown.help, thrown.cause.message], ['stop it', 'tired']);
              return true;
            },
          );
          assert.deepEqual(answers, ['one']);
          await isReleased;
        },
      ));

    it('fails with the error of its requests, and is cancelled on the other side', async () => {
      const ended = signalled();
      const cancelled = signalled();
      await withServer(
        open,
        {
          async *talk(requests, { signal }) {
            signal.addEventListener('abort', cancelled.signal);
            yield 'hello';
            try {
              for await (const _ of requests);
            } catch (thrown) {
              refusal('CANCELLED', /the call was cancelled/)(thrown);
              ended.signal();
              throw thrown;
            }
          },
        },
        async (call) => {
          const isOpen = signalled();
          const requests = async function* () {
            yield 'a';
            await isOpen.promise;
            throw new Error('the keyboard is broken');
          };
          await assert.rejects(async () => {
            for await (const _ of call.talk(requests())) isOpen.signal();
          }, /the keyboard is broken/);
          await Promise.all([ended.promise, cancelled.promise]);
        },
      );
    });

    for (const [doing, reads] of [
      ['reads', true],
      ['waits for its signal', false],
    ] as const) {
      it(`is cancelled on both sides by the signal of the caller while the handler ${doing}`, async () => {
        const ended = signalled();
        await withServer(
          open,
          {
            async *talk(requests, { signal }) {
              try {
                yield 'hello';
                if (reads) for await (const _ of requests);
                else await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
              } finally {
                ended.signal();
              }
            },
          },
          async (call) => {
            const abort = new AbortController();
            const { requests, isReleased } = watched(async function* () {
              yield 'a';
              await new Promise<void>((resolve) => abort.signal.addEventListener('abort', () => resolve()));
            });
            await assert.rejects(
              async () => {
                for await (const _ of call.talk(requests, { signal: abort.signal })) abort.abort();
              },
              refusal('CANCELLED', /./),
            );
            await Promise.all([ended.promise, isReleased]);
          },
        );
      });
    }

    it('ends on both sides when the caller stops reading', async () => {
      const ended = signalled();
      await withServer(
        open,
        {
          async *talk() {
            try {
              for (;;) yield LARGE;
            } finally {
              ended.signal();
            }
          },
        },
        async (call) => {
          const { requests, isReleased } = watched(endless);
          for await (const _ of call.talk(requests)) break;
          await Promise.all([ended.promise, isReleased]);
        },
      );
    });

    it('is cancelled on both sides after its timeout', async () => {
      const ended = signalled();
      let hasStarted = false;
      await withServer(
        open,
        {
          async *talk(requests) {
            hasStarted = true;
            try {
              yield* requests;
            } finally {
              ended.signal();
            }
          },
        },
        async (call) => {
          // On a busy machine, the timeout can pass before the call reaches the server.
          while (!hasStarted) {
            const { requests, isReleased } = watched(endless);
            const first = call.talk(requests, { timeoutMs: 100 });
            await assert.rejects(gather(first), refusal('DEADLINE_EXCEEDED', /no answer/));
            await isReleased;
          }
          await ended.promise;
        },
      );
    });

    it('does not read requests much faster than the handler', async () => {
      const goOn = signalled();
      await withServer(
        open,
        {
          async *talk(requests) {
            yield 'hello';
            await goOn.promise;
            let count = 0;
            for await (const _ of requests) count++;
            yield String(count);
          },
        },
        async (call) => {
          const { requests, taken } = watched(async function* () {
            for (let count = 0; count < 500; count++) yield LARGE;
          });
          const answers = gather(call.talk(requests));
          const ahead = await settled(taken);
          assert.ok(ahead > 0 && ahead < 100, `${ahead} of 500 requests were read ahead`);
          goOn.signal();
          assert.deepEqual(await answers, ['hello', '500']);
        },
      );
    });

    it('does not produce responses much faster than the caller reads them', async () => {
      let produced = 0;
      await withServer(
        open,
        {
          async *talk() {
            for (; produced < 500; produced++) yield LARGE;
          },
        },
        async (call) => {
          const answers = call.talk(words())[Symbol.asyncIterator]();
          await answers.next();
          const ahead = await settled(() => produced);
          assert.ok(ahead > 0 && ahead < 100, `${ahead} of 500 answers were produced ahead`);
          let rest = 1;
          while ((await answers.next()).done !== true) rest++;
          assert.equal(rest, 500);
        },
      );
    });

    it('does not delay others on the same connection if it is blocked', async () => {
      const goOn = signalled();
      await withServer(
        open,
        {
          async *talk(requests) {
            const first = await requests[Symbol.asyncIterator]().next();
            if (first.value === LARGE) await goOn.promise;
            yield 'done';
          },
        },
        async (call) => {
          const blocked = Array.from({ length: 8 }, () => {
            const { requests, taken } = watched(endless);
            return { taken, answers: gather(call.talk(requests)) };
          });
          for (const { taken } of blocked) assert.ok((await settled(taken)) > 0);
          assert.deepEqual(await gather(call.talk(words('small'))), ['done']);
          goOn.signal();
          for (const { answers } of blocked) assert.deepEqual(await answers, ['done']);
        },
      );
    });
  });

  describe(`a call ${how} with a stream of requests`, () => {
    it('that the caller cancels does not appear complete to the handler', async () => {
      const ended = signalled();
      const started = signalled();
      let count = 0;
      await withServer(
        open,
        {
          send: async (requests) => {
            try {
              for await (const _ of requests) if (count++ === 0) started.signal();
              return 'all is there';
            } catch (thrown) {
              refusal('CANCELLED', /the call was cancelled/)(thrown);
              ended.signal();
              throw thrown;
            }
          },
        },
        async (call) => {
          const abort = new AbortController();
          const requests = async function* () {
            yield 'a';
            await started.promise;
            abort.abort();
          };
          await assert.rejects(call.send(requests(), { signal: abort.signal }), refusal('CANCELLED', /./));
          await ended.promise;
        },
      );
    });

    it('whose connection is lost does not appear complete to the handler', async () => {
      const ended = signalled();
      await withServer(
        open,
        {
          send: async (requests) => {
            try {
              for await (const _ of requests) for (const socket of proxied) socket.destroy();
              return 'all is there';
            } catch (thrown) {
              refusal('CANCELLED', /the call was cancelled/)(thrown);
              ended.signal();
              throw thrown;
            }
          },
        },
        async (_call, folder) => {
          const proxy = createServer((near) => {
            const far = connectSocket(join(folder, 'socket'));
            proxied.push(near, far);
            for (const socket of [near, far]) socket.on('error', () => undefined);
            near.pipe(far).pipe(near);
          });
          const proxyPath = join(folder, 'proxy');
          await new Promise<void>((resolve) => proxy.listen(proxyPath, resolve));
          const { call, close } = open(`unix:${proxyPath}`);
          const requests = async function* () {
            yield 'a';
            await ended.promise;
          };
          await assert.rejects(call.send(requests()), refusal('UNAVAILABLE', /./));
          await ended.promise;
          close();
          proxy.close();
        },
      );
    });

    it('ends immediately after an early response, and closes the requests', () =>
      withServer(
        open,
        {
          send: async (requests) => {
            for await (const _ of requests) throw new SkepError('NOT_FOUND', 'there is no such folder');
            return 'done';
          },
        },
        async (call) => {
          const { requests, isReleased } = watched(endless);
          await assert.rejects(call.send(requests), refusal('NOT_FOUND', /no such folder/));
          await isReleased;
        },
      ));

    it('fails with the error of its requests', () =>
      withServer(
        open,
        {
          send: async (requests) => {
            for await (const _ of requests);
            return 'done';
          },
        },
        async (call) => {
          const requests = async function* () {
            yield 'a';
            throw new Error('the disk is broken');
          };
          await assert.rejects(call.send(requests()), /the disk is broken/);
        },
      ));
  });
}
