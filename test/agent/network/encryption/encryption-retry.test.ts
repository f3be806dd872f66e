import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createEncryption } from '../../../../agent/network/encryption/encryption.ts';
import { getFamily } from '../../../../agent/network/netlink/core/generic-netlink.ts';
import { dumpMessage } from '../../../../agent/network/netlink/core/netlink-codec.ts';

/** The answer of a kernel that has WireGuard. */
const FAMILY = Buffer.from(
  '2c000000100000000000000000000000010200000e000200776972656775617264000000060001001e000000',
  'hex',
);

describe('a comparison of encrypted networks with the kernel', () => {
  it('reads old routes again if it failed before it deleted them', async (test) => {
    let routeReads = 0;
    let nftFails = true;
    const encryption = createEncryption({
      facts: { nodeId: 'n1', dataPathAddress: '192.0.2.1', dataPathPort: 4789 },
      send: async (messages) =>
        messages.map(({ description }) => {
          if (description === dumpMessage('routes').description) routeReads++;
          return { errno: 0, messages: description === getFamily('wireguard').description ? [FAMILY] : [] };
        }),
      clock: { nowMs: () => 0, schedule: () => () => undefined },
      log: () => undefined,
      overlayApplied: async () => undefined,
      runNft: async () => {
        if (nftFails) throw new Error('nft failed');
        return '';
      },
    });
    test.after(encryption.close);
    await encryption.applied();
    encryption.apply({ peers: [], networks: [], balancers: [], backends: [] });
    await encryption.applied();
    assert.equal(routeReads, 1);
    nftFails = false;
    await encryption.compare();
    assert.equal(routeReads, 2);
    await encryption.compare();
    assert.equal(routeReads, 2);
  });
});
