import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { type MirrorsOptions, startMirrors } from '../../../../agent/volumes/mirrors/mirrors.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';
import { modelDrbd } from '../../../sim/drbd/commands.ts';
import { createKernel } from '../../../sim/drbd/kernel.ts';

it('evicts a frozen primary although its disk cannot take the plan that says so', async () => {
  const { clock, advance } = steppedClock(0);
  const kernel = createKernel('a', () => false);
  const drbd = modelDrbd({
    kernel,
    newContent: () => ({ rows: new Set() }),
    kill: () => undefined,
    work: async () => undefined,
  });
  const plan = { volume: 'data', generation: 1, phase: 'in-sync', stage: 'active', primary: { id: 'own' } };
  const record = { id: 'own', minor: 0, fileBytes: 1, plan };
  await drbd.create(record, 1);
  await drbd.attach(record);
  Object.assign(kernel.devices.get('own') ?? assert.fail(), {
    role: 'primary',
    disk: 'diskless',
    isFrozen: true,
  });
  const listings = [['own']];
  const fail = () => Promise.reject(new Error('EIO'));
  const folders = { ids: async () => listings.pop() ?? fail(), read: async () => record, save: fail };
  const volumes = { list: () => [], userIds: () => [] };
  const mirrors = startMirrors({
    drbd,
    folders,
    volumes,
    clock,
    log: () => undefined,
  } as unknown as MirrorsOptions);
  const orders = [
    {
      copyId: 'own',
      action: 'follow',
      plan: { ...plan, generation: 2, phase: 'alone', primary: { id: 'other' } },
    },
  ];
  mirrors.open({ sessionId: '', calls: { syncMirrors: async () => ({ orders }) } } as never);
  for (let second = 0; second < 10; second++) {
    await setImmediate();
    advance(1_000);
  }
  mirrors.close();
  assert.equal(kernel.devices.size, 0);
});
