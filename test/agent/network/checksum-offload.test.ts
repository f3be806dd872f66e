import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { createOverlay, inside, networkStateOf, skipReason, type TestOverlay } from './overlay-hosts.ts';

describe('the checksum offload of the overlay', { skip: skipReason() }, () => {
  let overlay: TestOverlay;
  const run = (command: string) => inside(overlay.hosts[0].namespace, ...command.split(' '));
  const changeAddress = (verb: string) => run(`ip address ${verb} ${overlay.hosts[0].address}/24 dev eth0`);
  const offloadAfterComparison = async () => {
    await overlay.hosts[0].network.compare();
    return /tx-checksumming: (\w+)/.exec(await run('ethtool --show-offload skep0'))?.[1];
  };

  before(() => {
    overlay = createOverlay();
    overlay.hosts[0].network.apply(networkStateOf(overlay, [], []));
  });
  after(() => overlay?.remove());

  it('is off only while a device with checksums is behind NAT', async () => {
    assert.equal(await offloadAfterComparison(), 'on');
    await changeAddress('delete');
    assert.equal(await offloadAfterComparison(), 'off');
    await changeAddress('add');
    assert.equal(await offloadAfterComparison(), 'on');
  });

  it('stays off if the admin has turned it off', async () => {
    await run('ethtool --offload skep0 tx off');
    for (const verb of ['delete', 'add']) {
      await changeAddress(verb);
      assert.equal(await offloadAfterComparison(), 'off');
    }
  });

  it('is on for a device that was created behind NAT', async () => {
    await changeAddress('delete');
    await run('ip link delete skep0');
    assert.deepEqual([await offloadAfterComparison(), await offloadAfterComparison()], ['on', 'on']);
  });
});
