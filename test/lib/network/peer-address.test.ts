import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { hostOfPeer } from '../../../lib/network/ip-address.ts';

describe('hostOfPeer', () => {
  it('returns the address without port and brackets, and IPv4 addresses in their normal form', () => {
    assert.equal(hostOfPeer('192.0.2.1:2377'), '192.0.2.1');
    assert.equal(hostOfPeer('::ffff:192.0.2.1:2377'), '192.0.2.1');
    assert.equal(hostOfPeer('[2001:db8::1]:2377'), '2001:db8::1');
    assert.equal(hostOfPeer('2001:db8::1:2377'), '2001:db8::1');
    assert.equal(hostOfPeer('h1:2377'), 'h1');
    assert.equal(hostOfPeer('unix:/run/skep/skep.sock'), 'unix:/run/skep/skep.sock');
  });
});
