import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { app, notes, ONE_NEW, oldWith, plan, restoredService } from './old-swarm.ts';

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

describe('the restore of an unfinished update', () => {
  const version = (number: number, guarded: string) =>
    app('web', [], {
      container: { image: `web:${number}` },
      labels: {
        'traefik.enable': 'true',
        'traefik.http.services.s.loadbalancer.server.port': '80',
        'traefik.http.middlewares.m.ipallowlist.sourcerange': '10.0.0.0/8',
        [`traefik.http.routers.${guarded}${number}.middlewares`]: 'm',
        [`traefik.http.routers.a${number}.rule`]: 'Host(`a.test`)',
        [`traefik.http.routers.b${number}.rule`]: 'Host(`b.test`)',
      },
    });

  it('does not return to a version that lets more clients in', () => {
    const saved = { ...version(2, 'b'), specVersion: 2, previousSpec: version(1, 'a').spec };
    const planned = plan(
      oldWith({}, { ...saved, unproven: 'spec', deployment: { phase: 'before' } }),
      ONE_NEW,
    );
    assert.deepEqual(restoredService(planned, 'web').spec.labels, saved.spec.labels);
    assert.match(notes(planned), /web keeps its unfinished update/);
  });
});
