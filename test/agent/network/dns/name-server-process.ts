// The name server of a node as a process, for tests in a network namespace. Its argument is a JSON file with
// the settings, which it reads again after every line on standard input. It exits at the end of its input.
import { readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import type { Resolver } from '../../../../agent/network/dns/core/resolvers.ts';
import { createDnsServer } from '../../../../agent/network/dns/dns-server.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import { systemClock } from '../../../../platform/system-clock.ts';

/** The content of the JSON file. */
export interface NameServerSetting {
  readonly address: string;
  readonly networkState: NetworkState;
  readonly resolvers: readonly Resolver[];
}

const DNS_PORT = 53;
const path = process.argv[2] ?? '';
const read = async (): Promise<NameServerSetting> => JSON.parse(await readFile(path, 'utf8'));

let setting = await read();
const server = createDnsServer({
  clock: systemClock,
  address: setting.address,
  port: DNS_PORT,
  networkState: () => setting.networkState,
  resolvers: () => setting.resolvers,
  log: () => {},
});
await server.listen();
console.log('ready');
for await (const _ of createInterface({ input: process.stdin })) {
  setting = await read();
  console.log('ready');
}
await server.close();
