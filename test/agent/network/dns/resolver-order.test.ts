import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  AVOIDED_MS,
  type Avoided,
  afterAttempt,
  orderResolvers,
} from '../../../../agent/network/dns/core/resolvers.ts';

const [A, B, C] = ['192.0.2.1', '192.0.2.2', '2001:db8::3'].map((address) => ({ address, port: 53 })) as [
  { address: string; port: number },
  { address: string; port: number },
  { address: string; port: number },
];
const NONE: Avoided = new Map();

describe('the order of resolvers', () => {
  it('is the configured one, with unresponsive resolvers at the end for a while', () => {
    assert.deepEqual(orderResolvers([A, B, C], NONE, 0), [A, B, C]);
    const avoided = afterAttempt(NONE, A, false, 1_000);
    assert.deepEqual(orderResolvers([A, B, C], avoided, 1_000), [B, C, A]);
    assert.deepEqual(orderResolvers([A, B, C], avoided, 1_000 + AVOIDED_MS), [A, B, C]);
  });

  it('is the configured one if no resolver responds', () => {
    const avoided = [B, A].reduce((known, one) => afterAttempt(known, one, false, 0), NONE);
    assert.deepEqual(orderResolvers([A, B], avoided, 1), [A, B]);
  });

  it('is restored when a resolver responds again', () => {
    const avoided = afterAttempt(NONE, A, false, 0);
    assert.deepEqual(orderResolvers([A, B], afterAttempt(avoided, A, true, 1), 1), [A, B]);
  });

  it('remembers at most 256 unresponsive resolvers', () => {
    let avoided = NONE;
    for (let port = 0; port < 1_000; port++) avoided = afterAttempt(avoided, { ...A, port }, false, 0);
    assert.equal(avoided.size, 256);
  });
});
