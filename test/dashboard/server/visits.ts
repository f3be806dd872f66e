import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ServerMessage } from '../../../dashboard/protocol.ts';
import { projectRoot } from '../../../platform/project.ts';

/** A request of a browser, or calls of a page. */
export interface Visit {
  readonly url: string;
  /** Sent in place of the path of `url`, with its `..` and `//`. */
  readonly path?: string;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** The root certificate (PEM) of the server. */
  readonly ca?: string;
  /** The calls over the WebSocket, in order. Absent for a plain request. */
  readonly calls?: readonly PageCall[];
}

export interface PageCall {
  readonly method: string;
  readonly request: unknown;
  readonly inputs?: readonly unknown[];
}

/** The result of a visit. */
export interface Seen {
  /** 101 for an open WebSocket. */
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly text: string;
  /** The messages before the first call. */
  readonly received: readonly ServerMessage[];
  /** The responses to each call. */
  readonly answers: readonly (readonly ServerMessage[])[];
}

const PROGRAM = join(projectRoot(), 'dist/test/dashboard/server/visits-program.js');

/** A browser on the machine of a node, with access to its loopback addresses. */
export interface Browser {
  /** Makes the visits in order. Rejects if the server cannot be reached. */
  visit(...visits: readonly Visit[]): Promise<readonly Seen[]>;
  close(): Promise<void>;
}

/** `enter` contains the arguments of nsenter for the node's network. */
export function startBrowser(enter: readonly string[]): Browser {
  const child: ChildProcess = spawn('nsenter', [...enter, process.execPath, PROGRAM], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const { stdin, stdout } = child;
  if (stdin === null || stdout === null) throw new Error('the browser has no pipes');
  const lines = createInterface({ input: stdout })[Symbol.asyncIterator]();
  return {
    async visit(...visits) {
      stdin.write(`${JSON.stringify(visits)}\n`);
      const { seen, problem } = JSON.parse((await lines.next()).value ?? '');
      if (problem !== '') throw new Error(problem);
      return seen;
    },
    async close() {
      const ended = once(child, 'exit');
      stdin.end();
      await ended;
    },
  };
}
