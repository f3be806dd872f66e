import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  activeLayers,
  afterFailure,
  type FetchState,
  LAYERS_AT_ONCE,
  type LayerState,
  MAX_FAILURES,
  MAX_REQUESTS,
  MAX_REQUESTS_PER_SOURCE,
  nextCheckMs,
  nextRequests,
  PART_BYTES,
  PARTS_AHEAD,
  type PartRequest,
  SLOW_PART_MS,
  type SourceState,
  slowRequests,
  splitLayer,
} from '../../../../agent/images/transfer/core/fetch-plan.ts';

function layer(parts: number, changes: Partial<LayerState> = {}): LayerState {
  return {
    parts: splitLayer(parts * PART_BYTES),
    delivered: 0,
    waiting: new Map(),
    moved: new Set(),
    onlyFrom: '',
    isDone: false,
    ...changes,
  };
}

function source(nodeId: string, changes: Partial<SourceState> = {}): SourceState {
  return { nodeId, pausedUntilMs: 0, consecutiveFailures: 0, ...changes };
}

function state(changes: Partial<FetchState>): FetchState {
  return { layers: [], sources: [], requests: [], ...changes };
}

function summaryOf(requests: readonly PartRequest[]): readonly string[] {
  return requests.map(({ layer: number, part, nodeId }) => `${number}.${part} ${nodeId}`);
}

const [A, B] = [source('a'), source('b')];

describe('the plan of an image transfer', () => {
  it('splits a layer into consecutive parts', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 20 * PART_BYTES }), (tarBytes) => {
        const parts = splitLayer(tarBytes);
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
    const requests = nextRequests(state({ layers: [layer(9), layer(1)], sources: [A, B] }), 0);
    assert.deepEqual(summaryOf(requests), ['0.0 a', '1.0 b', '0.1 a']);
  });

  it('limits the number of parts that wait for the store', () => {
    const sources = ['a', 'b', 'c', 'd', 'e'].map((nodeId) => source(nodeId));
    const waiting = new Map([[2, true]]);
    const requests = nextRequests(state({ layers: [layer(9, { delivered: 2, waiting })], sources }), 0);
    assert.deepEqual(
      requests.map(({ part }) => part),
      [3],
    );
  });

  it('starts a limited number of layers in order', () => {
    const layers = [layer(1, { isDone: true }), ...Array.from({ length: 5 }, () => layer(1))];
    assert.deepEqual(activeLayers(layers), [1, 2, 3]);
    const sources = ['a', 'b', 'c', 'd', 'e'].map((nodeId) => source(nodeId));
    assert.equal(nextRequests(state({ layers, sources }), 0).length, LAYERS_AT_ONCE);
  });

  it('skips sources that are paused or failed, and parts that are being fetched', () => {
    const sources = [source('a', { pausedUntilMs: 10 }), source('b', { givenUpBecause: 'x' }), source('c')];
    const requests = [{ layer: 0, part: 0, nodeId: 'c', startedAtMs: 0 }];
    assert.deepEqual(summaryOf(nextRequests(state({ layers: [layer(2)], sources, requests }), 9)), ['0.1 c']);
    assert.deepEqual(summaryOf(nextRequests(state({ layers: [layer(2)], sources, requests }), 10)), [
      '0.1 a',
    ]);
  });

  it('fetches a layer only from its required source, if it has one', () => {
    const layers = [layer(3, { onlyFrom: 'b' })];
    assert.deepEqual(summaryOf(nextRequests(state({ layers, sources: [A, B] }), 0)), ['0.0 b', '0.1 b']);
  });

  it('respects its limits in any state', async () => {
    const layers = fc.array(
      fc.record({ parts: fc.integer({ min: 1, max: 9 }), delivered: fc.nat(9), isDone: fc.boolean() }),
      { maxLength: 6 },
    );
    const rests = fc.array(fc.nat(2), { maxLength: 8 });
    await fc.assert(
      fc.property(layers, rests, (shapes, pausesMs) => {
        let current = state({
          layers: shapes.map(({ parts, delivered, isDone }) =>
            layer(parts, { delivered: Math.min(delivered, parts), isDone }),
          ),
          sources: pausesMs.map((pausedUntilMs, number) => source(`n${number}`, { pausedUntilMs })),
        });
        for (let nowMs = 0; nowMs < 3; nowMs++) {
          const requests = [...current.requests, ...nextRequests(current, nowMs)];
          current = { ...current, requests };
          assert.ok(requests.length <= MAX_REQUESTS);
          assert.equal(
            new Set(requests.map((request) => `${request.layer} ${request.part}`)).size,
            requests.length,
          );
          for (const { nodeId } of current.sources) {
            const own = requests.filter((request) => request.nodeId === nodeId);
            assert.ok(own.length <= MAX_REQUESTS_PER_SOURCE);
          }
          for (const request of requests) {
            const { delivered = 0, isDone } = current.layers[request.layer] ?? {};
            assert.ok(!isDone && request.part >= delivered && request.part < delivered + PARTS_AHEAD);
          }
          // No further requests can start at the same time.
          assert.deepEqual(nextRequests(current, nowMs), []);
        }
      }),
    );
  });

  it('moves a slow part to an idle source, once', () => {
    const slow = { layer: 0, part: 0, nodeId: 'a', startedAtMs: 0 };
    const both = state({ layers: [layer(1)], sources: [A, B], requests: [slow] });
    assert.deepEqual(slowRequests(both, SLOW_PART_MS - 1), []);
    assert.deepEqual(slowRequests(both, SLOW_PART_MS), [slow]);
    assert.deepEqual(slowRequests({ ...both, sources: [A] }, SLOW_PART_MS), []);
    assert.deepEqual(slowRequests({ ...both, layers: [layer(2)] }, SLOW_PART_MS), [], 'another part is left');
    const moved = [layer(1, { moved: new Set([0]) })];
    assert.deepEqual(slowRequests({ ...both, layers: moved }, SLOW_PART_MS), []);
    const resting = [A, source('b', { pausedUntilMs: SLOW_PART_MS + 1 })];
    assert.deepEqual(slowRequests({ ...both, sources: resting }, SLOW_PART_MS), []);
    const other = { layer: 0, part: 1, nodeId: 'b', startedAtMs: 1 };
    const busy = { ...both, layers: [layer(2)], requests: [slow, other] };
    assert.deepEqual(slowRequests(busy, 2 * SLOW_PART_MS), []);
  });

  it('pauses a failing source with increasing delays, and then stops using it', () => {
    let failing = A;
    const pausesMs: number[] = [];
    for (let failure = 1; failure < MAX_FAILURES; failure++) {
      failing = afterFailure(failing, 'broken', 1_000);
      pausesMs.push(failing.pausedUntilMs - 1_000);
      assert.equal(failing.givenUpBecause, undefined);
    }
    assert.deepEqual(pausesMs, [500, 1_000]);
    assert.equal(afterFailure(failing, 'broken', 1_000).givenUpBecause, 'broken');
  });

  it('runs again when a pause ends or a part is slow', () => {
    const requests = [{ layer: 0, part: 0, nodeId: 'a', startedAtMs: 7 }];
    const sources = [
      A,
      source('b', { pausedUntilMs: 50 }),
      source('c', { pausedUntilMs: 20, givenUpBecause: 'x' }),
    ];
    assert.equal(nextCheckMs(state({ sources, requests }), 10), 50);
    assert.equal(nextCheckMs(state({ sources, requests }), 50), 7 + SLOW_PART_MS);
    assert.equal(nextCheckMs(state({ sources: [A], requests }), 50), Number.POSITIVE_INFINITY);
  });
});
