import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { expandTemplate } from '../../../lib/services/task-template.ts';
import { createTask } from '../../../manager/orchestrator/slots.ts';
import { controlMethods } from '../../../proto/services.ts';
import { service } from '../api/cluster-samples.ts';

const CONTEXT = { nowMs: 0, newId: () => 'task1' };
const LABEL = '{{index .Service.Labels "team"}}';

/** Returns a new task, encoded and decoded, of a service with this variable and the label `team`. */
function taskWith(variable: string) {
  const { spec } = service('web');
  const container = { ...spec.task.container, env: [variable] };
  const web = service('web', { labels: { team: 'bees' }, task: { ...spec.task, container } });
  const options = { service: web, slot: 1, nodeId: '', desiredState: 'RUNNING', message: 'created' } as const;
  const codec = controlMethods.getTask.response;
  return codec.decode(codec.encode(createTask(options, CONTEXT)));
}

describe('a new task', () => {
  it('stores the labels of its service if its templates use them', () => {
    const task = taskWith(`TEAM=${LABEL}`);
    assert.deepEqual(task.serviceLabels, { items: { team: 'bees' } });
    assert.equal(expandTemplate(`TEAM=${LABEL}`, { task, nodeHostname: 'h1' }), 'TEAM=bees');
  });

  it('does not store them otherwise', () => {
    assert.equal('serviceLabels' in taskWith('ID={{.Task.ID}}'), false);
  });
});
