// Sends requests to a port of each address until it responds: `probe-ports.js PORT ADDRESS…`. Prints the uptime of the
// machine at each first response, in milliseconds. A separate program, because it runs on the test host of the client.
import { readFileSync } from 'node:fs';
import { get } from 'node:http';

const RETRY_MS = 5;
const TIMEOUT_MS = 1_000;

const [port = '', ...addresses] = process.argv.slice(2);

function uptimeMs(): number {
  return Number(readFileSync('/proc/uptime', 'utf8').split(' ')[0]) * 1_000;
}

function isResponding(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const options = {
      host: address,
      port: Number(port),
      path: '/healthz',
      timeout: TIMEOUT_MS,
      agent: false,
    };
    const request = get(options, (response) => {
      response.resume();
      response.on('end', () => resolve(response.statusCode === 200));
      response.on('error', () => resolve(false));
    });
    request.on('timeout', () => request.destroy());
    request.on('error', () => resolve(false));
  });
}

async function firstResponseMs(address: string): Promise<number> {
  while (!(await isResponding(address))) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  return uptimeMs();
}

console.log(JSON.stringify(await Promise.all(addresses.map(firstResponseMs))));
