import { connectControl } from '../playground/form.ts';
import { down, execInHost } from '../playground/playground.ts';
import { withFolder } from '../test/harness/folder.ts';
import { measuredProgram, startMeasuredSwarm } from './measured-programs.ts';

/** The name of the playground for benchmarks. */
export const BENCH_PLAYGROUND = 'bench';
/** More frequent requests would affect the result on two cores. */
const POLL_MS = 50;
const TIMEOUT_MS = 120_000;

/** Runs `work` with a cluster of test hosts and a folder, and removes both afterwards. */
export function withBenchCluster(
  managers: number,
  workers: number,
  work: (folder: string) => Promise<void>,
): Promise<void> {
  return withFolder(async (folder) => {
    await down(BENCH_PLAYGROUND);
    try {
      await startMeasuredSwarm(BENCH_PLAYGROUND, managers, workers);
      await work(folder);
    } finally {
      await down(BENCH_PLAYGROUND);
    }
  });
}

/** Runs a `skep` command on a test host. */
export async function skepIn(host: string, argv: readonly string[]): Promise<void> {
  const result = await execInHost(BENCH_PLAYGROUND, host, [measuredProgram('bin/skep'), ...argv]);
  if (result.exitCode !== 0) throw new Error(`skep ${argv.join(' ')}: ${result.stderr}`);
}

/** Waits until a service has this number of running tasks. */
export async function untilRunning(service: string, count: number): Promise<void> {
  const control = connectControl(BENCH_PLAYGROUND, 'h1');
  const deadlineMs = Date.now() + TIMEOUT_MS;
  for (;;) {
    const { services, statuses } = await control.listServices({});
    const id = services.find(({ spec }) => spec.name === service)?.id;
    const running = statuses.find(({ serviceId }) => serviceId === id)?.running ?? 0;
    if (running >= count) return;
    if (Date.now() > deadlineMs) throw new Error(`${service}: ${running} of ${count} tasks are running`);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
