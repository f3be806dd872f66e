import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, readFileSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { readCgroupLayout } from '../../agent/containers/executor/core/cgroup-plan.ts';
import { projectRoot } from '../../platform/project.ts';
import { networksOfOneNode } from '../own-network.ts';
import { median, summarize } from '../statistics.ts';
import { requestFor, runContainer, withNetwork } from './executor.ts';

const ROUNDS = 60;
const WARM_UP = 5;

/** Runs containers with a minimal C program, whose duration is the lower limit for any runtime. */
interface MinimalRuntime {
  /** Runs a container, and returns the milliseconds until it is removed. */
  run(): Promise<number>;
  close(): Promise<void>;
}

/** Builds and starts the program. Returns null with control groups of version 2, which it does not support. */
function startMinimalRuntime(folder: string, layer: string): MinimalRuntime | null {
  const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'));
  if (layout.version === 2) return null;
  const program = join(folder, 'minimal-container');
  const source = join(projectRoot(), 'bench/start/minimal-container.c');
  execFileSync('gcc', [
    '-std=c11',
    '-D_GNU_SOURCE',
    '-O2',
    '-Wall',
    '-Werror',
    '-static',
    '-o',
    program,
    source,
  ]);
  const parents = layout.hierarchies.map(({ mountPoint }) => join(mountPoint, `skep-minimal-${process.pid}`));
  for (const parent of parents) mkdirSync(parent);
  const groups = parents.map((parent) => join(parent, 'container'));
  const child = spawn(program, [layer, join(folder, 'container'), '/bin/true', ...groups], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ended = new Promise<void>((resolve) => child.on('close', () => resolve()));
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    run: async () => {
      child.stdin.write('\n');
      const { value, done } = await lines.next();
      if (done === true) throw new Error('the C program ended');
      return Number(value) / 1e6;
    },
    close: async () => {
      child.stdin.end();
      await ended;
      for (const parent of parents) rmdirSync(parent);
    },
  };
}

/** Compares complete runs of containers. `folder` must be empty. */
export function compareWithMinimalContainer(folder: string): Promise<void> {
  return withNetwork(folder, networksOfOneNode([]), async (executor, _network, layer) => {
    const minimal = startMinimalRuntime(folder, layer);
    if (minimal === null) return console.log('  control groups of version 2: no comparison with a C program');
    const [ours, theirs]: [number[], number[]] = [[], []];
    try {
      for (let round = -WARM_UP; round < ROUNDS; round++) {
        const request = requestFor(`plain${round + WARM_UP}`, layer, folder, { kind: 'none' });
        const { totalMs } = await runContainer(executor, request);
        const minimalMs = await minimal.run();
        if (round < 0) continue;
        ours.push(totalMs);
        theirs.push(minimalMs);
      }
    } finally {
      await minimal.close();
    }
    console.log(
      `complete run of a container without network, ${ROUNDS} alternating rounds, milliseconds, median (least–most)`,
    );
    console.log(`  skep               ${summarize(ours)}`);
    console.log(`  minimal C program  ${summarize(theirs)}`);
    console.log(`  ratio              ${(median(ours) / median(theirs)).toFixed(2)}   goal: 2.0`);
  });
}
