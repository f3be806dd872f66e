import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { drawBuild, plainLines } from '../../../cli/format/build-view.ts';
import { applyMessage, type BuildView, failureOf, newBuild } from '../../../cli/format/image-progress.ts';
import type { BuildMessage, BuildStepState } from '../../../proto/messages.ts';

const SCREEN = { columns: 61, rows: 30 };

function step(number: number, name: string, state: BuildStepState, durationMs = 0): BuildMessage {
  const ended = { number, name, state, startedAtMs: 1_000, endedAtMs: 1_000 + durationMs };
  return { totalSteps: 4, step: ended, progress: [], warnings: [] };
}

function output(number: number, text: string): BuildMessage {
  const bytes = { step: number, stream: 'stdout', data: Buffer.from(text) };
  return { totalSteps: 4, output: bytes, progress: [], warnings: [] };
}

function plainLog(messages: readonly BuildMessage[]): readonly string[] {
  let view: BuildView = newBuild(0);
  let lastStep: number | undefined;
  return messages.flatMap((message, index) => {
    const next = applyMessage(view, message, index * 100);
    const plain = plainLines(view, message, next, lastStep, index * 100);
    [view, lastStep] = [next, plain.lastStep];
    return plain.lines;
  });
}

function viewAfter(messages: readonly BuildMessage[]): BuildView {
  return messages.reduce((view, message) => applyMessage(view, message, 0), newBuild(0));
}

describe('the log of a build', () => {
  it('contains the steps with their output and duration', () => {
    const log = plainLog([
      step(1, '[build 1/2] FROM base', 'started'),
      step(1, '[build 1/2] FROM base', 'cached'),
      step(2, '[build 2/2] RUN make', 'started'),
      output(2, 'cc a.c\ncc b'),
      output(2, '.c\n'),
      step(2, '[build 2/2] RUN make', 'done', 1_234),
    ]);
    assert.deepEqual(log, [
      '#1 [build 1/2] FROM base',
      '#1 CACHED',
      '',
      '#2 [build 2/2] RUN make',
      '#2 0.100 cc a.c',
      '#2 0.200 cc b.c',
      '#2 DONE 1.2s',
    ]);
  });

  it('repeats the name of a step after output of another one', () => {
    const log = plainLog([
      step(1, 'one', 'started'),
      step(2, 'two', 'started'),
      output(1, 'a\n'),
      output(2, 'b\n'),
    ]);
    assert.deepEqual(log, ['#1 one', '', '#2 two', '', '#1 one', '#1 0.200 a', '', '#2 two', '#2 0.200 b']);
  });

  it('contains a last line without a line break', () => {
    const log = plainLog([step(1, 'one', 'started'), output(1, 'ouch'), step(1, 'one', 'failed', 10)]);
    assert.deepEqual(log, ['#1 one', '#1 ouch', '#1 ERROR']);
  });

  it('contains the end of a step only once', () => {
    const end = step(1, 'one', 'done', 10);
    assert.deepEqual(plainLog([step(1, 'one', 'started'), end, end]), ['#1 one', '#1 DONE 0.0s']);
  });

  it('removes control characters', () => {
    const text = '\x1b[31mred\x1b[0m\x07\t10%\r20%\n';
    assert.deepEqual(plainLog([step(1, 'one', 'started'), output(1, text)]), ['#1 one', '#1 0.100 20%']);
    const other = plainLog([step(1, 'one', 'started'), output(1, '\x1b[31mred\x1b[0m\x07!\n')]);
    assert.equal(other[1], '#1 0.100 red!');
  });
});

describe('a build on a terminal', () => {
  it('shows completed, cached and running steps with their last output', () => {
    const view = viewAfter([
      step(1, '[1/3] FROM base', 'cached'),
      step(2, '[2/3] COPY . .', 'done', 2_500),
      step(3, '[3/3] RUN make', 'started'),
      output(3, 'one\ntwo\n'),
    ]);
    assert.deepEqual(drawBuild(view, SCREEN, 3_200, false), [
      '[+] Building 3.2s (2/4)',
      `${' => CACHED [1/3] FROM base'.padEnd(55)} 0.0s`,
      `${' => [2/3] COPY . .'.padEnd(55)} 2.5s`,
      `${' => [3/3] RUN make'.padEnd(55)} 3.2s`,
      ' => => # one',
      ' => => # two',
    ]);
  });

  it('hides the oldest completed steps if there are too many', () => {
    const view = viewAfter(
      [1, 2, 3, 4, 5, 6, 7, 8].map((number) => step(number, `step ${number}`, 'done', 100)),
    );
    const lines = drawBuild(view, { columns: 61, rows: 7 }, 1_000, true);
    assert.equal(lines[0], '[+] Building 1.0s (8/8) FINISHED');
    assert.equal(lines.length, 5);
    assert.match(lines[1] ?? '', /step 5/);
    assert.match(lines[4] ?? '', /step 8/);
  });

  it('prefers running steps to completed ones, and names to output', () => {
    const messages = [
      step(1, 'make', 'started'),
      output(1, 'a\nb\nc\n'),
      ...[2, 3, 4].map((number) => step(number, `step ${number}`, 'done')),
      step(5, 'test', 'started'),
    ];
    const names = (rows: number) =>
      drawBuild(viewAfter(messages), { columns: 61, rows }, 0, false).map((line) =>
        line.replace(/ {2,}.*/, ''),
      );
    assert.deepEqual(names(9).slice(1), [
      ' => make',
      ' => => # a',
      ' => => # b',
      ' => => # c',
      ' => step 4',
      ' => test',
    ]);
    assert.deepEqual(names(7).slice(1), [' => make', ' => test']);
  });

  it('never fills the last column', () => {
    const view = viewAfter([
      step(1, `RUN ${'x'.repeat(500)}`, 'started'),
      output(1, `${'y'.repeat(9_000)}\n`),
    ]);
    for (const columns of [31, 80, 200]) {
      assert.ok(drawBuild(view, { columns, rows: 30 }, 1, false).every((line) => line.length < columns));
    }
  });
});

describe('a failed step', () => {
  it('is found with its last lines of output', () => {
    const many = Array.from({ length: 50 }, (_, index) => `line ${index}\n`).join('');
    const view = viewAfter([
      step(1, 'other', 'canceled'),
      step(2, 'RUN make', 'started'),
      output(2, many),
      output(2, 'the end'),
      step(2, 'RUN make', 'failed'),
    ]);
    const failure = failureOf(view);
    assert.equal(failure?.name, 'RUN make');
    assert.equal(failure?.lines.length, 21);
    assert.deepEqual(failure?.lines.slice(-2), ['line 49', 'the end']);
    assert.equal(failureOf(viewAfter([step(1, 'one', 'done')])), undefined);
  });
});
