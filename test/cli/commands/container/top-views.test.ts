import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { SkepError } from '../../../../lib/errors.ts';
import type { ContainerUsage } from '../../../../proto/messages.ts';
import { type Answers, type CommandOutcome, type RunOptions, withDaemon } from '../../daemon-double.ts';
import { sampleNode, sampleService, sampleTask, THEN_MS } from '../../sample-objects.ts';

const MIB = 2 ** 20;
const [WEB, DB] = [sampleService(), sampleService({ name: 'db' }, { id: 'db' })];
const TASKS = [
  sampleTask(WEB, 1, { id: 'w1', nodeId: 'n1' }),
  sampleTask(WEB, 2, { id: 'w2', nodeId: 'n2' }),
  sampleTask(WEB, 3, { id: 'w3', nodeId: 'n3' }),
  sampleTask(DB, 1, { id: 'd1', nodeId: 'n1' }),
  sampleTask(DB, 1, { id: 'd0', nodeId: 'n1', status: { state: 'FAILED' } }),
];
const USED: Readonly<Record<string, readonly [cpuRatio: number, memoryMib: number]>> = {
  w1: [0.25, 10],
  w2: [1.5, 20],
  d1: [0.125, 300],
};

function usage(id: string): ContainerUsage {
  const [cpuRatio = 0, memoryMib = 0] = USED[id] ?? [];
  return {
    ...{ id, name: id, sampledAtMs: THEN_MS, cpuRatio, cpuTimeMs: 1, memoryBytes: memoryMib * MIB },
    ...{ memoryLimitBytes: 512 * MIB, receivedBytes: 0, sentBytes: 0, readBytes: 0, writtenBytes: 0 },
    processes: 1,
  };
}

/** Returns a daemon with three nodes, of which the third is lost, and optionally a container. */
function swarm(container = ''): Answers {
  return {
    control: {
      listNodes: async () => ({
        nodes: [sampleNode('n1', 'one', true), sampleNode('n2', 'two'), sampleNode('n3', 'three')],
      }),
      listTasks: async () => ({ tasks: TASKS }),
    },
    holdings: {
      nodeLoad: async ({ reference }) => {
        if (reference === 'n3') throw new SkepError('UNAVAILABLE', 'the node is lost');
        return { loadAverage: 3.123 };
      },
    },
    containers: {
      top: async ({ reference, psArguments }) => {
        if (reference !== container) throw new SkepError('NOT_FOUND', `no such container: ${reference}`);
        return { titles: ['ASKED'], processes: [{ fields: [psArguments.join(' ')] }] };
      },
      stats: async function* ({ references }) {
        if (references.includes('w3')) throw new SkepError('UNAVAILABLE', 'the node is lost');
        yield { containers: references.map(usage) };
      },
    },
  };
}

async function top(words: string, answers = swarm(), options?: RunOptions): Promise<CommandOutcome> {
  const outcomes: CommandOutcome[] = [];
  await withDaemon(answers, async ({ run }) => {
    outcomes.push(
      await run(
        ['top', ...words.split(' ')].filter((word) => word !== ''),
        options,
      ),
    );
  });
  const [outcome] = outcomes;
  assert.ok(outcome !== undefined);
  return outcome;
}

/** Splits the output into cells. */
function cells({ bytes, stderr }: CommandOutcome): readonly (readonly string[])[] {
  assert.equal(stderr, '');
  const lines = bytes.toString().trimEnd().split('\n');
  return lines.map((line) => line.split(/ {2,}/));
}

describe('skep top', () => {
  it('sorts running tasks by CPU usage, with those on lost nodes last', async () => {
    assert.deepEqual(cells(await top('tasks --no-stream')), [
      ['TASK', 'NODE', 'CPU %', 'MEM USAGE / LIMIT'],
      ['web.2', 'two', '150.0%', '20MiB / 512MiB'],
      ['web.1', 'one', '25.0%', '10MiB / 512MiB'],
      ['db.1', 'one', '12.5%', '300MiB / 512MiB'],
      ['web.3', 'three', '--', '--'],
    ]);
  });

  it('shows totals of services and nodes, and sorts by memory', async () => {
    assert.deepEqual(cells(await top('services --no-stream --sort memory')), [
      ['SERVICE', 'TASKS', 'CPU %', 'MEM USAGE'],
      ['db', '1', '12.5%', '300MiB'],
      ['web', '3', '175.0%', '30MiB'],
    ]);
    assert.deepEqual(cells(await top('nodes --no-stream')), [
      ['NODE', 'TASKS', 'CPU %', 'LOAD', 'CPUS', 'MEM USAGE / LIMIT'],
      ['two', '1', '150.0%', '3.12', '2', '20MiB / 4GiB'],
      ['one', '2', '37.5%', '3.12', '2', '310MiB / 4GiB'],
      ['three', '1', '--', '--', '2', '-- / 4GiB'],
    ]);
  });

  it('prints unrounded numbers as JSON', async () => {
    const { bytes } = await top('tasks --no-stream --format json');
    const rows = bytes
      .toString()
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    assert.deepEqual(rows[0], { Name: 'web.2', Node: 'two', CPUs: 1.5, MemoryBytes: 20 * MIB });
    assert.deepEqual(rows[3], { Name: 'web.3', Node: 'three', CPUs: null, MemoryBytes: null });
  });

  it('updates continuously on a terminal, and fits its height', async () => {
    const outcome = await top('', swarm(), {
      interactive: true,
      size: () => ({ columns: 100, rows: 4 }),
      onOutput: (_, interrupt) => interrupt(),
    });
    assert.equal(outcome.exitCode, 130);
    const lines = outcome.stdout.split('\x1b[K\n');
    assert.deepEqual(
      lines.map((line) => line.split(' ')[0]),
      ['TASK', 'web.2', '1-1', ''],
    );
    assert.match(lines[2] ?? '', /^1-1 of 4 {2}q: quit/);
  });

  it('handles keys until q, which restores the terminal and exits with 0', async () => {
    const keys = ['\x1b[B', 'm', 'x', 'q'];
    const outcome = await top('', swarm(), {
      interactive: true,
      size: () => ({ columns: 100, rows: 4 }),
      onOutput: (_, _interrupt, press) => press(keys.shift() ?? 'q'),
    });
    assert.deepEqual([outcome.exitCode, outcome.rawMode], [0, { entered: 1, left: 1 }]);
    const first = outcome.stdout.split('\x1b[K\n').filter((line) => /^\w+\.\d/.test(line));
    assert.deepEqual(
      first.map((line) => line.split(' ')[0]),
      ['web.2', 'web.1', 'db.1', 'db.1'],
    );
  });

  it('shows the processes of a container with the name of a subcommand', async () => {
    const { stdout } = await top('nodes -o pid --forest', swarm('nodes'));
    assert.equal(stdout, 'ASKED\n-o pid --forest\n');
    const { stdout: other } = await top('help', swarm('help'));
    assert.equal(other, 'ASKED\n\n');
  });

  it('refuses unknown arguments', async () => {
    for (const [words, reason] of [
      ['tasks --sort size', /invalid --sort "size"/],
      ['--no-stream --sort memory', /for tasks: skep top tasks --no-stream --sort memory/],
      ['tasks --all', /unknown argument "--all" for skep top tasks/],
    ] as const) {
      const { exitCode, stderr } = await top(words);
      assert.equal(exitCode, 2);
      assert.match(stderr, reason);
    }
    const { exitCode, stderr } = await top('web');
    assert.equal(exitCode, 1);
    assert.match(stderr, /no such container: web/);
  });
});
