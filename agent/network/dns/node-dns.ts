import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import { pause } from '../../../platform/system-clock.ts';
import { DNS_PORT, GATEWAY_ADDRESS, NAME_SERVER_PORT } from '../core/names.ts';
import type { Network } from '../network.ts';
import type { Resolver } from './core/resolvers.ts';
import { createDnsServer, type DnsServer } from './dns-server.ts';

const RETRY_MS = 1_000;
/** How long a DNS response waits for routes to reach the kernel, which usually takes milliseconds. */
const MAX_ROUTE_WAIT_MS = 250;

/** Returns the port for the name server. In a user namespace, newer kernels refuse the rules that change a port. */
export async function chooseNameServerPort(): Promise<number> {
  const ids = await textOrNull('/proc/self/uid_map');
  return ids === null || /^\s*0\s+0\s+4294967295\s*$/.test(ids) ? NAME_SERVER_PORT : DNS_PORT;
}

interface NodeDnsOptions {
  readonly network: Pick<Network, 'applied'>;
  readonly networkState: () => NetworkState;
  /** Returns the upstream name servers, for names outside the cluster. */
  readonly resolvers: (client: string) => readonly Resolver[];
  readonly clock: Clock;
  readonly log: Log;
}

export type NodeDns = ReturnType<typeof createNodeDns>;

/** The name server starts when its address exists, and retries until it listens. */
export function createNodeDns({ network, ...options }: NodeDnsOptions) {
  const { clock, log } = options;
  let current: { readonly port: number; readonly closing: AbortController } | null = null;
  let isClosed = false;
  let running: DnsServer | null = null;

  const routesApplied = (): Promise<void> =>
    new Promise((resolve) => {
      const cancel = clock.schedule(MAX_ROUTE_WAIT_MS, resolve);
      void network.applied().then(() => {
        cancel();
        resolve();
      });
    });

  async function replaceServer(next: DnsServer | null): Promise<void> {
    const before = running;
    running = next;
    await before?.close();
  }

  async function listen(port: number, signal: AbortSignal): Promise<void> {
    await network.applied();
    while (!signal.aborted) {
      const server = createDnsServer({ ...options, address: GATEWAY_ADDRESS, port, routesApplied });
      try {
        await server.listen();
        return await (signal.aborted ? server.close() : replaceServer(server));
      } catch (thrown) {
        log('warn', 'The name server could not start; retrying.', { error: describeError(thrown) });
        await server.close();
        await pause(clock, RETRY_MS);
      }
    }
  }

  return {
    /** Called after a network state was applied, which creates the server's address. Another port moves the server. */
    start(port: number) {
      if (isClosed || current?.port === port) return;
      current?.closing.abort();
      current = { port, closing: new AbortController() };
      void listen(port, current.closing.signal);
    },
    async close() {
      isClosed = true;
      current?.closing.abort();
      await replaceServer(null);
    },
  };
}
