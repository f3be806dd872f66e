import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import type { Readable, Writable } from 'node:stream';

/** Ends the output of the user's shell profile. */
export const MARK = 'skep:relay\n';

/**
 * Returns a command for the server that connects its input and output to a socket. It uses the Node.js of Skep, and
 * therefore works with every version of Skep.
 */
export function relayCommand(remotePath: string): string {
  const program =
    `const socket = net.connect(process.argv[1], () => { process.stdout.write(${JSON.stringify(MARK)}); ` +
    'process.stdin.pipe(socket).pipe(process.stdout); }); socket.on("close", () => process.stdin.destroy())';
  const quoted = program.replaceAll(/["\\]/g, '\\$&');
  return `sh -c 'PATH=/usr/lib/skep/bin:$PATH exec node -e "${quoted}" ${remotePath}'`;
}

/** Passes on what follows {@link MARK}. */
export function pipeAfterMark(from: Readable, to: Writable): void {
  let start = Buffer.alloc(0);
  const skipProfile = (bytes: Buffer) => {
    start = Buffer.concat([start.subarray(-MARK.length), bytes]);
    const index = start.indexOf(MARK);
    if (index < 0) return;
    from.off('data', skipProfile);
    to.write(start.subarray(index + MARK.length));
    from.pipe(to);
  };
  from.on('data', skipProfile).once('close', () => to.end());
}

function relay(socket: Socket, { stdin, stdout, stderr }: ChildProcessWithoutNullStreams): void {
  pipeAfterMark(stdout, socket);
  stderr.resume();
  // The caller learns of a failure from the end of its connection.
  for (const stream of [socket, stdin]) stream.on('error', () => undefined);
  socket.pipe(stdin);
}

/**
 * Serves a local socket until this process ends, and relays each connection through a program that `start` starts with
 * {@link relayCommand}. Neither the socket nor the programs keep this process running.
 */
export async function serveRelay(path: string, start: () => ChildProcessWithoutNullStreams): Promise<void> {
  const remove = () => rmSync(path, { force: true });
  const server = createServer((socket) => {
    const child = start();
    child.once('error', () => socket.destroy());
    socket.once('close', () => child.kill());
    relay(socket, child);
    for (const handle of [socket, child, ...(child.stdio.slice(0, 3) as Socket[])]) handle.unref();
  });
  await once(server.listen(path), 'listening');
  server.unref();
  process.once('exit', remove);
}
