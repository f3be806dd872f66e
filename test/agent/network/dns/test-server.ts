import { execFile } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Resolver } from '../../../../agent/network/dns/core/resolvers.ts';
import { startServer } from '../../../../agent/network/dns/server-process.ts';
import { createTableFile } from '../../../../agent/network/dns/table-file.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import { tryOr } from '../../../../lib/errors.ts';
import { projectRoot } from '../../../../platform/project.ts';
import { allSteps } from './all-steps.ts';

const ADDRESS = '127.0.0.1';
const DEADLINE_MS = 60_000;

export function framed(bytes: Uint8Array): Buffer {
  return Buffer.concat([Buffer.of(bytes.length >>> 8, bytes.length & 255), bytes]);
}

async function unusedPort(): Promise<number> {
  const server = createServer().listen(0, ADDRESS);
  await once(server, 'listening');
  const { port } = server.address() as { port: number };
  await once(server.close(), 'close');
  return port;
}

async function askByUdp(port: number, query: Uint8Array, client: string): Promise<Buffer> {
  const socket = createSocket('udp4').bind(0, client);
  socket.send(query, port, ADDRESS);
  const signal = AbortSignal.timeout(DEADLINE_MS);
  const [response] = await once(socket, 'message', { signal }).finally(() => socket.close());
  return response;
}

/** The response is empty if the server closes the connection without one. */
async function askByTcp(port: number, query: Uint8Array, client: string): Promise<Buffer> {
  const socket = connect({ port, host: ADDRESS, localAddress: client }).end(framed(query));
  return Buffer.concat(await socket.toArray()).subarray(2);
}

export type TestServer = Awaited<ReturnType<typeof startTestServer>>;

/** Starts the name server with sanitizers on a free port of the loopback address. */
export async function startTestServer(networkState: NetworkState, resolvers: readonly Resolver[] = []) {
  await promisify(execFile)('make', [
    '-s',
    '-C',
    join(projectRoot(), 'agent/network/dns/server'),
    'sanitized',
  ]);
  const binaryPath = join(projectRoot(), 'build', 'skep-dns-sanitized');
  const runRoot = await mkdtemp(join(tmpdir(), 'dns-'));
  const table = createTableFile(runRoot);
  const write = (state: NetworkState, ofNode = resolvers) =>
    allSteps(table.write({ networkState: state, nodeId: '', upstreams: { ofNode, ofClients: new Map() } }));
  table.markRouted(write(networkState));
  let port = 0;
  const start = () => startServer({ runRoot, address: ADDRESS, port, binaryPath });
  // Another test may have the number of a free TCP port for UDP.
  const startAnywhere = async () => {
    port = await unusedPort();
    return start();
  };
  let running = await startAnywhere().catch(startAnywhere).catch(startAnywhere);
  return {
    port,
    runRoot,
    running: () => running,
    write,
    markRouted: table.markRouted,
    set: (...input: Parameters<typeof write>) => table.markRouted(write(...input)),
    ask: (query: Uint8Array, transport: 'udp' | 'tcp' = 'udp', client = ADDRESS) =>
      (transport === 'udp' ? askByUdp : askByTcp)(port, query, client),
    async replace() {
      running = await start();
    },
    async close() {
      if ((await Promise.race([running.ended, null])) === null)
        tryOr(() => process.kill(-running.pid, 'SIGKILL'), false);
      await rm(runRoot, { recursive: true, force: true });
    },
  };
}
