import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { rollBackStackRule } from '../../../../manager/rules/deploys/history.ts';
import { findService } from '../../../../manager/rules/find.ts';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { deployStackSteps } from '../../../../manager/rules/stacks/stack-rules.ts';
import { createSwarm } from '../../volume-swarm.ts';

const MEMBERS = ['a', 'b', 'c'];
const BLANK = blankServiceSpec('', { kind: 'replicated', replicas: 1 }, 'web:1');
const GROUP = { updateGroup: 'db' };

type Settings = (name: string) => Partial<ServiceSpec>;

/** The members run on a node each. The version `bad` crashes after two seconds. */
function openGroup(settings: Settings = () => GROUP) {
  const swarm = createSwarm(undefined, (_image, { spec }) =>
    spec.container.args[0] === 'bad' ? { endsAfterMs: 2_000, exitCode: 1 } : {},
  );
  const { plane, agents } = swarm;
  const placement = { ...BLANK.task.placement, antiAffinity: { rules: ['service.labels.part=db'] } };
  const specOf = (name: string, version: string): ServiceSpec => ({
    ...BLANK,
    name,
    labels: { part: 'db' },
    task: { ...BLANK.task, placement, container: { ...BLANK.task.container, args: [version] } },
    ...settings(name),
  });
  const running = (name: string) =>
    plane.view
      .tasksOfService(findService(plane.view, name).id)
      .find(({ status }) => status.state === 'RUNNING');
  for (const name of MEMBERS) swarm.create(specOf(name, '1'));
  agents.run(10_000);
  return {
    swarm,
    running,
    status: (name: string) => findService(plane.view, name).updateStatus,
    update(version: string, more: Partial<ServiceSpec> = {}, names = MEMBERS): void {
      for (const name of names) swarm.update(name, { ...specOf(name, version), ...more });
    },
    deploy(version: string, more: Partial<ServiceSpec> = {}): void {
      const services = MEMBERS.map((name) => ({ spec: { ...specOf(name, version), ...more } }));
      const request = {
        name: 'shop',
        services,
        networks: [],
        externalNetworks: [],
        files: [],
        prune: false,
        resolveImage: 'never',
      } as const;
      const steps = deployStackSteps(plane.view, swarm.context(), request, new Map());
      let step = steps.next();
      while (!step.done) step = steps.next();
      plane.apply(step.value.changes);
    },
    /** Returns the different versions of the members during half a minute. */
    watch(): readonly string[] {
      const seen = new Set<string>();
      for (let count = 0; count < 30; count++) {
        agents.run(1_000);
        seen.add(MEMBERS.map((name) => running(name)?.spec.container.args[0] ?? '-').join(' '));
      }
      return [...seen];
    },
  };
}

describe('the services of an update group', () => {
  it('are updated and rolled back one after the other', () => {
    const { swarm, update, watch } = openGroup();
    update('2');
    assert.deepEqual(watch(), ['2 1 1', '2 2 1', '2 2 2']);
    for (const reference of MEMBERS) {
      const request = { reference, version: 0, rollback: true };
      swarm.plane.apply(updateServiceRule(swarm.plane.view, swarm.context(), request).changes);
    }
    assert.deepEqual(watch(), ['1 2 2', '1 1 2', '1 1 1']);
    assert.deepEqual(swarm.places(), ['h1', 'h2', 'h3']);
  });

  it('wait for the one that has begun', () => {
    const { swarm, update, watch, status } = openGroup();
    update('2', {}, ['c']);
    swarm.agents.run(1_000);
    update('2', {}, ['a']);
    swarm.agents.run(1_000);
    assert.match(status('a')?.message ?? '', /waiting for the update of c/);
    assert.deepEqual(watch(), ['1 1 2', '2 1 2']);
  });

  for (const failureAction of ['pause', 'rollback'] as const) {
    it(`keep their tasks after a ${failureAction} of the first, also if the update brought the group`, () => {
      const { update, watch, status } = openGroup(() => ({ update: { ...BLANK.update, failureAction } }));
      update('bad', GROUP);
      for (const versions of watch()) assert.match(versions, / 1 1$/);
      for (const name of ['b', 'c'])
        assert.match(status(name)?.message ?? '', /the update of a, .* has failed/);
      update('2', GROUP);
      assert.equal(watch().at(-1), '2 2 2');
    });
  }

  it('stop no task while another member is down, and give up at the deadline', () => {
    const { swarm, update, watch, status, running } = openGroup();
    swarm.setState(running('c')?.nodeId ?? '', 'down');
    update('2', {}, ['a', 'b']);
    assert.deepEqual(watch(), ['1 1 1']);
    swarm.agents.run(600_000);
    assert.match(status('a')?.message ?? '', /^update paused: c, in the same update group, is not ready/);
    assert.equal(status('b')?.state, 'paused');
  });

  it('are all repaired when none of them runs', () => {
    const { swarm, update, watch, running } = openGroup(() => ({}));
    update('bad');
    swarm.agents.run(3_000);
    assert.deepEqual(MEMBERS.filter(running), []);
    update('2', GROUP);
    assert.deepEqual(watch(), ['2 2 2']);
  });

  it('take turns in the update that ends their group', () => {
    const { update, watch } = openGroup(() => ({}));
    update('2', GROUP);
    watch();
    update('1');
    assert.deepEqual(watch(), ['1 2 2', '1 1 2', '1 1 1']);
    update('3');
    assert.deepEqual(watch(), ['3 3 3']);
  });

  it('take turns when the deploy that brought their group is taken back', () => {
    const { swarm, deploy, watch } = openGroup(() => ({ labels: { part: 'db', [STACK_LABEL]: 'shop' } }));
    deploy('2');
    watch();
    deploy('3', GROUP);
    assert.equal(watch().at(-1), '3 3 3');
    swarm.plane.apply(rollBackStackRule(swarm.plane.view, swarm.context(), { name: 'shop' }).changes);
    assert.deepEqual(watch(), ['2 3 3', '2 2 3', '2 2 2']);
  });

  it('do not wait for other stacks', () => {
    const { update, watch } = openGroup((name) => ({ ...GROUP, labels: { [STACK_LABEL]: name } }));
    update('2');
    assert.deepEqual(watch(), ['2 2 2']);
  });
});
