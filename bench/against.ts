// `--against COMMIT`: a benchmark with this checkout and with a build of another commit, in alternating runs.
import { spawnSync } from 'node:child_process';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { SkepError } from '../lib/errors.ts';
import { projectRoot } from '../platform/project.ts';
import { runCommand } from '../playground/command.ts';
import { buildRelease, PRESENT, type Release } from '../test/cluster/upgrade/release.ts';
import { compareOutputs } from './against/figures.ts';
import { PROGRAMS_VARIABLE } from './measured-programs.ts';

/**
 * What a benchmark measures. It can start the `programs` of any build, so both builds get the same benchmark. It can
 * only import the `modules` of its own build, so the other commit runs its own version of the benchmark.
 */
export type Subject = 'programs' | 'modules';

/** Builds a commit of this checkout's history, or finds it in the cache. */
export async function buildCommit(revision: string): Promise<Release> {
  const words = ['rev-parse', '--verify', '--quiet', '--short=8', '--end-of-options', `${revision}^{commit}`];
  const { exitCode, stdout } = await runCommand(['git', '-C', projectRoot(), ...words]);
  if (exitCode !== 0) {
    throw new SkepError('NOT_FOUND', `cannot compare with "${revision}": this clone has no such commit`, {
      help: 'choose one from git log',
    });
  }
  console.error(`building ${stdout.trim()}, unless it is in the cache`);
  return buildRelease(stdout.trim(), 'whole');
}

/** The benchmarks of earlier commits connect their hosts to the outside, where they would ask a registry for images. */
const WITHOUT_NETWORK = ['--net', 'sh', '-ec', 'ip link set lo up; exec "$@"', 'sh'];

function runOnce(name: string, subject: Subject, build: Release): string {
  const root = subject === 'programs' ? projectRoot() : build.root;
  const { status, signal, stdout } = spawnSync(
    'unshare',
    [...WITHOUT_NETWORK, process.execPath, join(root, 'dist', 'bench', 'main.js'), name],
    {
      cwd: root,
      env: { ...process.env, [PROGRAMS_VARIABLE]: build.root },
      stdio: ['ignore', 'pipe', 'inherit'],
      encoding: 'utf8',
    },
  );
  process.stderr.write(stdout);
  if (status === 0) return stdout;
  throw new SkepError('INTERNAL', `the benchmark ${name} of ${build.name} ended with ${status ?? signal}`);
}

/** Prints each run to standard error, and then the medians and their ratios. */
export function compareBuilds(name: string, subject: Subject, other: Release, runs: number): void {
  const [present, earlier]: [string[], string[]] = [[], []];
  const turns = [
    { build: PRESENT, outputs: present },
    { build: other, outputs: earlier },
  ];
  const loads: number[] = [];
  for (let run = 1; run <= runs; run++) {
    for (const { build, outputs } of turns) {
      console.error(`--- ${name}, ${build.name}, run ${run} of ${runs}`);
      outputs.push(runOnce(name, subject, build));
      loads.push(loadavg()[0] ?? Number.NaN);
    }
    // Neither build always runs on a machine that the other has warmed up.
    turns.reverse();
  }
  const load = `${Math.min(...loads).toFixed(1)}–${Math.max(...loads).toFixed(1)}`;
  console.log(`=== ${name}: this version [${other.name}, ratio], medians of ${runs} runs each, load ${load}`);
  for (const line of compareOutputs(present, earlier)) console.log(line);
}
