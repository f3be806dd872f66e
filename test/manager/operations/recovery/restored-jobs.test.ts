import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Mount } from '../../../../lib/domain/container-spec.ts';
import type { TaskSpec } from '../../../../lib/domain/objects.ts';
import { decideGlobal } from '../../../../manager/orchestrator/global.ts';
import { decideJobResults } from '../../../../manager/orchestrator/job-results.ts';
import { decideJobs } from '../../../../manager/orchestrator/jobs.ts';
import { decideReplicated } from '../../../../manager/orchestrator/replicated.ts';
import { NOW_MS, settle, task } from '../../api/cluster-samples.ts';
import { after, app, host, NEW, ONE_NEW, oldWith, plan } from './old-swarm.ts';

describe('the services of a restore', () => {
  it('do not repeat a job, nor a scheduled run that was under way', () => {
    const mode = { kind: 'replicated-job', replicas: 1 } as const;
    const runs = {
      plannedBy: '@daily UTC',
      nextAtMs: NOW_MS,
      items: [{ plannedAtMs: 1, state: 'running', specVersion: 1 }],
    } as const;
    const old = oldWith(
      {},
      app('once', [], { mode }),
      task('done', 'once', 'COMPLETE', { nodeId: 'a', desiredState: 'SHUTDOWN' }),
      { ...app('nightly', [], { mode, schedule: { cron: '@daily' } }), runs },
    );
    const { view } = settle(decideJobs, after(ONE_NEW, plan(old, ONE_NEW)));
    assert.deepEqual([...view.tasks.keys()], ['done']);
  });

  it('run a global job on the machines that lack what it wrote', () => {
    const statesWith = (mount: Mount, networks: TaskSpec['networks'] = []) => {
      const { spec, ...others } = app('seed', [], { mode: { kind: 'global-job' } });
      const restart = { ...spec.task.restart, condition: 'on-failure' } as const;
      const once = {
        ...spec.task,
        restart,
        networks,
        container: { ...spec.task.container, mounts: [mount] },
      };
      const done = task('done', 'seed', 'COMPLETE', {
        nodeId: 'a',
        slot: 0,
        desiredState: 'SHUTDOWN',
        spec: once,
        specVersion: 9,
      });
      const swarm = [
        ...NEW,
        host('x', [], { spec: { role: 'manager' } }),
        ...['p', 'q', 'r', 's'].map((id) => host(id, [])),
      ];
      const planned = plan(
        oldWith({}, { ...others, specVersion: 9, spec: { ...spec, task: once } }, done),
        swarm,
      );
      const { nodes, services, tasks } = settle(decideJobResults, after(swarm, planned)).view;
      const ended = [...tasks.values()].map((one) => ({ ...one, id: `ended-${one.id}` }));
      const { view } = settle(decideJobs, [...nodes.values(), ...services.values(), ...ended]);
      return [...new Set(view.tasksOfService('seed').map(({ status }) => status.state))].sort();
    };
    const [volume = assert.fail()] = app('seed', ['assets']).spec.task.container.mounts;
    const bind = { kind: 'bind', source: '/etc/sysctl.d', target: '/out', readOnly: false } as Mount;
    assert.deepEqual(statesWith(bind), ['NEW']);
    assert.deepEqual(statesWith(bind, [{ target: 'host', aliases: [] }]), ['COMPLETE']);
    assert.deepEqual(statesWith({ ...bind, readOnly: true }), ['COMPLETE']);
    assert.deepEqual(statesWith(volume), ['COMPLETE', 'NEW']);
  });

  it('do not repeat a service that had ended for good, nor a global job', () => {
    const restore = (kind: 'replicated' | 'global' | 'global-job', emptyVolumes: string[] = []) => {
      const { spec, ...others } = app('seed', emptyVolumes, {
        mode: kind === 'replicated' ? { kind, replicas: 1 } : { kind },
      });
      const once = { ...spec.task, restart: { ...spec.task.restart, condition: 'on-failure' } } as const;
      const slot = kind === 'replicated' ? 1 : 0;
      const done = task('done', 'seed', 'COMPLETE', {
        nodeId: 'a',
        slot,
        desiredState: 'SHUTDOWN',
        spec: once,
        ...(kind === 'global-job' && { specVersion: 9 }),
      });
      return plan(
        oldWith({}, { ...others, specVersion: 9, spec: { ...spec, task: { ...once } } }, done),
        [...NEW, host('x', [], { spec: { role: 'manager' } })],
        { emptyVolumes },
      );
    };
    const { view } = settle(decideReplicated, after(ONE_NEW, restore('replicated')));
    assert.deepEqual([...view.tasks.keys()], ['done']);
    for (const kind of ['global', 'global-job'] as const) {
      const planned = restore(kind);
      const restored = settle(decideJobResults, after(ONE_NEW, planned)).view;
      const objects = [...restored.nodes.values(), ...restored.services.values(), ...restored.tasks.values()];
      const { tasks } = settle(kind === 'global' ? decideGlobal : decideJobs, objects).view;
      const ofSeed = [...tasks.values()].filter(({ serviceId }) => serviceId === 'seed');
      assert.deepEqual(
        ofSeed.map(({ status }) => status.state),
        ['COMPLETE'],
      );
      assert.match(planned.shown.warnings.join(), /seed had completed, and does not run on the new nodes/);
    }
    assert.match(
      restore('replicated', ['assets']).shown.warnings.join(),
      /does not fill volume assets again/,
    );
  });
});
