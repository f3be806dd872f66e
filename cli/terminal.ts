import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { createInterface, type Interface } from 'node:readline';
import { Writable } from 'node:stream';
import { SkepError } from '../lib/errors.ts';
import type { Terminal } from './context.ts';
import { CLOSED_PIPE_EXIT_CODE, FAILURE_EXIT_CODE, InterruptedError } from './usage.ts';

const DEFAULT_COLUMNS = 80;

function readTypedLine(editor: Interface): Promise<string> {
  return new Promise((resolve, reject) => {
    editor.on('line', resolve);
    // Ctrl-C, Ctrl-D and a closed terminal all close the editor without a line.
    editor.on('close', () => reject(new SkepError('CANCELLED', 'no input')));
  }).finally(() => editor.close()) as Promise<string>;
}

/** Reads a line without echo: the line editor draws on a stream that discards everything. */
function readSecret(prompt: string): Promise<string> {
  const discarding = new Writable({ write: (_chunk, _encoding, done) => done() });
  const editor = createInterface({ input: process.stdin, output: discarding, terminal: true });
  // The prompt is written after the editor is created, because the terminal echoes keys until then.
  process.stderr.write(prompt);
  return readTypedLine(editor).finally(() => process.stderr.write('\n'));
}

function readLine(prompt: string): Promise<string> {
  const editor = createInterface({ input: process.stdin, output: process.stderr, prompt });
  editor.prompt();
  return readTypedLine(editor);
}

async function writeAndDrain(stream: NodeJS.WriteStream, bytes: Uint8Array): Promise<void> {
  if (!stream.write(bytes)) await once(stream, 'drain');
}

function enterRawMode(): () => void {
  const { stdin } = process;
  stdin.setRawMode(true);
  // Node's raw mode still converts line feeds, which disturbs full-screen programs, so stty turns that off. A missing
  // stty is ignored, because only the display suffers.
  spawnSync('stty', ['-opost'], { stdio: ['inherit', 'ignore', 'ignore'] });
  const restore = () => {
    process.off('exit', restore);
    stdin.setRawMode(false);
  };
  process.on('exit', restore);
  return restore;
}

const CTRL_C = '\x03';

function onKeys(callback: (key: string) => void): () => void {
  const { stdin } = process;
  const onData = (bytes: Buffer) => {
    const key = bytes.toString();
    if (key === CTRL_C) process.kill(process.pid, 'SIGINT');
    else callback(key);
  };
  const restore = () => {
    process.off('exit', restore);
    stdin.off('data', onData);
    stdin.setRawMode(false);
    stdin.pause();
  };
  stdin.setRawMode(true);
  stdin.on('data', onData);
  process.on('exit', restore);
  return restore;
}

function terminalSize(): { columns: number; rows: number } | undefined {
  const screen = [process.stdout, process.stderr].find((stream) => stream.isTTY);
  const [columns, rows] = screen?.getWindowSize() ?? [];
  return columns === undefined || rows === undefined ? undefined : { columns, rows };
}

function listen(names: readonly NodeJS.Signals[], callback: (name: NodeJS.Signals) => void): () => void {
  for (const name of names) process.on(name, callback);
  return () => {
    for (const name of names) process.off(name, callback);
  };
}

/** `onlyShows` reports whether the command has done all if its reader leaves, as in `skep service ls | head -1`. */
export function processTerminal(onlyShows = () => true): Terminal {
  const exitWithoutOutput = (error: NodeJS.ErrnoException): void => {
    if (error.code === 'EPIPE') process.exit(onlyShows() ? 0 : CLOSED_PIPE_EXIT_CODE);
    errors.write(`Error: cannot write the output: ${error.message}\n`);
    process.exit(FAILURE_EXIT_CODE);
  };
  const output = startTextOutput(1, () => process.stdout.on('error', exitWithoutOutput));
  const errors = startTextOutput(2, () => process.stderr);
  return {
    writeOut: output.write,
    writeError: errors.write,
    writeBytes: (bytes) => writeAndDrain(output.stream, bytes),
    writeErrorBytes: (bytes) => writeAndDrain(errors.stream, bytes),
    readInput: () => process.stdin,
    releaseInput: () => void process.stdin.destroy(),
    enterRawMode,
    onKeys,
    size: terminalSize,
    onResize: (callback) => listen(['SIGWINCH'], callback),
    onSignals: listen,
    onOutputLost: (callback) => {
      output.stream.off('error', exitWithoutOutput).on('error', callback);
      errors.stream.on('error', callback);
    },
    readSecret,
    readLine,
    // Node creates its streams on first access, and most commands read nothing.
    get inputIsTerminal() {
      return process.stdin.isTTY === true;
    },
    get outputIsTerminal() {
      return process.stdout.isTTY === true;
    },
    get interactive() {
      return process.stdout.isTTY === true && process.env.TERM !== 'dumb';
    },
    get errorIsInteractive() {
      return process.stderr.isTTY === true && process.env.TERM !== 'dumb';
    },
    // A terminal of unknown size reports 0.
    columns: () => process.stdout.columns || process.stderr.columns || DEFAULT_COLUMNS,
    nowMs: () => Date.now(),
    environment: process.env,
    onInterrupt: (callback) => {
      process.once('SIGINT', callback);
      return () => process.off('SIGINT', callback);
    },
  };
}

const REDRAW_PAUSE_MS = 100;

function overwriteLines(lines: readonly string[]): string {
  return lines.map((line) => `${line}\x1b[K\n`).join('');
}

/**
 * Creates an area below the normal output whose lines are redrawn in place. Callers must keep lines shorter than the
 * width of the terminal, because a wrapped line breaks the redrawing.
 */
export function createLiveDisplay(write: (text: string) => void, nowMs: () => number) {
  let drawn: readonly string[] = [];
  let drawnAtMs = Number.NEGATIVE_INFINITY;
  const moveUp = () => (drawn.length === 0 ? '' : `\x1b[${drawn.length}A`);
  return {
    /** Replaces the lines. Does nothing within REDRAW_PAUSE_MS of the last redraw, unless `force` is set. */
    show: (draw: () => readonly string[], force = false) => {
      if (!force && nowMs() - drawnAtMs < REDRAW_PAUSE_MS) return;
      drawnAtMs = nowMs();
      const lines = draw();
      // Lines are overwritten rather than cleared, to avoid flicker.
      write(`${moveUp()}${overwriteLines(lines)}${lines.length < drawn.length ? '\x1b[J' : ''}`);
      drawn = lines;
    },
    /** Writes permanent lines above the redrawn lines. */
    print: (lines: readonly string[]) => {
      if (lines.length > 0) write(`${moveUp()}${overwriteLines(lines)}${overwriteLines(drawn)}`);
    },
  };
}

/**
 * Runs `work` with a signal that Ctrl-C aborts. Any error after the abort becomes an InterruptedError. A second Ctrl-C
 * kills the process.
 */
export async function untilInterrupted<Result>(
  terminal: Terminal,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const abort = new AbortController();
  const stop = terminal.onInterrupt(() => abort.abort());
  try {
    return await work(abort.signal);
  } catch (thrown) {
    throw abort.signal.aborted ? new InterruptedError() : thrown;
  } finally {
    stop();
  }
}

/**
 * Returns a writer that writes directly to the file descriptor until its `stream` is first used. This avoids loading
 * Node's streams, which takes longer than most commands.
 */
export function startTextOutput(descriptor: number, openStream: () => NodeJS.WriteStream) {
  let opened: NodeJS.WriteStream | undefined;
  const stream = (): NodeJS.WriteStream => {
    opened ??= openStream();
    return opened;
  };
  return {
    write: (text: string) => {
      let rest: Buffer = Buffer.from(text);
      // Once the stream exists, all text must go through it to stay in order with its buffered data.
      while (opened === undefined && rest.length > 0) {
        try {
          rest = rest.subarray(writeSync(descriptor, rest));
        } catch {
          // The reader is gone or a non-blocking pipe is full: the stream handles both.
          break;
        }
      }
      if (rest.length > 0) stream().write(rest);
    },
    get stream() {
      return stream();
    },
  };
}
