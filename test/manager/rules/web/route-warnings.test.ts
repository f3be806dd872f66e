import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { labelFlags, USER, type WebSwarm, withWebSwarm } from '../../../cli/commands/ingress/web-swarm.ts';
import { PORT, router } from '../../../lib/ingress/labelled-services.ts';
import { LATE } from '../../api/api-store.ts';

const HOST = 'Host(`a.test`)';
const SITE = labelFlags('enable=true', PORT, ...router('web', HOST));
const ADMIN = labelFlags(
  ...router('admin', `${HOST} && PathPrefix(\`/admin\`)`, 'middlewares=auth'),
  `middlewares.auth.basicauth.users=${USER}`,
);

const update = (swarm: WebSwarm, ...flags: readonly string[]) =>
  swarm.skep('service', 'update', '--detach', ...flags, 'web');

describe('a site that stops answering', () => {
  it('is named by a rollback', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('web', '--domain', 'a.test');
      await update(swarm, '--domain-add', 'b.test');
      assert.match(await swarm.skep('service', 'rollback', '--detach', 'web'), /no longer serves b\.test:/);
    }));

  it('is not one whose port changes with its version', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('web', '--domain', 'a.test:8080', '--blue-green');
      assert.doesNotMatch(
        await update(swarm, '--domain-add', 'a.test:9000', '--env-add', 'PORT=9000'),
        /at once/,
      );
    }));

  it('is not one that gets the port of another domain', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('web', '--domain', 'a.test:8080', '--domain', 'b.test:9000');
      const warnings = await update(swarm, '--domain-add', 'a.test:9000', '--env-add', 'PORT=9000');
      assert.doesNotMatch(warnings, /at once/);
    }));
});

describe('a site that becomes public', () => {
  it('is named in advance by the version that drops its password', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('web', '--domain', 'a.test', '--domain-auth', USER);
      const warnings = await update(swarm, '--domain-auth-rm', 'admin', '--env-add', 'A=1');
      assert.match(warnings, /when the new version serves, .*: everybody can open a\.test\n/);
    }));

  it('is named if it gets a protection while its domain is moving away', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('web', '--domain', 'a.test');
      await swarm.create('next', '--domain-take', 'a.test');
      const warnings = await update(swarm, '--domain-auth-add', USER);
      assert.match(
        warnings,
        /when the move of its domain ends, service "next" .*: everybody can open a\.test\n/,
      );
      assert.doesNotMatch(await update(swarm, '--domain-timeout', '5m'), /can open/);
    }));

  it('keeps the password of its flags while its labels are switched off', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('web', ...SITE, '--domain-auth', USER);
      for (const state of [false, true]) await update(swarm, '--label-add', `traefik.enable=${state}`);
      assert.match((await swarm.run(['ingress', 'ls'])).stdout, /a\.test +web +password/);
    }));

  it('may stay public on a node that is away', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('web', '--domain', 'a.test');
      await swarm.store.update(({ nodes }) =>
        [...nodes.values()].flatMap((node) =>
          node.id === 'w1'
            ? [{ kind: 'put', object: { ...node, status: { ...node.status, state: 'down' } } } as const]
            : [],
        ),
      );
      assert.doesNotMatch(await update(swarm, '--domain-timeout', '5m'), /cannot reach/);
      assert.match(await update(swarm, '--domain-auth-add', USER), /cannot reach w1: HAProxy may still run/);
      assert.match(await swarm.skep('ingress', 'ls'), /cannot reach w1/);
    }));

  it('may stay public on a node that has not confirmed the change', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.store.update(({ nodes }) =>
        [...nodes.values()]
          .filter(({ id }) => id === 'w1')
          .map((node) => ({ kind: 'put', object: { ...node, status: { ...node.status, message: LATE } } })),
      );
      await swarm.create('web', '--domain', 'a.test');
      assert.equal(await update(swarm, '--env-add', 'A=1'), '');
      const protect = (name: string, domain: string) =>
        swarm.create(name, '--domain', domain, '--domain-auth', USER);
      assert.doesNotMatch(await protect('other', 'b.test'), /has not reached/);
      assert.match(await protect('admin', 'a.test/admin'), /has not reached w1 yet/);
      assert.match(await update(swarm, '--domain-auth-add', USER), /has not reached w1 yet/);
      assert.match(await swarm.skep('service', 'maintenance', 'on', 'web'), /has not reached w1 yet/);
      assert.match(
        await swarm.skep('swarm', 'update', '--trusted-proxy-add', '10.9.9.9'),
        /has not reached w1 yet/,
      );
    }));

  it('is refused as a further domain of routers with different protections', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('web', ...SITE, ...ADMIN);
      const error = await swarm.refused(
        'service',
        'update',
        '--detach',
        '--domain-add',
        'b.test:8080',
        'web',
      );
      assert.match(
        error,
        /b\.test cannot be added: the routers admin, web protect the service in different ways/,
      );
    }));
});

it('a new target of redirects is named', () =>
  withWebSwarm({}, async (swarm) => {
    await swarm.create('web', '--domain', 'a.test', '--domain', 'b.test', '--domain-redirect', 'www.a.test');
    assert.equal(await update(swarm, '--domain-add', 'a.test,rate=9/s'), '');
    const warnings = await update(swarm, '--domain-rm', 'a.test', '--domain-add', 'a.test');
    assert.match(warnings, /now redirects www.a.test to its first domain b.test, instead of a.test/);
  }));

it('a service that takes port 80 from the sites of labels names them', () =>
  withWebSwarm({}, async (swarm) => {
    await swarm.create('site', ...SITE);
    await swarm.create('web');
    assert.match(
      await update(swarm, '--publish-add', '80:80'),
      /takes all requests on port 80 from the sites of site/,
    );
    assert.equal(await update(swarm, '--env-add', 'A=1'), '');
  }));

it('a rollback takes back the domains and ports of a failed update, and keeps later ones', () =>
  withWebSwarm({}, async (swarm) => {
    await swarm.create(
      'web',
      '--domain',
      'a.test:7000',
      '--domain',
      `a.test/admin:7000,auth=${USER}`,
      '-p',
      '8300:7000',
    );
    const moved = ['--domain-add', 'a.test:7001', '--publish-rm', '7000', '--publish-add', '8300:7001'];
    await update(swarm, ...moved, '--domain-rm', 'a.test/admin', '--env-add', 'PORT=7001');
    await update(swarm, '--domain-add', 'b.test:9090', '--publish-add', '8301:9090');
    await swarm.skep('service', 'rollback', '--detach', 'web');
    const { ingress, endpoint } =
      [...swarm.store.view().services.values()].find(({ spec }) => spec.name === 'web')?.spec ?? {};
    assert.deepEqual(
      ingress?.routes.map(({ host, path, port }) => `${host}${path}:${port}`),
      ['a.test:7000', 'a.test/admin:7000', 'b.test:9090'],
    );
    assert.deepEqual(
      endpoint?.ports.map((port) => `${port.publishedPort}:${port.targetPort}`),
      ['8300:7000', '8301:9090'],
    );
  }));
