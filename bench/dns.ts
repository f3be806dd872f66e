// The name server of a node in a large cluster: changes of the network state, and queries.
import { answerQuestion } from '../agent/network/dns/core/answers.ts';
import { TYPE_A, TYPE_PTR } from '../agent/network/dns/core/message.ts';
import { createNetworkStateIndexer } from '../agent/network/dns/core/name-index.ts';
import { createQueryHandler } from '../agent/network/dns/dns-server.ts';
import { systemClock } from '../platform/system-clock.ts';
import { largeNetworkState, withReadiness } from './mesh/large-network-state.ts';
import { median, timed } from './statistics.ts';

const SERVICES = 5_000;
const TASKS_EACH = 4;
const CHANGES = 50;
const QUERIES = 20_000;
/** Encodes a query for an IPv4 address. */
function query(name: string): Uint8Array {
  const labels = name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)]);
  return Uint8Array.from([0x12, 0x34, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, TYPE_A, 0, 1]);
}

/** Prints durations with 5,000 services and 20,000 tasks. Goal: one change in less than 20 ms. */
export async function benchDns(): Promise<void> {
  const networkState = largeNetworkState(SERVICES, TASKS_EACH);
  const client = networkState.backends[0]?.attachments[0]?.address ?? '';
  const indexOf = createNetworkStateIndexer();
  console.log(`names of ${SERVICES} services with ${SERVICES * TASKS_EACH} tasks`);
  const full = await timed(async () => void indexOf(networkState));
  console.log(`  complete state              ${full.toFixed(1).padStart(8)} ms`);

  const changes: number[] = [];
  let current = networkState;
  for (let round = 0; round < CHANGES; round++) {
    current = withReadiness(current, (round * 397) % current.backends.length, round % 2 === 1);
    changes.push(await timed(async () => void indexOf(current)));
  }
  console.log(`  one change                  ${median(changes).toFixed(2).padStart(8)} ms`);

  const kinds: Readonly<Record<string, (place: number) => { name: string; type: number }>> = {
    'a service': (place) => ({ name: `service-${place % SERVICES}`, type: TYPE_A }),
    'tasks of a service': (place) => ({ name: `tasks.service-${place % SERVICES}`, type: TYPE_A }),
    'a task by name': (place) => ({
      name: networkState.backends[place % SERVICES]?.taskName ?? '',
      type: TYPE_A,
    }),
    'an unknown name': (place) => ({ name: `nobody-${place}.example`, type: TYPE_A }),
    'an address': (place) => ({
      name: `${place & 255}.${(place >> 8) & 63}.1.10.in-addr.arpa`,
      type: TYPE_PTR,
    }),
  };
  const index = indexOf(current);
  for (const [kind, questionAt] of Object.entries(kinds)) {
    const questions = Array.from({ length: QUERIES }, (_, place) => questionAt(place));
    const total = await timed(async () => {
      for (const question of questions) answerQuestion(index, { ...question, client, rotation: 0 });
    });
    console.log(`  ${kind.padEnd(26)}  ${((total * 1_000) / QUERIES).toFixed(2).padStart(8)} µs`);
  }

  const handle = createQueryHandler({
    index: () => index,
    resolvers: () => [],
    log: () => {},
    clock: systemClock,
  });
  const bytes = Array.from({ length: QUERIES }, (_, place) => query(`service-${place % SERVICES}`));
  const total = await timed(async () => {
    for (const message of bytes) await handle(message, client, 'udp');
  });
  console.log(`  complete query              ${((total * 1_000) / QUERIES).toFixed(2).padStart(8)} µs`);
}
