// Runs on the host `client`: visitor ADDRESS TIMEOUT_MS. Sends five requests a second of each kind, each on a new
// connection, and receives the alerts at port 9000. Prints each result and alert as a line of JSON.
import { createServer, get } from 'node:http';
import { text } from 'node:stream/consumers';

const PAUSE_MS = 200;
const TARGETS = {
  domain: { port: 80, headers: { host: 'web.test' } },
  port: { port: 8080 },
  db: { port: 9090 },
  app: { port: 7070, path: '/cgi-bin/db' },
};

export interface Attempt {
  readonly kind: keyof typeof TARGETS | 'change';
  readonly atMs: number;
  readonly tookMs: number;
  readonly isGood: boolean;
}

export interface Message {
  readonly kind: 'alert';
  readonly name: string;
  readonly summary: string;
}

function send(kind: keyof typeof TARGETS): void {
  const atMs = Date.now();
  const end = (isGood: boolean) =>
    console.log(JSON.stringify({ kind, atMs, tookMs: Date.now() - atMs, isGood }));
  const options = {
    ...TARGETS[kind],
    host: process.argv[2],
    agent: false,
    signal: AbortSignal.timeout(Number(process.argv[3])),
  };
  get(options, (response) => {
    response.on('error', () => undefined).resume();
    end(response.statusCode === 200);
  }).on('error', () => end(false));
}

createServer(async (request, response) => {
  for (const { status, labels, annotations } of JSON.parse(await text(request)).alerts) {
    if (status === 'firing')
      console.log(JSON.stringify({ kind: 'alert', name: labels.alertname, summary: annotations.summary }));
  }
  response.end();
}).listen(9000);
for (const kind of Object.keys(TARGETS)) setInterval(send, PAUSE_MS, kind as keyof typeof TARGETS);
