import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createPeerClient } from '../../../../agent/images/transfer/peer-client.ts';
import { CLUSTER_ID, startTransferCluster } from './transfer-cluster.ts';

describe('the transfer server', () => {
  it('says that its node has no session, and logs nothing', async (test) => {
    const cluster = await startTransferCluster();
    const asked = await cluster.addNode('n1');
    const { current, watch } = (await cluster.addNode('n2')).identities;
    const client = createPeerClient({ clusterId: CLUSTER_ID, tls: current, onTlsChange: watch });
    test.after(() => {
      client.close();
      return cluster.close();
    });
    assert.equal(await client.hasSession(asked.source, test.signal), false);
    assert.equal(asked.log.text(), '');
  });
});
