import assert from 'node:assert/strict';
import { it } from 'node:test';
import { newRecord, observe } from '../../../../agent/swarm/worker/core/task-record.ts';
import { nextStep } from '../../../../agent/swarm/worker/core/task-step.ts';
import { applyReports } from '../../../../manager/dispatcher/core/task-status.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import { node } from '../../api/cluster-samples.ts';
import { runs, startTrial, type Trial } from '../../scenarios/trial.ts';

const SIGTERM = 15;
const ON_N2 = {
  mode: { kind: 'replicated', replicas: 1 },
  task: runs('web:1', { placement: { constraints: ['node.id==n2'], maxReplicasPerNode: 0 } }),
} as const;
const hostname = 'small';

function assertNodeIsBlamed({ plane }: Trial): void {
  const problem = findProblems(plane.view, plane.nowMs()).problems.find(
    ({ kind }) => kind === 'out-of-memory',
  );
  assert.match(problem?.summary ?? '', /because node small (runs|ran) out of memory/);
  assert.doesNotMatch(problem?.help ?? '', /--limit-memory/);
}

it('a task that is killed for the memory of its node names that node, as does its problem', () => {
  const trial = startTrial(ON_N2, node('n2', { description: { hostname } }));
  const { view, apply, nowMs } = trial.plane;
  for (let kills = 0; kills < 3; kills++) {
    const task = trial.running()[0] ?? assert.fail();
    const record = newRecord(task, task.status, false, SIGTERM);
    const exit = { exitCode: 137, signal: 9, oomKilled: true, wasNodeFull: true, finishedAtMs: nowMs() };
    record.container = { id: task.id, pid: 1, startedAtMs: 0, exit };
    const step = nextStep(observe(record, nowMs()));
    assert.ok(step.kind === 'report');
    apply(applyReports(view, [{ nodeId: 'n2', taskId: task.id, status: step.status }], nowMs()));
    trial.run(20_000);
  }
  assert.equal(
    trial.tasks()[0]?.status.error,
    'task: killed because node small ran out of memory (exit code 137)',
  );
  assertNodeIsBlamed(trial);
});

it('so does the problem of a killed child process', () => {
  const trial = startTrial(ON_N2);
  const kills = {
    kind: 'memory-kills',
    container: '',
    sinceMs: 0,
    isSevere: false,
    wasNodeFull: true,
  } as const;
  const symptoms = { items: [{ ...kills, serviceId: trial.service().id }] };
  trial.plane.apply([{ kind: 'put', object: node('n2', { description: { hostname, symptoms } }) }]);
  assertNodeIsBlamed(trial);
});
