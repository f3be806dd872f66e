import assert from 'node:assert/strict';
import { it } from 'node:test';
import { anchorSubnetOf } from '../../../lib/network/anchor-subnet.ts';

const link = (...cidrs: readonly string[]) =>
  cidrs.map((cidr) => ({ cidr, address: cidr.replace(/\/.*/, '') }));

it('the anchor is the private address beside the public one of a Droplet', () => {
  const links = [link('10.114.0.2/20'), link('164.90.1.2/20', '10.19.0.5/16')];
  assert.equal(anchorSubnetOf('DigitalOcean', links, '164.90.1.2'), '10.19.0.0/16');
  assert.equal(anchorSubnetOf('DigitalOcean', links, '10.19.0.5'), undefined);
  assert.equal(anchorSubnetOf('Hetzner', links, '10.114.0.2'), undefined);
});
