import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { PORT, routeFor, router, tableOf } from './labelled-services.ts';

describe('the timeout of a router', () => {
  const labels = [PORT, ...router('web', 'Host(`shop.test`)')];
  const target = (flags = {}) =>
    routeFor(tableOf({ shop: { labels, ...flags } }), 'https://shop.test/')?.target;

  it('cuts no slow answer, but stays the default on earlier nodes', () =>
    assert.deepEqual([target()?.waitsForClient, target()?.responseTimeoutMs], [true, undefined]));
  it('is that of --domain-timeout', () =>
    assert.equal(target({ domainTimeout: '5s' })?.responseTimeoutMs, 5_000));
});
