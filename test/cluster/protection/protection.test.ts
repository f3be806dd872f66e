import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { IngressHost } from '../../agent/network/ingress/ingress-namespace.ts';
import { skip } from '../../agent/network/ingress/sites.ts';
import { makeFolder } from '../../harness/folder.ts';
import { newTally, startWebHost, trySequence } from './sequences.ts';

describe('a protected site', { skip }, () => {
  const folder = makeFolder();
  let host: IngressHost;

  before(async () => {
    host = await startWebHost(folder);
  });
  after(() => host?.close());

  it('only becomes public on request, in random sequences of commands', async () => {
    const tally = newTally();
    for (const seed of [4, 10]) assert.equal(await trySequence(host, seed, 12, tally), '');
    assert.ok(tally.opened > 0 && tally.closed > 0, JSON.stringify(tally));
  });
});
