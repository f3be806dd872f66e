import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Node, Service, Task, TaskHealth } from '../../../lib/domain/objects.ts';
import { minAvailableOf, parseMinAvailable, stopBudget } from '../../../lib/services/disruption-budget.ts';
import { node, service, task } from '../../manager/orchestrator/objects.ts';

const mayStop = (one: Task, owner: Service, tasks: readonly Task[], nodes: ReadonlyMap<string, Node>) =>
  stopBudget(owner, tasks, nodes).take(one);
const nodesById = (nodes: readonly Node[]) => new Map(nodes.map((each) => [each.id, each]));

function replicated(replicas: number, minAvailable?: string): Service {
  return service({ mode: { kind: 'replicated', replicas }, minAvailable });
}

function running(owner: Service, count: number): readonly Task[] {
  return Array.from({ length: count }, (_, index) => task(`t${index + 1}`, owner, { slot: index + 1 }));
}

describe('--min-available', () => {
  it('is a number of tasks or a percentage', () => {
    assert.deepEqual(parseMinAvailable('2'), { amount: 2, isShare: false });
    assert.deepEqual(parseMinAvailable('50%'), { amount: 50, isShare: true });
    for (const text of ['', '%', '-1', '1.5', '101%', '2 %', 'all']) {
      assert.equal(parseMinAvailable(text), undefined, text);
    }
  });

  const cases: readonly [string | undefined, number, number][] = [
    [undefined, 5, 0],
    ['2', 5, 2],
    ['9', 5, 5],
    ['50%', 5, 3],
    ['100%', 5, 5],
    ['1%', 5, 1],
    ['50%', 0, 0],
  ];
  for (const [text, total, least] of cases) {
    it(`${text ?? 'nothing'} means ${least} of ${total} tasks`, () => {
      assert.equal(minAvailableOf(replicated(total, text).spec, total), least);
    });
  }
});

describe('stopBudget allows stopping a task', () => {
  const nodes = nodesById([node('n1'), node('n2')]);

  it('of a service without a budget', () => {
    const owner = replicated(1);
    const [only] = running(owner, 1);
    assert(only !== undefined && mayStop(only, owner, [only], nodes));
  });

  it('while enough other tasks are ready', () => {
    const owner = replicated(3, '2');
    const tasks = running(owner, 3);
    const budget = stopBudget(owner, tasks, nodes);
    assert.deepEqual(tasks.map(budget.take), [true, false, false]);
  });

  it('that is not ready', () => {
    const owner = replicated(3, '100%');
    const [first, ...others] = running(owner, 3);
    assert(first !== undefined);
    const idle: readonly Task[] = [
      { ...first, status: { ...first.status, state: 'STARTING' } },
      { ...first, status: { ...first.status, health: 'unhealthy' } },
      { ...first, desiredState: 'SHUTDOWN' },
      { ...first, nodeId: 'gone' },
    ];
    for (const each of idle) assert(mayStop(each, owner, [each, ...others], nodes));
    assert(!mayStop(first, owner, [first, ...others], nodes));
  });

  it('only if its node has already connected to a new leader', () => {
    const owner = replicated(3, '1');
    const tasks = running(owner, 3);
    const unknown = nodesById([node('n1', { state: 'unknown' })]);
    for (const each of tasks) assert(!mayStop(each, owner, tasks, unknown));
  });

  it('on a disconnected node only if enough others are ready, or once the node is down', () => {
    const mayStopAbsent = (minAvailable: string, state: 'disconnected' | 'down') => {
      const owner = replicated(3, minAvailable);
      const absent = task('t3', owner, { slot: 3, nodeId: 'n2' });
      const silent = { ...node('n2'), status: { state, message: '', address: '', downSinceMs: 0 } };
      return mayStop(absent, owner, [...running(owner, 2), absent], nodesById([node('n1'), silent]));
    };
    assert(mayStopAbsent('2', 'disconnected'));
    assert(!mayStopAbsent('3', 'disconnected'));
    assert(mayStopAbsent('3', 'down'));
  });

  it('of a global service if all tasks on the remaining nodes are ready', () => {
    const owner = service({ mode: { kind: 'global' }, minAvailable: '100%' });
    const all = nodesById([node('n1', { availability: 'drain' }), node('n2'), node('n3')]);
    const tasks = ['n1', 'n2', 'n3'].map((nodeId) => task(nodeId, owner, { nodeId }));
    const [leaving, ...others] = tasks;
    assert(leaving !== undefined && others[0] !== undefined);
    assert(mayStop(leaving, owner, tasks, all));
    const starting = { ...others[0], status: { ...others[0].status, state: 'STARTING' } } as const;
    assert(!mayStop(leaving, owner, [leaving, starting, ...others.slice(1)], all));
  });

  it('with the same result as a new budget after each stopped task', async () => {
    const health = fc.constantFrom<TaskHealth | undefined>(undefined, 'healthy', 'failing', 'unhealthy');
    const anyTask = fc.record({
      state: fc.constantFrom('RUNNING', 'RUNNING', 'STARTING', 'FAILED'),
      health,
      nodeId: fc.constantFrom('n1', 'n2', 'n3', 'n4'),
    } as const);
    const states = nodesById([
      node('n1'),
      node('n2'),
      node('n3', { state: 'down' }),
      node('n4', { state: 'unknown' }),
    ]);
    await fc.assert(
      fc.property(
        fc.array(anyTask, { maxLength: 8 }),
        fc.constantFrom('1', '3', '50%', '100%'),
        (samples, minAvailable) => {
          const owner = replicated(samples.length, minAvailable);
          let tasks = samples.map(({ state, health: sign, nodeId }, index): Task => {
            const made = task(`t${index}`, owner, { slot: index + 1, state, nodeId });
            return sign === undefined ? made : { ...made, status: { ...made.status, health: sign } };
          });
          const budget = stopBudget(owner, tasks, states);
          for (const each of tasks) {
            const isAllowed = budget.take(each);
            assert.equal(isAllowed, mayStop(each, owner, tasks, states));
            if (!isAllowed) continue;
            tasks = tasks.map((other) => (other === each ? { ...each, desiredState: 'SHUTDOWN' } : other));
          }
        },
      ),
      { numRuns: 300, seed: 7 },
    );
  });
});
