import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { after, before, describe, it } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { BalancerItem, NetworkItem } from '../../../lib/domain/assignment.ts';
import type { PortAccess, PortConfig, PublishMode } from '../../../lib/domain/objects.ts';
import { eventually } from '../../harness/eventually.ts';
import {
  backendOf,
  createOverlay,
  inside,
  networkStateOf,
  skipReason,
  type TestOverlay,
  type TestTask,
} from './overlay-hosts.ts';
import type { Attempt } from './port-probe.ts';

const PROBE = [process.execPath, fileURLToPath(new URL('./port-probe.js', import.meta.url))];
const INGRESS: NetworkItem = {
  ...{ kind: 'network', id: 'ingress', name: 'ingress', internal: false, ingress: true },
  ...{ subnet: '10.77.0.0/24', subnet6: 'fd77::/64' },
};
const TARGET = 7000;
const MODES = ['ingress', 'host'] as const;
const PROTOCOLS = ['tcp', 'udp'] as const;

/** Pairs of an IPv4 and an IPv6 address. */
const ALLOWED = ['198.18.0.98', 'fd18::98'];
const OTHER = ['198.18.0.99', 'fd18::99'];
/** The addresses of the first host. */
const DESTINATIONS = {
  loopback: ['127.0.0.1', '::1'],
  private: ['10.88.0.1', 'fd88::1'],
  public: ['198.18.0.1', 'fd18::1'],
};
const RESTRICTIONS = {
  none: undefined,
  loopback: { addresses: DESTINATIONS.loopback, clients: [] },
  range: { addresses: ['10.88.0.0/24', '10.88.0.1', 'fd88::/64'], clients: [] },
  clients: { addresses: [], clients: ALLOWED },
  address4: { addresses: ['10.88.0.1'], clients: [] },
  clients4: { addresses: [], clients: ['198.18.0.98'] },
  all4: { addresses: [], clients: ['0.0.0.0/0'] },
  both: { addresses: ['10.88.0.0/24', 'fd88::/64'], clients: ALLOWED },
} satisfies Record<string, PortAccess | undefined>;

type Restriction = keyof typeof RESTRICTIONS;
type Source = 'node' | 'other node' | 'task' | 'allowed client' | 'other client' | 'neighbour';
interface Cell {
  readonly from: Source;
  readonly to: keyof typeof DESTINATIONS | 'task';
  readonly restriction: Restriction;
  readonly mode: PublishMode;
  readonly protocol: Attempt['protocol'];
  readonly isIpv6: boolean;
}

const NAMES = Object.keys(RESTRICTIONS) as Restriction[];
const numberOf = (mode: PublishMode, name: Restriction) =>
  (mode === 'host' ? 9100 : 9000) + NAMES.indexOf(name);

/** Returns who must answer: `task`, the program `node` that has the same number on the first host, or nobody. */
function expected({ from, to, restriction, mode, isIpv6 }: Cell): string {
  if (to === 'task') return from === 'node' || from === 'other node' ? 'task' : '';
  const isOwnLoopback = from === 'node' || (from === 'other node' && mode === 'ingress');
  if (to === 'loopback' && !isOwnLoopback) return '';
  const isAllowed = from === 'allowed client';
  const [hasAddress, hasClient] = {
    none: [true, true],
    loopback: [to === 'loopback', true],
    range: [to === 'private', true],
    clients: [true, isAllowed],
    address4: [to === 'private' && !isIpv6, true],
    clients4: [true, isAllowed && !isIpv6],
    all4: [true, !isIpv6],
    both: [to === 'private', isAllowed],
  }[restriction];
  if (hasAddress) return hasClient ? 'task' : '';
  return to === 'loopback' && from !== 'node' ? '' : 'node';
}

function cellsFrom(from: Source): readonly Cell[] {
  return (['loopback', 'private', 'public', 'task'] as const).flatMap((to) =>
    (to === 'task' ? (['loopback'] as const) : NAMES).flatMap((restriction) =>
      MODES.flatMap((mode) =>
        PROTOCOLS.flatMap((protocol) =>
          [false, true].map((isIpv6) => ({ from, to, restriction, mode, protocol, isIpv6 })),
        ),
      ),
    ),
  );
}

let overlay: TestOverlay;
let namespaces: Record<Source, string>;
let tasks: Record<PublishMode | 'caller', TestTask>;

function balancerOf(mode: PublishMode, changes: Partial<Record<Restriction, PortAccess>>): BalancerItem {
  const all = NAMES.flatMap((name) =>
    PROTOCOLS.map((protocol): PortConfig => {
      const access = changes[name] ?? RESTRICTIONS[name];
      const port = { protocol, targetPort: TARGET, publishedPort: numberOf(mode, name), publishMode: mode };
      return access === undefined ? port : { ...port, access };
    }),
  );
  const [ports, privatePorts] = [all.filter(({ access }) => !access), all.filter(({ access }) => access)];
  return { kind: 'balancer', id: mode, name: mode, mode: 'vip', vips: [], ports, privatePorts };
}

async function apply(changes: Partial<Record<Restriction, PortAccess>> = {}, isReady = true): Promise<void> {
  const backends = Object.values(tasks ?? {}).map((task) => backendOf(task, task.id, isReady));
  const balancers = MODES.map((mode) => balancerOf(mode, changes));
  const state = networkStateOf(overlay, balancers, backends, [INGRESS]);
  for (const { network } of overlay.hosts) network.apply(state);
  for (const { network } of overlay.hosts) await network.applied();
}

function attemptOf({ from, to, restriction, mode, protocol, isIpv6 }: Cell): Attempt {
  const { address = '', address6 = '' } = tasks[mode].attachments[0] ?? {};
  const host = (to === 'task' ? [address, address6] : DESTINATIONS[to])[Number(isIpv6)] ?? '';
  const sources: Partial<Record<Source, string[]>> = { 'allowed client': ALLOWED, 'other client': OTHER };
  const source = sources[from]?.[Number(isIpv6)];
  return {
    protocol,
    host,
    port: to === 'task' ? TARGET : numberOf(mode, restriction),
    ...(source && { source }),
  };
}

/** Repeats the attempts whose answer is missing. A wrong answer fails at once. */
async function check(cells: readonly Cell[], expect = expected): Promise<void> {
  let pending = cells;
  for (let round = 0; round < 20 && pending[0] !== undefined; round++) {
    const list = JSON.stringify(pending.map(attemptOf));
    const answers: string[] = JSON.parse(await inside(namespaces[pending[0].from], ...PROBE, 'try', list));
    const wrong = pending.filter((cell, index) => answers[index] !== '' && answers[index] !== expect(cell));
    assert.deepEqual(wrong, []);
    pending = pending.filter((cell, index) => answers[index] !== expect(cell));
  }
  assert.deepEqual(pending, []);
}

async function serve(namespace: string, name: string, ports: readonly number[]): Promise<void> {
  const { stdout } = overlay.start(namespace, [...PROBE, 'serve', name, ...ports.map(String)]);
  if (stdout !== null) await once(stdout, 'data');
}

async function addAddresses(): Promise<void> {
  const run = (namespace: string, lines: readonly string[]) =>
    inside(namespace, 'sh', '-ec', lines.map((line) => `ip ${line}`).join('\n'));
  for (const [index, { namespace }] of overlay.hosts.entries()) {
    const own = [`10.88.0.${index + 1}/24`, `fd88::${index + 1}/64 nodad`, `fd18::${index + 1}/64 nodad`];
    await run(
      namespace,
      own.map((address) => `addr add ${address} dev eth0`),
    );
  }
  const routes = (prefixes: readonly string[]) =>
    prefixes.map((prefix) => `route add ${prefix} via ${prefix.includes(':') ? 'fd18::1' : '198.18.0.1'}`);
  await run(overlay.client, [
    ...['198.18.0.98/24', 'fd18::98/64 nodad', 'fd18::99/64 nodad'].map((own) => `addr add ${own} dev eth0`),
    ...routes(['10.88.0.0/24', 'fd88::/64']),
  ]);
  await inside(namespaces.neighbour, 'sysctl', '-qw', 'net.ipv4.conf.br0.route_localnet=1');
  await run(namespaces.neighbour, [
    ...['198.18.0.77/24', 'fd18::77/64 nodad'].map((own) => `addr add ${own} dev br0`),
    'addr flush dev lo',
    ...routes(['127.0.0.0/8', '::1/128', '10.88.0.0/24', 'fd88::/64', '10.77.0.0/24', 'fd77::/64']),
  ]);
}

/** Opens a connection on which the task keeps sending. */
async function hold(cell: Cell) {
  const child = overlay.start(
    namespaces[cell.from],
    [...PROBE, 'hold', JSON.stringify(attemptOf(cell))],
    'pipe',
  );
  const lines: string[] = [];
  if (child.stdout !== null) createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
  const send = (line: string) => child.stdin?.write(`${line}\n`);
  send('push');
  await eventually('the first answer', () => lines.includes('answer'));
  return { cell, lines, send, child };
}

describe('private ports', { skip: skipReason() }, () => {
  before(async () => {
    overlay = createOverlay();
    const [one, two, three] = overlay.hosts;
    await apply();
    const start = (host: typeof one, id: string, last: number) =>
      overlay.attachTask(host, id, [
        { networkId: 'ingress', address: `10.77.0.${last}`, address6: `fd77::a4d:${last}`, aliases: [] },
      ]);
    tasks = {
      ingress: await start(three, 'ingress', 3),
      host: await start(one, 'host', 4),
      caller: await start(one, 'caller', 5),
    };
    namespaces = {
      ...{ node: one.namespace, 'other node': two.namespace, task: tasks.caller.namespace },
      ...{ 'allowed client': overlay.client, 'other client': overlay.client },
      // The namespace of the bridge.
      neighbour: overlay.client.replace(/c$/, 'br'),
    };
    await addAddresses();
    await apply();
    const numbers = MODES.flatMap((mode) => NAMES.map((name) => numberOf(mode, name)));
    await Promise.all([
      ...MODES.map((mode) => serve(tasks[mode].namespace, 'task', [TARGET])),
      serve(one.namespace, 'node', numbers),
    ]);
  });
  after(() => overlay?.remove());

  it('answer each source at each address as their restrictions say', async (t) => {
    const tables = (Object.keys(namespaces) as Source[]).map(cellsFrom);
    await Promise.all(tables.map((cells) => check(cells)));
    const outcomes = tables.flat().map(expected);
    for (const outcome of new Set(outcomes))
      t.diagnostic(`${outcomes.filter((other) => other === outcome).length} cells: ${outcome || 'closed'}`);
  });

  it('share their shield against other tasks with sites that publish no port', async () => {
    const backends = Object.values(tasks).map((task) => backendOf(task, task.id, true));
    const cellsTo = (from: Source) => cellsFrom(from).filter(({ to }) => to === 'task');
    const web = { createdAtMs: 0, routes: [{ name: 'site', matches: [], steps: [] }] };
    for (const isPublished of [true, false]) {
      const balancers = MODES.map((mode) => {
        const { privatePorts: _, ...open } = balancerOf(mode, {});
        return { ...open, web, ports: isPublished ? open.ports : [] };
      });
      for (const { network } of overlay.hosts)
        network.apply(networkStateOf(overlay, balancers, backends, [INGRESS]));
      for (const { network } of overlay.hosts) await network.applied();
      await check(cellsTo('task'), () => (isPublished ? 'task' : ''));
      for (const from of ['node', 'other node'] as const) await check(cellsTo(from));
    }
    await apply();
  });

  it('leave their tasks shielded when they are removed', async () => {
    const backends = Object.values(tasks).map((task) => backendOf(task, task.id, true));
    const balancers = MODES.map((mode) => {
      const { privatePorts: _, ...open } = balancerOf(mode, {});
      return { ...open, ports: [] };
    });
    for (const { network } of overlay.hosts)
      network.apply(networkStateOf(overlay, balancers, backends, [INGRESS]));
    for (const { network } of overlay.hosts) await network.applied();
    await check(
      cellsFrom('task').filter(({ to }) => to === 'task'),
      () => '',
    );
    await apply();
  });

  it('can change to overlapping ranges, and are read back from the kernel without a difference', async () => {
    await apply({ range: { addresses: ['10.88.0.0/16', 'fd88::/48'], clients: ['0.0.0.0/1', '::/1'] } });
    await apply();
    const [{ network, logged }] = overlay.hosts;
    network.compare();
    await network.applied();
    assert.doesNotMatch(logged.join('\n'), /retrying|"ruleset":"(batch|script)"/);
  });

  it('leave other addresses to the node, and no refused client, while no task is ready', async () => {
    await apply({}, false);
    const cells = cellsFrom('other client').filter(
      (cell) => cell.to !== 'task' && (cell.mode === 'ingress' || expected(cell) !== 'task'),
    );
    await check(cells, (cell) => (expected(cell) === 'node' ? 'node' : ''));
    await apply();
  });

  it('end the open connections of clients that are no longer allowed, in both directions', async () => {
    const cellsOf = (from: Source, to: Cell['to'], restriction: Restriction) =>
      cellsFrom(from).filter(
        (cell) =>
          cell.to === to && cell.restriction === restriction && cell.isIpv6 === (cell.mode === 'host'),
      );
    const ended = await Promise.all(
      [
        ...cellsOf('allowed client', 'public', 'clients'),
        ...cellsOf('other client', 'public', 'none'),
        ...cellsOf('node', 'private', 'range').slice(0, 2),
      ].map(hold),
    );
    const kept = await Promise.all(cellsOf('allowed client', 'private', 'both').slice(0, 2).map(hold));
    const { loopback } = RESTRICTIONS;
    await apply({ clients: { addresses: [], clients: OTHER }, none: loopback, range: loopback });
    const all = [...ended, ...kept];
    const since = ({ lines }: (typeof all)[number]) => lines.slice(lines.lastIndexOf('mark'));
    // The first mark follows the answers that were already on their way.
    for (const count of [1, 2]) {
      for (const { send } of all) send('mark');
      await eventually('marks', () =>
        all.every(({ lines }) => lines.filter((line) => line === 'mark').length === count),
      );
      await pause(200);
    }
    for (const { send } of all) send('hello');
    await eventually('resets', () =>
      ended.every(({ cell, lines }) => cell.protocol === 'udp' || lines.includes('reset')),
    );
    await eventually('answers for clients that stay', () => kept.every((held) => since(held).length > 10));
    assert.deepEqual(
      ended.filter((held) => since(held).includes('answer')).map(({ cell }) => cell),
      [],
    );
    for (const { child } of all) child.kill();
    await apply();
  });

  it('return with their restrictions after a flush, without waiting for the full comparison', async () => {
    const [{ namespace }] = overlay.hosts;
    await inside(namespace, 'nft', 'flush', 'ruleset');
    await eventually('the tables', async () =>
      (await inside(namespace, 'nft', 'list', 'tables')).includes('ip6 skep'),
    );
    await check(cellsFrom('neighbour'));
  });

  it('stay out of reach at the addresses of their tasks after a flush while the daemon is down', async () => {
    const [{ namespace, network }] = overlay.hosts;
    await network.close();
    await inside(namespace, 'nft', 'flush', 'ruleset');
    const direct = (from: Source) => cellsFrom(from).filter(({ to }) => to === 'task');
    for (const from of ['neighbour', 'task', 'node'] as const) await check(direct(from));
  });
});
