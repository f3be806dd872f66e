import { it } from 'node:test';
import { hostAddress, spareAddress } from '../../../playground/core/names.ts';
import { bringUp, eventually, skip } from '../test-cluster.ts';
import { deploySite, holdersOf, sh, untilAllStandBy, visit } from './scene.ts';

it('an address leaves a node that cannot reach the only task', { skip }, async (test) => {
  const cluster = await bringUp('address-link', { managers: 1, workers: 2 });
  test.after(cluster.close);
  const { subnet } = cluster.state;
  const address = spareAddress(subnet);
  await deploySite(cluster);
  await sh(cluster, 'h1', 'skep service update --quiet --constraint-add node.hostname==h3 web');
  await sh(cluster, 'h1', `skep address add ${address}`);
  await untilAllStandBy(cluster, address);
  if ((await holdersOf(cluster, address)).join() !== 'h2')
    await sh(cluster, 'h1', `skep address move ${address} --to h2`);
  await sh(cluster, 'h2', `ip route add blackhole ${hostAddress(subnet, 'h3')}`);
  await eventually('the site answers through h1', async () => {
    const holders = await holdersOf(cluster, address);
    return holders.join() === 'h1' ? visit(cluster, address) : `it is on [${holders}]`;
  });
});
