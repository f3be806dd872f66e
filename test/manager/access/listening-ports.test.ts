import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, it } from 'node:test';
import { followMachine } from '../../../daemon/cluster/follow-machine.ts';
import { CONTROLLERS } from '../../../manager/control-loop.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import { counter, NOW_MS } from '../api/cluster-samples.ts';
import { openOwnedSwarm } from './owned-swarm.ts';
import { DEPLOYER } from './two-stacks.ts';

const publish = (port: string) => `service update -d --publish-add ${port} shop_web`;

describe('a port on which a program of a node listens', () => {
  it('is reported by the node', async (test) => {
    const [tcp, udp] = [createServer().listen(0, '127.0.0.1'), createSocket('udp4').bind(0, '127.0.0.1')];
    await Promise.all([once(tcp, 'listening'), once(udp, 'listening')]);
    const machine = await followMachine(systemClock);
    for (const each of [tcp, udp, machine]) test.after(() => void each.close());
    assert.ok(machine.current().listeningPorts.tcp.includes((tcp.address() as AddressInfo).port));
    assert.ok(machine.current().listeningPorts.udp.includes(udp.address().port));
  });

  it('needs a share, unless the service already has it', async () => {
    const { report, must, refuses, admin } = await openOwnedSwarm();
    await must(DEPLOYER, publish('3000:81'));
    await report({ listeningPorts: { tcp: [2222, 3000], udp: [] } });
    await refuses(DEPLOYER, publish('2222:22'), /a program of a node listens.*share add port 2222/s);
    await must(DEPLOYER, publish('2222:22/udp'));
    await admin('share add port 2222 --stack shop');
    await must(DEPLOYER, publish('2222:22'));
  });

  it('is not chosen as an automatic port', async () => {
    const { report, must, store } = await openOwnedSwarm();
    await report({ listeningPorts: { tcp: [30_000], udp: [] } });
    await must(DEPLOYER, publish('target=22'));
    const context = { nowMs: NOW_MS, newId: counter('a') };
    for (const { decide } of [...CONTROLLERS, ...CONTROLLERS])
      await store.update((view) => decide(view, context).changes);
    const ports = store.view().servicesBy.named('shop_web')[0]?.endpoint?.ports;
    assert.equal(ports?.find(({ targetPort }) => targetPort === 22)?.publishedPort, 30_001);
  });
});
