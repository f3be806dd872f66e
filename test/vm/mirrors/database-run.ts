// PostgreSQL with three writers on a replicated volume: `node dist/test/vm/mirrors/database-run.js`. It prints the parts
// of each failover, and the commits a second.

import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { compareCommitRates } from './commit-rate.ts';
import { CASES, check, deployAndEncrypt, goBack, type Scene, setUp } from './database-cases.ts';
import { bringUpSwarm, type Swarm } from './swarm.ts';

describe('a database on a replicated volume', () => {
  let swarm: Swarm;
  let scene: Scene;
  before(async () => {
    swarm = await bringUpSwarm();
    scene = await setUp(swarm);
    await swarm.skep(`volume replicate ${scene.database.name} --size 256m`);
    await check(scene);
  });
  after(() => swarm?.close());

  for (const [name, run] of CASES) {
    it(`keeps its rows when ${name}`, async () => {
      await run({ ...scene, ...(await swarm.pairOf(scene.database.name)) });
      await swarm.pairOf(scene.database.name);
      await check(scene);
    });
  }

  it('returns to a snapshot, and to an ordinary volume', () => goBack(scene));

  it('is measured beside other storage', async () => {
    const [former = assert.fail('the folder was not kept')] =
      /\S+_former_\S+/.exec(await swarm.skep('volume ls')) ?? [];
    await compareCommitRates(swarm, former);
  });

  it('is deployed from a file, and follows the swarm into WireGuard', () => deployAndEncrypt(scene));
});
