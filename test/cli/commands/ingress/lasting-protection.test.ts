import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import {
  ADMIN,
  ANN,
  answerTo,
  BOB,
  CRASH,
  create,
  deploy,
  guardedRouter,
  NEW_ANN,
  rollsBack,
  routerFlags,
  settle,
  site,
  statusOf,
} from './protected-sites.ts';
import { type WebSwarm, withWebSwarm } from './web-swarm.ts';

describe('a removed protected path', () => {
  const withClosedAdmin = (use: (swarm: WebSwarm) => Promise<void>) =>
    withWebSwarm({}, async (swarm) => {
      await create(swarm, 'shop', '--domain a.test:80');
      await create(swarm, 'admin', ADMIN);
      await swarm.skep('service', 'rm', 'admin');
      assert.equal(answerTo(swarm, '/admin'), '404', 'before any controller has run');
      await use(swarm);
    });
  const labelled = guardedRouter('Host(`a.test`)&&PathPrefix(`/admin`)', ANN);

  for (const [flags, ...lines] of [
    [ADMIN, 'service rm admin'],
    [ADMIN, 'service update -d --domain-rm a.test/admin admin'],
    [labelled, 'service update -d --label-add traefik.enable=false admin'],
    [
      '--domain b.test:80',
      `service update -d --domain-add a.test/admin:80,auth=${ANN} admin`,
      'service rollback -d admin',
    ],
  ] as const)
    it(`is closed by ${lines.at(-1)}, until it is released`, () =>
      withWebSwarm({}, async (swarm) => {
        await create(swarm, 'shop', '--domain a.test:80');
        await create(swarm, 'help', '--domain a.test/admin/help:80');
        await create(swarm, 'admin', flags);
        let warnings = '';
        for (const line of lines) warnings = await settle(swarm, line);
        assert.deepEqual(
          ['/', '/admin/x', '/admin/help'].map((path) => answerTo(swarm, path)),
          ['shop', '404', 'help'],
        );
        assert.match(warnings, /run skep ingress release a\.test\/admin\n/);
        assert.doesNotMatch(warnings, /can open/);
        const { stdout } = await swarm.run(['ingress', 'ls', '-q', '--filter', 'state=closed']);
        await swarm.skep('ingress', 'release', stdout.trim());
        assert.equal(answerTo(swarm, '/admin/x'), 'shop');
        assert.match(await swarm.refused('ingress', 'release', 'a.test/admin'), /No such closed path/);
      }));

  it('is closed when a controller retires a pruned service', () =>
    withWebSwarm({}, async (swarm) => {
      await deploy(swarm, { old: site({ domains: ['a.test:80', `a.test/admin:80,auth=${ANN}`] }) });
      await deploy(swarm, { next: site({ domains: ['a.test:80'] }) });
      assert.deepEqual([answerTo(swarm, '/'), answerTo(swarm, '/admin')], ['st_next', '404']);
    }));

  it('is closed for a wider route that comes later', () =>
    withWebSwarm({}, async (swarm) => {
      await deploy(swarm, { old: site({ domains: ['a.test:80', `a.test/admin:80,auth=${ANN}`] }) });
      await settle(swarm, 'stack rm --detach st');
      assert.match(await create(swarm, 'shop', '--domain a.test:80,priority=1000'), /get the status 404/);
      assert.equal(answerTo(swarm, '/admin'), '404');
    }));

  for (const flag of [
    '--domain-add a.test/admin:80',
    '--label-add skep.ingress.release=b.test,A.test/admin/',
  ])
    it(`is released by ${flag}`, () =>
      withClosedAdmin(async (swarm) => {
        await settle(swarm, `service update -d ${flag} shop`);
        assert.equal(answerTo(swarm, '/admin'), 'shop');
        assert.equal(swarm.store.view().cluster?.closedPaths, undefined);
      }));

  it('is not released by the label of an unrelated service, or of a version that fails', () =>
    withClosedAdmin(async (swarm) => {
      const label = 'skep.ingress.release=a.test/admin';
      await create(swarm, 'other', `--domain b.test:80 --label ${label}`);
      await settle(swarm, `service update -d --env-add CRASH=1 --label-add ${label} shop`);
      assert.equal(answerTo(swarm, '/admin'), '404');
    }));

  it('is on the list of problems', () =>
    withClosedAdmin(async ({ store }) => {
      const found = findProblems(store.view(), Date.now()).problems.filter(
        ({ kind }) => kind === 'path-closed',
      );
      assert.deepEqual(
        found.map(({ object, help }) => [object, help]),
        [['service/shop', 'skep ingress release a.test/admin']],
      );
    }));

  for (const [flags, answer] of [
    ['--domain a.test:80,priority=1000', 'shop'],
    [`--domain a.test:80 --domain-auth ${ANN}`, `shop ${ANN}`],
    [`--domain a.test:80 --domain-auth ${BOB}`, '404'],
  ] as const)
    it(`answers with ${answer} below ${flags}`, () =>
      withWebSwarm({}, async (swarm) => {
        await create(swarm, 'shop', flags);
        await create(swarm, 'admin', ADMIN);
        await settle(swarm, 'service rm admin');
        assert.equal(answerTo(swarm, '/admin'), answer);
      }));

  it('only gets a warning while a manager cannot store it', () =>
    withWebSwarm({ m1: { logFormat: 8 } }, async (swarm) => {
      await create(swarm, 'shop', '--domain a.test:80');
      await create(swarm, 'admin', ADMIN);
      assert.match(await settle(swarm, 'service rm admin'), /everybody can open a\.test\/admin/);
    }));
});

describe('a rollback', () => {
  const own = (flags: string) => `--domain a.test:80 ${flags}`;
  const labelled = guardedRouter('Host(`a.test`)', `${ANN},${BOB}`);
  const label = (text: string) => `--label-add traefik.http.${text}`;
  const guard = `${label('routers.r.middlewares=n')} ${label(`middlewares.n.basicauth.users=${NEW_ANN}`)}`;
  const changes = [
    ['a removed user', own(`--domain-auth ${ANN} --domain-auth ${BOB}`), '--domain-auth-rm bob', ANN],
    ['an old password', `--domain a.test:80,auth=${ANN}`, `--domain-add a.test:80,auth=${NEW_ANN}`, NEW_ANN],
    [
      'a wider list',
      own('--domain-allow 10.0.0.0/8'),
      '--domain-allow-rm 10.0.0.0/8 --domain-allow-add 10.1.0.0/16',
      '10.1.0.0/16',
    ],
    ['an open site', '--domain a.test:80', `--domain-auth-add ${ANN}`, ANN],
    ['an open router', routerFlags('r', 'Host(`a.test`)'), guard, NEW_ANN],
    ['a user of labels', labelled, label(`middlewares.m.basicauth.users=${ANN}`), ANN],
    ['a replaced middleware', labelled, guard, NEW_ANN],
    [
      'labels that flags replaced',
      labelled,
      `--label-add traefik.enable=false --domain-add a.test:80,auth=${NEW_ANN}`,
      NEW_ANN,
    ],
  ] as const;
  const ways = [
    ['by hand', '--env-add V=2', 'service rollback -d app'],
    ['to a revision', '--env-add V=2', 'service rollback -d --to 1 app'],
    ['after a failure', '--env-add CRASH=1 --update-failure-action rollback'],
    ['of a failed canary', '--env-add CRASH=1 --canary 50%'],
    ['by an abort', '--env-add V=2 --canary 50%', 'service abort app'],
  ] as const;
  for (const [way, version, line] of ways)
    it(`${way} restores the code, and admits nobody new`, async () => {
      for (const [what, first, change, admitted] of changes)
        await withWebSwarm({}, async (swarm) => {
          await create(swarm, 'app', first);
          const taskSpec = () => swarm.store.view().servicesBy.named('app')[0]?.spec.task;
          const before = taskSpec();
          await settle(swarm, `service update -d ${version} ${change} app`);
          const warnings = line && (await settle(swarm, line));
          assert.equal(answerTo(swarm, '/'), `app ${admitted}`, what);
          assert.deepEqual(taskSpec(), before, what);
          if (warnings !== undefined) assert.match(warnings, /keep their newer protection/, what);
        });
    });

  for (const change of [
    label('routers.r.middlewares=typo'),
    label('middlewares.m.basicauth.users=ann:broken'),
    '--label-rm traefik.http.routers.r.middlewares',
  ])
    it(`takes back ${change}`, () =>
      withWebSwarm({}, async (swarm) => {
        await create(swarm, 'app', labelled);
        await settle(swarm, `service update -d ${change} app`);
        await settle(swarm, 'service rollback -d app');
        assert.equal(answerTo(swarm, '/'), `app ${ANN} ${BOB}`);
      }));

  it('brings an open path back below the protected site of another service', () =>
    withWebSwarm({}, async (swarm) => {
      await create(swarm, 'office', own(`--domain-auth ${ANN}`));
      await create(swarm, 'app', '--domain a.test/public:80');
      await settle(swarm, 'service update -d --domain-rm a.test/public app');
      await settle(swarm, 'service rollback -d app');
      assert.equal(answerTo(swarm, '/public'), 'app');
    }));

  it('brings a domain back without the user who was removed before it', () =>
    withWebSwarm({}, async (swarm) => {
      await create(swarm, 'app', own(`--domain-auth ${ANN} --domain-auth ${BOB}`));
      await settle(swarm, 'service update -d --domain-auth-rm bob app');
      await settle(swarm, 'service update -d --domain-rm a.test app');
      await settle(swarm, 'service rollback -d --to 1 app');
      assert.equal(answerTo(swarm, '/'), `app ${ANN}`);
    }));
});

describe('a protection that a new version drops', () => {
  for (const [failure, host, more] of [
    ['crashes', 'a.test', {}],
    ['has a failing migration', 'a.test', { 'x-before-deploy': 'migrate' }],
    ['crashes under another name', 'b.test', {}],
  ] as const)
    it(`stays if that version ${failure}, and ends with one that serves`, () =>
      withWebSwarm({}, async (swarm) => {
        await deploy(swarm, { app: site({ domains: ['a.test:80'], auth: [ANN] }) });
        await deploy(swarm, {
          app: site({ domains: [`${host}:80`] }, { environment: { CRASH: '1' }, ...more }),
        });
        assert.equal(answerTo(swarm, '/', host), `st_app ${ANN}`);
        assert.match((await swarm.run(['ingress', 'ls'])).stdout, /st_app +password/);
        await deploy(swarm, { app: site({ domains: [`${host}:80`] }, { environment: { V: '3' } }) });
        assert.equal(answerTo(swarm, '/', host), 'st_app');
      }));
});

describe('the way back', () => {
  /** The routers of a.test and b.test have the version in their names, and one of them has a password. */
  const labelled = (version: number, guarded: string, more = {}) => {
    const labels = [
      'services.s.loadbalancer.server.port=80',
      `middlewares.m.basicauth.users=${ANN}`,
      `routers.${guarded}${version}.middlewares=m`,
      ...['a', 'b'].map((host) => `routers.${host}${version}.rule=Host(\`${host}.test\`)`),
    ].map((label) => `traefik.http.${label}`);
    return { image: 'web:1', deploy: { ...rollsBack, labels: ['traefik.enable=true', ...labels] }, ...more };
  };

  it('pauses if it would drop the password of either version', () =>
    withWebSwarm({}, async (swarm) => {
      await deploy(swarm, { app: labelled(1, 'a') });
      await deploy(swarm, { app: labelled(2, 'b', CRASH) });
      for (const host of ['a.test', 'b.test']) assert.equal(answerTo(swarm, '/', host), `st_app ${ANN}`);
      assert.match(statusOf(swarm, 'st_app')?.reason ?? '', /paused.*open b\.test/);
    }));

  for (const line of ['service rollback -d st_app', 'service rollback -d --to 1 st_app'])
    it(`by ${line} is refused in that case`, () =>
      withWebSwarm({}, async (swarm) => {
        await deploy(swarm, { app: labelled(1, 'a') });
        await deploy(swarm, { app: labelled(2, 'b') });
        assert.match(await swarm.refused(...line.split(' ')), /cannot be combined/);
      }));

  it('names the path that it closes', () =>
    withWebSwarm({}, async (swarm) => {
      await deploy(swarm, { app: site({ domains: ['a.test:80'] }) });
      const domains = ['a.test:80', `a.test/admin:80,auth=${BOB}`];
      await deploy(swarm, { app: site({ domains }, { deploy: rollsBack, ...CRASH }) });
      assert.match(statusOf(swarm, 'st_app')?.reason ?? '', /skep ingress release a\.test\/admin/);
    }));

  const crash = 'service update -d --env-add CRASH=1 --update-failure-action rollback';
  for (const [wide, path, ...lines] of [
    ['a.test', '/public', `${crash} --domain-rm a.test/public app`],
    ['*.w.test', '', `${crash} --domain-rm a.w.test app`, 'service rollback -d --to 2 app'],
  ] as const)
    it(`names the open address that it takes back from the protected ${wide}`, () =>
      withWebSwarm({}, async (swarm) => {
        const host = wide.replace('*', 'a');
        await create(swarm, 'office', `--domain ${wide}:80 --domain-auth ${ANN}`);
        await create(swarm, 'app', `--domain ${host}${path}:80`);
        for (const line of lines) {
          await settle(swarm, line);
          assert.equal(answerTo(swarm, path || '/', host), 'app');
          assert.equal(answerTo(swarm, '/', wide.replace('*', 'b')), `office ${ANN}`);
          assert.equal(
            statusOf(swarm, 'app')?.reason?.split('; ').at(-1),
            `requests return to a service without the password: everybody can open ${host}${path}`,
          );
        }
        await settle(swarm, `${crash} --domain-add c.test:80 app`);
        assert.doesNotMatch(statusOf(swarm, 'app')?.reason ?? '', /can open/);
      }));

  it('names the address that it gives back to an open service', () =>
    withWebSwarm({}, async (swarm) => {
      await create(swarm, 'shop', '--domain a.test:80');
      await create(swarm, 'app', `--domain b.test:80 --domain-auth ${ANN}`);
      await settle(swarm, `${crash} --domain-add a.test:80,priority=1000 app`);
      assert.equal(answerTo(swarm, '/'), 'shop');
      assert.match(statusOf(swarm, 'app')?.reason ?? '', /everybody can open a\.test$/);
    }));

  it('from a refused router for all hosts gives the sites back', () =>
    withWebSwarm({}, async (swarm) => {
      await create(swarm, 'shop', routerFlags('shop', 'Host(`a.test`)'));
      await create(
        swarm,
        'all',
        routerFlags('all', 'HostRegexp(`^.+\\.test$`)', 'routers.all.middlewares=typo'),
      );
      assert.equal(answerTo(swarm, '/'), '404');
      await settle(swarm, 'service rm all');
      assert.equal(answerTo(swarm, '/'), 'shop');
    }));

  it('is open to a proxy on port 80, and to a service whose dependency was reversed', () =>
    withWebSwarm({}, async (swarm) => {
      await create(swarm, 'edge', '-p 80:80 --update-failure-action rollback');
      await create(swarm, 'shop', '--domain a.test:80');
      await settle(swarm, 'service update -d --publish-rm 80 --env-add CRASH=1 edge');
      const plain = { image: 'web:1', deploy: rollsBack };
      const after = (name: string) => ({
        ...plain,
        depends_on: { [name]: { condition: 'service_started' } },
      });
      await deploy(swarm, { a: after('b'), b: plain });
      await deploy(swarm, { a: { ...plain, ...CRASH }, b: after('a') });
      for (const name of ['edge', 'st_a']) assert.equal(statusOf(swarm, name)?.state, 'rollback_completed');
    }));
});
