import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type FileReference, isTerminal, type Service, type ServiceSpec } from '../../lib/domain/objects.ts';
import { filesOfTask } from '../../lib/services/file-versions.ts';
import { fileOfTask } from '../../manager/dispatcher/core/task-file.ts';
import {
  createFileRule,
  getFile,
  removeFileRule,
  updateFileRule,
} from '../../manager/rules/files/file-rules.ts';
import type { Outcome } from '../../manager/rules/rule.ts';
import { createServiceRule, updateServiceRule } from '../../manager/rules/services/service-rules.ts';
import { MAX_REVISIONS } from '../../manager/rules/versions/service-revisions.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import { PRESENT_CLUSTER } from './api/api-store.ts';
import { counter, serviceSpec, taskSpec } from './api/cluster-samples.ts';
import { createControlPlane } from './control-plane.ts';
import { createModelAgents, type Program } from './model-agents.ts';

const SETTLED_MS = 60_000;
const READABLE = { logFormat: LOG_FORMAT };

function withKey(changes: Partial<FileReference> = {}, rest: Partial<ServiceSpec> = {}): ServiceSpec {
  const items = [{ name: 'key', target: 'key', uid: '0', gid: '0', mode: 0o444, ...changes }];
  const container = { ...taskSpec().container, secrets: { items } };
  return serviceSpec({ task: taskSpec({ container }), ...rest });
}

/** Returns a cluster with the secret `key` with the content `one`, and a service that uses it. */
function openShop(spec: ServiceSpec, program: (version: number) => Program = () => ({})) {
  const objects = PRESENT_CLUSTER.map((object) =>
    object.kind === 'node' && object.description !== undefined
      ? { ...object, description: { ...object.description, ...READABLE } }
      : object,
  );
  const plane = createControlPlane(objects);
  const agents = createModelAgents(plane, (_image, task) =>
    program(filesOfTask(task, 'secret')[0]?.version ?? 1),
  );
  const newId = counter('id');
  const context = () => ({ nowMs: plane.nowMs(), newId, author: 'm1' });
  const ask = <Result>({ changes, result }: Outcome<Result>): Result => {
    plane.apply(changes);
    return result;
  };
  const file = { kind: 'secret', spec: { name: 'key', labels: {} }, data: Buffer.from('one') } as const;
  const { id: keyId } = ask(createFileRule(plane.view, context(), file));
  const { service } = ask(createServiceRule(plane.view, context(), spec));
  agents.run(SETTLED_MS);
  const live = () => plane.view.tasksOfService(service.id).filter((task) => !isTerminal(task.status.state));
  return {
    ...{ plane, agents, keyId },
    service: (): Service => plane.view.services.get(service.id) ?? assert.fail(),
    update(content: string) {
      const request = { kind: 'secret', reference: 'key', addLabels: {}, removeLabels: [] } as const;
      return ask(updateFileRule(plane.view, context(), { ...request, data: Buffer.from(content) }));
    },
    change: (request: { readonly rollback: boolean; readonly spec?: ServiceSpec }) =>
      ask(updateServiceRule(plane.view, context(), { reference: service.id, version: 0, ...request })),
    live,
    /** Returns the content that running tasks read. */
    contents: () =>
      live().map((task) => {
        const [id = ''] = filesOfTask(task, 'secret').map((reference) => reference.id ?? '');
        return `${fileOfTask(plane.view, task.nodeId, task.id, id).data}`;
      }),
    kept: () => [...plane.view.secrets.values()].map(({ number = 1 }) => number),
    remove: () => ask(removeFileRule(plane.view, { kind: 'secret', reference: 'key' })),
  };
}

describe('an update of a secret', () => {
  it('replaces the tasks of a service that uses it, and is undone by a rollback of the service', () => {
    const shop = openShop(withKey());
    const before = shop.live().map(({ id }) => id);
    const { followers, file } = shop.update('two');
    assert.deepEqual(
      [file.id, file.number, followers],
      [shop.keyId, 2, [{ serviceName: 'web', action: 'restart' }]],
    );
    shop.agents.run(SETTLED_MS);
    assert.deepEqual(shop.contents(), ['two', 'two']);
    assert.ok(shop.live().every(({ id }) => !before.includes(id)));
    assert.equal(shop.service().updateStatus?.state, 'completed');
    shop.change({ rollback: true });
    shop.agents.run(SETTLED_MS);
    assert.deepEqual(shop.contents(), ['one', 'one'], 'the rollback is permanent');
    shop.update('three');
    shop.agents.run(SETTLED_MS);
    assert.deepEqual(shop.contents(), ['three', 'three']);
  });

  it('is rolled back by the update policy of a service that fails with the new content', () => {
    const { update } = serviceSpec();
    const policy = { update: { ...update, failureAction: 'rollback' as const } };
    const shop = openShop(withKey({}, policy), (version) =>
      version === 2 ? { endsAfterMs: 100, exitCode: 1 } : {},
    );
    shop.update('broken');
    shop.agents.run(5 * SETTLED_MS);
    assert.equal(shop.service().updateStatus?.state, 'rollback_completed');
    assert.deepEqual(shop.contents(), ['one', 'one']);
  });

  it('changes the file of running tasks and sends the signal, if the service specifies one', () => {
    const shop = openShop(withKey({ onChange: 'signal', signal: 'HUP' }));
    const before = shop.live().map(({ id }) => id);
    assert.deepEqual(shop.update('two').followers, [{ serviceName: 'web', action: 'signal', signal: 'HUP' }]);
    shop.agents.run(SETTLED_MS);
    assert.deepEqual(shop.contents(), ['two', 'two']);
    shop.change({ rollback: true });
    shop.agents.run(SETTLED_MS);
    assert.deepEqual(shop.contents(), ['one', 'one']);
    assert.deepEqual(
      shop.live().map(({ id }) => id),
      before,
    );
  });

  it('only affects new tasks, if the service specifies this', () => {
    const shop = openShop(withKey({ onChange: 'none' }));
    shop.update('two');
    shop.agents.run(SETTLED_MS);
    assert.deepEqual(shop.contents(), ['one', 'one']);
    const { spec } = shop.service();
    shop.change({ rollback: false, spec: { ...spec, mode: { kind: 'replicated', replicas: 3 } } });
    shop.agents.run(SETTLED_MS);
    assert.deepEqual(shop.contents().sort(), ['one', 'one', 'two']);
  });

  it('does not affect a service with a fixed version, and does not repeat jobs', () => {
    const fixed = openShop(withKey({ version: 1, fixed: true }));
    assert.deepEqual(fixed.update('two').followers, [{ serviceName: 'web', action: 'fixed' }]);
    fixed.agents.run(SETTLED_MS);
    assert.deepEqual(fixed.contents(), ['one', 'one']);
    const job = openShop(withKey({}, { mode: { kind: 'replicated-job', replicas: 1 } }), () => ({
      endsAfterMs: 100,
    }));
    const { specVersion } = job.service();
    job.update('two');
    job.agents.run(SETTLED_MS);
    assert.equal(job.plane.view.tasksOfService(job.service().id).length, 1);
    assert.equal(job.service().specVersion, specVersion);
    assert.equal(job.service().spec.task.container.secrets?.items[0]?.version, 2);
  });

  it('removes versions to which no service can roll back', () => {
    const shop = openShop(withKey({}, { update: { ...serviceSpec().update, parallelism: 0, monitorMs: 0 } }));
    for (let count = 2; count <= MAX_REVISIONS + 3; count++) {
      shop.update(`content ${count}`);
      shop.agents.run(5_000);
    }
    const kept = Array.from({ length: MAX_REVISIONS }, (_, at) => at + 4);
    assert.deepEqual(shop.kept(), kept);
    const { versions = [] } = getFile(shop.plane.view, { kind: 'secret', reference: shop.keyId });
    assert.deepEqual(
      versions.map(({ number, users }) => [number, users[0]?.tasks, users[0]?.current]),
      kept.map((number) => [number, number === kept.at(-1) ? 2 : 0, number === kept.at(-1)]),
    );
    shop.plane.apply([{ kind: 'remove', objectKind: 'service', id: shop.service().id }]);
    shop.agents.run(SETTLED_MS);
    assert.deepEqual(shop.kept(), [MAX_REVISIONS + 3]);
    shop.remove();
    assert.deepEqual(shop.kept(), []);
  });

  it('does not create a version for equal content', () => {
    const shop = openShop(withKey());
    const { index } = shop.plane.view;
    assert.equal(shop.update('one').isNewContent, false);
    assert.equal(shop.plane.view.index, index);
  });
});
