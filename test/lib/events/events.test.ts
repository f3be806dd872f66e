import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Release, Service } from '../../../lib/domain/objects.ts';
import { eventFilter } from '../../../lib/events/event-filter.ts';
import { type NodeObject, nodeEvents } from '../../../lib/events/node-event.ts';
import { objectEvent } from '../../../lib/events/object-event.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';

const SERVICE: Service = {
  ...{ kind: 'service', id: 'svc1', version: 1, createdAtMs: 0, updatedAtMs: 0, specVersion: 1 },
  spec: blankServiceSpec('web', { kind: 'replicated', replicas: 2 }, 'web:1'),
};
const SCALED: Service = { ...SERVICE, spec: { ...SERVICE.spec, mode: { kind: 'replicated', replicas: 5 } } };

describe('objectEvent', () => {
  it('returns an event with attributes for a new, changed or removed object', () => {
    const events = [
      objectEvent(undefined, SERVICE, 9),
      objectEvent(SERVICE, SCALED, 9),
      objectEvent(SCALED, undefined, 9),
    ].map((event) => [event?.action, event?.attributes]);
    assert.deepEqual(events, [
      ['create', { name: 'web' }],
      ['update', { name: 'web', 'replicas.old': '2', 'replicas.new': '5' }],
      ['remove', { name: 'web' }],
    ]);
  });

  it('contains the reason of autoscaling', () => {
    const scaling = { changedAtMs: 8, from: 2, to: 5, cause: 'cpu' } as const;
    const { attributes } = objectEvent(SERVICE, { ...SCALED, scaling }, 9) ?? {};
    assert.deepEqual([attributes?.['replicas.new'], attributes?.scaling], ['5', 'cpu']);
    const later = objectEvent({ ...SCALED, scaling }, { ...SERVICE, scaling }, 9);
    assert.equal(later?.attributes.scaling, undefined);
  });

  it('contains the traffic share of a new version, and the measurement that caused a rollback', () => {
    const release: Release = {
      ...{ state: 'watching', sinceMs: 0, startedAtMs: 0, newVersion: 2, step: 0, share: 10 },
      policy: { kind: 'canary', steps: [10] },
    };
    const watched = { ...SERVICE, release };
    assert.equal(objectEvent(SERVICE, watched, 9)?.attributes['traffic.new'], '10%');
    const numbers = { sinceMs: 0, untilMs: 2_000, requests: 40, errors: 0, slow: 0, latencyMs: 5 };
    assert.equal(objectEvent(watched, { ...SERVICE, release: { ...release, numbers } }, 9), undefined);
    const failure = { cause: 'success-rate', value: 95, limit: 99, requests: 200 } as const;
    const withdrawn = {
      ...SERVICE,
      release: { ...release, state: 'withdrawing', share: 0, failure },
    } as const;
    assert.match(
      objectEvent(watched, withdrawn, 9)?.attributes['withdrawn.new'] ?? '',
      /^95 % of 200 requests/,
    );
  });

  it('returns no event if only internal fields change', () => {
    assert.equal(objectEvent(SERVICE, { ...SERVICE, version: 2 }, 9), undefined);
  });
});

describe('nodeEvents', () => {
  const container = (state: string, health = ''): NodeObject => ({
    ...{ type: 'container', id: 'c1', attributes: { name: 'db', image: 'pg:1' }, state, health },
  });
  const actions = (before: NodeObject | undefined, after: NodeObject | undefined) =>
    nodeEvents(before, after, 9).map(({ action }) => action);

  it('returns an event for each change of the state of a container', () => {
    const states = [
      undefined,
      ...['created', 'running', 'paused', 'running', 'exited', 'running'].map((state) => container(state)),
      undefined,
    ];
    const events = states.slice(1).map((after, place) => actions(states[place], after));
    assert.deepEqual(events, [
      ...[['create'], ['start'], ['pause'], ['unpause'], ['die'], ['start'], ['die', 'destroy']],
    ]);
    assert.deepEqual(actions(container('paused'), container('exited')), ['unpause', 'die']);
    assert.deepEqual(actions(container('paused'), undefined), ['unpause', 'die', 'destroy']);
    assert.deepEqual(actions(container('running'), container('running', 'healthy')), [
      'health_status: healthy',
    ]);
  });

  it('returns events for networks and volumes at the start and end of a container, and its exit code', () => {
    const uses = [
      { type: 'network', id: 'n1', attributes: { name: 'red' }, attributesAfter: { name: 'red' } },
      { type: 'volume', id: 'wax', attributes: { destination: '/wax' }, attributesAfter: {} },
    ] as const;
    const running = { ...container('running'), uses };
    const events = (before: NodeObject, after: NodeObject | undefined) =>
      nodeEvents(before, after, 9).map(({ type, action, id, attributes }) => [type, action, id, attributes]);
    const own = { name: 'db', image: 'pg:1' };
    assert.deepEqual(events(container('created'), running), [
      ['network', 'connect', 'n1', { container: 'c1', name: 'red' }],
      ['volume', 'mount', 'wax', { container: 'c1', destination: '/wax' }],
      ['container', 'start', 'c1', own],
    ]);
    assert.deepEqual(events(running, { ...container('exited'), exitCode: 0 }), [
      ['container', 'die', 'c1', { ...own, exitCode: '0' }],
      ['network', 'disconnect', 'n1', { container: 'c1', name: 'red' }],
      ['volume', 'unmount', 'wax', { container: 'c1' }],
    ]);
    assert.deepEqual(events({ ...container('exited'), exitCode: 3 }, undefined), [
      ['container', 'destroy', 'c1', own],
    ]);
    assert.deepEqual(events(running, { ...running, health: 'starting' }), []);
  });

  it('can be filtered by object, kind and action', () => {
    const [event] = nodeEvents(undefined, container('created'), 9);
    assert.ok(event !== undefined);
    const matches = (wanted: Readonly<Record<string, readonly string[]>>) =>
      eventFilter((name) => wanted[name] ?? [])(event);
    assert.deepEqual(
      [
        { container: ['db'] },
        { image: ['pg:1'] },
        { type: ['service'] },
        { event: ['create'] },
        { service: ['db'] },
      ].map(matches),
      [true, true, false, true, false],
    );
  });
});
