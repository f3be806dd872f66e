import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { curvePath, ratePerSecond, shortRate, withSample } from '../../../../dashboard/page/state/curve.ts';
import {
  eventSubject,
  eventText,
  isStep,
  matchesEvent,
} from '../../../../dashboard/page/state/event-view.ts';
import {
  base64Of,
  bytesOf,
  editableText,
  plainLine,
  withLines,
} from '../../../../dashboard/page/state/log-text.ts';
import {
  moveInWords,
  plainDifferences,
  valueText,
  volumeWarning,
} from '../../../../dashboard/page/state/plan-view.ts';
import { hrefOf, parseRoute } from '../../../../dashboard/page/state/route.ts';
import { commandLine, readReplicas, restarted, scaled } from '../../../../dashboard/page/state/wanted.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';

describe('the URL of a view', () => {
  it('can be parsed, also with names in any script', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'grapheme' }), fc.string({ unit: 'grapheme' }), (subject, part) => {
        assert.deepEqual(parseRoute(hrefOf('services', subject, part)), { view: 'services', subject, part });
      }),
      { seed: 28 },
    );
  });

  it('leads to the map if it is invalid', () => {
    assert.deepEqual(parseRoute('#/%zz'), { view: '', subject: '', part: '' });
    assert.deepEqual(parseRoute(''), { view: '', subject: '', part: '' });
  });
});

describe('the preview of a change', () => {
  const move = { serviceName: 'web', slot: 3, fromNodeId: 'a', toNodeId: 'b', reason: '' };
  const describeMove = (fields: Partial<typeof move>) => {
    const { task, outcome } = moveInWords({ ...move, ...fields }, (id) => id.toUpperCase());
    return `${task} ${outcome}`;
  };

  it('describes the effect on each task', () => {
    assert.equal(describeMove({}), 'web.3 moves from A to B');
    assert.equal(describeMove({ toNodeId: 'a' }), 'web.3 is replaced on A');
    assert.equal(describeMove({ fromNodeId: '' }), 'web.3 starts on B');
    assert.equal(describeMove({ toNodeId: '' }), 'web.3 stops on A');
    assert.equal(describeMove({ toNodeId: '', reason: 'no suitable node' }), 'web.3 waits: no suitable node');
    assert.equal(describeMove({ slot: 0, toNodeId: 'a' }), 'web.A is replaced on A');
  });

  it('warns that a task moves without its volumes', () => {
    const services = [{ name: 'web', volumes: ['data'] }];
    assert.match(volumeWarning(move, services), /without the data of volume data/);
    assert.equal(volumeWarning({ ...move, toNodeId: 'a' }, services), '');
    assert.equal(volumeWarning(move, [{ name: 'web', volumes: [] }]), '');
  });

  it('shortens digests', () => {
    assert.equal(valueText(`web:1@sha256:${'0123456789abcdef'.repeat(4)}`), 'web:1@sha256:0123456789ab…');
  });

  it('only shows the differences of lists', () => {
    const before = { env: ['A=1', 'B=2'], image: 'a' };
    assert.deepEqual(plainDifferences(before, { env: ['A=1', 'B=3'], image: 'b' }), [
      { title: 'env', removed: ['B=2'], added: ['B=3'] },
      { title: 'image', removed: ['a'], added: ['b'] },
    ]);
  });
});

describe('a changed service', () => {
  const spec = blankServiceSpec('web', { kind: 'replicated', replicas: 2 }, 'web:1');

  it('only differs in the requested settings', () => {
    assert.deepEqual(scaled(spec, 5), { ...spec, mode: { kind: 'replicated', replicas: 5 } });
    assert.equal(scaled({ ...spec, mode: { kind: 'global' } }, 5).mode.kind, 'global');
    assert.deepEqual(['12', '', '-1', '1.5', '1e3'].map(readReplicas), [12, ...Array(4).fill(undefined)]);
    assert.equal(restarted(spec).task.forceUpdate, spec.task.forceUpdate + 1);
  });

  it('has a command with quotes for a shell', () => {
    assert.equal(commandLine('a', '', '$b', "it's"), "a '' '$b' 'it'\\''s'");
  });
});

describe('log lines', () => {
  it('are shown without terminal control sequences', () => {
    assert.equal(plainLine('\u001b[1;31mred\u001b[0m\ttab\r\n'), 'red\ttab');
    assert.equal(plainLine('\u001b]0;title\u0007<b>ж</b>\u0000'), '<b>ж</b>');
  });

  it('are limited to the newest ones', () => {
    assert.deepEqual(withLines([1, 2, 3], [4, 5], 3), [3, 4, 5]);
  });

  it('are not changed by base64 encoding', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), (bytes) => assert.deepEqual(bytesOf(base64Of(bytes)), bytes)),
      { seed: 28 },
    );
  });
});

describe('charts', () => {
  it('only keep samples within their time span', () => {
    const samples = [0, 1_000, 2_000].map((atMs) => ({ atMs, value: atMs }));
    const more = withSample(samples, { atMs: 3_000, value: 1 }, 2_500);
    assert.deepEqual(
      more.map(({ atMs }) => atMs),
      [1_000, 2_000, 3_000],
    );
  });

  it('use the complete width and height', () => {
    const samples = [
      { atMs: 0, value: 0 },
      { atMs: 10, value: 4 },
    ];
    assert.equal(
      curvePath(samples, { width: 100, height: 11, spanMs: 10, ceiling: 4 }),
      'M0.0 11.0L100.0 1.0',
    );
    assert.equal(curvePath([], { width: 100, height: 11, spanMs: 10, ceiling: 0 }), '');
  });

  it('show rates per second, and 0 after a counter was reset', () => {
    assert.equal(ratePerSecond({ atMs: 0, value: 100 }, { atMs: 2_000, value: 300 }), 100);
    assert.equal(ratePerSecond({ atMs: 0, value: 100 }, { atMs: 1_000, value: 5 }), 0);
    assert.equal(ratePerSecond(undefined, { atMs: 1_000, value: 5 }), undefined);
  });

  it('only show fractions of rates below 10', () => {
    assert.deepEqual([0, 0.44, 9.96, 12.4, 3_400.2].map(shortRate), ['0', '0.4', '10', '12', '3400']);
  });
});

describe('events', () => {
  const event = {
    ...({ type: 'task', action: 'update', id: 'abc', scope: 'swarm', timeMs: 1 } as const),
    attributes: { name: 'web.1.abc', 'state.old': 'running', 'state.new': 'failed', exitCode: '3' },
  };

  it('have a subject and a description', () => {
    assert.equal(eventSubject(event), 'web.1');
    assert.equal(eventText(event), 'state running → failed, exit code 3');
    assert.equal(eventText({ ...event, action: 'create' }), 'was created');
    const updating = { ...event, attributes: { 'updatestate.new': 'updating' } };
    assert.equal(eventText(updating), 'updating');
  });

  it('show names of nodes instead of IDs', () => {
    const nodes = new Map([['n1', { name: 'h1' }]]);
    const attributes = { name: 'agent.n1.abc' };
    assert.equal(eventSubject({ ...event, attributes }, nodes), 'agent.h1');
    assert.equal(eventSubject({ ...event, type: 'node', id: 'n1', attributes: {} }, nodes), 'h1');
    assert.ok(matchesEvent({ ...event, attributes }, '', 'agent.h1', nodes));
  });

  it('of tasks are intermediate steps, unless the task runs or ends', () => {
    const to = (state: string) => ({ ...event, attributes: { 'state.new': state } });
    assert.equal(isStep(event), false);
    assert.equal(isStep(to('ready')), true);
    assert.equal(isStep({ ...event, attributes: { 'desiredstate.new': 'running' } }), true);
    assert.equal(isStep({ ...to('ready'), type: 'node' }), false);
  });

  it('can be filtered by type and text', () => {
    assert.equal(matchesEvent(event, '', 'WEB failed'), true);
    assert.equal(matchesEvent(event, 'task', ''), true);
    assert.equal(matchesEvent(event, 'node', ''), false);
    assert.equal(matchesEvent(event, '', 'web complete'), false);
  });
});

describe('the content of a config', () => {
  it('can be edited only if saving it unchanged keeps its bytes', () => {
    assert.equal(editableText(Buffer.from('\uFEFFgrün\r\n')), '\uFEFFgrün\r\n');
    assert.equal(editableText(Buffer.from('grün', 'latin1')), undefined);
    assert.equal(editableText(Buffer.from('\uFEFFa=1', 'utf16le')), undefined);
  });
});
