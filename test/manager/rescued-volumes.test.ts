import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DAY_MS } from '../../lib/text/units.ts';
import { changesForOnlyManager } from '../../manager/backup/core/only-manager.ts';
import { replaceFolderRule } from '../../manager/rules/volumes/volume-data-rules.ts';
import { beginHold } from '../../manager/rules/volumes/volume-holds.ts';
import { whyLost, withFolder } from '../../manager/rules/volumes/volume-places.ts';
import { onlyCopies } from '../../manager/rules/volumes/volume-rules.ts';
import { claim, reasons, report, type Swarm, withDatabase, worker } from './database-swarm.ts';
import { host } from './volume-swarm.ts';

const recordOf = (swarm: Swarm) => swarm.volume() ?? assert.fail('no volume');
const lossOf = (swarm: Swarm) => whyLost(swarm.plane.view, recordOf(swarm)) ?? '';

describe('a volume after the managers continued from an old state', () => {
  function rescued(): Swarm {
    const swarm = withDatabase();
    report(swarm, worker('h3', { data: 'abandoned' }));
    const endpoints = { address: 'h1:2377', raftAddress: 'h1:2378' };
    swarm.plane.apply(
      changesForOnlyManager(swarm.plane.view, { nodeId: 'h1', endpoints, certificateExpiresAtMs: 0 }),
    );
    report(swarm, host('h1'));
    report(swarm, worker('h2', { data: 'first' }));
    assert.match(claim(swarm, 'h2', 'first') ?? '', /h3 may have newer data/);
    return swarm;
  }

  it('waits for a choice if another node got it since', () => {
    const swarm = rescued();
    report(swarm, worker('h3', { data: 'restored' }));
    assert.match(claim(swarm, 'h2', 'first') ?? '', /h3 may have newer data/);
    assert.match(reasons(swarm), /skep volume adopt data --node h3/);
  });

  it('continues beside folders that the state knows, and then ignores new ones', () => {
    const swarm = rescued();
    for (const data of ['abandoned', 'later']) {
      report(swarm, worker('h3', { data }));
      assert.equal(claim(swarm, 'h2', 'first'), undefined);
    }
  });

  it('waits for a node that is only late for the new leader', () => {
    const swarm = rescued();
    const late = worker('h3', { data: 'abandoned' });
    report(swarm, { ...late, status: { ...late.status, state: 'disconnected' } });
    report(swarm, worker('h3', { data: 'restored' }));
    assert.match(claim(swarm, 'h2', 'first') ?? '', /h3 may have newer data/);
  });

  it('does not wait for a node that is down', () => {
    const swarm = rescued();
    swarm.setState('h3', 'down');
    assert.equal(claim(swarm, 'h2', 'first'), undefined);
  });

  it('still asks that node when it returns, also after a move', () => {
    const swarm = rescued();
    swarm.setState('h3', 'down');
    swarm.agents.run(8 * DAY_MS);
    swarm.plane.apply([{ kind: 'put', object: withFolder(recordOf(swarm), 'h2', 'copy') }]);
    report(swarm, worker('h2', { data: 'copy' }));
    report(swarm, worker('h3', { data: 'restored' }));
    assert.match(lossOf(swarm), /h3 has a folder for it that is newer/);
    assert.deepEqual([...onlyCopies(swarm.plane.view).keys()].sort(), ['h2', 'h3']);
  });

  it('asks the machines that join within a week, without waiting for them', () => {
    for (const [days, loss] of [
      [6, /h4 has a folder/],
      [8, /^$/],
    ] as const) {
      const swarm = rescued();
      report(swarm, worker('h3'));
      swarm.agents.run(days * DAY_MS);
      const joining = worker('h4');
      report(swarm, { ...joining, status: { ...joining.status, state: 'unknown' } });
      assert.equal(claim(swarm, 'h2', 'first'), undefined);
      report(swarm, worker('h4', { data: 'restored' }));
      assert.match(lossOf(swarm), loss);
    }
  });

  it('stays the same volume for its backups if the user keeps its folder', () => {
    const swarm = rescued();
    report(swarm, worker('h3', { data: 'restored' }));
    swarm.plane.apply([{ kind: 'put', object: { ...recordOf(swarm), lineage: 'earlier' } }]);
    swarm.plane.apply(beginHold(swarm.plane.view, 'data', 'hold', '', 0));
    const folder = { name: 'data', nodeId: 'h2', identity: 'first', holdId: 'hold' };
    swarm.plane.apply(
      replaceFolderRule(swarm.plane.view, { ...folder, isSameData: false, replacesData: false }),
    );
    assert.deepEqual([lossOf(swarm), recordOf(swarm).lineage], ['', 'earlier']);
  });
});
