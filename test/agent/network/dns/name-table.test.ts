import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { networksOf, recordsOfName } from '../../../../agent/network/dns/core/answers.ts';
import { createHomeFinder, type HomeOf } from '../../../../agent/network/dns/core/homes.ts';
import { createNetworkStateIndexer } from '../../../../agent/network/dns/core/name-index.ts';
import {
  changeText,
  createTablePlanner,
  parseTable,
  type TableInput,
} from '../../../../agent/network/dns/core/name-table.ts';
import { createNodeDns } from '../../../../agent/network/dns/node-dns.ts';
import { jailFolder } from '../../../../agent/network/dns/table-file.ts';
import type { BackendItem, BalancerItem, NetworkState } from '../../../../lib/domain/assignment.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';
import { allSteps } from './all-steps.ts';
import { networkState, withMoreOfDb } from './network-state.ts';

const STATE = networkState({ shop: '10.1.0.21', stranger: '10.3.0.21' });
const inputOf = (state: NetworkState, nodeId = 'node1') => ({
  networkState: state,
  nodeId,
  upstreams: { ofNode: [], ofClients: new Map() },
});

function createPlanner() {
  const plan = createTablePlanner();
  return (input: TableInput) => allSteps(plan(input));
}

const PREFIXES = { f: '10.1.0', b: '10.2.0' } as const;
const PLACES = [0, 1, 2, 3];
const WORDS = ['a', 'b', 'X', 'y', 'y.front', 'tasks.a'];
const NAMES = [
  ...[...WORDS, ...PLACES.flatMap((place) => [`t${place}`, `task.${place}`])]
    .flatMap((name) => [name, `tasks.${name}`, `all-tasks.${name}`])
    .flatMap((name) => [name, `${name}.front`, `${name}.shop_back`]),
  ...[2, 3, 10, 11, 12, 13].flatMap((last) => [1, 2].map((second) => `${last}.0.${second}.10.in-addr.arpa`)),
].map((name) => name.toLowerCase());

const word = fc.constantFrom(...WORDS);
const networkIds = fc.shuffledSubarray(['f', 'b'] as const satisfies string[]);
const backend = fc
  .tuple(fc.constantFrom(...PLACES), fc.constantFrom('a', 'b', ''), networkIds, word, word, fc.boolean())
  .map(
    ([place, serviceId, ids, alias, hostname, ready]): BackendItem => ({
      kind: 'backend',
      id: `t${place}`,
      serviceId,
      nodeId: 'node1',
      taskName: `task.${place}`,
      attachments: ids.map((id) => ({
        networkId: id,
        address: `${PREFIXES[id]}.${10 + place}`,
        aliases: [alias],
      })),
      hostname,
      hostnameSlot: String(place),
      ready,
    }),
  );
const balancer = fc
  .tuple(fc.constantFrom('a', 'b'), networkIds, fc.constantFrom('s', 't', undefined), word)
  .map(
    ([id, ids, stack, own]): BalancerItem => ({
      ...(stack && { stack, names: [own.toLowerCase()] }),
      kind: 'balancer',
      id,
      name: id,
      mode: ids.length > 0 ? 'vip' : 'dnsrr',
      vips: ids.map((networkId) => ({ networkId, address: `${PREFIXES[networkId]}.${id === 'a' ? 2 : 3}` })),
      ports: [],
    }),
  );

function requireAnswersOf(state: NetworkState, text: string, homeOf: HomeOf): void {
  const table = parseTable(text);
  const index = createNetworkStateIndexer()(state);
  const clients = state.backends.flatMap(({ attachments }) => attachments.map(({ address }) => address));
  assert.equal([...table.keys()].filter((key) => key.endsWith('/32')).length, clients.length);
  for (const client of clients) {
    const [zone] = table.get(`client ${client}/32`)?.split(' ') ?? [];
    const home = homeOf(index.owners.get(client)?.[0] as BackendItem);
    for (const name of NAMES) {
      const expected = recordsOfName(index, networksOf(index, client), name, home)?.records.map(
        ({ data }) => data,
      );
      const words = table.get(`name ${zone} ${name}`)?.split(' ').slice(1);
      assert.deepEqual(
        words?.filter((_, place) => place % 3 === 2).sort(),
        expected?.sort(),
        `${client} ${name}`,
      );
    }
  }
}

describe('the table of the name server', () => {
  it('has exactly the answers of the network state after any changes', async () => {
    const steps = fc.array(fc.tuple(fc.oneof(backend, backend, balancer), fc.nat(4)), {
      minLength: 8,
      maxLength: 20,
    });
    await fc.assert(
      fc.property(steps, (changes) => {
        const plan = createPlanner();
        const homesIn = createHomeFinder();
        let items: readonly (BackendItem | BalancerItem)[] = [];
        let text = '';
        for (const [item, luck] of changes) {
          items = [...items.filter(({ id }) => id !== item.id), ...(luck === 0 ? [] : [item])];
          const backends = items.filter((one) => one.kind === 'backend');
          const state = { ...STATE, backends, balancers: items.filter((one) => one.kind === 'balancer') };
          text += changeText(plan(inputOf(state)));
          requireAnswersOf(state, text, homesIn(state));
        }
      }),
      { seed: 59, numRuns: 60 },
    );
  });

  it('changes as few entries for one more task in a large service as in a small one', () => {
    const entriesFor = (count: number) => {
      const plan = createPlanner();
      plan(inputOf(withMoreOfDb(STATE, count)));
      return plan(inputOf(withMoreOfDb(STATE, count + 1))).size;
    };
    assert.equal(entriesFor(150), entriesFor(1));
  });

  it('has no names on a node without containers', () => {
    assert.doesNotMatch(changeText(createPlanner()(inputOf(STATE, 'idle'))), /web/);
  });

  it('gets no lines from names', () => {
    const backends = STATE.backends.map((one) => ({
      ...one,
      taskName: 'a\nforward reverse\t192.0.2.1 53\n',
    }));
    assert.doesNotMatch(changeText(createPlanner()(inputOf({ ...STATE, backends }))), /forward reverse/);
  });

  it('is calculated in steps if it is large, while containers wait and later states are kept', async (test) => {
    const runRoot = await mkdtemp(join(tmpdir(), 'dns-'));
    test.after(() => rm(runRoot, { recursive: true }));
    const { clock, timers, advance } = steppedClock();
    const { upstreams } = inputOf(STATE);
    const dns = createNodeDns({
      runRoot,
      clock,
      routesApplied: async () => undefined,
      upstreams: () => upstreams,
      log: () => undefined,
    });
    dns.apply(STATE, 'node1');
    dns.requireCurrent();
    dns.apply(withMoreOfDb(STATE, 1_000), 'node1');
    assert.throws(dns.requireCurrent, { code: 'UNAVAILABLE' });
    const written = dns.written();
    dns.apply(withMoreOfDb(STATE, 900), 'node1');
    while (timers.size > 0) advance(0);
    await written;
    dns.requireCurrent();
    const table = parseTable(await readFile(join(jailFolder(runRoot), 'table'), 'utf8'));
    assert.equal(new Set([...table.keys()].flatMap((key) => / m\d+$/.exec(key) ?? [])).size, 900);
  });
});
