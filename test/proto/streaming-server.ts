import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ChannelCredentials } from '@grpc/grpc-js';
import type { Codec } from '../../proto/codec.ts';
import { connectLocally } from '../../proto/local/local-call.ts';
import { createLocalServer } from '../../proto/local/local-server.ts';
import type { Arrival } from '../../proto/method.ts';
import { bidi, type Connection, clientStream, connect, type Handlers } from '../../proto/rpc.ts';
import { SAMPLE_RULE } from '../samples/call.ts';

/** A codec whose messages are strings. */
export const text: Codec<string> = {
  encode: (word) => Buffer.from(word),
  decode: (bytes) => Buffer.from(bytes).toString(),
};
const methods = {
  talk: bidi('/skep.test.Streams/Talk', text, text, SAMPLE_RULE),
  send: clientStream('/skep.test.Streams/Send', text, text, SAMPLE_RULE),
} as const;
type Served = Handlers<typeof methods, Arrival>;
type Connected = ReturnType<typeof connect<typeof methods>>['call'];

/** Connects to the server at this address. */
type Connect = (address: string) => Connection<typeof methods>;
export const CONNECTS: Readonly<Record<string, Connect>> = {
  'with gRPC': (address) => connect(methods, address, ChannelCredentials.createInsecure()),
  'with the local protocol': (address) => ({
    call: connectLocally<typeof methods>(methods, address),
    close: () => undefined,
  }),
};

/** Runs `body` with a client, a server with these handlers, and a folder with its `socket`. Removes all of them afterwards. */
export async function withServer(
  open: Connect,
  handlers: Partial<Served>,
  body: (call: Connected, folder: string) => Promise<void>,
): Promise<void> {
  const server = createLocalServer();
  const unused = () => assert.fail('not part of the test');
  server.serve(methods, { talk: unused, send: unused, ...handlers });
  const folder = await mkdtemp(join(tmpdir(), 'skep-stream-calls-'));
  const socketPath = join(folder, 'socket');
  await new Promise<void>((resolve) => server.listener.listen(socketPath, resolve));
  const { call, close } = open(`unix:${socketPath}`);
  try {
    await body(call, folder);
  } finally {
    close();
    server.close();
    await rm(folder, { recursive: true });
  }
}

/** Returns a promise, and a function that resolves it. */
export function signalled(): { readonly promise: Promise<void>; readonly signal: () => void } {
  let signal: () => void = () => undefined;
  const promise = new Promise<void>((resolve) => {
    signal = resolve;
  });
  return { promise, signal };
}

export async function gather(answers: AsyncIterable<string>): Promise<readonly string[]> {
  const all: string[] = [];
  for await (const answer of answers) all.push(answer);
  return all;
}

/** Returns requests that report when they are closed, and how many were read. */
export function watched(produce: () => AsyncGenerator<string>) {
  const released = signalled();
  let taken = 0;
  const requests = (async function* () {
    try {
      for await (const request of produce()) {
        taken++;
        yield request;
      }
    } finally {
      released.signal();
    }
  })();
  return { requests, isReleased: released.promise, taken: () => taken };
}

export const LARGE = 'x'.repeat(64 * 1024);

export async function* endless(): AsyncGenerator<string> {
  for (;;) yield LARGE;
}

export async function* words(...all: string[]): AsyncGenerator<string> {
  yield* all;
}

/** Returns a number after it has not changed for a while. */
export async function settled(read: () => number): Promise<number> {
  let last = -1;
  for (let same = 0; same < 10;) {
    await new Promise((resolve) => setTimeout(resolve, 10));
    same = read() === last ? same + 1 : 0;
    last = read();
  }
  return last;
}
