import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FAILURE_EXIT_CODE, INTERRUPTED_EXIT_CODE, USAGE_EXIT_CODE, UsageError } from '../cli/usage.ts';
import { describeError } from '../lib/errors.ts';
import { requirePlaygroundName } from '../playground/core/names.ts';
import { down, up } from '../playground/playground.ts';
import { createScreen } from './screen.ts';
import { STEPS } from './steps.ts';

const DEMO_PLAYGROUND = 'demo';

const screen = createScreen(
  (text) => void process.stdout.write(text),
  process.stdout.isTTY === true && process.env.NO_COLOR === undefined,
  () => performance.now(),
);

interface DemoOptions {
  /** True to leave the playground running. */
  readonly keep: boolean;
  /** The name of the playground; an existing one is removed first. */
  readonly name: string;
}

async function runSteps(name: string, folder: string, signal: AbortSignal): Promise<void> {
  screen.title('Skep: a swarm of three hosts on this machine');
  screen.step('Three hosts and a client outside the cluster');
  screen.command(['skep', 'playground', 'up', '--managers', '1', '--workers', '2', '--name', name]);
  // The steps expect a new swarm.
  await down(name);
  const playground = await up({ name, managers: 1, workers: 2, onProgress: screen.success });
  const stage = { screen, playground, folder, signal };
  for (const [headline, act] of STEPS) {
    signal.throwIfAborted();
    screen.step(headline);
    await act(stage);
  }
}

/** The time for an interrupted step to finish. */
const STEP_TIMEOUT_MS = 20_000;

async function waitAtMost(work: Promise<unknown>, timeoutMs: number): Promise<void> {
  const ended = work.then(
    () => undefined,
    () => undefined,
  );
  await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, timeoutMs).unref())]);
}

/** Runs the demo; returns the exit code. Removes everything unless `keep` is set. */
async function runDemo({ keep, name }: DemoOptions): Promise<number> {
  const abort = new AbortController();
  process.on('SIGINT', () => abort.abort());
  process.on('SIGTERM', () => abort.abort());
  const folder = await mkdtemp(join(tmpdir(), 'skep-demo-'));
  const interrupted = new Promise<never>((_, reject) => {
    abort.signal.addEventListener('abort', () => reject(new Error('interrupted')), { once: true });
  });
  interrupted.catch(() => undefined);
  let exitCode = 0;
  const steps = runSteps(name, folder, abort.signal);
  try {
    await Promise.race([steps, interrupted]);
    screen.end('All checks passed.');
  } catch (thrown) {
    exitCode = abort.signal.aborted ? INTERRUPTED_EXIT_CODE : FAILURE_EXIT_CODE;
    screen.failure(describeError(thrown));
    // Waits for the current step, because it could otherwise create hosts after the playground is removed.
    await waitAtMost(steps, STEP_TIMEOUT_MS);
  }
  await rm(folder, { recursive: true, force: true });
  if (keep && !abort.signal.aborted) {
    const exec = `skep playground exec --name ${name}`;
    screen.end(`The swarm keeps running. Try: bin/${exec} h1 -- skep service ps web`);
    screen.detail(`Remove it with bin/skep playground down --name ${name}`);
    return exitCode;
  }
  screen.command(['skep', 'playground', 'down', '--name', name]);
  try {
    await down(name);
    screen.success('everything was removed');
  } catch (thrown) {
    screen.failure(describeError(thrown));
    exitCode = exitCode === 0 ? FAILURE_EXIT_CODE : exitCode;
  }
  return exitCode;
}

function parseOptions(words: readonly string[]): DemoOptions {
  let options: DemoOptions = { keep: false, name: DEMO_PLAYGROUND };
  for (let index = 0; index < words.length; index++) {
    const word = words[index] ?? '';
    if (word === '--keep') options = { ...options, keep: true };
    else if (word === '--name') options = { ...options, name: words[++index] ?? '' };
    else throw new UsageError(`unknown argument "${word}"`, 'usage: npm run demo [-- --keep --name NAME]');
  }
  requirePlaygroundName(options.name);
  return options;
}

async function main(): Promise<number> {
  try {
    return await runDemo(parseOptions(process.argv.slice(2)));
  } catch (thrown) {
    process.stderr.write(`Error: ${describeError(thrown)}\n`);
    return thrown instanceof UsageError ? USAGE_EXIT_CODE : FAILURE_EXIT_CODE;
  }
}

// Exits immediately, because an interrupted step may hold open connections.
process.exit(await main());
