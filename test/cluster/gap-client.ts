// Runs on a test host, and opens a connection to each URL every 25 ms. Usage: gap-client DURATION_MS URL…
// At the end, prints the requests as JSON: a list for each URL.
import { get } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';

const PAUSE_MS = 25;
/** Shorter than the second after which the kernel tries again, so that each request shows one decision of the mesh. */
const TIMEOUT_MS = 900;

export interface GapRequest {
  readonly sentAtMs: number;
  readonly endedAtMs: number;
  readonly outcome: 'answered' | 'refused' | 'unanswered';
}

function send(url: string): Promise<GapRequest> {
  const sentAtMs = Date.now();
  return new Promise((resolve) => {
    const end = (outcome: GapRequest['outcome']) => resolve({ sentAtMs, endedAtMs: Date.now(), outcome });
    get(url, { agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
      response.on('error', () => undefined).resume();
      end('answered');
    }).on('error', ({ name }) => end(name === 'AbortError' ? 'unanswered' : 'refused'));
  });
}

const [duration, ...urls] = process.argv.slice(2);
const untilMs = Date.now() + Number(duration);
const requests = await Promise.all(
  urls.map(async (url) => {
    const sent: Promise<GapRequest>[] = [];
    while (Date.now() < untilMs) {
      sent.push(send(url));
      await pause(PAUSE_MS);
    }
    return Promise.all(sent);
  }),
);
console.log(JSON.stringify(requests));
