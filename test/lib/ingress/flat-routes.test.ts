import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { earlierRouting } from '../../../lib/ingress/flat-routes.ts';
import { HASH, PASSWORD, PORT, router, tableOf } from './labelled-services.ts';

const HOST = 'Host(`a.test`)';
const ADMIN = `${HOST} && PathPrefix(\`/admin\`)`;
const SITE = [PORT, ...router('web', HOST)];

describe('the routes for nodes of 0.3.0', () => {
  const routing = (...lines: readonly string[]) =>
    earlierRouting(tableOf({ shop: [...SITE, ...lines] }).get('shop')?.web.routes ?? []);
  const site = { host: 'a.test', path: '', port: 8080 };

  it('have the password and the redirects of the site', () => {
    const www = [
      'middlewares.www.redirectregex.regex=^https?://www\\.(.*)',
      'middlewares.www.redirectregex.replacement=https://$1',
    ];
    assert.deepEqual(
      routing(
        `routers.web.rule=${HOST} || Host(\`www.a.test\`)`,
        'routers.web.middlewares=www,auth',
        PASSWORD,
        ...www,
      ),
      {
        routes: [site],
        redirects: ['www.a.test'],
        users: [{ name: 'ann', passwordHash: HASH }],
      },
    );
  });

  it('serve nothing of a host whose protection they cannot describe', () => {
    for (const name of ['auth', 'missing'])
      assert.equal(routing(PASSWORD, ...router('admin', ADMIN, `middlewares=${name}`))?.maintenance, true);
    assert.deepEqual(routing(...router('other', 'Host(`b.test`)', 'middlewares=missing')), {
      routes: [site],
      redirects: [],
    });
  });
});
