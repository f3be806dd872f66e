import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { nextDeviceStep } from '../../../../agent/volumes/mirrors/core/copy-step.ts';
import { type MirrorsOptions, startMirrors } from '../../../../agent/volumes/mirrors/mirrors.ts';
import type { HeldCopy } from '../../../../proto/messages.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';
import { instantDrbd } from '../../../sim/drbd/commands.ts';
import { createKernel, type Device } from '../../../sim/drbd/kernel.ts';

const PLAN = { volume: 'data', generation: 1, phase: 'in-sync', stage: 'active', primary: { id: 'own' } };

const fail = () => Promise.reject(new Error('EIO'));
const hang = () => new Promise<never>(() => undefined);

function order(change: object = {}, copyId = 'own') {
  return { copyId, action: 'follow', plan: { ...PLAN, ...change } };
}

/** Starts a node with a primary. `disk` answers all calls after those that load the copy. */
async function startPrimary(
  state: Partial<Device>,
  disk: {
    readonly save: () => Promise<void>;
    readonly ids?: () => Promise<readonly string[]>;
    readonly read?: () => Promise<never>;
  },
  orders: readonly object[],
) {
  const { clock, advance } = steppedClock(0);
  const kernel = createKernel('a', () => false);
  const drbd = instantDrbd(kernel);
  const record = { id: 'own', minor: 0, fileBytes: 1, plan: PLAN };
  await drbd.create(record, 1);
  await drbd.attach(record);
  Object.assign(kernel.devices.get('own') ?? assert.fail(), { role: 'primary', disk: 'up-to-date' }, state);
  const listings = [['own']];
  const folders = {
    ids: async () => listings.pop() ?? disk.ids?.() ?? ['own'],
    read: async (id: string) => (id === 'own' ? record : disk.read?.()),
    save: disk.save,
  };
  const volumes = { list: () => [], userIds: () => [] };
  const mirrors = startMirrors({
    drbd,
    folders,
    volumes,
    clock,
    log: () => undefined,
  } as unknown as MirrorsOptions);
  let held: HeldCopy | undefined;
  const syncMirrors = async ({ copies }: { readonly copies: readonly HeldCopy[] }) => {
    [held] = copies;
    return { orders };
  };
  mirrors.open({ sessionId: '', calls: { syncMirrors } } as never);
  return async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      await setImmediate();
      advance(1_000);
    }
    return { ...held, device: kernel.devices.get('own') };
  };
}

for (const [how, call] of Object.entries({ fails: fail, hangs: hang })) {
  it(`evicts a frozen primary although its disk ${how}, and cannot take the plan that says so`, async () => {
    const orders = [order({ generation: 2, phase: 'alone', primary: { id: 'other' } })];
    const after = await startPrimary({ disk: 'diskless', isFrozen: true }, { ids: call, save: call }, orders);
    assert.equal((await after(10)).device, undefined);
  });
}

for (const [work, disk, orders] of [
  ['stores a plan', { save: hang }, [order({ generation: 2 })]],
  ['adds another copy', { save: hang }, [order({ phase: 'new' }, 'next'), order()]],
  ['reads another copy', { save: hang, ids: async () => ['own', 'late'], read: hang }, [order()]],
  ['lists its copies', { save: hang, ids: hang }, [order()]],
] as const) {
  it(`reports a disk that begins to hang as the node ${work}`, async () => {
    const after = await startPrimary({}, disk, orders);
    assert.equal((await after(100)).report?.isHanging, true);
  });
}

it('keeps a secondary without a disk connected until its primary has left', () => {
  const stepsWith = (peer: object) => {
    const facts = { fileBytes: 1, device: { role: 'secondary', disk: 'diskless', ...peer } };
    return ['follow', 'export'].map((action) =>
      nextDeviceStep({ ...order({}, 'other'), action } as never, facts as never),
    );
  };
  assert.deepEqual(stepsWith({ peerRole: 'primary', peerDisk: 'up-to-date' }), [undefined, undefined]);
  assert.deepEqual(stepsWith({ peerRole: 'unknown', peerDisk: 'unknown' }), ['evict', 'evict']);
});

it('connects a frozen primary again only if it cannot go on alone', () => {
  const device = { connection: 'standalone', role: 'primary', disk: 'up-to-date', isFrozen: true };
  const withLink = { ...order(), details: { link: {} } };
  assert.deepEqual(
    [true, false].map((isTrusted) =>
      nextDeviceStep(withLink as never, { fileBytes: 1, device, isTrusted } as never),
    ),
    [undefined, 'connect'],
  );
});

it('tells of a plan that a slow disk is storing, but follows it only afterwards', async () => {
  const writes: (() => void)[] = [];
  const save = () => new Promise<void>((resolve) => writes.push(resolve));
  const after = await startPrimary({ isFrozen: true }, { save }, [order({ generation: 2, phase: 'alone' })]);
  const look = async () => {
    const { plan, report, device } = await after(10);
    return [plan?.generation, report?.generation, device?.isFrozen];
  };
  assert.deepEqual(await look(), [2, 1, true]);
  writes[0]?.();
  assert.deepEqual(await look(), [2, 2, false]);
  assert.equal(writes.length, 1);
});
