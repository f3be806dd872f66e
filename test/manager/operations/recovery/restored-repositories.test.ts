import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Repository, StoreObject } from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { takeOverStep } from '../../../../manager/operations/recovery/core/rehearsal.ts';
import { isMissing } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { NOW_MS, viewOf } from '../../api/cluster-samples.ts';
import { MANAGER } from './backed-up-swarm.ts';
import { app, host, NEW, notes, OLD, plan, repository } from './old-swarm.ts';

const SAVED = repository('bill');
const OTHER = { ...SAVED, id: 'other' };
const stopped = (one: Repository): Repository => ({ ...one, spec: { ...one.spec, suspended: true } });

/** Restores the stack `bill` beside `own`. Returns the active repositories after the restore and after the take-over. */
function restore(saved: readonly Repository[], own: readonly Repository[], stack: string) {
  const old = [...OLD, host('m'), app('bill_web', [], { labels: { [STACK_LABEL]: 'bill' } }), ...saved];
  const objects = new Map([...NEW, MANAGER, ...own].map((object) => [object.id, object]));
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

    it('leaves those of other stacks alone', () => {
      const shop = { ...repository('shop'), id: 'shop' };
      assert.deepEqual(restore([], [shop], stack).states, [['shop'], ['shop']]);
    });
  });
}
