import { type ChildProcess, fork } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { projectRoot } from '../../platform/project.ts';

/** A request to a process of the benchmark. */
export interface Question {
  readonly questionId: number;
  readonly question: unknown;
}
export interface Answer {
  readonly questionId: number;
  readonly answer?: unknown;
  readonly error?: string;
}

export interface Child {
  readonly pid: number;
  ask<Result>(question: unknown): Promise<Result>;
  /** Sends SIGKILL, and does not wait for the end. */
  kill(): void;
  /** Sends SIGKILL, and waits for the end. */
  end(): Promise<void>;
  isGone(): boolean;
}

/** Returns the flag for the size of the young generation with which the daemon runs. */
async function daemonFlag(): Promise<string> {
  const script = await readFile(path.join(projectRoot(), 'bin', 'skepd'), 'utf8');
  const [flag] = /--max-semi-space-size=\d+/.exec(script) ?? [];
  if (flag === undefined) throw new Error('bin/skepd does not set the size of the young generation');
  return flag;
}

/** Starts a module of this folder as a process, and waits until it is ready. */
export async function startChild(module: string, settings: object): Promise<Child> {
  const here = fileURLToPath(import.meta.url);
  const file = path.join(path.dirname(here), `${module}${path.extname(here)}`);
  const execArgv = [await daemonFlag()];
  const child = fork(file, [JSON.stringify(settings)], { serialization: 'advanced', execArgv });
  const waiting = new Map<number, { resolve: (value: unknown) => void; reject: (error: Error) => void }>();
  let nextId = 1;
  child.on('message', (message: Answer) => {
    const one = waiting.get(message.questionId);
    waiting.delete(message.questionId);
    if (message.error === undefined) one?.resolve(message.answer);
    else one?.reject(new Error(message.error));
  });
  child.once('exit', () => {
    for (const one of waiting.values()) one.reject(new Error(`the process of ${module} ended`));
    waiting.clear();
  });
  const ask = <Result>(question: unknown): Promise<Result> =>
    new Promise((resolve, reject) => {
      if (isGone(child)) throw new Error(`the process of ${module} has ended`);
      const questionId = nextId++;
      waiting.set(questionId, { resolve: resolve as (value: unknown) => void, reject });
      child.send({ questionId, question } satisfies Question);
    });
  await ask('ready');
  return {
    pid: child.pid ?? 0,
    ask,
    kill: () => void child.kill('SIGKILL'),
    end: () => endProcess(child),
    isGone: () => isGone(child),
  };
}

function isGone(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null;
}

/** Sends SIGKILL, and waits for the end. */
export async function endProcess(child: ChildProcess): Promise<void> {
  if (isGone(child)) return;
  const gone = new Promise((resolve) => child.once('exit', resolve));
  child.kill('SIGKILL');
  await gone;
}

/** Answers questions in a child process. `start` gets the settings of {@link startChild}. */
export function serveQuestions<Settings>(
  start: (settings: Settings) => Promise<(question: unknown) => Promise<unknown>>,
): void {
  const started = start(JSON.parse(process.argv[2] ?? '{}') as Settings);
  process.on('message', ({ questionId, question }: Question) => {
    started
      .then((answer) => (question === 'ready' ? undefined : answer(question)))
      .then(
        (answer) => process.send?.({ questionId, answer } satisfies Answer),
        (thrown: unknown) => process.send?.({ questionId, error: String(thrown) } satisfies Answer),
      );
  });
  // The parent process has ended.
  process.on('disconnect', () => process.exit());
}
