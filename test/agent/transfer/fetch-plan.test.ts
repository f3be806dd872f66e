import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import {
  activeLayers,
  afterFailure,
  cutLayer,
  type FetchState,
  FLIGHTS_AT_ONCE,
  FLIGHTS_PER_SOURCE,
  type Flight,
  LAYERS_AT_ONCE,
  type LayerState,
  MAX_FAILURES,
  nextCheckMs,
  nextFlights,
  PART_BYTES,
  PARTS_AHEAD,
  SLOW_PART_MS,
  type SourceState,
  slowFlights,
} from '../../../agent/transfer/core/fetch-plan.ts';

function layer(parts: number, changes: Partial<LayerState> = {}): LayerState {
  return {
    parts: cutLayer(parts * PART_BYTES),
    delivered: 0,
    waiting: new Map(),
    moved: new Set(),
    onlyFrom: '',
    isDone: false,
    ...changes,
  };
}

function source(nodeId: string, changes: Partial<SourceState> = {}): SourceState {
  return { nodeId, restUntilMs: 0, failuresInRow: 0, ...changes };
}

function state(changes: Partial<FetchState>): FetchState {
  return { layers: [], sources: [], flights: [], ...changes };
}

function summaryOf(flights: readonly Flight[]): readonly string[] {
  return flights.map(({ layer: number, part, nodeId }) => `${number}.${part} ${nodeId}`);
}

const [A, B] = [source('a'), source('b')];

describe('the plan of an image transfer', () => {
  it('splits a layer into consecutive parts', () => {
    fc.assert(
      fc.property(fc.integer({ min: 0, max: 20 * PART_BYTES }), (tarBytes) => {
        const parts = cutLayer(tarBytes);
        assert.equal(parts[0]?.fromByte, 0);
        assert.equal(parts.at(-1)?.toByte, tarBytes);
        for (const [number, part] of parts.entries()) {
          assert.ok(part.toByte - part.fromByte <= PART_BYTES);
          if (number > 0) assert.equal(part.fromByte, parts[number - 1]?.toByte);
        }
      }),
    );
  });

  it('selects the source with the fewest requests, and the part that the store needs first', () => {
    const flights = nextFlights(state({ layers: [layer(9), layer(1)], sources: [A, B] }), 0);
    assert.deepEqual(summaryOf(flights), ['0.0 a', '1.0 b', '0.1 a']);
  });

  it('limits the number of parts that wait for the store', () => {
    const sources = ['a', 'b', 'c', 'd', 'e'].map((nodeId) => source(nodeId));
    const waiting = new Map([[2, true]]);
    const flights = nextFlights(state({ layers: [layer(9, { delivered: 2, waiting })], sources }), 0);
    assert.deepEqual(
      flights.map(({ part }) => part),
      [3],
    );
  });

  it('starts a limited number of layers in order', () => {
    const layers = [layer(1, { isDone: true }), ...Array.from({ length: 5 }, () => layer(1))];
    assert.deepEqual(activeLayers(layers), [1, 2, 3]);
    const sources = ['a', 'b', 'c', 'd', 'e'].map((nodeId) => source(nodeId));
    assert.equal(nextFlights(state({ layers, sources }), 0).length, LAYERS_AT_ONCE);
  });

  it('skips sources that are paused or failed, and parts that are being fetched', () => {
    const sources = [source('a', { restUntilMs: 10 }), source('b', { givenUpBecause: 'x' }), source('c')];
    const flights = [{ layer: 0, part: 0, nodeId: 'c', startedAtMs: 0 }];
    assert.deepEqual(summaryOf(nextFlights(state({ layers: [layer(2)], sources, flights }), 9)), ['0.1 c']);
    assert.deepEqual(summaryOf(nextFlights(state({ layers: [layer(2)], sources, flights }), 10)), ['0.1 a']);
  });

  it('fetches a layer only from its required source, if it has one', () => {
    const layers = [layer(3, { onlyFrom: 'b' })];
    assert.deepEqual(summaryOf(nextFlights(state({ layers, sources: [A, B] }), 0)), ['0.0 b', '0.1 b']);
  });

  it('respects its limits in any state', () => {
    const layers = fc.array(
      fc.record({ parts: fc.integer({ min: 1, max: 9 }), delivered: fc.nat(9), isDone: fc.boolean() }),
      { maxLength: 6 },
    );
    const rests = fc.array(fc.nat(2), { maxLength: 8 });
    fc.assert(
      fc.property(layers, rests, (shapes, pausesMs) => {
        let current = state({
          layers: shapes.map(({ parts, delivered, isDone }) =>
            layer(parts, { delivered: Math.min(delivered, parts), isDone }),
          ),
          sources: pausesMs.map((restUntilMs, number) => source(`n${number}`, { restUntilMs })),
        });
        for (let nowMs = 0; nowMs < 3; nowMs++) {
          const flights = [...current.flights, ...nextFlights(current, nowMs)];
          current = { ...current, flights };
          assert.ok(flights.length <= FLIGHTS_AT_ONCE);
          assert.equal(
            new Set(flights.map((flight) => `${flight.layer} ${flight.part}`)).size,
            flights.length,
          );
          for (const { nodeId } of current.sources) {
            const own = flights.filter((flight) => flight.nodeId === nodeId);
            assert.ok(own.length <= FLIGHTS_PER_SOURCE);
          }
          for (const flight of flights) {
            const { delivered = 0, isDone } = current.layers[flight.layer] ?? {};
            assert.ok(!isDone && flight.part >= delivered && flight.part < delivered + PARTS_AHEAD);
          }
          // No further requests can start at the same time.
          assert.deepEqual(nextFlights(current, nowMs), []);
        }
      }),
    );
  });

  it('moves a slow part to an idle source, once', () => {
    const slow = { layer: 0, part: 0, nodeId: 'a', startedAtMs: 0 };
    const both = state({ layers: [layer(1)], sources: [A, B], flights: [slow] });
    assert.deepEqual(slowFlights(both, SLOW_PART_MS - 1), []);
    assert.deepEqual(slowFlights(both, SLOW_PART_MS), [slow]);
    assert.deepEqual(slowFlights({ ...both, sources: [A] }, SLOW_PART_MS), []);
    assert.deepEqual(slowFlights({ ...both, layers: [layer(2)] }, SLOW_PART_MS), [], 'another part is left');
    const moved = [layer(1, { moved: new Set([0]) })];
    assert.deepEqual(slowFlights({ ...both, layers: moved }, SLOW_PART_MS), []);
    const resting = [A, source('b', { restUntilMs: SLOW_PART_MS + 1 })];
    assert.deepEqual(slowFlights({ ...both, sources: resting }, SLOW_PART_MS), []);
    const other = { layer: 0, part: 1, nodeId: 'b', startedAtMs: 1 };
    const busy = { ...both, layers: [layer(2)], flights: [slow, other] };
    assert.deepEqual(slowFlights(busy, 2 * SLOW_PART_MS), []);
  });

  it('pauses a failing source with increasing delays, and then stops using it', () => {
    let failing = A;
    const pausesMs: number[] = [];
    for (let failure = 1; failure < MAX_FAILURES; failure++) {
      failing = afterFailure(failing, 'broken', 1_000);
      pausesMs.push(failing.restUntilMs - 1_000);
      assert.equal(failing.givenUpBecause, undefined);
    }
    assert.deepEqual(pausesMs, [500, 1_000]);
    assert.equal(afterFailure(failing, 'broken', 1_000).givenUpBecause, 'broken');
  });

  it('runs again when a pause ends or a part is slow', () => {
    const flights = [{ layer: 0, part: 0, nodeId: 'a', startedAtMs: 7 }];
    const sources = [
      A,
      source('b', { restUntilMs: 50 }),
      source('c', { restUntilMs: 20, givenUpBecause: 'x' }),
    ];
    assert.equal(nextCheckMs(state({ sources, flights }), 10), 50);
    assert.equal(nextCheckMs(state({ sources, flights }), 50), 7 + SLOW_PART_MS);
    assert.equal(nextCheckMs(state({ sources: [A], flights }), 50), Number.POSITIVE_INFINITY);
  });
});
