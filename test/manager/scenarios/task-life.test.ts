import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  hasReached,
  isTerminal,
  type NodeAvailability,
  type NodeState,
  type Service,
  type ServiceMode,
  type Task,
  type TaskSpec,
  type TaskState,
} from '../../../lib/domain/objects.ts';
import { cluster, node, service, taskSpec } from '../api/cluster-samples.ts';
import { type ControlPlane, createControlPlane, type Writer } from '../control-plane.ts';
import { createModelAgents, type ModelAgents, type Program } from '../model-agents.ts';

/** The controllers that can set each state of a task. */
const OWNERS: Readonly<Record<TaskState, readonly Writer[]>> = {
  NEW: ['update', 'restart', 'replicated', 'global', 'jobs'],
  PENDING: ['allocation'],
  ASSIGNED: ['scheduling'],
  ACCEPTED: ['agent'],
  PREPARING: ['agent'],
  READY: ['agent'],
  STARTING: ['agent'],
  RUNNING: ['agent'],
  COMPLETE: ['agent'],
  SHUTDOWN: ['agent'],
  FAILED: ['agent'],
  REJECTED: ['agent'],
  REMOVE: [],
  ORPHANED: ['orphans'],
};

/** The required previous state. Others can be missing, because agents combine several changes. */
const FIRST_STATES: Readonly<Partial<Record<TaskState, TaskState>>> = { PENDING: 'NEW', ASSIGNED: 'PENDING' };

/** Asserts that this writer is allowed to change the task in this way. */
function checkStep(writer: Writer, before: Task | undefined, after: Task): void {
  const [from, to] = [before?.status.state, after.status.state];
  const step = `${writer}: ${from} → ${to}`;
  if (from !== to) assert.ok(OWNERS[to].includes(writer), `${step} is not allowed for this writer`);
  if (before === undefined) return;
  assert.ok(from !== undefined && hasReached(to, from), `${step} returns to an earlier state`);
  if (from !== to && to in FIRST_STATES) assert.equal(from, FIRST_STATES[to], step);
  assert.ok(from === to || !isTerminal(from), `${step} after the end of the task`);
  assert.ok(hasReached(after.desiredState, before.desiredState), `${step}: an earlier desired state`);
  if (writer === 'agent') assert.equal(after.desiredState, before.desiredState, step);
  const { slot, serviceId, spec, specVersion } = after;
  assert.deepEqual(
    { slot, serviceId, spec, specVersion },
    { slot: before.slot, serviceId: before.serviceId, spec: before.spec, specVersion: before.specVersion },
    'slot, service and specification of a task do not change',
  );
  if (before.nodeId !== after.nodeId) assert.deepEqual([before.nodeId, writer], ['', 'scheduling'], step);
}

const PROGRAMS: Readonly<Record<string, Program>> = {
  'missing:1': { isMissing: true },
  'broken:1': { endsAfterMs: 300, exitCode: 1 },
  'short:1': { endsAfterMs: 2_000 },
};

const anyMode = fc.oneof(
  fc.record({ kind: fc.constant('replicated' as const), replicas: fc.nat(4) }),
  fc.record({ kind: fc.constant('global' as const) }),
  fc.record({
    kind: fc.constant('replicated-job' as const),
    replicas: fc.nat(4),
    maxConcurrent: fc.integer({ min: 1, max: 2 }),
  }),
  fc.record({ kind: fc.constant('global-job' as const) }),
);
const anyTaskSpec = fc
  .record({
    image: fc.constantFrom('web:1', 'web:2', ...Object.keys(PROGRAMS)),
    constraints: fc.constantFrom<readonly string[]>([], [], ['node.labels.disk==ssd']),
    condition: fc.constantFrom('any' as const, 'on-failure' as const, 'none' as const),
  })
  .map(({ image, constraints, condition }) => {
    const blank = taskSpec();
    return taskSpec({
      container: { ...blank.container, image },
      restart: { ...blank.restart, condition, delayMs: 500 },
      placement: { constraints, maxReplicasPerNode: 0 },
    });
  });

const place = fc.nat(3);
type Event =
  | { readonly kind: 'managers' | 'agents' }
  | { readonly kind: 'time'; readonly ms: number }
  | { readonly kind: 'service'; readonly place: number; readonly mode: ServiceMode; readonly task: TaskSpec }
  | { readonly kind: 'removal'; readonly place: number }
  | {
      readonly kind: 'node';
      readonly place: number;
      readonly state: NodeState;
      readonly availability: NodeAvailability;
      readonly disk: string;
    };

const anyEvent: fc.Arbitrary<Event> = fc.oneof(
  { weight: 4, arbitrary: fc.constant<Event>({ kind: 'managers' }) },
  { weight: 8, arbitrary: fc.constant<Event>({ kind: 'agents' }) },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('time' as const),
      ms: fc.constantFrom(100, 600, 5_000, 60_000, 25 * 3_600_000),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('service' as const), place, mode: anyMode, task: anyTaskSpec }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('removal' as const), place }) },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('node' as const),
      place,
      state: fc.constantFrom<NodeState>('ready', 'ready', 'down', 'unknown'),
      availability: fc.constantFrom<NodeAvailability>('active', 'active', 'drain'),
      disk: fc.constantFrom('ssd', 'hdd'),
    }),
  },
);

function applyEvent(plane: ControlPlane, agents: ModelAgents, event: Event): void {
  switch (event.kind) {
    case 'managers':
      plane.settle();
      return;
    case 'agents':
      agents.step();
      return;
    case 'time':
      plane.passTime(event.ms);
      return;
    case 'service':
      changeService(plane, event);
      return;
    case 'removal': {
      const found = serviceNamed(plane, `s${event.place}`);
      if (found !== undefined) plane.apply([{ kind: 'remove', objectKind: 'service', id: found.id }]);
      return;
    }
    case 'node': {
      const found = plane.view.nodes.get(`n${event.place}`);
      if (found === undefined) return;
      const spec = { ...found.spec, availability: event.availability, labels: { disk: event.disk } };
      const status = { ...found.status, state: event.state };
      plane.apply([{ kind: 'put', object: { ...found, spec, status } }]);
    }
  }
}

function serviceNamed(plane: ControlPlane, name: string): Service | undefined {
  return [...plane.view.services.values()].find(({ spec }) => spec.name === name);
}

/** Creates a service, or updates its specification as the API does. */
function changeService(plane: ControlPlane, event: Extract<Event, { readonly kind: 'service' }>): void {
  const name = `s${event.place}`;
  const found = serviceNamed(plane, name);
  if (found === undefined) {
    // An id is never used again.
    const id = `${name}-${plane.view.index}`;
    plane.apply([{ kind: 'put', object: service(id, { name, mode: event.mode, task: event.task }) }]);
    return;
  }
  const { updateStatus: _, ...rest } = found;
  // The mode of a service cannot change.
  const mode = event.mode.kind === found.spec.mode.kind ? event.mode : found.spec.mode;
  const spec = { ...found.spec, mode, task: event.task };
  const object = { ...rest, spec, previousSpec: found.spec, specVersion: found.specVersion + 1 };
  plane.apply([{ kind: 'put', object }]);
}

describe('the state of a task, after any sequence of events,', () => {
  it('never returns to an earlier one, and is only changed by the responsible controller', async () => {
    const written = new Set<TaskState>();
    await fc.assert(
      fc.property(fc.array(anyEvent, { minLength: 20, maxLength: 60 }), (events) => {
        const nodes = ['n0', 'n1', 'n2'].map((id) => node(id, { spec: { labels: { disk: 'ssd' } } }));
        const plane = createControlPlane([cluster(), ...nodes], (writer, before, after) => {
          checkStep(writer, before, after);
          written.add(after.status.state);
        });
        const agents = createModelAgents(plane, (image) => PROGRAMS[image] ?? {});
        for (const event of events) applyEvent(plane, agents, event);
      }),
      { numRuns: 80, seed: 22 },
    );
    const possible = Object.entries(OWNERS).flatMap(([state, owners]) => (owners.length > 0 ? [state] : []));
    assert.deepEqual([...written].sort(), possible.sort(), 'every state has occurred');
  });
});
