import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Change } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { objectsOf } from '../../../manager/store/core/indexes.ts';
import { applyTransaction, createState, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { MAX_CHANGES_PER_ENTRY, MAX_ENTRY_BYTES } from '../../../manager/store/core/pending-entry.ts';
import type { Replica } from '../../../manager/store/replica.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { formatOfKind, LOG_FORMAT, SECOND_FORMAT } from '../../../proto/log-format.ts';
import { eventually } from '../../harness/eventually.ts';
import { anyChange, contentOf, sampleManager, sampleObject, sampleTask } from './store-samples.ts';

/** A system that replicates a store. */
export interface Backend {
  readonly name: string;
  /** The reason why its tests are skipped, or false. */
  readonly skip?: string | false;
  /** Runs `body` with replicas of an empty store, and removes them afterwards. */
  withReplicas(count: number, body: (group: ReplicaGroup) => Promise<void>): Promise<void>;
}

export interface ReplicaGroup {
  /** Returns the running replicas. */
  all(): readonly Replica[];
  leader(): Promise<Replica>;
  close(replica: Replica): Promise<void>;
  /** Closes all replicas, and starts them again with their data. */
  restart(): Promise<void>;
}

function put(id: string, slot = 1): Change {
  return { kind: 'put', object: sampleTask(id, 's1', 'n1', slot) };
}

function outcome(promise: Promise<unknown>): Promise<unknown> {
  return promise.catch((error: unknown) => (error instanceof SkepError ? error.code : String(error)));
}

/** Writes through the current leader, and tries again if the leader changes first. */
function write(group: ReplicaGroup, ...changes: readonly Change[]): Promise<number> {
  return eventually('a leader takes the changes', async () => {
    const { store } = await group.leader();
    return store
      .update(() => changes)
      .catch((thrown: unknown) => {
        if (thrown instanceof SkepError && thrown.code === 'NOT_LEADER') return undefined;
        throw thrown;
      });
  });
}

async function followers(group: ReplicaGroup): Promise<readonly Replica[]> {
  const leader = await group.leader();
  return group.all().filter((replica) => replica !== leader);
}

/** Asserts that all replicas have the same content, and returns it. */
async function commonContent(group: ReplicaGroup): Promise<unknown> {
  await Promise.all(group.all().map((replica) => replica.readBarrier()));
  const contents = group.all().map(({ store }) => contentOf(store.view()));
  for (const content of contents) assert.deepEqual(content, contents[0]);
  return contents[0];
}

/** Returns the objects without their versions and times. */
function bareObjects(view: StoreView): unknown {
  const objects = [view.cluster, ...view.nodes.values(), ...view.services.values(), ...view.tasks.values()];
  return [...objects, ...view.networks.values()].map((object) =>
    object === undefined ? undefined : { ...object, version: 0, createdAtMs: 0, updatedAtMs: 0 },
  );
}

/** Describes the tests that every backend has to pass. */
export function describeBackend(backend: Backend): void {
  const { skip = false } = backend;
  const describeWith = (count: number, title: string, describeTests: (tests: Tests) => void): void => {
    describe(title, { skip }, () =>
      describeTests({
        onShared: shareGroup(backend, count),
        onNew: (what, body) => void it(what, () => backend.withReplicas(count, body)),
      }),
    );
  };
  describeWith(1, `a store kept by ${backend.name}`, describeOne);
  describeWith(3, `several stores kept by ${backend.name}`, describeSeveral);
}

type Describe = (title: string, body: (group: ReplicaGroup) => Promise<void>) => void;

interface Tests {
  /** Uses replicas that other tests also use, without their objects, because starting replicas is slow. */
  readonly onShared: Describe;
  /** Uses new replicas, for tests that stop them. */
  readonly onNew: Describe;
}

function shareGroup(backend: Backend, count: number): Describe {
  let shared: ReplicaGroup;
  let end = (): void => undefined;
  let ended: Promise<void> = Promise.resolve();
  before(
    () =>
      new Promise<void>((resolve, reject) => {
        ended = backend.withReplicas(count, (group) => {
          shared = group;
          resolve();
          return new Promise((resolveEnd) => {
            end = resolveEnd;
          });
        });
        ended.catch(reject);
      }),
  );
  after(() => {
    end();
    return ended;
  });
  return (title, body) =>
    void it(title, async () => {
      await removeAll(shared);
      await body(shared);
    });
}

async function removeAll(group: ReplicaGroup): Promise<void> {
  const { store } = await group.leader();
  for (;;) {
    const objects = [...objectsOf(store.view())].slice(0, MAX_CHANGES_PER_ENTRY);
    if (objects.length === 0) break;
    await store.update(() => objects.map(({ kind, id }) => ({ kind: 'remove', objectKind: kind, id })));
  }
  await Promise.all(group.all().map((replica) => replica.readBarrier()));
}

function describeOne({ onShared, onNew }: Tests): void {
  onShared('returns the index of the change, which becomes the version of the object', async (group) => {
    const { store } = await group.leader();
    const first = await store.update(() => [put('a')]);
    assert.equal(store.view().index, first);
    const second = await store.update(() => [put('a', 2)]);
    assert.ok(second > first);
    const task = store.view().tasks.get('a');
    assert.deepEqual([task?.version, task?.slot], [second, 2]);
    assert.ok(task !== undefined && task.createdAtMs > 0 && task.updatedAtMs >= task.createdAtMs);
    assert.equal(await store.update(() => []), second);
  });

  onShared('loses none of many updates that depend on each other', async (group) => {
    const { store } = await group.leader();
    await store.update(() => [put('counter', 0)]);
    const increment = (): Promise<number> =>
      store.update((view) => [put('counter', (view.tasks.get('counter')?.slot ?? 0) + 1)]);
    const turns = Array.from({ length: 30 }, async (_, turn) => {
      for (let wait = 0; wait < turn; wait++) await new Promise((resolve) => setImmediate(resolve));
      return Promise.all(Array.from({ length: 5 }, increment));
    });
    await Promise.all(turns);
    assert.equal(store.view().tasks.get('counter')?.slot, 150);
  });

  onShared('changes nothing if an update throws or exceeds a limit', async (group) => {
    const { store } = await group.leader();
    const index = await store.update(() => [put('a')]);
    const failing = (): Change[] => {
      throw new SkepError('NOT_FOUND', 'no such service');
    };
    const tooMany = Array.from({ length: MAX_CHANGES_PER_ENTRY + 1 }, (_, place) => put(`t${place}`));
    const tooLarge = put('x'.repeat(MAX_ENTRY_BYTES));
    assert.equal(await outcome(store.update(failing)), 'NOT_FOUND');
    assert.equal(await outcome(store.update(() => tooMany)), 'RESOURCE_EXHAUSTED');
    assert.equal(await outcome(store.update(() => [tooLarge])), 'RESOURCE_EXHAUSTED');
    assert.deepEqual([store.view().index, store.view().tasks.size], [index, 1]);
  });

  onNew('has the same objects in the same order after a restart', async (group) => {
    for (let place = 0; place < 20; place++) await write(group, put(`t${place}`, place));
    await write(group, { kind: 'remove', objectKind: 'task', id: 't7' }, put('t3', 33));
    const before = await commonContent(group);
    await group.restart();
    await group.leader();
    assert.deepEqual(tasksOf(await commonContent(group)), tasksOf(before));
    await write(group, put('later'));
  });

  onNew('refuses changes after it is closed', async (group) => {
    const leader = await group.leader();
    await group.close(leader);
    assert.equal(await outcome(leader.store.update(() => [put('a')])), 'UNAVAILABLE');
    assert.equal(leader.leadership().isLeader, false);
  });
}

/** The index may have increased through entries without changes. */
function tasksOf(content: unknown): unknown {
  return { ...(content as object), index: 0 };
}

function describeSeveral({ onShared, onNew }: Tests): void {
  onShared('have the same content after any changes, as does a model', async (group) => {
    const anyEarlyChange = anyChange.filter(
      (change) => change.kind === 'remove' || formatOfKind(change.object.kind) === 0,
    );
    const transactions = await fc.sample(fc.array(anyEarlyChange, { minLength: 1, maxLength: 6 }), {
      numRuns: 60,
      seed: 3,
    });
    const model = createState();
    for (const changes of transactions) {
      await write(group, ...changes);
      applyTransaction(model, { changes, proposedAtMs: 1 }, model.index + 1);
    }
    await commonContent(group);
    const view = (await group.leader()).store.view();
    assert.deepEqual(bareObjects(view), bareObjects(viewOfState(model)));
  });

  onNew(
    'accept a new kind of object after every manager supports it, and keep it after a restart',
    async (group) => {
      const revision: Change = { kind: 'put', object: sampleObject('revision', 's1-1', 's1') };
      const manager = (id: string, format?: number): Change => ({
        kind: 'put',
        object: sampleManager(id, format),
      });
      await write(group, manager('a', LOG_FORMAT), manager('b'));
      assert.equal(await outcome(write(group, revision)), 'FAILED_PRECONDITION');
      await write(group, manager('b', LOG_FORMAT));
      await write(group, revision);
      await commonContent(group);
      await group.restart();
      await commonContent(group);
      const view = (await group.leader()).store.view();
      assert.deepEqual(
        view.revisionsOfService('s1').map(({ id }) => id),
        ['s1-1'],
      );
    },
  );

  onNew('store a new field only after every manager supports it', async (group) => {
    const sample = sampleObject('service', 's1', 's1');
    const service = sample.kind === 'service' ? { ...sample, writtenForm: '{}' } : assert.fail();
    const form = async () => (await group.leader()).store.view().services.get('s1')?.writtenForm;
    const manager = (id: string, format: number): Change => ({
      kind: 'put',
      object: sampleManager(id, format),
    });
    await write(group, manager('a', LOG_FORMAT), manager('b', SECOND_FORMAT));
    await write(group, { kind: 'put', object: service });
    assert.equal(await form(), undefined);
    await write(group, manager('b', LOG_FORMAT));
    await write(group, { kind: 'put', object: service });
    assert.equal(await form(), '{}');
    // A manager that has just joined has not reported its version yet.
    await write(group, { kind: 'put', object: sampleManager('c') });
    await write(group, { kind: 'put', object: service });
    assert.equal(await form(), '{}');
    await commonContent(group);
  });

  onShared('show all acknowledged changes after a barrier', async (group) => {
    const leader = await group.leader();
    for (let place = 0; place < 20; place++) {
      const index = await leader.store.update(() => [put(`t${place}`)]);
      for (const { readBarrier, store } of await followers(group)) {
        await readBarrier();
        assert.ok(store.view().index >= index);
        assert.ok(store.view().tasks.has(`t${place}`));
      }
    }
  });

  onShared('report the same changes in the same order to all watchers', async (group) => {
    const stops: (() => void)[] = [];
    const reported = group.all().map((replica) => {
      const seen: unknown[] = [];
      const stop = replica.store.watch((changes, index) => {
        assert.equal(replica.store.view().index, index);
        if (changes.length > 0) seen.push([index, changes]);
      });
      stops.push(stop);
      return seen;
    });
    await Promise.all(
      Array.from({ length: 10 }, (_, place) => write(group, put(`t${place}`), put('same', place))),
    );
    await write(group, { kind: 'remove', objectKind: 'task', id: 't4' });
    await commonContent(group);
    for (const stop of stops) stop();
    assert.ok((reported[0]?.length ?? 0) > 1);
    for (const seen of reported) assert.deepEqual(seen, reported[0]);
  });

  onShared('accept changes only on the leader', async (group) => {
    const leader = await group.leader();
    await write(group, put('a'));
    await commonContent(group);
    for (const follower of await followers(group)) {
      assert.equal(follower.leadership().isLeader, false);
      assert.equal(await outcome(follower.store.update(() => [put('b')])), 'NOT_LEADER');
    }
    assert.deepEqual([leader.leadership().isLeader, leader.leadership().leaderId !== null], [true, true]);
    assert.deepEqual([...leader.store.view().tasks.keys()], ['a']);
  });

  onNew('continue with another leader in a later term, with all acknowledged changes', async (group) => {
    const first = await group.leader();
    const { term } = first.leadership();
    const reportedTerms = group.all().map((replica) => {
      const terms: number[] = [];
      replica.onLeadership((leadership) => {
        if (leadership.isLeader) terms.push(leadership.term);
      });
      return terms;
    });
    for (let place = 0; place < 10; place++) await write(group, put(`t${place}`));
    await group.close(first);
    const second = await group.leader();
    assert.ok(second.leadership().term > term);
    assert.deepEqual(reportedTerms.flat(), [second.leadership().term]);
    assert.equal(second.store.view().tasks.size, 10);
    await write(group, put('t10'));
    await commonContent(group);
  });

  onShared('replicate transactions of the maximum size', async (group) => {
    const many = Array.from({ length: MAX_CHANGES_PER_ENTRY }, (_, place) => put(`t${place}`));
    const large = { ...sampleTask('large', 's1', 'n1'), serviceName: 'x'.repeat(MAX_ENTRY_BYTES - 2_048) };
    await Promise.all([write(group, ...many), write(group, { kind: 'put', object: large })]);
    await commonContent(group);
    for (const { store } of group.all()) assert.equal(store.view().tasks.size, MAX_CHANGES_PER_ENTRY + 1);
  });
}
