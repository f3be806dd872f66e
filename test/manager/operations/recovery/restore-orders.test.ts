import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Cluster } from '../../../../lib/domain/objects.ts';
import { recoveryOf } from '../../../../manager/rules/swarm/recovery.ts';
import { cluster } from '../../api/cluster-samples.ts';
import {
  doorsOf,
  KINDS,
  type Kind,
  later,
  PRODUCTION,
  restoredInto,
  STANDBY,
  takenOver,
  withNew,
  without,
  withoutRecord,
} from './swarm-doors.ts';

function restoredUnlessRefused(backup: Cluster, swarm: Cluster): Cluster | undefined {
  try {
    return restoredInto(backup, swarm);
  } catch (thrown) {
    assert.match(String(thrown), /may have revoked/);
    return undefined;
  }
}

const change = fc.record({
  kind: fc.constantFrom(...KINDS),
  name: fc.constantFrom('ada', 'bob', 'ada-first'),
  removes: fc.boolean(),
});
const apply = (
  swarm: Cluster,
  { kind, name, removes }: { kind: Kind; name: string; removes: boolean },
  secret: string,
) => (removes ? without(swarm, kind, name) : withNew(swarm, kind, name, secret));

describe('random changes and restores', () => {
  it('make a standby that nobody has changed equal to the old swarm', async () => {
    const holds = (rounds: readonly (readonly Parameters<typeof apply>[1][])[]) => {
      let [production, standby] = [PRODUCTION, STANDBY];
      for (const [round, changes] of rounds.entries()) {
        production = later(
          changes.reduce((swarm, one, at) => apply(swarm, one, `s${round}-${at}`), production),
        );
        standby = restoredInto(production, standby);
        assert.deepEqual(doorsOf(standby), doorsOf(production));
      }
    };
    await fc.assert(fc.property(fc.array(fc.array(change), { maxLength: 4 }), holds), {
      seed: 1,
      numRuns: 100,
    });
  });

  it('open nothing that either swarm has closed, whichever backups are restored in whichever order', async () => {
    const step = fc.oneof(
      fc.record({ on: fc.constantFrom('production', 'standby'), change }),
      fc.record({ backupsAgo: fc.constantFrom(0, 0, 1, 2), takesOver: fc.constantFrom(false, false, true) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 30, size: 'max' }), (steps) => {
        const swarms = { production: PRODUCTION, standby: STANDBY };
        // The standby can only know what production has closed up to the newest backup that it has seen.
        const backups = [{ swarm: PRODUCTION, closed: [] as readonly string[] }];
        const closed = { production: new Set<string>(), standby: new Set<string>() };
        for (const [at, one] of steps.entries()) {
          if ('change' in one) {
            const before = doorsOf(swarms[one.on]);
            swarms[one.on] = apply(swarms[one.on], one.change, `s${at}`);
            const now = doorsOf(swarms[one.on]);
            for (const door of before) if (!now.includes(door)) closed[one.on].add(door);
            continue;
          }
          swarms.production = later(swarms.production);
          backups.unshift({ swarm: swarms.production, closed: [...closed.production] });
          const backup = backups[Math.min(one.backupsAgo, backups.length - 1)] ?? assert.fail();
          swarms.standby = restoredInto(backup.swarm, swarms.standby);
          if (one.takesOver) swarms.standby = takenOver(swarms.standby);
          for (const door of backup.closed) closed.standby.add(door);
          assert.deepEqual(
            doorsOf(swarms.standby).filter((door) => closed.standby.has(door)),
            [],
          );
        }
      }),
      { seed: 7, numRuns: 2_000 },
    );
  });

  it('open nothing that a swarm knows to be closed, however four swarms restore each other', async () => {
    const on = fc.nat(3);
    const step = fc.oneof(
      fc.record({ on, change }),
      fc.record({ on, from: on, stepsAgo: fc.nat(8), takesOver: fc.boolean(), isOf040: fc.boolean() }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 16, size: 'max' }), (steps) => {
        const first = [PRODUCTION, STANDBY, cluster({ id: 'third' }), cluster({ id: 'fourth' })];
        const history = [first.map((swarm) => ({ swarm, closed: [] as readonly string[] }))];
        for (const [at, one] of steps.entries()) {
          const all = history[0] ?? assert.fail();
          const { swarm, closed } = all[one.on] ?? assert.fail();
          if ('change' in one) {
            const changed = later(apply(swarm, one.change, `s${at}`));
            const ended = doorsOf(swarm).filter((door) => !doorsOf(changed).includes(door));
            history.unshift(all.with(one.on, { swarm: changed, closed: [...closed, ...ended] }));
            continue;
          }
          const backup = (history[one.stepsAgo] ?? all)[one.from] ?? assert.fail();
          let next = restoredUnlessRefused(backup.swarm, swarm);
          if (next === undefined) continue;
          const { formerClusterIds } = recoveryOf({ cluster: next });
          // The rehearsal of a stranger replaces the earlier one, with all that the swarm knew from it.
          const startsAgain = recoveryOf({ cluster: swarm }).formerClusterIds.some(
            (id) => !formerClusterIds.includes(id),
          );
          const known = [...(startsAgain ? [] : closed), ...(one.from === one.on ? [] : backup.closed)];
          assert.deepEqual(
            doorsOf(next).filter((door) => known.includes(door)),
            [],
          );
          if (one.takesOver) next = takenOver(next);
          if (one.takesOver && one.isOf040) next = withoutRecord(next);
          const { version, updatedAtMs } = later(swarm);
          history.unshift(all.with(one.on, { swarm: { ...next, version, updatedAtMs }, closed: known }));
        }
      }),
      { seed: 11, numRuns: 1_000 },
    );
  });
});
