import type { TestContext } from 'node:test';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { NodeCallOptions, Tunnels } from '../../../manager/operations/call-node.ts';
import { createStore, type ReplicatedStore } from '../../../manager/store/memory-store.ts';
import type { TunnelFrame } from '../../../proto/messages.ts';
import type { UnaryMethod } from '../../../proto/method.ts';
import { END_FRAME, piecesOf } from '../../../proto/tunnel-frames.ts';
import { steppedClock } from '../../harness/stepped-clock.ts';
import { NOW_MS } from '../api/cluster-samples.ts';

/** Returns a leader in simulated time, whose disk can hang, and whose nodes give the answers of the test. */
export async function openLeader(test: TestContext, objects: readonly StoreObject[]) {
  const { clock, advance } = steppedClock(NOW_MS);
  const log = () => undefined;
  const disk = { hangs: false, isLate: false };
  let index = 0;
  const proposer = {
    async propose(entry: Uint8Array) {
      store.apply(entry, ++index);
      if (disk.isLate) throw new SkepError('UNAVAILABLE', 'the change may have been made');
      return index;
    },
    requireSettled() {
      if (disk.hangs) throw new SkepError('UNAVAILABLE', 'the disk hangs');
    },
    version: () => index,
    isLeader: () => true,
  };
  const store: ReplicatedStore = createStore({ proposer, nowMs: clock.nowMs, log });
  const put = (...changed: readonly StoreObject[]) =>
    store.update(() => changed.map((object) => ({ kind: 'put', object })));
  for (const object of objects) await put(object);
  const answers = new Map<string, (requests: readonly Uint8Array[]) => Uint8Array>();
  const calls: string[] = [];
  const tunnels: Tunnels = {
    view: store.view,
    async *open(requests) {
      const frames: TunnelFrame[] = [];
      for await (const frame of requests) frames.push(frame);
      const path = frames[0]?.target?.method ?? '';
      calls.push(path);
      const answer = answers.get(path)?.(frames.flatMap(({ message }) => message ?? []));
      if (answer !== undefined) yield* piecesOf(answer);
      yield END_FRAME;
    },
  };
  return {
    ...{ store, disk, put },
    countOf: ({ path }: { readonly path: string }) => calls.filter((one) => one === path).length,
    start(operation: (options: NodeCallOptions) => { close(): void }) {
      test.after(operation({ store, clock, log, tunnels }).close);
    },
    answer<Request, Response>(
      { path, request, response }: Pick<UnaryMethod<Request, Response>, 'path' | 'request' | 'response'>,
      handle: (...requests: NoInfer<Request>[]) => NoInfer<Response>,
    ) {
      answers.set(path, (all) => response.encode(handle(...all.map((bytes) => request.decode(bytes)))));
    },
    async pass(seconds: number) {
      for (let second = 0; second < seconds; second++) {
        advance(1_000);
        await new Promise((resolve) => setImmediate(resolve));
      }
    },
  };
}
