import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type TopRow, type TopView, topTable } from '../../../cli/format/top-list.ts';

const GIB = 2 ** 30;

function row(name: string): TopRow {
  const limits = { cpuLimit: 2, memoryLimitBytes: 4 * GIB };
  return { name, node: 'one', tasks: 3, cpus: 0.5, load: 1.5, memoryBytes: GIB, ...limits };
}

/** Returns the cells of the last line, and checks that all lines fit the terminal. */
function lastOf(view: TopView, names: readonly string[], width: number): readonly string[] {
  const lines = topTable(view, names.map(row), width);
  assert.ok(
    lines.every(({ length }) => length <= width),
    lines.join('\n'),
  );
  return lines.at(-1)?.split(/ {2,}/) ?? [];
}

describe('the table of skep top', () => {
  it('omits limits on a narrow terminal', () => {
    assert.deepEqual(lastOf('nodes', ['h1'], 79), ['h1', '3', '50.0%', '1.50', '2', '1GiB / 4GiB']);
    assert.deepEqual(lastOf('nodes', ['h1'], 39), ['h1', '3', '50.0%', '1GiB']);
    assert.deepEqual(lastOf('tasks', ['web.1'], 39), ['web.1', 'one', '50.0%', '1GiB']);
  });

  it('keeps the end of long names, which distinguishes tasks', () => {
    const names = ['shop_frontend.11', 'shop_frontend.12'];
    assert.deepEqual(lastOf('tasks', names, 79), ['shop_frontend.12', 'one', '50.0%', '1GiB / 4GiB']);
    assert.deepEqual(lastOf('tasks', names, 42), ['…ontend.12', 'one', '50.0%', '1GiB']);
  });
});
