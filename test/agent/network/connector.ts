import { createInterface } from 'node:readline';
import type { TestOverlay } from './overlay-hosts.ts';

/**
 * For each input line with number, address, port and count, opens connections and prints their responses. It waits for
 * repeated SYNs, because a task may still know the client's port from a connection through another node.
 */
const PROGRAM = `
  const connectOnce = (host, port) => new Promise((resolve) => {
    let answer = '';
    const s = require('net').connect({ host, port });
    s.on('data', (data) => { answer += data; });
    s.on('error', (error) => { answer = error.code; });
    s.setTimeout(2500, () => { answer = 'silence'; s.destroy(); });
    s.on('close', () => resolve(answer));
  });
  require('readline').createInterface({ input: process.stdin }).on('line', async (line) => {
    const { number, host, port, times } = JSON.parse(line);
    const answers = [];
    while (answers.length < times) answers.push(await connectOnce(host, port));
    console.log(JSON.stringify({ number, answers }));
  });`;

/** A number of sequential connections to an address and port. */
export interface ConnectionRequest {
  readonly host: string;
  readonly port: number;
  readonly times: number;
}

/** Connects from namespaces. Each has one permanent process, as starting one takes longer than a connection. */
export function createClients(overlay: TestOverlay) {
  const clients = new Map<string, ReturnType<typeof startClient>>();
  return (namespace: string, request: ConnectionRequest): Promise<readonly string[]> => {
    const client = clients.get(namespace) ?? startClient(overlay, namespace);
    clients.set(namespace, client);
    return client(request);
  };
}

/** Starts a process that returns the response or error of each connection. */
function startClient(overlay: TestOverlay, namespace: string) {
  const waiting = new Map<
    number,
    { resolve(answers: readonly string[]): void; reject(cause: Error): void }
  >();
  const child = overlay.start(namespace, [process.execPath, '-e', PROGRAM], 'pipe');
  const { stdin, stdout } = child;
  if (stdin === null || stdout === null) throw new Error('the process has no pipes');
  createInterface({ input: stdout }).on('line', (line) => {
    const { number, answers }: { number: number; answers: readonly string[] } = JSON.parse(line);
    waiting.get(number)?.resolve(answers);
    waiting.delete(number);
  });
  child.once('close', () => {
    for (const { reject } of waiting.values()) reject(new Error(`the client in ${namespace} has ended`));
  });
  let last = 0;
  return (request: ConnectionRequest) =>
    new Promise<readonly string[]>((resolve, reject) => {
      const number = ++last;
      waiting.set(number, { resolve, reject });
      stdin.write(`${JSON.stringify({ ...request, number })}\n`);
    });
}
