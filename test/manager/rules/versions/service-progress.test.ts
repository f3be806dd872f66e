import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service, Task, TaskState, UpdateState, UpdateStatus } from '../../../../lib/domain/objects.ts';
import { differsBeyondConstraints } from '../../../../manager/rules/versions/outdated.ts';
import { assessProgress, type Observation } from '../../../../manager/rules/versions/service-progress.ts';
import { sampleNode, sampleService, sampleTask, THEN_MS } from '../../../cli/sample-objects.ts';

const THREE = sampleService({ replicas: '3' });
const GLOBAL = sampleService({ mode: 'global' });

function updateStatus(state: UpdateState, startedAtMs = THEN_MS): UpdateStatus {
  return { state, startedAtMs, message: `update ${state}` };
}

type Fields = Partial<Observation & Observation['question']>;

function observation(service: Service, fields: Fields = {}): Observation {
  const { operation = 'create', earlierStatus, ...others } = fields;
  return {
    question: { operation, ...(earlierStatus === undefined ? {} : { earlierStatus }) },
    service,
    nodes: [sampleNode('node1', 'h1'), sampleNode('node2', 'h2')],
    isOutdated: (task) => differsBeyondConstraints(service, task),
    ...others,
    tasks: (others.tasks ?? [1, 2, 3].map((slot) => sampleTask(service, slot))).toSorted(
      (left, right) => left.createdAtMs - right.createdAtMs,
    ),
  };
}

/** THREE after a change of its task, so that its existing tasks are outdated. */
const CHANGED: Service = {
  ...THREE,
  specVersion: 2,
  spec: { ...THREE.spec, task: { ...THREE.spec.task, forceUpdate: 1 } },
};

/** Returns a task that has ended. The restart policy of the service determines whether it is replaced. */
function endedTask(service: Service, slot: number, state: TaskState, fields: Partial<Task> = {}): Task {
  const status = { state, message: 'ended', ...(state === 'COMPLETE' ? {} : { error: 'exit status 3' }) };
  return sampleTask(service, slot, { desiredState: 'SHUTDOWN', ...fields, status });
}

const SINGLE = sampleService({ replicas: '1' });
const ONCE = sampleService({ replicas: '2', restartCondition: 'none' });
const UNTIL_DONE = sampleService({ replicas: '2', restartCondition: 'on-failure', restartMaxAttempts: '1' });
const ONCE_PER_NODE = sampleService({ mode: 'global', restartCondition: 'none' });
const ONCE_CHANGED: Service = {
  ...ONCE,
  specVersion: 2,
  spec: { ...ONCE.spec, task: { ...ONCE.spec.task, forceUpdate: 1 } },
};
const PICKY: Service = {
  ...THREE,
  specVersion: 2,
  spec: {
    ...THREE.spec,
    task: { ...THREE.spec.task, placement: { constraints: ['node.hostname==h1'], maxReplicasPerNode: 0 } },
  },
};

describe('assessProgress', () => {
  const rows: readonly (readonly [what: string, observation: Observation, outcome: string])[] = [
    ['waits if there are no tasks', observation(THREE, { tasks: [] }), 'waiting 0/3'],
    ['succeeds when all replicas run', observation(THREE), 'settled 3/3'],
    [
      'waits for a replica that is starting',
      observation(THREE, {
        tasks: [1, 2, 3].map((slot) =>
          sampleTask(THREE, slot, slot === 2 ? { status: { state: 'STARTING' } } : {}),
        ),
      }),
      'waiting 2/3',
    ],
    [
      'waits while more replicas run than requested',
      observation(THREE, { tasks: [1, 2, 3, 4].map((slot) => sampleTask(THREE, slot)) }),
      'waiting 3/3',
    ],
    [
      'does not count tasks that are to stop',
      observation(THREE, {
        tasks: [1, 2, 3, 4].map((slot) =>
          sampleTask(THREE, slot, slot === 4 ? { desiredState: 'SHUTDOWN' } : {}),
        ),
      }),
      'settled 3/3',
    ],
    [
      'accepts gaps between slot numbers',
      observation(THREE, { tasks: [2, 5, 9].map((slot) => sampleTask(THREE, slot)) }),
      'settled 3/3',
    ],
    [
      'succeeds immediately with zero replicas',
      observation(sampleService({ replicas: '0' }), { tasks: [] }),
      'settled 0/0',
    ],
    [
      'does not count tasks of the previous specification',
      observation(CHANGED, { tasks: [1, 2, 3].map((slot) => sampleTask(THREE, slot)), operation: 'update' }),
      'waiting 0/3',
    ],
    [
      'counts tasks of an older version with the same specification',
      observation({ ...THREE, specVersion: 5 }, { tasks: [1, 2, 3].map((slot) => sampleTask(THREE, slot)) }),
      'settled 3/3',
    ],
    [
      'ignores the result of an earlier update',
      observation(
        { ...THREE, updateStatus: updateStatus('paused') },
        { operation: 'update', earlierStatus: updateStatus('paused') },
      ),
      'settled 3/3',
    ],
    [
      'distinguishes a new pause from an earlier one',
      observation(
        { ...THREE, updateStatus: updateStatus('paused', THEN_MS + 1) },
        { operation: 'update', earlierStatus: updateStatus('paused') },
      ),
      'failed 3/3',
    ],
    [
      'reports the earlier pause if the task fails again',
      observation(
        { ...SINGLE, updateStatus: updateStatus('paused') },
        {
          operation: 'update',
          earlierStatus: updateStatus('paused'),
          tasks: [
            endedTask(SINGLE, 1, 'FAILED', { createdAtMs: 1 }),
            sampleTask(SINGLE, 1, { status: { state: 'READY' }, createdAtMs: 2 }),
          ],
        },
      ),
      'failed 0/1',
    ],
    ['waits for the first task of a global service', observation(GLOBAL, { tasks: [] }), 'waiting 0/0'],
    [
      'succeeds when all tasks of a global service run',
      observation(GLOBAL, { tasks: ['node1', 'node2'].map((nodeId) => sampleTask(GLOBAL, 0, { nodeId })) }),
      'settled 2/2',
    ],
    [
      'succeeds when all tasks are complete and will not be restarted',
      observation(ONCE, { tasks: [1, 2].map((slot) => endedTask(ONCE, slot, 'COMPLETE')) }),
      'settled 2/2',
    ],
    [
      'succeeds when some tasks are complete and the others run',
      observation(ONCE, { tasks: [endedTask(ONCE, 1, 'COMPLETE'), sampleTask(ONCE, 2)] }),
      'settled 2/2',
    ],
    [
      'succeeds when all tasks are complete with restart condition on-failure',
      observation(UNTIL_DONE, { tasks: [1, 2].map((slot) => endedTask(UNTIL_DONE, slot, 'COMPLETE')) }),
      'settled 2/2',
    ],
    [
      'waits for a restart that the policy allows',
      observation(UNTIL_DONE, { tasks: [endedTask(UNTIL_DONE, 1, 'FAILED'), sampleTask(UNTIL_DONE, 2)] }),
      'waiting 1/2',
    ],
    [
      'fails when no restart attempts are left',
      observation(UNTIL_DONE, {
        tasks: [
          sampleTask(UNTIL_DONE, 2),
          endedTask(UNTIL_DONE, 1, 'FAILED', { restarts: { count: 1, quickFailures: 1, recentAtMs: [] } }),
        ],
      }),
      'failed 1/2',
    ],
    [
      'fails if a node rejected a task that will not be restarted',
      observation(ONCE, { tasks: [endedTask(ONCE, 1, 'REJECTED'), sampleTask(ONCE, 2)] }),
      'failed 1/2',
    ],
    [
      'fails when the last task has failed, before the orchestrator handles the failure',
      observation(ONCE, {
        tasks: [endedTask(ONCE, 1, 'FAILED', { desiredState: 'RUNNING' }), sampleTask(ONCE, 2)],
      }),
      'failed 1/2',
    ],
    [
      'waits for the update of ended tasks of the previous specification',
      observation(ONCE_CHANGED, {
        tasks: [endedTask(ONCE, 1, 'FAILED'), endedTask(ONCE, 2, 'COMPLETE')],
        operation: 'update',
      }),
      'waiting 0/2',
    ],
    [
      'waits for a running update to handle a failed task',
      observation(
        { ...ONCE, updateStatus: updateStatus('updating') },
        { tasks: [endedTask(ONCE, 1, 'FAILED'), sampleTask(ONCE, 2)], operation: 'update' },
      ),
      'waiting 1/2',
    ],
    [
      'ignores tasks of a removed slot',
      observation(ONCE, {
        tasks: [
          ...[1, 2].map((slot) => sampleTask(ONCE, slot)),
          endedTask(ONCE, 3, 'FAILED', { desiredState: 'REMOVE' }),
        ],
      }),
      'settled 2/2',
    ],
    [
      'succeeds when a global service is complete on every node',
      observation(ONCE_PER_NODE, {
        tasks: ['node1', 'node2'].map((nodeId) => endedTask(ONCE_PER_NODE, 0, 'COMPLETE', { nodeId })),
      }),
      'settled 2/2',
    ],
    [
      'fails if a global service failed without a restart on one node',
      observation(ONCE_PER_NODE, {
        tasks: [
          endedTask(ONCE_PER_NODE, 0, 'FAILED', { nodeId: 'node1' }),
          sampleTask(ONCE_PER_NODE, 0, { nodeId: 'node2' }),
        ],
      }),
      'failed 1/2',
    ],
    [
      'succeeds if only placement constraints differ',
      observation(PICKY, { tasks: [1, 2, 3].map((slot) => sampleTask(THREE, slot)), operation: 'update' }),
      'settled 3/3',
    ],
    [
      'waits for tasks that the managers consider outdated',
      observation(PICKY, {
        tasks: [1, 2, 3].map((slot) => sampleTask(THREE, slot)),
        isOutdated: ({ slot }) => slot === 3,
        operation: 'update',
      }),
      'waiting 2/3',
    ],
  ];
  const updates: readonly (readonly [
    what: string,
    UpdateState,
    Observation['question']['operation'],
    outcome: string,
  ])[] = [
    ['waits while the update monitors its last replicas', 'updating', 'update', 'waiting 3/3'],
    ['succeeds when the update is complete', 'completed', 'update', 'settled 3/3'],
    ['fails if the update was paused', 'paused', 'update', 'failed 3/3'],
    ['fails if the update was rolled back', 'rollback_completed', 'update', 'failed 3/3'],
    ['waits while the update is rolled back', 'rollback_started', 'update', 'waiting 3/3'],
    ['succeeds when a requested rollback is complete', 'rollback_completed', 'rollback', 'settled 3/3'],
    ['fails if the rollback was paused', 'rollback_paused', 'rollback', 'failed 3/3'],
  ];
  const updated = updates.map(([what, state, operation, outcome]) => {
    const service = { ...THREE, updateStatus: updateStatus(state) };
    return [what, observation(service, { operation }), outcome] as const;
  });
  for (const [what, given, expected] of [...rows, ...updated]) {
    it(what, () => {
      const { outcome, running, desired } = assessProgress(given);
      assert.equal(`${outcome} ${running}/${desired}`, expected);
    });
  }

  it('explains why an update failed', () => {
    const paused = { ...THREE, updateStatus: updateStatus('paused') };
    const assess = (service: Service) => assessProgress(observation(service, { operation: 'update' }));
    const { message, help } = assess({ ...paused, previousSpec: THREE.spec });
    assert.match(assess(paused).help, /^no earlier version has run/);
    assert.equal(message, 'service update paused');
    assert.equal(help, 'run skep service rollback web to return to the previous version');
  });

  it('explains why a global service has no tasks', () => {
    const noteOf = (service: Service, nodes: Observation['nodes']) =>
      assessProgress(observation(service, { tasks: [], nodes })).note;
    const picky = sampleService({ mode: 'global', constraint: ['node.labels.disk==ssd'] });
    const node = sampleNode('node1', 'h1');
    assert.equal(noteOf(GLOBAL, [node]), 'waiting for new tasks');
    assert.equal(noteOf(picky, [node]), 'waiting for new tasks: no node satisfies node.labels.disk==ssd');
    const drained = { ...node, spec: { ...node.spec, availability: 'drain' as const } };
    assert.match(noteOf(GLOBAL, [drained]), /all suitable nodes are down, paused or drained/);
  });

  it('settles a job with more completed slots than replicas, or with a replacement that was not needed', () => {
    const job: Service = { ...ONCE, spec: { ...ONCE.spec, mode: { kind: 'replicated-job', replicas: 2 } } };
    const done = [1, 2].map((slot) => endedTask(job, slot, 'COMPLETE'));
    for (const last of [endedTask(job, 3, 'COMPLETE'), endedTask(job, 2, 'SHUTDOWN', { id: 'later' })])
      assert.equal(assessProgress(observation(job, { tasks: [...done, last] })).outcome, 'settled');
  });

  it('returns a reason for every replica that does not run', () => {
    const tasks = [
      sampleTask(THREE, 1, { nodeId: '', status: { state: 'PENDING', message: 'no suitable node' } }),
      sampleTask(THREE, 2, { desiredState: 'READY', status: { state: 'READY', message: 'ready' } }),
      sampleTask(THREE, 2, {
        id: 'old',
        createdAtMs: THEN_MS - 1,
        desiredState: 'SHUTDOWN',
        status: { state: 'FAILED', error: 'exit status 3' },
      }),
    ];
    const { slots } = assessProgress(observation(THREE, { tasks }));
    assert.deepEqual(
      slots.map(({ label, state, reason }) => [label, state, reason]),
      [
        ['1/3', 'PENDING', 'no suitable node'],
        ['2/3', 'READY', 'restarting after: exit status 3'],
        ['3/3', 'NEW', ''],
      ],
    );
  });
});

describe('assessProgress, for a replica that an update replaces,', () => {
  it('does not report failures before the replaced task', () => {
    const tasks = [
      sampleTask(THREE, 1, { id: 'new', status: { state: 'ASSIGNED' } }),
      sampleTask(THREE, 1, { id: 'ran', createdAtMs: THEN_MS - 1, desiredState: 'SHUTDOWN' }),
      sampleTask(THREE, 1, {
        ...{ id: 'lost', createdAtMs: THEN_MS - 2, desiredState: 'SHUTDOWN' },
        status: { state: 'FAILED', error: 'the node restarted' },
      }),
    ];
    assert.equal(assessProgress(observation(THREE, { tasks })).slots[0]?.reason, '');
  });
});

describe('an update that a user rolls back', () => {
  it('fails with a message that says so', () => {
    const status = { ...updateStatus('rollback_completed'), message: 'rollback completed' };
    const progress = assessProgress(observation({ ...THREE, updateStatus: status }, { operation: 'update' }));
    assert.match(progress.message, /^service update rolled back before it was complete/);
  });
});
