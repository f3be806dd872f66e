import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { changeText, createTablePlanner, parseTable } from '../../../agent/network/dns/core/name-table.ts';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import { networkItems } from '../../../manager/dispatcher/core/assignment-set.ts';
import { findProblems } from '../../../manager/operations/alerts/core/problems.ts';
import { stateFromObjects, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { allSteps } from '../../agent/network/dns/all-steps.ts';
import { sampleService, sampleTask } from '../store/store-samples.ts';
import { host } from '../volume-swarm.ts';

const PREFIXES = { common: '10.1.0', own: '10.2.0', back: '10.3.0' } as const;
const [APP, OWN, OTHER, ADMINS] = [1, 2, 3, 4];

/** Returns a service and its task, whose addresses end with `last`. */
function member(stack: string, alias: string, last: number, ids: readonly (keyof typeof PREFIXES)[]) {
  const name = stack === '' ? alias : `${stack}_${alias}`;
  const blank = sampleService(name, name);
  const spec = {
    ...blank.spec.task,
    container: { ...blank.spec.task.container, hostname: `${alias}-{{.Task.Slot}}` },
    networks: ids.map((target) => ({ target, aliases: [alias] })),
  };
  return [
    {
      ...blank,
      spec: { ...blank.spec, labels: stack === '' ? {} : { [STACK_LABEL]: stack }, task: spec },
      endpoint: { mode: 'dnsrr', ports: [], vips: [] },
    },
    {
      ...sampleTask(`t${last}`, name, 'h1', 1),
      spec,
      desiredState: 'RUNNING',
      status: { state: 'RUNNING', timestampMs: 0, message: '' },
      attachments: ids.map((id) => ({ networkId: id, address: `${PREFIXES[id]}.${last}`, aliases: [alias] })),
    },
  ] as [StoreObject, StoreObject];
}

/** Returns whom the application of shop reaches by a name, after these states. */
function after(...states: readonly (readonly StoreObject[])[]) {
  const plan = createTablePlanner();
  const changes = states.map((objects) => {
    const items = [...networkItems(viewOfState(stateFromObjects([host('h1'), ...objects], 1))).values()];
    const networkState = {
      peers: [],
      networks: Object.entries(PREFIXES).map(
        ([id, prefix]) =>
          ({
            kind: 'network',
            id,
            name: id,
            subnet: `${prefix}.0/24`,
            internal: false,
            ingress: false,
          }) as const,
      ),
      balancers: items.filter((item) => item.kind === 'balancer'),
      backends: items.filter((item) => item.kind === 'backend'),
    };
    return changeText(
      allSteps(plan({ networkState, nodeId: 'h1', upstreams: { ofNode: [], ofClients: new Map() } })),
    );
  });
  const table = parseTable(changes.join(''));
  const [zone] = table.get(`client 10.1.0.${APP}/32`)?.split(' ') ?? [];
  assert.ok(zone);
  return (name: string) => (table.get(`name ${zone} ${name}`)?.match(/(?<=\.0\.)\d+/g) ?? []).map(Number);
}

const app = member('shop', 'app', APP, ['common', 'own']);
const blog = member('blog', 'db', OTHER, ['common']);

describe('a short name on a shared network', () => {
  for (const network of ['own', 'common'] as const) {
    const db = member('shop', 'db', OWN, [network]);
    const names = ['db', 'tasks.db', 'all-tasks.db', 'db-1', `db.${network}`];

    it(`means the own service on ${network}, whatever else claims it`, () => {
      for (const other of [
        blog,
        member('', 'db', OTHER, ['common']),
        member('blog', `db.${network}`, OTHER, ['common']),
      ])
        assert.deepEqual(
          names.map(after([...app, ...db], [...app, ...db, ...other])),
          names.map(() => [OWN]),
        );
    });

    it(`means nobody while the own service on ${network} has no task, or the stack is being removed`, () => {
      for (const left of [[...app, db[0]], [app[1]]])
        assert.deepEqual(names.flatMap(after([...app, ...db, ...blog], [...left, ...blog])), []);
    });
  }

  it('leaves the other service its full name and its network', () => {
    const ask = after([...app, ...blog, ...member('shop', 'db', OWN, ['back'])]);
    assert.deepEqual(['db', 'blog_db', 'db.common'].map(ask), [[], [OTHER], [OTHER]]);
  });

  it('means a service without a stack if the own one is on no network of the client', () => {
    const stackless = member('', 'db', ADMINS, ['common']);
    const rest = [...app, ...blog, ...member('shop', 'db', OWN, ['back'])];
    const all = [...rest, ...stackless];
    const names = ['db', 'tasks.db', 'db-1'];
    assert.deepEqual(names.map(after(rest, all)), [[ADMINS], [ADMINS], [ADMINS]]);
    assert.deepEqual(names.flatMap(after(all, [...rest, stackless[1]])), []);
    const [idle] = member('shop', 'db', OWN, ['common']);
    assert.deepEqual([...names, 'db.common'].flatMap(after([...app, idle, ...stackless])), []);
  });

  it('gives a hint if a stack hides a service without a stack', () => {
    const hints = (network: 'own' | 'back') => {
      const objects = [
        ...app,
        ...member('shop', 'db', OWN, [network]),
        ...member('', 'db', ADMINS, ['common']),
      ];
      const { problems } = findProblems(
        viewOfState(stateFromObjects([host('h1'), ...objects], 1)),
        Date.now(),
      );
      return problems.filter(({ kind }) => kind === 'name-hidden').map(({ summary }) => summary);
    };
    assert.deepEqual([hints('own'), hints('back')], [['service db is not what db means in shop_app'], []]);
  });

  it('means the other service once the stack has none', () => {
    assert.deepEqual(
      after([...app, ...blog, ...member('shop', 'db', OWN, ['own'])], [...app, ...blog])('db'),
      [OTHER],
    );
  });
});
