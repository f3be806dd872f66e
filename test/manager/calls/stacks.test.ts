import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Change, StoreObject } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { createRootControl } from '../../../manager/ca/rotate-root.ts';
import { controlHandlers } from '../../../manager/calls/control-handlers.ts';
import { decideDeploys } from '../../../manager/orchestrator/deploys.ts';
import { decideStacks } from '../../../manager/orchestrator/stacks.ts';
import type { ReplicatedStore } from '../../../manager/store/memory-store.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { type DaemonDouble, withDaemon } from '../../cli/daemon-double.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { openApi, PRESENT_CLUSTER } from '../api/api-store.ts';
import { counter, NOW_MS, network, task } from '../api/cluster-samples.ts';
import {
  accountsOf,
  addressesOf,
  alertsOf,
  certificatesOf,
  repositoriesOf,
  volumesOf,
} from './volumes-of.ts';

/** Creates a task for each service with a status according to its name, and removes tasks without a service. */
function simulateNodes(view: StoreView): readonly Change[] {
  const changes: Change[] = [];
  for (const { id, spec, specVersion } of view.services.values()) {
    if (view.tasksOfService(id).length > 0 || spec.name.endsWith('slow')) continue;
    const made = { spec: spec.task, specVersion, nodeId: 'w1', serviceName: spec.name };
    const status = { state: 'FAILED', timestampMs: NOW_MS, message: '', error: 'no such file' } as const;
    const ended = spec.name.endsWith('broken') ? { status } : {};
    changes.push({ kind: 'put', object: task(`${id}-1`, id, 'RUNNING', { ...made, ...ended }) });
  }
  for (const { id, serviceId } of view.tasks.values()) {
    if (!view.services.has(serviceId)) changes.push({ kind: 'remove', objectKind: 'task', id });
  }
  return changes;
}

function simulateCluster(store: ReplicatedStore): void {
  const step = (decide: (view: StoreView) => readonly Change[]) => void store.update(decide);
  store.watch(() => {
    step(simulateNodes);
    step((view) => decideStacks(view, { nowMs: NOW_MS, newId: counter('new') }).changes);
    // By then, the tasks count as stable.
    step((view) => decideDeploys(view, { nowMs: NOW_MS + 10_000, newId: counter('later') }).changes);
  });
}

async function openControl(...objects: readonly StoreObject[]) {
  const { api, store } = await openApi(...PRESENT_CLUSTER, ...objects);
  const root = createRootControl({ store, nowMs: Date.now, random: systemRandom, log: () => undefined });
  const control = controlHandlers({
    volumes: volumesOf(store),
    certificates: certificatesOf(store),
    repositories: repositoriesOf(),
    alerts: alertsOf(store),
    addresses: addressesOf(store),
    accounts: accountsOf(store),
    ...{ api, root, store },
    logBroker: () => assert.fail('nobody asked for logs'),
    dispatcher: () => assert.fail('nobody asked for connections'),
    resolve: () => assert.fail('the nodes have the image'),
  });
  return { control, store };
}

/** Runs commands with a manager. Each returns the exit code and all output. */
async function withStacks(
  use: (skep: (line: string, input?: string) => Promise<readonly [number, string]>) => Promise<void>,
): Promise<void> {
  const { control, store } = await openControl();
  simulateCluster(store);
  await withDaemon({ control }, async ({ run }: DaemonDouble) => {
    await use(async (line, input = '') => {
      const { exitCode, stdout, stderr } = await run(line.split(' '), { input });
      return [exitCode, `${stdout}${stderr}`];
    });
  });
}

const DEPLOY = 'stack deploy --quiet --wait-timeout 300ms -c - shop';
const web = (more = '') => `services:\n  web:\n    image: web:1\n${more}`;

describe('skep stack', () => {
  it('deploys, lists and removes a stack', () =>
    withStacks(async (skep) => {
      const [code, output] = await skep('stack deploy -c - shop', web('  db: {image: "web:2"}\n'));
      assert.equal(code, 0, output);
      assert.match(
        output,
        /^Creating network shop_default\nCreating service shop_web\nCreating service shop_db\n/,
      );
      assert.match(output, /\nverify: 2 of 2 services running\n$/);
      assert.deepEqual(await skep('stack ls'), [0, 'NAME      SERVICES\nshop      2\n']);
      assert.deepEqual(await skep('stack services --format {{.Name}}:{{.Replicas}} shop'), [
        0,
        'shop_db:1/1\nshop_web:1/1\n',
      ]);
      assert.deepEqual(await skep('stack ps --format {{.Name}}:{{.Node}} shop'), [
        0,
        'shop_db.1:w1\nshop_web.1:w1\n',
      ]);
      const [, again] = await skep('stack deploy --detach -c - shop', web());
      assert.match(again, /^No changes in shop\nWarning: the service shop_db is no longer in the stack file/);
      const [removed, left] = await skep('stack rm shop');
      assert.equal(removed, 0, left);
      assert.match(
        left,
        /^Removing service shop_web\n.*\nRemoving network shop_default\nverify: removed shop\n$/s,
      );
      assert.deepEqual(await skep('stack rm shop'), [0, 'Nothing found in stack: shop\n']);
      assert.equal((await skep('stack ps shop'))[0], 1);
    }));

  it('exits with 1, not as after --wait-timeout, if the managers do not answer a deploy', async () => {
    const { control } = await openControl();
    const deployStack = () => Promise.reject(new SkepError('DEADLINE_EXCEEDED', 'no answer in time'));
    await withDaemon({ control: { ...control, deployStack } }, async ({ run }) => {
      const { exitCode, stderr } = await run(DEPLOY.split(' '), { input: web() });
      assert.match(stderr, /no answer in time/);
      assert.equal(exitCode, 1);
    });
  });

  it('diff compares a stack with its file, without changes', () =>
    withStacks(async (skep) => {
      const diff = (more = '') => skep('stack diff --prune -c - shop', web(more));
      assert.match(
        (await diff())[1],
        /^network shop_default: created\n\nservice shop_web: created\nFIELD .*\nImage +web:1\n/s,
      );
      await skep(DEPLOY, web('  old: {image: "web:1"}\n'));
      const [code, output] = await diff('    deploy: {replicas: 3}\n');
      assert.equal(code, 1, output);
      assert.match(
        output,
        /^service shop_web: updated\nFIELD +BEFORE +AFTER\nReplicas +1 +3\n\nservice shop_old: removed\n$/,
      );
      assert.match((await skep('stack services shop'))[1], /shop_old .*\n.*shop_web +replicated +1\/1/);
      await skep(`${DEPLOY} --prune`, web());
      assert.deepEqual(await diff(), [0, 'No changes.\n']);
      assert.equal((await diff('    imagee: x\n'))[0], 2);
    }));

  it('deploy creates, updates and removes secrets and configs', () =>
    withStacks(async (skep) => {
      const files = 'configs: {motd: {content: "hello"}}\n';
      const [code, output] = await skep(DEPLOY, web(`    configs: [motd]\n${files}`));
      assert.equal(code, 0, output);
      assert.match(output, /Creating config shop_motd\nCreating service shop_web\n/);
      const [, shown] = await skep('config inspect shop_motd');
      assert.match(shown, /"com\.docker\.stack\.namespace": "shop"/);
      const other = web(`    configs: [motd]\n${files.replace('hello', 'bye')}`);
      const [changed, how] = await skep('stack deploy --detach -c - shop', other);
      assert.equal(changed, 0, how);
      assert.match(how, /^Updating config shop_motd /);
      assert.match((await skep('config inspect --pretty shop_motd'))[1], /\nbye/);
      await skep('stack rm shop');
      assert.equal((await skep('config ls --quiet'))[1], '');
    }));

  it('deploy returns an exit code for each kind of result', () =>
    withStacks(async (skep) => {
      const broken = '  broken: {image: "web:1", deploy: {restart_policy: {condition: none}}}\n';
      const outcomes = [
        [web(), 0, /Creating service shop_web/],
        [web(broken), 1, /Error: service shop_broken: task shop_broken\.1\.\S+ failed.*: no such file\n$/],
        [web('    imagee: x\n'), 2, /Error: -:4:5: services\.web has the unknown key "imagee"/],
        [
          web('    secrets: [key]\nsecrets: {key: {external: true}}\n'),
          1,
          /-:5:\d+: service .*: No such secret: key/,
        ],
        [
          web('    networks: [far]\nnetworks: {far: {external: true}}\n'),
          1,
          /Error: -:\d+:\d+: stack "shop": the external network "far" does not exist/,
        ],
        [
          web('  slow: {image: "web:1"}\n'),
          3,
          /Error: timeout while waiting for the stack shop: .*shop_slow 0\/1/,
        ],
      ] as const;
      for (const [file, exitCode, words] of outcomes) {
        const [code, output] = await skep(DEPLOY, file);
        assert.equal(code, exitCode, output);
        assert.match(output, words);
      }
    }));

  it('wait waits for a deployment that was started with --detach', () =>
    withStacks(async (skep) => {
      const waited = async (more = '') => {
        await skep('stack deploy --detach --prune -c - shop', web(more));
        return skep('stack wait --wait-timeout 3s shop');
      };
      const broken = '  broken: {image: "web:1", deploy: {restart_policy: {condition: none}}}\n';
      assert.deepEqual(await waited(), [
        0,
        '1 of 1 services running; waiting 1 seconds to verify that tasks are stable\nverify: 1 of 1 services running\n',
      ]);
      const [failed, why] = await waited(broken);
      assert.equal(failed, 1);
      assert.match(why, /Error: service shop_broken: task shop_broken\.1\.\S+ failed.*: no such file\n$/);
      const [late, progress] = await waited('  slow: {image: "web:1"}\n');
      assert.equal(late, 3, progress);
      assert.match(progress, /Error: timeout while waiting for the stack shop: .*shop_slow 0\/1/);
      assert.deepEqual(await skep('stack wait other'), [
        1,
        'Error: nothing found in stack: other (list the stacks with skep stack ls)\n',
      ]);
      assert.match(
        (await skep('stack logs shop wen'))[1],
        /no such service in the stack shop: wen \(did you mean web\?\)/,
      );
    }));
});

describe('the removal of a network', () => {
  it('succeeds if the managers remove it with its stack while tasks end', async () => {
    const attachments = [{ networkId: 'back', address: '10.7.0.3', aliases: [] }];
    const ending = task('db-1', 'removed', 'RUNNING', { attachments });
    const { control, store } = await openControl(network('back', {}, '10.7.0.0/24'), ending);
    const call = LOCAL_CALL;
    const removal = control.removeNetwork({ reference: 'back' }, call);
    await store.update(() => [
      { kind: 'remove', objectKind: 'task', id: 'db-1' },
      { kind: 'remove', objectKind: 'network', id: 'back' },
    ]);
    assert.deepEqual(await removal, {});
    await assert.rejects(async () => control.removeNetwork({ reference: 'back' }, call), /back/);
  });
});
