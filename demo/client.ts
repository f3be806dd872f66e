// Runs on the playground's client host: sends requests to addresses of the cluster and summarizes the responses.
// usage: client TARGET,TARGET… REQUESTS-PER-SECOND [COUNT]
// A target is `10.0.0.1:8080`, or `web.localhost=10.0.0.1` for https://web.localhost on this host.
// Ends after COUNT requests; without a count, when standard input ends. Then prints the summary as JSON.
import { type ClientRequest, get, type IncomingMessage } from 'node:http';
import { Agent, get as getOverTls } from 'node:https';
import { parseAnswer, type RequestResult, summarize } from './core/answers.ts';

/** Slower requests count as failed. */
const REQUEST_TIMEOUT_MS = 30_000;
/** While this many requests are in flight, further requests are not sent and count as failed. */
const MAX_IN_FLIGHT = 2_000;
/** The maximum number of requests when COUNT is omitted. */
const MAX_REQUESTS = 100_000;
const MAX_BODY_LENGTH = 4_096;

/**
 * Keeps a few HTTPS connections to each host, as browsers do. Without a limit, a client that lags once starts a handshake
 * for each request, and never catches up. Plain requests get a connection each, because published ports balance
 * connections.
 */
const KEPT_CONNECTIONS = new Agent({ keepAlive: true, maxSockets: 6 });

function open(target: string, onResponse: (response: IncomingMessage) => void): ClientRequest {
  const [domain = '', address] = target.split('=');
  if (address === undefined) return get(`http://${target}/`, { agent: false }, onResponse);
  const name = { servername: domain, headers: { host: domain } };
  // Without this query, hello-web marks the end of its answer by closing the connection.
  return getOverTls(`https://${address}/?keep-alive`, { agent: KEPT_CONNECTIONS, ...name }, onResponse);
}

/** Never rejects. */
function request(target: string): Promise<RequestResult> {
  const startedAtMs = performance.now();
  return new Promise((resolve) => {
    const fail = (reason: string) => resolve({ kind: 'failed', reason: `${target}: ${reason}` });
    const deadline = setTimeout(() => {
      fail(`no answer within ${REQUEST_TIMEOUT_MS / 1_000} s`);
      call.destroy();
    }, REQUEST_TIMEOUT_MS);
    const call = open(target, (response) => {
      let body = '';
      response.setEncoding('utf8');
      response.on('data', (text: string) => {
        if (body.length < MAX_BODY_LENGTH) body += text;
      });
      response.on('error', (error) => fail(error.message));
      response.on('end', () => {
        const answer = parseAnswer(body);
        if (response.statusCode !== 200) fail(`status ${response.statusCode}`);
        else if (answer === undefined) fail(`unexpected answer "${body.slice(0, 80)}"`);
        else resolve({ kind: 'answered', answer, durationMs: performance.now() - startedAtMs });
      });
      response.on('close', () => clearTimeout(deadline));
    });
    call.on('error', (error: NodeJS.ErrnoException) => {
      clearTimeout(deadline);
      fail(error.code ?? error.message);
    });
  });
}

async function run(
  targets: readonly string[],
  perSecond: number,
  requestedCount: number | undefined,
): Promise<void> {
  const count = requestedCount ?? MAX_REQUESTS;
  const results: RequestResult[] = [];
  const inFlight = new Set<Promise<void>>();
  let stopping = false;
  if (requestedCount === undefined) {
    process.stdin.on('end', () => {
      stopping = true;
    });
    process.stdin.resume();
  }
  const startedAtMs = performance.now();
  for (let index = 0; index < count && !stopping; index++) {
    const target = targets[index % targets.length] ?? '';
    if (inFlight.size >= MAX_IN_FLIGHT) {
      results.push({ kind: 'failed', reason: `more than ${MAX_IN_FLIGHT} requests in flight` });
    } else {
      const sent = request(target).then((result) => {
        results.push(result);
        inFlight.delete(sent);
      });
      inFlight.add(sent);
    }
    // Relative to the start, so that a late timer does not lower the rate.
    const nextAtMs = startedAtMs + ((index + 1) * 1_000) / perSecond;
    const delayMs = nextAtMs - performance.now();
    if (delayMs > 0) await new Promise((resolve) => setTimeout(resolve, delayMs));
  }
  await Promise.all(inFlight);
  process.stdout.write(`${JSON.stringify(summarize(results))}\n`, () => process.exit(0));
}

const [targets = '', perSecond = '', count] = process.argv.slice(2);
await run(targets.split(','), Number(perSecond), count === undefined ? undefined : Number(count));
