import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Repository, StoreObject } from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { takeOverStep } from '../../../../manager/operations/recovery/core/rehearsal.ts';
import { isMissing } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { cluster, NOW_MS, viewOf } from '../../api/cluster-samples.ts';
import { MANAGER } from './backed-up-swarm.ts';
import { after, app, host, NEW, notes, OLD, plan, repository } from './old-swarm.ts';

const WEB = app('bill_web', [], { labels: { [STACK_LABEL]: 'bill' } });
const SAVED = repository('bill');
const OTHER = { ...SAVED, id: 'other' };
const stopped = (one: Repository): Repository => ({ ...one, spec: { ...one.spec, suspended: true } });

/** Restores the stack `bill` beside `own`. Returns the active repositories after the restore and after the take-over. */
function restore(saved: readonly Repository[], own: readonly Repository[], stack: string, swarm = NEW) {
  const old = [...OLD, host('m'), WEB, ...saved];
  const objects = new Map([...swarm, MANAGER, ...own].map((object) => [object.id, object]));
  const view = () => viewOf(...objects.values());
  const store = (changed: readonly StoreObject[]) => changed.map((object) => objects.set(object.id, object));
  const active = () =>
    [...view().repositories.values()].flatMap(({ id, spec }) => (spec.suspended ? [] : id));
  const first = plan(old, [...objects.values()], { stack });
  store(first.settings);
  // A new leader plans again.
  const second = plan(old, [...objects.values()], { stack, hasSettings: true });
  store(second.settings);
  store(second.groups.flat().filter((object) => isMissing(view(), object)));
  const rehearsing = active();
  for (let step = takeOverStep(view(), NOW_MS); step.length > 0; step = takeOverStep(view(), NOW_MS))
    store(step.flatMap((change) => (change.kind === 'put' ? change.object : [])));
  return { states: [rehearsing, active()], shown: first.shown, text: notes(first) };
}

it('names the repository that has deployed a stack before its restore', () => {
  const beside = (own: Repository) => () =>
    plan([...OLD, host('m'), WEB], [...NEW, MANAGER, WEB, own], { stack: 'bill' });
  assert.throws(beside(SAVED), { help: 'first run skep gitops suspend bill and skep stack rm bill' });
  assert.throws(beside(stopped(SAVED)), { help: 'remove it first: skep stack rm bill' });
});

for (const stack of ['', 'bill']) {
  describe(`the repository of a stack in ${stack === '' ? 'a whole restore' : 'its own restore'}`, () => {
    it('waits for the take-over, also if the swarm still has it', () => {
      for (const own of [[], [SAVED]]) {
        const { states, shown } = restore([SAVED], own, stack);
        assert.deepEqual(states, [[], [SAVED.id]]);
        assert.ok(shown.suspended.includes('1 git stack'));
      }
      assert.deepEqual(restore([stopped(SAVED)], [SAVED], stack).states, [[], [SAVED.id]]);
    });

    it('stays suspended if a user has suspended it', () => {
      assert.deepEqual(restore([stopped(SAVED)], [], stack).states, [[], []]);
      assert.deepEqual(restore([SAVED], [stopped(SAVED)], stack).states, [[], []]);
    });

    it('waits for a user if the backup does not know it', () => {
      for (const saved of [[], [SAVED]]) {
        const { states, text } = restore(saved, [OTHER], stack);
        assert.deepEqual(states, [[], []]);
        assert.match(text, /skep gitops resume bill/);
      }
      assert.match(restore([SAVED], [OTHER], stack).text, /repository of stack bill: this swarm has its own/);
    });

    it('is not resumed for the rehearsal of another backup', () => {
      const earlier = plan([...OLD, host('m'), WEB, SAVED], [...NEW, MANAGER], { stack: 'bill' });
      const { states, text } = restore([], [stopped(SAVED)], stack, after(NEW, { ...earlier, groups: [] }));
      assert.deepEqual(states, [[], []]);
      assert.match(text, /skep gitops resume bill/);
    });

    it('waits for a user if the swarm has removed it since its backup', () => {
      const { states, text } = restore([SAVED], [], stack, OLD);
      assert.deepEqual(states, [[], []]);
      assert.match(text, /skep gitops resume bill/);
    });

    it('waits for a user after a take-over, since the swarm may have removed it', () => {
      const activeAfter = (isTakenOver: boolean) => {
        const taken = {
          clusterId: 'old',
          version: 0,
          updatedAtMs: 0,
          items: [],
          formerClusterIds: [],
          isTakenOver,
        };
        const recovery = { backups: [], formerClusterIds: ['old'], isHintDismissed: false, taken };
        return restore([SAVED], [], stack, [...NEW, cluster({ id: 'new', recovery })]).states[1];
      };
      assert.deepEqual([false, true].map(activeAfter), [[SAVED.id], []]);
    });

    it('leaves those of other stacks alone', () => {
      const shop = { ...repository('shop'), id: 'shop' };
      assert.deepEqual(restore([], [shop], stack).states, [['shop'], ['shop']]);
    });
  });
}
