import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isPublicAddress } from '../../../lib/network/public-address.ts';

test('addresses of servers on the internet are public, also those for documentation', () => {
  const addresses = ['203.0.113.7', '198.51.100.1', '100.128.0.1', '172.32.0.1', '2001:db8::1'];
  for (const address of [...addresses, '::ffff:203.0.113.7']) assert.ok(isPublicAddress(address), address);
});

test('private, shared, local and reserved addresses are not public, and neither are names', () => {
  const v4 = ['10.1.2.3', '172.30.0.11', '192.168.1.1', '100.64.0.1', '127.0.0.1', '169.254.1.1', '0.0.0.0'];
  const v6 = ['::', '::1', 'fd00::1', 'fe80::1', '::ffff:10.0.0.1'];
  for (const address of [...v4, ...v6, '247.83.0.2', 'example.com', ''])
    assert.ok(!isPublicAddress(address), address);
});
