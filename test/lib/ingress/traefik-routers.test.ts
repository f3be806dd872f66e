import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HOUR_MS } from '../../../lib/text/units.ts';
import { PORT, routeFor, router, tableOf } from './labelled-services.ts';

describe('the timeout of a router', () => {
  const labels = [PORT, ...router('web', 'Host(`shop.test`)')];
  const timeoutMs = (flags = {}) =>
    routeFor(tableOf({ shop: { labels, ...flags } }), 'https://shop.test/')?.target?.responseTimeoutMs;

  it('cuts no slow answer, as in Traefik', () => assert.ok((timeoutMs() ?? 0) > 24 * HOUR_MS));
  it('is that of --domain-timeout', () => assert.equal(timeoutMs({ domainTimeout: '5s' }), 5_000));
});
