// The name server of a node as a process, for tests in a network namespace. Its argument is a JSON file with
// the settings, which it reads again after every line on standard input. It exits at the end of its input.

import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import type { Resolver } from '../../../../agent/network/dns/core/resolvers.ts';
import { startServer } from '../../../../agent/network/dns/server-process.ts';
import { createTableFile } from '../../../../agent/network/dns/table-file.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import { allSteps } from './all-steps.ts';

/** The content of the JSON file. */
export interface NameServerSetting {
  readonly address: string;
  readonly networkState: NetworkState;
  readonly resolvers: readonly Resolver[];
}

const DNS_PORT = 53;
const path = process.argv[2] ?? '';
const read = async (): Promise<NameServerSetting> => JSON.parse(await readFile(path, 'utf8'));

const runRoot = dirname(path);
const table = createTableFile(runRoot);

async function writeTable(): Promise<void> {
  const { networkState, resolvers } = await read();
  table.markRouted(
    allSteps(
      table.write({ networkState, nodeId: '', upstreams: { ofNode: resolvers, ofClients: new Map() } }),
    ),
  );
}

await writeTable();
const { pid } = await startServer({ runRoot, address: (await read()).address, port: DNS_PORT });
console.log('ready');
for await (const _ of createInterface({ input: process.stdin })) {
  await writeTable();
  console.log('ready');
}
process.kill(-pid);
