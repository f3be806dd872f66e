import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type RequestOptions, request } from 'node:https';
import { type AddressInfo, createServer } from 'node:net';
import { describe, it } from 'node:test';
import { openDockerTcp } from '../../../daemon/entrances/docker-tcp.ts';
import { SkepError } from '../../../lib/errors.ts';
import { exportContext } from '../../../manager/ca/docker-access.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { pause, systemClock, systemRandom } from '../../../platform/system-clock.ts';
import { clusterObject, createTestStore, put } from '../../manager/dispatcher/cluster-fixture.ts';

async function freeAddress(): Promise<string> {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return `127.0.0.1:${port}`;
}

describe("Docker's API over TLS", () => {
  it('lets a context change nothing without a leader', { timeout: 60_000 }, async (test) => {
    const store = createTestStore(Date.now);
    const seams = { clock: systemClock, random: systemRandom, log: () => undefined };
    await put(store, clusterObject(await createRootAuthority({ nowMs: Date.now(), random: systemRandom })));
    const address = await freeAddress();
    const wanted = { name: 'laptop', address, expiryMs: 3_600_000 };
    const context = await exportContext({ ...seams, store, nowMs: Date.now }, wanted);
    let hasLeader = true;
    const readBarrier = async () => {
      if (!hasLeader) throw new SkepError('UNAVAILABLE', 'no leader');
    };
    const server = await openDockerTcp({
      ...{ ...seams, address, version: '1', nodeId: () => 'm1' },
      node: { recorder: { record: () => undefined } } as never,
      currentManager: () => ({ store, replica: { readBarrier }, advertiseAddress: address }),
    });
    test.after(server.close);
    const tls = { ca: context.authorityPem, cert: context.certificatePem, key: context.keyPem, agent: false };
    // Only an admitted client learns that the path does not exist.
    const statusOf = async (options: RequestOptions) => {
      const [response] = await once(
        request(`https://${address}/none`, { ...tls, ...options }).end(),
        'response',
      );
      return response.resume().statusCode;
    };
    while (!test.signal.aborted && !(await statusOf({}).catch(() => 0))) await pause(systemClock, 50);
    const attach = { headers: { connection: 'Upgrade', upgrade: 'websocket' } };
    const statuses = () => Promise.all([{}, { method: 'POST' }, { method: 'DELETE' }, attach].map(statusOf));
    assert.deepEqual(await statuses(), [404, 404, 404, 404]);
    hasLeader = false;
    assert.deepEqual(await statuses(), [404, 503, 503, 503]);
  });
});
