// A part of a manager: the store and the controllers in the main thread, with the real consensus. Nodes only exist as
// objects.
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { newId } from '../../lib/identifiers.ts';
import { CONTROLLERS, type ControlLoop, startControlLoop } from '../../manager/control-loop.ts';
import { startMember } from '../../manager/raft/member/member.ts';
import { createStore } from '../../manager/store/memory-store.ts';
import { systemClock, systemRandom } from '../../platform/system-clock.ts';
import { cluster, node, service } from '../../test/manager/api/cluster-samples.ts';
import { serveQuestions } from './child.ts';
import type { MemberSettings } from './member-process.ts';

/** `seed` adds nodes and services to the store, for which the controllers create tasks. */
export type ManagerQuestion =
  | { readonly kind: 'seed'; readonly nodes: number; readonly services: number; readonly replicas: number }
  | { readonly kind: 'scheduled' };

export interface ScheduledAnswer {
  /** The number of tasks with a node. */
  readonly placed: number;
  /** The longest event loop delay of the main thread since the start. */
  readonly mainDelayMaxMs: number;
  /** The number of changes of the leader or term. */
  readonly leaderships: number;
}

serveQuestions<MemberSettings>(async ({ front: _front, ...options }) => {
  const log = (level: string, message: string, fields?: object): void => {
    if (level === 'warn' || level === 'error') console.error(message, fields ?? '');
  };
  const store = createStore({ nowMs: systemClock.nowMs, log });
  const delay = monitorEventLoopDelay({ resolution: 10 });
  delay.enable();
  let loop: ControlLoop | undefined;
  let leaderships = 0;
  const member = await startMember({
    ...options,
    key: new Uint8Array(32).fill(7),
    apply: store.apply,
    snapshot: store.snapshot,
    restore: store.restore,
    onLeadership: ({ isLeader }) => {
      leaderships++;
      loop?.close();
      const controllers = CONTROLLERS;
      const next = (): string => newId(systemRandom);
      loop = isLeader
        ? startControlLoop({ store, controllers, clock: systemClock, newId: next, log })
        : undefined;
    },
    log,
  });
  store.connect(member);
  const seed = async (nodes: number, services: number, replicas: number): Promise<void> => {
    const objects = [
      cluster(),
      ...Array.from({ length: nodes }, (_, place) =>
        node(`node${place}`, { description: { nanoCpus: 64e9, memoryBytes: 2 ** 40 } }),
      ),
      ...Array.from({ length: services }, (_, place) =>
        service(`service${place}`, { mode: { kind: 'replicated', replicas } }),
      ),
    ];
    await store.update(() => objects.map((object) => ({ kind: 'put', object })));
  };
  const scheduled = (): ScheduledAnswer => {
    let placed = 0;
    for (const task of store.view().tasks.values()) if (task.nodeId !== '') placed++;
    return { placed, mainDelayMaxMs: delay.max / 1e6, leaderships };
  };
  return async (message) => {
    const question = message as ManagerQuestion | { readonly kind: 'leadership' | 'status' };
    if (question.kind === 'leadership') return member.leadership();
    if (question.kind === 'status') return member.status();
    if (question.kind === 'scheduled') return scheduled();
    if (question.kind === 'seed') return seed(question.nodes, question.services, question.replicas);
    throw new Error(`unknown question ${question.kind}`);
  };
});
