import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  type IngressPlan,
  type PlannedServer,
  planIngress,
} from '../../../../../agent/network/ingress/core/ingress-plan.ts';
import {
  changedBackends,
  workerCommands,
} from '../../../../../agent/network/ingress/core/worker-commands.ts';
import {
  type ActualServer,
  parseMap,
  parseProcesses,
  parseServers,
  type WorkerState,
} from '../../../../../agent/network/ingress/core/worker-state.ts';
import { stateOf } from '../sites.ts';

const NOTHING = planIngress({ networkId: '', balancers: [], backends: [], certificates: [], challenges: [] });
const HAS_SECTIONS = true;

/** Changes the state of a worker like HAProxy. */
function execute(state: WorkerState, commands: readonly string[]): WorkerState {
  const servers = new Map([...state.servers].map(([backend, actual]) => [backend, new Map(actual)]));
  const routes = new Map(state.maps.routes);
  for (const command of commands) {
    const [verb = '', kind, name = '', first = '', second = ''] = command.split(' ');
    const [backend = '', server = ''] = name.split('/');
    if (kind === 'map') {
      assert.equal(verb === 'add', !routes.has(first), command);
      if (verb === 'del') routes.delete(first);
      else routes.set(first, second);
      continue;
    }
    const known = servers.get(backend)?.get(server);
    if (verb === 'add') {
      assert.equal(known, undefined, command);
      const [address = '', port] = first.split(':');
      const weight = Number(/weight (\d+)/.exec(command)?.[1]);
      servers.get(backend)?.set(server, { address, port: Number(port), weight, isOpen: false });
    } else {
      assert.ok(known !== undefined, command);
      const change = first === 'weight' ? { weight: Number(second) } : { isOpen: second === 'ready' };
      servers.get(backend)?.set(server, { ...known, ...change });
    }
  }
  return { ...state, servers, maps: { ...state.maps, routes } };
}

const names = fc.constantFrom('a', 'b', 'c');
const weights = fc.constantFrom(25, 100);
const planned = fc.dictionary(
  names,
  weights.map((weight): PlannedServer => ({ address: '10.0.0.1', port: 80, weight })),
);
const actual = fc.dictionary(
  names,
  fc.tuple(weights, fc.boolean()).map(([weight, isOpen]): ActualServer => {
    return { address: '10.0.0.1', port: 80, weight, isOpen };
  }),
);
const routes = fc.dictionary(fc.constantFrom('x/', 'y/', 'z/'), fc.constantFrom('one', 'two'));

describe('the commands for an HAProxy worker', () => {
  it('change any state to any plan, and never leave a service without tasks meanwhile', async () => {
    await fc.assert(
      fc.property(planned, actual, routes, routes, (wanted, present, wantedRoutes, presentRoutes) => {
        const plan: IngressPlan = {
          ...NOTHING,
          servers: new Map([['web', new Map(Object.entries(wanted))]]),
          maps: { ...NOTHING.maps, routes: new Map(Object.entries(wantedRoutes)) },
        };
        const before: WorkerState = {
          servers: new Map([['web', new Map(Object.entries(present))]]),
          maps: { ...NOTHING.maps, routes: new Map(Object.entries(presentRoutes)) },
          certificates: new Set(),
        };
        const commands = workerCommands(plan, before, HAS_SECTIONS);
        const openOf = ({ servers }: WorkerState) =>
          [...(servers.get('web') ?? [])].filter(([, { isOpen }]) => isOpen).map(([name]) => name);
        const isServed = openOf(before).length > 0 && Object.keys(wanted).length > 0;
        for (let count = 0; isServed && count < commands.length; count++) {
          assert.ok(openOf(execute(before, commands.slice(0, count))).length > 0);
        }
        const after = execute(before, commands);
        assert.deepEqual(openOf(after).sort(), Object.keys(wanted).sort());
        assert.deepEqual(workerCommands(plan, after, HAS_SECTIONS), []);
      }),
    );
  });

  it('give each request its old or its new route at any moment', async () => {
    const keys = [
      'a.b/http/x/y',
      'a.b/http/x',
      'a.b/http/',
      'b/*http/x/y/z',
      'b/*http/',
      '/http/x/y',
      '/http/',
    ];
    const maps = (value: string) =>
      fc.shuffledSubarray(keys).map((some) => new Map(some.map((key) => [key, `${value}${key}`])));
    const routeIn = (map: ReadonlyMap<string, string>) => map.get(keys.find((key) => map.has(key)) ?? '');
    await fc.assert(
      fc.property(maps('old'), maps('new'), (old, wanted) => {
        const before = {
          servers: new Map(),
          maps: { ...NOTHING.maps, routes: old },
          certificates: new Set<string>(),
        };
        const commands = workerCommands(
          { ...NOTHING, maps: { ...NOTHING.maps, routes: wanted } },
          before,
          HAS_SECTIONS,
        );
        for (let count = 0; count <= commands.length; count++) {
          const route = routeIn(execute(before, commands.slice(0, count)).maps.routes);
          assert.ok([routeIn(old), routeIn(wanted)].includes(route));
        }
      }),
    );
  });

  it('keep the tasks in the backends of earlier steps and of 0.3.0, but not in those of another service', () => {
    const backends = [
      'shop:8080',
      'shop:8080:_2fapi:grpc',
      'shop:8080:http-shop:steps-0',
      'shop:8080:http-gone:steps-0',
    ];
    const old = {
      servers: new Map(backends.map((name) => [name, new Map()])),
      maps: NOTHING.maps,
      certificates: new Set<string>(),
    };
    const commands = workerCommands(planIngress(stateOf({ shop: {} })), old, false).filter((command) =>
      command.includes(' server '),
    );
    assert.deepEqual([...(changedBackends(commands) ?? [])], backends.slice(0, -1));
  });

  it('keep the ready tasks of a service whose domain has moved to another one', () => {
    const server = { address: '127.0.0.2', port: 8080, weight: 100, isOpen: true };
    const backend = 'old:8080:http-old:steps-0';
    const servers = new Map([
      [backend, new Map(['old.0.127.0.0.2', 'old.1.ended'].map((name) => [name, server]))],
    ]);
    const { backends } = stateOf({ old: {}, new: {} });
    const plan = planIngress({ ...stateOf({ new: {} }), backends });
    const worker = { servers, maps: NOTHING.maps, certificates: new Set<string>() };
    assert.deepEqual(workerCommands(plan, worker, false), [`set server ${backend}/old.1.ended state maint`]);
  });
});

describe('the responses of HAProxy', () => {
  it('contain its processes', () => {
    const answer = `#<PID>          <type>          <reloads>       <uptime>        <version>
1162            master          5 [failed: 1]   0d00h02m07s     2.6.12
# workers
1271            worker          1               0d00h00m00s     2.6.12
# old workers
1233            worker          3               0d00h00m43s     2.6.12
# programs

`;
    const expected = { master: 1162, current: 1271, old: [1233], reloads: 5, hasFailed: true };
    assert.deepEqual(parseProcesses(answer), expected);
  });

  it('of version 3.2 have the serving worker among the old ones after a failed reload', () => {
    const answer = `#<PID>          <type>          <reloads>       <uptime>        <version>
1162            master          5 [failed: 1]   0d00h02m07s     3.2.26
# workers
# old workers
1233            worker          3               0d00h00m43s     3.2.26
1271            worker          1               0d00h00m10s     3.2.26
1250            worker          2               0d00h00m20s     3.2.26
`;
    const { current, old } = parseProcesses(answer);
    assert.deepEqual([current, old], [1271, [1233, 1250]]);
    assert.equal(parseProcesses(answer.replace('failed: 1', 'failed: 0')).current, undefined);
  });

  it('contain servers by column, and backends without servers', () => {
    const answer = `1
# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight srv_port
3 shop:8080 1 shop.1.a 10.0.0.2 2 0 100 8080
3 shop:8080 2 shop.2.b 10.0.0.3 0 1 25 8080

`;
    const servers = parseServers('# name\nshop:8080\nempty:80\n\n', answer);
    assert.deepEqual([...servers.keys()], ['shop:8080', 'empty:80']);
    assert.deepEqual(servers.get('shop:8080')?.get('shop.2.b'), {
      ...{ address: '10.0.0.3', port: 8080, weight: 25, isOpen: false },
    });
    assert.deepEqual(
      [...parseMap('0x55ed10eb2b90 shop.example/ shop:8080\n\n')],
      [['shop.example/', 'shop:8080']],
    );
  });
});
