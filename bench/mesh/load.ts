import { execInHost } from '../../playground/playground.ts';
import { BENCH_PLAYGROUND } from '../playground-hosts.ts';

const CONNECTIONS = '16';
/** The duration of each measurement. */
export const SECONDS = 3;

/** Measures requests per second from a test host with wrk. Each request has a new connection unless `keepsAlive` is true. */
export async function requestRate(host: string, url: string, keepsAlive: boolean): Promise<number> {
  const header = keepsAlive ? [] : ['--header', 'Connection: close'];
  const argv = [
    'wrk',
    '--threads',
    '1',
    '--connections',
    CONNECTIONS,
    '--duration',
    `${SECONDS}s`,
    ...header,
    url,
  ];
  const { stdout, stderr, exitCode } = await execInHost(BENCH_PLAYGROUND, host, argv);
  if (exitCode !== 0) throw new Error(`${url}: ${stdout} ${stderr}`);
  return reportedRequestRate(stdout);
}

/** Reads the requests per second from the output of wrk. Throws if requests failed. */
export function reportedRequestRate(stdout: string): number {
  const rate = Number(/^Requests\/sec:\s+([\d.]+)/m.exec(stdout)?.[1]);
  if (!(rate > 0) || /Non-2xx|Socket errors: connect [1-9]/.test(stdout)) throw new Error(`wrk: ${stdout}`);
  return rate;
}

/** Measures the bits per second to `address` with iperf3. `argv` is the command that starts iperf3, such as `skep exec`. */
export async function throughput(host: string, argv: readonly string[], address: string): Promise<number> {
  const client = ['iperf3', '--client', address, '--time', String(SECONDS), '--json'];
  const { stdout, stderr } = await execInHost(BENCH_PLAYGROUND, host, [...argv, ...client]);
  return receivedRate(stdout, stderr);
}

/** Reads the bits per second from the JSON output of iperf3. */
export function receivedRate(stdout: string, stderr: string): number {
  const rate = Number(JSON.parse(stdout === '' ? '{}' : stdout)?.end?.sum_received?.bits_per_second);
  if (!(rate > 0)) throw new Error(`iperf3: ${stdout.slice(0, 500)} ${stderr}`);
  return rate;
}
