import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { concernsOf, underusedNodes, updateProgress } from '../../../../dashboard/page/state/attention.ts';
import { applyMessage, EMPTY_CLUSTER } from '../../../../dashboard/page/state/cluster.ts';
import { hasRoomForNames, movesBetween } from '../../../../dashboard/page/state/map.ts';
import { groupTasks, NO_GROUPS } from '../../../../dashboard/page/state/task-groups.ts';
import { currentTasks, slotsOf, stateWord, toneOf } from '../../../../dashboard/page/state/task-view.ts';
import type { Tables, TaskRow } from '../../../../dashboard/protocol.ts';
import { nodeRow, serviceRow, taskRow } from '../../../samples/dashboard-rows.ts';

const ENDED = { state: 'FAILED', desiredState: 'SHUTDOWN' };

function concernsIn(tables: Partial<Tables>): readonly string[] {
  const empty = { nodes: [], services: [], tasks: [], networks: [], files: [] };
  const cluster = applyMessage(EMPTY_CLUSTER, { kind: 'all', tables: { ...empty, ...tables } });
  return concernsOf(cluster, groupTasks(cluster.tasks, NO_GROUPS)).map(
    ({ tone, about, sentence, note = '', count }) =>
      `${tone}: ${[about, sentence, note].filter(Boolean).join(' ')} (${count})`,
  );
}

describe('the list of problems', () => {
  it('is empty if all services run as requested', () => {
    const previous = taskRow('web', 1, 'h1', { id: 'old', ...ENDED, message: 'exit code 1' });
    const tables = {
      nodes: [nodeRow('h1')],
      services: [serviceRow('web')],
      tasks: [taskRow('web', 1, 'h1'), previous],
    };
    assert.deepEqual(concernsIn(tables), []);
  });

  it('names the ready nodes to which a node has no encrypted connection', () => {
    const encryption = { stage: 'accepted', unreachedNodeIds: [nodeRow('h2').id, 'removed'] };
    assert.deepEqual(concernsIn({ nodes: [nodeRow('h1', { encryption }), nodeRow('h2')] }), [
      'failed: h1 has no encrypted connection to h2 its traffic is not encrypted, during a switch (1)',
    ]);
  });

  it('has one reason for each node and service, with failures first', () => {
    const pending = { state: 'PENDING', message: 'no suitable node' };
    const concerns = concernsIn({
      nodes: [nodeRow('h1'), nodeRow('h2', { state: 'down', message: 'no heartbeat', downSinceMs: 1 })],
      services: [serviceRow('web', { running: 0, desired: 3 }), serviceRow('api', { running: 0 })],
      tasks: [
        ...[1, 2, 3].map((slot) => taskRow('web', slot, '', pending)),
        taskRow('api', 1, 'h1', { id: 'a', ...ENDED, sinceMs: 1, message: 'exit code 1' }),
        taskRow('api', 1, 'h1', { id: 'b', ...ENDED, sinceMs: 2, message: 'exit code 2' }),
      ],
    });
    assert.deepEqual(concerns, [
      'failed: h2 has been down for no heartbeat (1)',
      'failed: api exit code 2 (1)',
      'waiting: web no suitable node (3)',
    ]);
  });

  it('contains updates that paused automatically', () => {
    const update = { state: 'paused', message: 'update paused: web.1 exited with code 1', startedAtMs: 1 };
    assert.deepEqual(concernsIn({ services: [serviceRow('web', { update })] }), [
      'failed: web update paused: web.1 exited with code 1 (1)',
    ]);
  });
});

describe('a node with few tasks', () => {
  const underused = (tasks: Readonly<Record<string, number>>, fields = {}) => {
    const rows = Object.entries(tasks).flatMap(([node, count]) =>
      Array.from({ length: count }, (_, at) => taskRow('web', at + 1, node, { id: `${node}-${at}` })),
    );
    const nodes = Object.keys(tasks).map((name) => nodeRow(name, name === 'h3' ? fields : {}));
    const tables = { nodes, services: [], tasks: rows, networks: [], files: [] };
    const cluster = applyMessage(EMPTY_CLUSTER, { kind: 'all', tables });
    return underusedNodes(cluster, groupTasks(cluster.tasks, NO_GROUPS)).map(({ name }) => name);
  };

  it('is shown if other nodes have many more, and it accepts tasks', () => {
    assert.deepEqual(underused({ h1: 10, h2: 10, h3: 1 }), ['h3']);
    assert.deepEqual(underused({ h1: 10, h2: 10, h3: 1 }, { availability: 'drain' }), []);
    assert.deepEqual(underused({ h1: 2, h2: 2, h3: 0 }), []);
    assert.deepEqual(underused({ h3: 0 }), []);
  });
});

describe('the map', () => {
  it('shows names of tasks if it is at most twice as high as the window', () => {
    const window = { width: 1400, height: 900 };
    assert.equal(hasRoomForNames({ ...window, nodes: 3, tasks: 13 }), true);
    assert.equal(hasRoomForNames({ ...window, nodes: 3, tasks: 50 }), true);
    assert.equal(hasRoomForNames({ ...window, nodes: 3, tasks: 60 }), false);
    assert.equal(hasRoomForNames({ ...window, nodes: 200, tasks: 5 }), false);
    assert.equal(hasRoomForNames({ width: 400, height: 800, nodes: 3, tasks: 13 }), true);
    assert.equal(hasRoomForNames({ width: 400, height: 800, nodes: 3, tasks: 25 }), false);
  });
});

describe('an update', () => {
  it('shows the number of replaced tasks', () => {
    const service = serviceRow('web', {
      ...{ desired: 3, running: 3, outdated: 2 },
      update: { state: 'updating', message: '', startedAtMs: 100 },
    });
    assert.equal(updateProgress(service), 'updating, 1 of 3 tasks replaced');
    assert.equal(updateProgress(serviceRow('web')), '');
  });
});

describe('a task', () => {
  it('has a colour for its state, desired state and health', () => {
    const tone = (fields: Partial<TaskRow>) => toneOf(taskRow('web', 1, 'h1', fields));
    assert.equal(tone({}), 'running');
    assert.equal(tone({ health: 'unhealthy' }), 'sick');
    assert.equal(tone({ state: 'STARTING', health: 'failing' }), 'sick');
    assert.equal(tone({ state: 'FAILED', health: 'unhealthy' }), 'failed');
    assert.equal(tone({ desiredState: 'SHUTDOWN' }), 'stopping');
    assert.equal(tone({ state: 'PENDING' }), 'waiting');
    assert.equal(tone({ state: 'PREPARING' }), 'starting');
    assert.equal(tone({ state: 'A_LATER_ONE' }), 'starting');
    assert.equal(tone({ state: 'REJECTED' }), 'failed');
    assert.equal(tone({ state: 'COMPLETE' }), 'ended');
  });

  it('is lost if its node is down', () => {
    const down = nodeRow('h3', { state: 'down' });
    const [running, leaving] = [
      taskRow('web', 1, 'h3'),
      taskRow('web', 1, 'h3', { desiredState: 'SHUTDOWN' }),
    ];
    for (const task of [running, leaving]) assert.equal(stateWord(task, down), 'lost: h3 is down');
    assert.equal(toneOf(taskRow('web', 1, 'h3', ENDED), down), 'failed');
    assert.equal(stateWord(leaving, nodeRow('h3')), 'stopping');
  });

  it('is listed above previous tasks in the same slot', () => {
    const tasks = [
      taskRow('web', 2, 'h1'),
      taskRow('web', 1, 'h1', { id: 'first', ...ENDED, sinceMs: 1 }),
      taskRow('web', 1, 'h1', { id: 'second', ...ENDED, sinceMs: 2 }),
      taskRow('web', 1, 'h2', { id: 'now', state: 'READY', sinceMs: 0 }),
    ];
    assert.deepEqual(
      slotsOf(tasks).map((siblings) => siblings.map(({ id }) => id)),
      [['now', 'second', 'first'], ['web-2']],
    );
  });

  it('is shown together with a running task of another version in the same slot', () => {
    const tasks = [
      taskRow('web', 1, 'h1', { id: 'canary', sinceMs: 3 }),
      taskRow('web', 1, 'h2', { id: 'old', sinceMs: 2 }),
      taskRow('web', 1, 'h2', { id: 'ended', ...ENDED, sinceMs: 1 }),
    ];
    const shown = slotsOf(tasks).flatMap(currentTasks);
    assert.deepEqual(
      shown.map(({ id }) => id),
      ['canary', 'old'],
    );
  });

  it('has moved if the previous task in its slot was on another node', () => {
    const group = (...tasks: TaskRow[]) =>
      groupTasks(new Map(tasks.map((task) => [task.id, task])), NO_GROUPS);
    const before = group(taskRow('web', 1, 'h1'), taskRow('web', 2, 'h1'));
    const after = group(
      taskRow('web', 1, 'h2', { id: 'moved' }),
      taskRow('web', 2, 'h1', { id: 'replaced' }),
      taskRow('web', 3, 'h2', { id: 'new' }),
    );
    assert.deepEqual(movesBetween(before, after), [{ taskId: 'moved', fromNodeId: 'node-h1' }]);
    assert.deepEqual(movesBetween(NO_GROUPS, after), []);
  });
});
