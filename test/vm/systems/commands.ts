import { connect, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { ScriptResult } from '../../package/server/machine.ts';

const HELLO_PERIOD_MS = 500;

/** Parses a line of the machine, which is ready or has run a script. Returns undefined for any other line. */
export function readAnswer(
  line: string,
): { readonly bootId: string } | ({ readonly number: number } & ScriptResult) | undefined {
  const ready = /^ready (\S+)$/.exec(line);
  if (ready?.[1] !== undefined) return { bootId: ready[1] };
  const [, number, exitCode, text = ''] = /^(\d+) (\d+) (\S*)$/.exec(line) ?? [];
  if (number === undefined) return undefined;
  const output = Buffer.from(text, 'base64').toString();
  return { number: Number(number), exitCode: Number(exitCode), output };
}

/** Sends scripts to a machine (`inside/commands.sh`), which runs them one after another. */
export class CommandPort {
  readonly #socket: Socket;
  readonly #waiting = new Map<number, (result: ScriptResult) => void>();
  #number = Date.now();
  #bootId = '';

  private constructor(socket: Socket) {
    this.#socket = socket;
    let rest = '';
    socket.setEncoding('utf8').on('data', (text: string) => {
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) this.#take(line);
    });
  }

  static async open(path: string): Promise<CommandPort> {
    const socket = connect(path);
    await new Promise((resolve, reject) => socket.once('connect', resolve).once('error', reject));
    // The machine can stop at any time. Each request has a timeout.
    socket.removeAllListeners('error').on('error', () => undefined);
    return new CommandPort(socket);
  }

  /** Waits until the machine has booted, with another boot ID than `before`. Returns the boot ID. */
  async ready(timeoutMs: number, before = ''): Promise<string> {
    const deadlineMs = Date.now() + timeoutMs;
    this.#bootId = '';
    while (this.#bootId === '' || this.#bootId === before) {
      if (Date.now() > deadlineMs) throw new Error(`the machine did not answer within ${timeoutMs / 1000} s`);
      this.#socket.write('hello\n');
      await pause(HELLO_PERIOD_MS);
    }
    return this.#bootId;
  }

  async run(script: string, timeoutMs: number): Promise<ScriptResult> {
    this.#number += 1;
    const number = this.#number;
    const timeout = new AbortController();
    try {
      return await Promise.race([
        new Promise<ScriptResult>((resolve) => {
          this.#waiting.set(number, resolve);
          this.#socket.write(`${number} ${Buffer.from(script).toString('base64')}\n`);
        }),
        pause(timeoutMs, undefined, { signal: timeout.signal }).then(() => {
          throw new Error(`no answer within ${timeoutMs / 1000} s to:\n${script}`);
        }),
      ]);
    } finally {
      timeout.abort();
      this.#waiting.delete(number);
    }
  }

  close(): void {
    this.#socket.destroy();
  }

  #take(line: string): void {
    const answer = readAnswer(line);
    if (answer === undefined) return;
    if ('bootId' in answer) this.#bootId = answer.bootId;
    else this.#waiting.get(answer.number)?.(answer);
  }
}
