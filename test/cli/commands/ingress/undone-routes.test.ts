import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { networkItems } from '../../../../manager/dispatcher/core/assignment-set.ts';
import { serviceRemoval } from '../../../../manager/rules/services/service-rules.ts';
import { whyHeld } from '../../../../manager/rules/volumes/volume-data-rules.ts';
import {
  ADMIN,
  ANN,
  answerTo,
  BOB,
  CRASH,
  create,
  deploy,
  NEW_ANN,
  rollsBack,
  routerFlags,
  settle,
  site,
  statusOf,
} from './protected-sites.ts';
import { type WebSwarm, withWebSwarm } from './web-swarm.ts';

const added = (...labels: readonly string[]) =>
  labels.map((text) => `--label-add traefik.http.${text}`).join(' ');
const update = (swarm: WebSwarm, flags: string) => settle(swarm, `service update -d ${flags} app`);
const rollBack = (swarm: WebSwarm) => settle(swarm, 'service rollback -d app');
const inSwarm = (title: string, use: (swarm: WebSwarm) => Promise<void>) =>
  it(title, () => withWebSwarm({}, use));
const OPEN = routerFlags('r', 'Host(`a.test`)');
const API = 'routers.api.rule=Host(`a.test`)&&PathPrefix(`/api`)';
const GUARD = routerFlags('auth', 'Host(`auth.example`)', `middlewares.guard.basicauth.users=${ANN}`);

function labelled(labels: readonly string[], more = {}) {
  const all = ['services.s.loadbalancer.server.port=80', ...labels].map((label) => `traefik.http.${label}`);
  return { image: 'web:1', deploy: { ...rollsBack, labels: ['traefik.enable=true', ...all] }, ...more };
}

describe('a refused route', () => {
  for (const line of ['service rollback -d app', 'service rollback -d --to 1 app'])
    inSwarm(`that never served gives its path back with ${line}`, async (swarm) => {
      await create(swarm, 'app', OPEN);
      await update(swarm, added(API, 'routers.api.middlewares=gzipp'));
      assert.equal(answerTo(swarm, '/api'), '404');
      await settle(swarm, line);
      assert.equal(answerTo(swarm, '/api'), 'app');
    });

  inSwarm('that has lost its guard stays closed after a rollback', async (swarm) => {
    await create(swarm, 'auth', GUARD);
    await create(swarm, 'app', OPEN);
    await update(swarm, added(API, 'routers.api.middlewares=guard'));
    await settle(swarm, 'service rm auth');
    await rollBack(swarm);
    assert.equal(answerTo(swarm, '/api'), '404');
  });

  inSwarm('that has lost its guard is not replaced by its open version', async (swarm) => {
    await create(swarm, 'auth', GUARD);
    await create(swarm, 'app', OPEN);
    await update(swarm, added('routers.r.middlewares=guard'));
    await settle(swarm, 'service rm auth');
    await rollBack(swarm);
    assert.equal(answerTo(swarm, '/'), '404');
  });

  inSwarm('for all hosts that has lost its guard stays closed, unless it was repaired', async (swarm) => {
    await create(swarm, 'auth', GUARD);
    await create(swarm, 'app', OPEN);
    await create(
      swarm,
      'all',
      routerFlags('all', 'HostRegexp(`^.+\\.test$`)', 'routers.all.middlewares=guard'),
    );
    await settle(swarm, 'service rm auth');
    await create(swarm, 'auth', GUARD);
    assert.equal(answerTo(swarm, '/'), `all ${ANN}`);
    assert.equal(swarm.store.view().cluster?.closedPaths, undefined);
    await settle(swarm, 'service rm auth');
    assert.match(await settle(swarm, 'service rm all'), /skep ingress release/);
    assert.equal(answerTo(swarm, '/'), '404');
  });
});

describe('a closed path', () => {
  const close = async (swarm: WebSwarm) => {
    await create(swarm, 'admin', ADMIN);
    await settle(swarm, 'service rm admin');
  };

  inSwarm('cannot be skipped by writing to the store', async (swarm) => {
    await create(swarm, 'app', '--domain a.test:80');
    await create(swarm, 'admin', ADMIN);
    await swarm.store.update((view) => view.servicesBy.named('admin').map(serviceRemoval));
    assert.equal(answerTo(swarm, '/admin'), '404');
  });

  inSwarm('opens only when the version that names it serves', async (swarm) => {
    await create(swarm, 'app', '--domain a.test:80');
    await close(swarm);
    const warnings = await update(swarm, '--env-add CRASH=1 --domain-add a.test/admin:80');
    assert.equal(answerTo(swarm, '/admin'), '404');
    assert.match(warnings, /when the new version serves.*can open a\.test\/admin/);
    await update(swarm, '--env-rm CRASH --env-add V=3');
    assert.equal(answerTo(swarm, '/admin'), 'app');
  });

  inSwarm('is not released by the label of an earlier version', async (swarm) => {
    await create(swarm, 'app', '--domain a.test:80 --label skep.ingress.release=a.test/admin');
    await update(swarm, '--label-rm skep.ingress.release');
    await close(swarm);
    await rollBack(swarm);
    assert.equal(answerTo(swarm, '/admin'), '404');
  });

  inSwarm('is not pushed out by those of another stack', async (swarm) => {
    await close(swarm);
    for (let round = 0; round < 5; round++) {
      const domains = Array.from({ length: 30 }, (_, at) => `b.test/p${round}-${at}:80`);
      await deploy(swarm, { app: site({ domains, auth: [ANN] }) });
      await settle(swarm, 'service rm st_app');
    }
    await create(swarm, 'app', '--domain a.test:80');
    assert.equal(answerTo(swarm, '/admin'), '404');
    assert.equal(swarm.store.view().cluster?.closedPaths?.items.length, 131);
  });
});

describe('among too many routes to compare', () => {
  const rule = Array.from({ length: 15 }, (_, at) => `Header(\`X\`,\`${at}\`)`).join('||');
  const paths = Array.from({ length: 70 }, (_, at) => `PathPrefix(\`/${at}\`)`).join('||');
  const version = (number: number, guarded: string, more = {}) =>
    labelled(
      [
        `routers.0.rule=Host(\`0.test\`)&&(${rule})`,
        `routers.1.rule=Host(\`0.test\`)&&(${paths})`,
        'routers.1.priority=1',
        `middlewares.m.basicauth.users=${ANN}`,
        `routers.${guarded}${number}.middlewares=m`,
        ...['a', 'b'].map((host) => `routers.${host}${number}.rule=Host(\`${host}.test\`)`),
      ],
      more,
    );

  inSwarm('a failed update keeps the guards of both versions', async (swarm) => {
    await deploy(swarm, { app: version(1, 'a') });
    await deploy(swarm, { app: version(2, 'b', CRASH) });
    for (const host of ['a.test', 'b.test']) assert.equal(answerTo(swarm, '/', host), `st_app ${ANN}`);
  });

  inSwarm('a rollback with the same guards is complete', async (swarm) => {
    await deploy(swarm, { app: version(1, 'a') });
    await deploy(swarm, { app: version(2, 'a', CRASH) });
    assert.equal(statusOf(swarm, 'st_app')?.state, 'rollback_completed');
    assert.doesNotMatch(statusOf(swarm, 'st_app')?.reason ?? '', /newer protection/);
  });
});

describe('a rollback', () => {
  const guarded = (users: string) => [
    'routers.a.rule=Host(`a.test`)',
    'routers.a.middlewares=m',
    `middlewares.m.basicauth.users=${users}`,
  ];
  const withDomains = (...domains: readonly string[]) => site({ domains }, { deploy: rollsBack });
  for (const [form, first, second, answer] of [
    [
      'labels',
      labelled([...guarded(ANN), 'routers.b.rule=Host(`b.test`)']),
      withDomains(`a.test:80,auth=${NEW_ANN}`),
      'st_app',
    ],
    [
      'domains',
      withDomains(`a.test:80,auth=${ANN}`, `b.test:80,auth=${NEW_ANN},auth=${BOB}`),
      labelled(guarded(NEW_ANN)),
      `st_app ${NEW_ANN}`,
    ],
  ] as const)
    inSwarm(`to ${form} from another form brings the earlier sites back`, async (swarm) => {
      await deploy(swarm, { app: first });
      await deploy(swarm, { app: { ...second, ...CRASH } });
      assert.deepEqual([answerTo(swarm, '/'), answerTo(swarm, '/', 'b.test')], [`st_app ${NEW_ANN}`, answer]);
    });

  inSwarm('leaves one host of a router to the service that has taken it', async (swarm) => {
    await deploy(swarm, { app: labelled(['routers.a.rule=Host(`a.test`)||Host(`b.test`)']) });
    await deploy(swarm, {
      app: labelled(['routers.a.rule=Host(`a.test`)'], CRASH),
      next: withDomains('b.test:80'),
    });
    assert.equal(statusOf(swarm, 'st_app')?.state, 'rollback_completed');
    assert.deepEqual([answerTo(swarm, '/'), answerTo(swarm, '/', 'b.test')], ['st_app', 'st_next']);
  });

  const login = 'middlewares.m.forwardauth.address=';
  for (const [form, first, change] of [
    ['flags', '--domain a.test:80 --domain-login http://auth/all', '--domain-login '],
    [
      'labels',
      routerFlags('r', 'Host(`a.test`)', 'routers.r.middlewares=m', `${login}http://auth/all`),
      added(login),
    ],
  ] as const)
    inSwarm(`keeps the newer login of ${form}, unless that leads nowhere`, async (swarm) => {
      const logins = () =>
        JSON.stringify(swarm.store.view().servicesBy.named('app')[0]?.spec).match(/http:[^"]*/g);
      await create(swarm, 'auth', GUARD);
      await create(swarm, 'app', first);
      for (const host of ['auth', 'typo']) {
        await update(swarm, `${change}http://${host}/staff`);
        await rollBack(swarm);
        assert.deepEqual(logins(), ['http://auth/staff']);
      }
    });

  inSwarm('brings a removed domain back with its last password', async (swarm) => {
    await create(swarm, 'app', '--domain a.test:80');
    await update(swarm, `--domain-auth-add ${ANN}`);
    await update(swarm, '--domain-rm a.test');
    await settle(swarm, 'service rollback -d --to 1 app');
    assert.equal(answerTo(swarm, '/'), `app ${ANN}`);
  });

  inSwarm('leaves a protected domain with the service that has it now', async (swarm) => {
    await create(swarm, 'app', `--domain a.test:80 --domain-auth ${ANN}`);
    await update(swarm, '--domain-rm a.test');
    await create(swarm, 'next', `--domain a.test:80 --domain-auth ${BOB}`);
    assert.match(await rollBack(swarm), /does not get a\.test back/);
  });

  inSwarm('names the login that it keeps', async (swarm) => {
    await create(swarm, 'auth', GUARD);
    await create(swarm, 'app', '--domain a.test:80 --domain-login http://auth/verify');
    await update(swarm, '--domain-login http://auth/verfy');
    assert.match(await rollBack(swarm), /its login stays at http:\/\/auth\/verfy/);
  });

  inSwarm('to a path for some clients keeps the password of the site', async (swarm) => {
    await deploy(swarm, {
      app: labelled(['routers.a.rule=Host(`a.test`)&&PathPrefix(`/x`)&&ClientIP(`10.0.0.0/8`)']),
    });
    await deploy(swarm, { app: labelled(guarded(ANN)) });
    await settle(swarm, 'service rollback -d st_app');
    assert.equal(
      swarm.store.view().servicesBy.named('st_app')[0]?.spec.labels['traefik.http.routers.a.middlewares'],
      'm',
    );
  });

  inSwarm('keeps the clients that a rule names', async (swarm) => {
    await create(swarm, 'app', OPEN);
    await update(swarm, added('routers.r.rule=Host(`a.test`)&&ClientIP(`10.0.0.0/8`)'));
    await rollBack(swarm);
    assert.equal(answerTo(swarm, '/'), '404');
  });
});

describe('the clients that a new version adds', () => {
  for (const [form, first, change, atLast] of [
    [
      'list',
      '--domain a.test:80 --domain-allow 10.0.0.0/8',
      '--domain-allow-add 11.0.0.0/8',
      'app 10.0.0.0/8 11.0.0.0/8',
    ],
    [
      'rule',
      routerFlags('r', 'Host(`a.test`)&&ClientIP(`10.0.0.0/8`)'),
      added('routers.r.rule=Host(`a.test`)'),
      'app',
    ],
  ] as const)
    inSwarm(`to a ${form} wait until it serves`, async (swarm) => {
      await create(swarm, 'app', first);
      await update(swarm, `--env-add CRASH=1 ${change}`);
      assert.equal(answerTo(swarm, '/'), atLast.replace('app', 'app 10.0.0.0/8'), 'the old list comes first');
      await update(swarm, '--env-rm CRASH --env-add V=3');
      assert.equal(answerTo(swarm, '/'), atLast);
    });
});

describe('a mistyped middleware', () => {
  const password = `middlewares.m.basicauth.users=${ANN}`;

  inSwarm('is not forgotten while the tasks that came with it stay', async (swarm) => {
    await create(swarm, 'app', OPEN);
    await update(swarm, `--env-add V=2 ${added(API, 'routers.api.middlewares=auth@file')}`);
    await update(
      swarm,
      '--label-rm traefik.http.routers.api.rule --label-rm traefik.http.routers.api.middlewares',
    );
    assert.equal(answerTo(swarm, '/api'), '404');
  });

  inSwarm('leaves no closed path below the same password', async (swarm) => {
    const whole = 'routers.api.rule=Host(`a.test`)';
    for (const [rule, name] of [
      [API, 'm'],
      [whole, 'typo'],
      [whole, 'm'],
    ] as const)
      await deploy(swarm, { app: labelled([rule, `routers.api.middlewares=${name}`, password]) });
    assert.equal(answerTo(swarm, '/api'), `st_app ${ANN}`);
  });

  inSwarm('does not let a rollback skip the password before it', async (swarm) => {
    await create(swarm, 'app', OPEN);
    await update(swarm, added('routers.r.middlewares=m', password));
    await update(swarm, added('routers.r.middlewares=typo'));
    await settle(swarm, 'service rollback -d --to 1 app');
    assert.equal(answerTo(swarm, '/'), `app ${ANN}`);
  });
});

describe('a version that fails', () => {
  const router = ['routers.a.rule=Host(`a.test`)'];
  const password = `middlewares.m.basicauth.users=${ANN}`;

  inSwarm('opens nothing below a closed path', async (swarm) => {
    await create(swarm, 'app', `--domain a.test:80 --domain a.test/admin:80,auth=${ANN}`);
    await update(swarm, '--domain-rm a.test/admin');
    await update(swarm, '--env-add CRASH=1 --domain-add a.test/admin/help:80');
    assert.equal(answerTo(swarm, '/admin/help'), '404');
    await update(swarm, '--env-rm CRASH --env-add V=3');
    assert.equal(answerTo(swarm, '/admin/help'), 'app');
  });

  for (const source of ['data-1', 'data-{{.Task.Slot}}'])
    inSwarm(`keeps the volume ${source} that it drops`, async (swarm) => {
      await create(swarm, 'app', `--mount src=${source},dst=/data`);
      const refusal = () =>
        whyHeld(swarm.store.view(), 'data-1', swarm.store.view().volumes.get('data-1')?.nodeId || 'w1');
      assert.equal(refusal(), undefined);
      await update(swarm, '--env-add CRASH=1 --mount-rm /data');
      assert.match(refusal() ?? '', /in use by service "app"/);
    });

  inSwarm('keeps the middleware of the swarm that it drops', async (swarm) => {
    await settle(swarm, 'ingress middleware add office ipallowlist.sourcerange=10.0.0.0/8');
    await create(swarm, 'app', '--domain a.test:80 --domain-middleware office');
    await update(
      swarm,
      '--env-add CRASH=1 --domain-middleware-rm office --domain-add b.test:80,middleware=typo',
    );
    assert.match(await swarm.refused('ingress', 'middleware', 'rm', 'office'), /in use by service "app"/);
    await update(swarm, '--env-rm CRASH --env-add V=3');
    await settle(swarm, 'ingress middleware rm office');
  });

  inSwarm('admits only the clients that are in both lists', async (swarm) => {
    await create(swarm, 'app', '--domain a.test:80 --domain-allow 10.0.0.0/8 --domain-allow 11.0.0.0/8');
    await update(swarm, '--env-add CRASH=1 --domain-allow-rm 11.0.0.0/8 --domain-allow-add 12.0.0.0/8');
    assert.equal(answerTo(swarm, '/'), 'app 10.0.0.0/8 11.0.0.0/8 10.0.0.0/8 12.0.0.0/8');
    await rollBack(swarm);
    assert.equal(answerTo(swarm, '/'), 'app 10.0.0.0/8');
  });

  inSwarm('keeps the rank of a router that has given a host away', async (swarm) => {
    const guard = ['routers.a.middlewares=m', password];
    await create(swarm, 'all', routerFlags('all', 'HostRegexp(`.+`)'));
    await deploy(swarm, { app: labelled([`${router}||Host(\`b.test\`)`, ...guard]) });
    await deploy(swarm, {
      app: labelled([...router, ...guard], CRASH),
      next: site({ domains: ['b.test:80'] }),
    });
    assert.equal(statusOf(swarm, 'st_app')?.state, 'rollback_completed');
    assert.equal(answerTo(swarm, '/'), `st_app ${ANN}`);
  });

  inSwarm(
    'answers during its update with a middleware that another service dropped with it',
    async (swarm) => {
      await deploy(swarm, {
        shared: labelled([password]),
        app: labelled([...router, 'routers.a.middlewares=m']),
      });
      const input = JSON.stringify({ services: { shared: labelled([]), app: labelled(router, CRASH) } });
      await swarm.run('stack deploy --detach -c - st'.split(' '), { input });
      assert.equal(answerTo(swarm, '/'), `st_app ${ANN}`);
    },
  );

  inSwarm('does not revive a middleware that another service has dropped', async (swarm) => {
    await deploy(swarm, {
      shared: labelled([password]),
      app: labelled([...router, 'routers.a.middlewares=m']),
    });
    await deploy(swarm, { shared: labelled([]), app: labelled(router, CRASH) });
    assert.equal(answerTo(swarm, '/'), '404');
    const [app] = swarm.store.view().servicesBy.named('st_app');
    assert.match(app?.updateStatus?.reason ?? '', /no longer served: the middleware m is not defined/);
    await settle(swarm, `service update -d ${added(password)} st_shared`);
    assert.equal(answerTo(swarm, '/'), `st_app ${ANN}`);
  });
});

describe('the restriction of a port', () => {
  const restricted = 'published=8001,target=80,allow=10.1.1.1';
  const clients = ({ store }: WebSwarm) =>
    [...networkItems(store.view()).values()]
      .flatMap((item) => (item.kind === 'balancer' ? (item.privatePorts ?? []) : []))
      .flatMap(({ access }) => access?.clients ?? []);

  inSwarm('ends only when the version that drops it serves', async (swarm) => {
    await create(swarm, 'app', `-p ${restricted}`);
    await update(swarm, '--env-add CRASH=1 --publish-add 8001:80');
    assert.deepEqual(clients(swarm), ['10.1.1.1']);
    await update(swarm, '--env-rm CRASH --env-add V=3');
    assert.deepEqual(clients(swarm), []);
  });

  inSwarm('does not keep the clients that only a failed version added', async (swarm) => {
    await create(swarm, 'app', `-p ${restricted},allow=10.2.2.2 --update-failure-action rollback`);
    await update(swarm, `--env-add CRASH=1 --publish-add ${restricted},allow=10.3.3.3`);
    assert.deepEqual(clients(swarm), ['10.1.1.1']);
  });

  inSwarm('comes back with the port', async (swarm) => {
    await create(swarm, 'app', '-p 8001:80');
    await update(swarm, `--publish-add ${restricted}`);
    await update(swarm, '--publish-rm 80');
    await settle(swarm, 'service rollback -d --to 1 app');
    assert.deepEqual(clients(swarm), ['10.1.1.1']);
  });
});
