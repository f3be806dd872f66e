import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { labelFlags, USER, type WebSwarm, withWebSwarm } from './web-swarm.ts';

const ADD = ['ingress', 'middleware', 'add'];

const YAML = `# Shared by all stacks
http:
  routers:
    old: { rule: "Host(\`old.test\`)", service: old }
  middlewares:
    gzip:
      compress: {}
    Login:
      basicAuth:
        users:
          - "${USER}"
    safe:
      headers:
        stsSeconds: 31536000
        accessControlAllowOriginListRegex: ["^https://a{1,3}.test$", "^https://b.test$"]
        customResponseHeaders:
          X-Version: 1.10
          Server: ""
    all:
      chain:
        middlewares: [gzip, safe]
tls:
  options: {}
`;

const TOML = `[http.routers.old]
rule = "Host(\`old.test\`)"
[http.middlewares]
\t[http.middlewares.gzip.compress]
\t[http.middlewares.Login.basicAuth]
\tusers = ["${USER}"]
\t[http.middlewares.safe.headers]
\tstsSeconds = 31536000
\taccessControlAllowOriginListRegex = ["^https://a{1,3}.test$", "^https://b.test$"]
\tcustomResponseHeaders = { X-Version = "1.10", Server = "" }
\t[http.middlewares.all.chain]
\tmiddlewares = ["gzip", "safe"]
[tls.options]
`;

const STORED = {
  'gzip.compress': 'true',
  'Login.basicAuth.users': USER,
  'safe.headers.stsSeconds': '31536000',
  'safe.headers.accessControlAllowOriginListRegex[0]': '^https://a{1,3}.test$',
  'safe.headers.accessControlAllowOriginListRegex[1]': '^https://b.test$',
  'safe.headers.customResponseHeaders.X-Version': '1.10',
  'safe.headers.customResponseHeaders.Server': '',
  'all.chain.middlewares': 'gzip,safe',
};

const storedIn = ({ store }: WebSwarm) => ({ ...store.view().cluster?.spec.ingress?.middlewares });

async function save({ folder }: WebSwarm, name: string, content: string | Uint8Array): Promise<string> {
  await writeFile(join(folder, name), content);
  return join(folder, name);
}

const site = (middleware: string) =>
  labelFlags(
    ...['enable=true', 'routers.r.rule=Host(`shop.test`)', 'routers.r.tls=true'],
    ...[`routers.r.middlewares=${middleware}`, 'services.s.loadbalancer.server.port=80'],
  );

describe('the middlewares of the swarm', () => {
  for (const [format, text] of Object.entries({ yml: YAML, toml: TOML })) {
    const windows = `\ufeff${text.replaceAll('\n', '\r\n')}`;
    const files = [
      [`clean.${format}`, text],
      [`mac.${format}`, text.replaceAll('\n', '\r')],
      [`WINDOWS.${format.toUpperCase()}`, windows],
      [`notepad.${format}.txt`, Buffer.from(windows, 'utf16le')],
    ] as const;
    for (const [name, content] of files) {
      it(`are read from ${name}`, () =>
        withWebSwarm({}, async (swarm) => {
          const warnings = await swarm.skep(...ADD, await save(swarm, name, content));
          assert.match(warnings, /^Warning: \S+ Skep only takes http.middlewares, not tls, http.routers\n$/);
          assert.deepEqual(storedIn(swarm), STORED);
        }));
    }
  }

  it('are not changed by a file with a fault', () =>
    withWebSwarm({}, async (swarm) => {
      const cases = [
        [
          'a.yml',
          YAML.replace(USER, '{{ env "USERS" }}'),
          /a.yml:11: Go templates are not supported: "\{\{ env/,
        ],
        ['a.yml', `# {{ if env "ON" }}\n${YAML}# {{ end }}`, /a.yml:1: Go templates/],
        ['a.yml', YAML.replace('    gzip', '\tgzip'), /a.yml:6:\d+: .*tab/i],
        ['a.yml', YAML.replace('safe:', 'GZIP:'), /the middleware GZIP is defined twice/],
        ['a.yml', YAML.replace('safe:', 'my.safe:'), /invalid middleware name "my.safe"/],
        ['a.yml', YAML.replace('      compress: {}\n', ''), /the middleware gzip has no type/],
        ['a.yml', 'entryPoints:\n  web:\n    address: ":80"\n', /not entryPoints.*there are no middlewares/s],
        ['a.yml', '- http\n', /the file is not a mapping/],
        ['a.toml', TOML.replace('31536000', ''), /a.toml:8:\d+: Invalid TOML[^\n]*\n$/],
      ] as const;
      for (const [name, text, reason] of cases)
        assert.match(await swarm.refused(...ADD, await save(swarm, name, text)), reason);
      const both = [await save(swarm, 'a.yml', YAML), await save(swarm, 'a.toml', TOML)];
      assert.match(await swarm.refused(...ADD, ...both), /is also defined in \S+a.yml/);
      assert.match(await swarm.refused(...ADD, 'sso', 'a.b=1', 'A.B=2'), /given twice/);
      assert.match(await swarm.refused(...ADD, 'sso', 'a..b=1'), /invalid option/);
      const large = ['a', 'b', 'c'].map((name) => `headers.${name}=${'x'.repeat(100_000)}`);
      assert.match(await swarm.refused(...ADD, 'big', ...large), /at most 5000 with 262144/);
    }));

  it('are replaced as a whole, with a warning for each site that this opens or ends', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.skep(...ADD, 'Guard', `basicauth.users=${USER}`, 'basicauth.realm=shop');
      await swarm.create('shop', ...site('guard@file'));
      assert.match(
        await swarm.skep(...ADD, 'guard', 'compress=true'),
        /everybody can open shop.test.*Replaced guard/s,
      );
      assert.deepEqual(storedIn(swarm), { 'guard.compress': 'true' });
      assert.match(
        await swarm.refused('ingress', 'middleware', 'rm', 'guard', 'other'),
        /no middleware other/,
      );
      assert.match(
        await swarm.skep('ingress', 'middleware', 'rm', 'guard@file'),
        /shop.test.* will not be served/,
      );
      assert.equal(swarm.store.view().cluster?.spec.ingress, undefined);
    }));

  it('keep a site protected after the service that defined them is removed', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create(
        'traefik',
        ...labelFlags('enable=true', `middlewares.guard.basicauth.users=${USER}`),
      );
      await swarm.create('shop', ...site('guard@swarm'));
      assert.match(await swarm.refused(...ADD, '--from-service', 'shop'), /has no labels/);
      await swarm.skep(...ADD, '--from-service', 'traefik');
      await swarm.skep('service', 'rm', 'traefik');
      assert.match((await swarm.run(['ingress', 'ls'])).stdout, /shop +password .* served\n$/);
    }));

  it('serve nobody if their allow list is empty', () =>
    withWebSwarm({}, async (swarm) => {
      const input = 'http: { middlewares: { guard: { ipAllowList: { sourceRange: [] } } } }';
      assert.match(
        (await swarm.run([...ADD, '-'], { input })).stderr,
        /routes with the middleware guard will not be served/,
      );
      assert.match(await swarm.create('shop', ...site('guard@file')), /will not be served/);
    }));

  it('are listed with their problems, and without hashes', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.skep(...ADD, 'login', `basicauth.users=${USER},${USER.replace('admin', 'bob')}`);
      await swarm.skep(...ADD, 'crowd', 'plugin.bouncer.enabled=true');
      const list = async (...flags: string[]) =>
        (await swarm.run(['ingress', 'middleware', 'ls', ...flags])).stdout;
      assert.match(await list(), /^NAME +TYPE +PROBLEM\ncrowd +plugin +\S.*\nlogin +basicauth *\n$/);
      assert.deepEqual(JSON.parse(await list('--format', 'json', '--filter', 'name=login')), {
        ...{ Name: 'login', Type: 'basicauth', Problem: '' },
        Options: { 'basicauth.users': 'admin:***,bob:***' },
      });
    }));
});
