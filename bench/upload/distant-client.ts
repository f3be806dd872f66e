// The task, a relay with a delay, and the clients, in the network namespace of HAProxy. Usage: distant-client FOLDER.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer as createWebServer } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { median } from '../statistics.ts';

const ROUND_TRIP_MS = 50;
const BODY = Buffer.alloc(10_000_000);
const ROUNDS = 5;
const SLOW_BYTES_PER_MS = 2_000;
const file = join(process.argv[2] ?? '', 'body');

function relay(from: Socket, to: Socket): void {
  from.setNoDelay().on('error', () => to.destroy());
  from.on('data', (bytes) => setTimeout(() => to.write(bytes), ROUND_TRIP_MS / 2));
  from.on('end', () => setTimeout(() => to.end(), ROUND_TRIP_MS / 2));
}

/** Without `Expect`, which would cost only HTTP/1.1 a round trip. */
async function uploadMs(protocol: string): Promise<number> {
  const words = [
    '-fsSk',
    '--noproxy',
    '*',
    '-m',
    '60',
    '-H',
    'Expect:',
    '-w',
    '%{time_total}',
    '--data-binary',
    `@${file}`,
  ];
  return (
    1_000 *
    Number((await promisify(execFile)('curl', [...words, protocol, 'https://127.0.0.1:8443/'])).stdout)
  );
}

async function longestWaitBesideUploadMs(): Promise<number> {
  const session = connectHttp2('https://127.0.0.1', { rejectUnauthorized: false, maxSessionMemory: 100 });
  const upload = session.request({ ':method': 'POST', ':path': '/slow' }).resume().end(BODY);
  let longestMs = 0;
  while (!upload.closed) {
    const startMs = performance.now();
    await once(session.request().resume(), 'close');
    longestMs = Math.max(longestMs, performance.now() - startMs);
    await sleep(50);
  }
  return longestMs;
}

const task = createWebServer(async (request, response) => {
  for await (const bytes of request)
    if (request.url === '/slow') await sleep(bytes.length / SLOW_BYTES_PER_MS);
  response.end();
}).listen(8080, '127.0.0.2');
const distance = createServer((client) => {
  const server = connect(443, '127.0.0.1');
  relay(client, server);
  relay(server, client);
}).listen(8443, '127.0.0.1');
await Promise.all([once(task, 'listening'), once(distance, 'listening'), writeFile(file, BODY)]);

const rounds = [];
while (rounds.length < ROUNDS)
  rounds.push({ oneMs: await uploadMs('--http1.1'), twoMs: await uploadMs('--http2') });
const oneMs = median(rounds.map((round) => round.oneMs));
const twoMs = median(rounds.map((round) => round.twoMs));
console.log(`10 MB at ${ROUND_TRIP_MS} ms of round trip over HTTP/1.1, ms  ${oneMs.toFixed(0)}`);
console.log(`the same over HTTP/2, ms  ${twoMs.toFixed(0)}`);
console.log(`ratio  ${(twoMs / oneMs).toFixed(2)} (goal: at most 1.5)`);
console.log(
  `longest request beside an upload that is read at 2 MB/s, ms  ${(await longestWaitBesideUploadMs()).toFixed(0)}`,
);
process.exit(0);
