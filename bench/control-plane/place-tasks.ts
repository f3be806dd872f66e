// `node place-tasks.js NODES SERVICES REPLICAS` runs the scheduler for the tasks of these services, and applies each pass to
// the state of a store. Prints JSON. A separate process, to measure its memory.
import type { StoreObject } from '../../lib/domain/objects.ts';
import { newId } from '../../lib/identifiers.ts';
import { createAgenda } from '../../manager/agenda.ts';
import { createTask } from '../../manager/orchestrator/slots.ts';
import { decideScheduling } from '../../manager/scheduler/scheduling.ts';
import { applyTransaction, stateFromObjects, viewOfState } from '../../manager/store/core/memory-state.ts';
import { systemRandom } from '../../platform/system-clock.ts';
import { sampleCluster, sampleNode, sampleService } from './cluster-in-memory.ts';

const [nodes = 0, services = 0, replicas = 0] = process.argv.slice(2).map(Number);
const context = { nowMs: 1, newId: () => newId(systemRandom) };

function* objects(): Generator<StoreObject> {
  yield sampleCluster();
  for (let place = 0; place < nodes; place++) yield sampleNode(place);
  for (let place = 0; place < services; place++) {
    const service = sampleService(`service-${place}`, replicas);
    yield service;
    for (let slot = 1; slot <= replicas; slot++) {
      const task = createTask({ service, slot, nodeId: '', desiredState: 'RUNNING', message: '' }, context);
      yield { ...task, status: { ...task.status, state: 'PENDING' } };
    }
  }
}

const state = stateFromObjects(objects(), 1);
const view = viewOfState(state);
const agenda = createAgenda();
const processorBefore = process.cpuUsage();
const startedAt = performance.now();
let placed = 0;
for (let focus = agenda.next(view, 1); focus !== undefined; focus = agenda.next(view, 1)) {
  const decision = decideScheduling(view, context, focus);
  agenda.recordDecision(decision, 0);
  placed += decision.changes.length;
  applyTransaction(state, { changes: decision.changes, proposedAtMs: 1 }, state.index + 1);
}
const { user, system } = process.cpuUsage(processorBefore);
console.log(
  JSON.stringify({
    placed,
    wallMs: performance.now() - startedAt,
    processorMs: (user + system) / 1_000,
    residentMb: process.memoryUsage().rss / 1e6,
  }),
);
