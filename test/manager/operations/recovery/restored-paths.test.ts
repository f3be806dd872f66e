import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { app, ONE_NEW, oldWith, plan } from './old-swarm.ts';

describe('the restore of a site with a closed path', () => {
  it('keeps it closed, also for a single stack', () => {
    const ingress = { routes: [{ host: 'shop.test', path: '', port: 80 }], redirects: [] };
    const match = {
      scheme: 'https',
      host: 'shop.test',
      path: '/admin',
      pathKind: 'below',
      conditions: [],
      priority: 50,
    } as const;
    const closedPaths = { items: [{ matches: [match], spared: [], service: 'admin', stack: '' }] };
    const old = oldWith(
      { closedPaths },
      app('web', [], { labels: { 'com.docker.stack.namespace': 'shop' }, ingress }),
    );
    for (const stack of ['', 'shop'])
      assert.deepEqual(plan(old, ONE_NEW, { stack }).settings[0].closedPaths, closedPaths);
  });
});
