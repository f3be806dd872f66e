import assert from 'node:assert/strict';
import { before, describe } from 'node:test';
import { addCases, type Bench, COPY, type Side, setUp } from './cases.ts';
import { instantDrbd } from './commands.ts';
import { createKernel, type Kernel, reboot, rowsOn, takeImage, tick, writeRow } from './kernel.ts';

function sideOf(kernel: Kernel): Side {
  const acknowledged = new Set<number>();
  const device = () => kernel.devices.get(COPY.id) ?? assert.fail('no device');
  let kills = 0;
  return {
    drbd: instantDrbd(kernel, () => kills++),
    address: kernel.name,
    async write(row) {
      const killsBefore = kills;
      writeRow(device(), row, () => kills === killsBefore && acknowledged.add(row));
    },
    isAcknowledged: async (row) => acknowledged.has(row),
    has: async (row) => rowsOn(device())?.has(row) === true,
    setDiskFailed: async (hasFailed) => Object.assign(kernel.backings.get(COPY.id) ?? {}, { hasFailed }),
    cyclePower: async () => reboot(kernel),
    takeImage: async () => takeImage(kernel),
    setPaused: (isPaused) => Object.assign(kernel, { isPaused }),
  };
}

describe('the model of DRBD', () => {
  const cable = { isCut: false };
  const kernels = [createKernel('a', () => cable.isCut), createKernel('b', () => cable.isCut)] as const;
  const bench: Bench = {
    primary: sideOf(kernels[0]),
    secondary: sideOf(kernels[1]),
    setCut: async (isCut) => Object.assign(cable, { isCut }),
    passTime: async () => tick(kernels, () => true),
  };
  before(() => setUp(bench));
  addCases(() => bench);
});
