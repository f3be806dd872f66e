import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../../platform/project.ts';
import { CLIENT_HOST, hostPaths } from '../../../playground/core/names.ts';
import { CONTRACT } from '../../../proto/generated/calls.ts';
import { runLine } from '../../docker-clients/docker-cli.ts';
import { bringUp, eventually, skip, type TestCluster } from '../test-cluster.ts';
import { PROGRAMS, writeProviderFiles } from './provider-files.ts';

const STACK_FILE = `services:
  web:
    image: hello-web:1
    deploy: {update_config: {monitor: 100ms}}
`;
const ROOT = projectRoot();
const OTHER_FINGERPRINT = `sha256:${'0'.repeat(64)}`;

type Line = readonly [line: string, output: RegExp, code?: number];

let cluster: TestCluster;
const addressOf = (host: string) => cluster.state.hosts.find((one) => one.host === host)?.address ?? '';

/** `by NAME` runs `skep` with the token in a file, and `on NAME` as on the laptop of a person. Both call the follower. */
const run = (host: string, line: string) =>
  runLine(
    cluster,
    host,
    `H1=${addressOf('h1')} H2=${addressOf('h2')} ISSUER=https://${addressOf(CLIENT_HOST)}:9443; URL=https://$H2:8443
    export XDG_RUNTIME_DIR=$PWD
    by() { t=$1; shift; SKEP_HOST=$URL SKEP_FINGERPRINT=$(cat fingerprint) SKEP_TOKEN=$(cat $t) \${SKEP:-skep} "$@"; }
    on() { p=$1; shift; XDG_CONFIG_HOME=$PWD/$p skep "$@"; }
    browse() { ${process.execPath} ${PROGRAMS}/browser-program.js "$@"; }
    status() { curl -s -m 20 -o /dev/null -w '%{http_code}' --cacert roots.pem "$@"; }
    ${line}`,
  );

async function expect(host: string, lines: readonly Line[]): Promise<void> {
  for (const [line, output, code = 0] of lines) {
    const result = await run(host, line);
    assert.match(result.output, output, `${line}: ${result.output}`);
    assert.equal(result.code, code, `${line}: ${result.output}`);
  }
}

/** For what a manager, or a program in the background, does a moment later. */
const expectSoon = (host: string, line: string, output: RegExp) =>
  eventually(line, async () => {
    const result = await run(host, line);
    return output.test(result.output) ? '' : `got: ${result.output}`;
  });

async function prepare(): Promise<void> {
  cluster = await bringUp('sign-on', {
    managers: 2,
    workers: 0,
    daemonOptions: ['--dashboard', '0.0.0.0:8443'],
  });
  await writeProviderFiles(cluster.folder, addressOf(CLIENT_HOST));
  const files = { 'shop.yml': STACK_FILE, large: randomBytes(5 * 1024 ** 2) };
  for (const [name, content] of Object.entries(files)) await writeFile(join(cluster.folder, name), content);
  await expect('h1', [
    [
      "skep token create ci --role deployer --stack shop --terminal 2>&1 >ci | sed -n 's/.*SKEP_FINGERPRINT=//p' | tee fingerprint",
      /^sha256:\w{64}$/,
    ],
    ['skep dashboard ca --fingerprint | cmp - fingerprint', /^$/],
    ['skep dashboard ca | cat - provider-root.pem > roots.pem', /^$/],
    ['skep token create admin --role admin > admin', /./],
    ['skep share add image hello-web --stack shop', /./],
    ['echo correct horse | skep user add ada --role admin', /ada/],
  ]);
  await expectSoon(CLIENT_HOST, 'status https://$H1:8443; by admin whoami', /^401token admin/);
}

function testTokens(): void {
  it('lets a job deploy its stack with an address, a token and a fingerprint', () =>
    expect(CLIENT_HOST, [
      ['by ci stack deploy -q -c shop.yml shop', /./],
      ["by ci service ls --format '{{.Name}} {{.Replicas}}'", /^shop_web 1\/1$/],
      ['by ci service logs shop_web && by ci events --since 1h --until 0s', /service create .*shop_web/],
      ['by ci stack deploy -q -c shop.yml blog', /token ci may not/, 1],
      ['by ci user ls', /that needs the role admin/, 1],
      // The refusal arrives while the client is still sending.
      ['by ci image import large large:1', /that needs the role admin/, 1],
      ['by admin audit --user ci', new RegExp(`${addressOf(CLIENT_HOST)} +cli \\(token\\) +deploy`)],
      ['SKEP_HOST=$URL SKEP_TOKEN=$(cat ci) NODE_EXTRA_CA_CERTS=roots.pem skep whoami', /^token ci/],
      ['mv ci old; by old token rotate ci > ci && by ci whoami', /token ci: deployer of stack shop/],
    ]));

  it('carries streams in both directions, also for a client of another version', () =>
    expect(CLIENT_HOST, [
      [
        `mkdir app && cp large $(command -v busybox) app/ && printf 'FROM scratch\\nCOPY . /\\n' > app/Dockerfile && by admin build -q -t app:1 app`,
        /sha256:/,
      ],
      ['by admin run -d --name box --network none app:1 /busybox sleep 1000', /^\w+$/],
      ['by admin exec -i box /busybox cat < large | cmp - large', /^$/],
      ["by admin exec box /busybox sh -c 'exit 7'", /^$/, 7],
      [
        `mkdir -p other/dist/cli && cp -r ${ROOT}/bin ${ROOT}/package.json other/ && cp -r ${ROOT}/dist/cli/start.cjs ${ROOT}/dist/cli/program other/dist/cli/ &&
        grep -l ${CONTRACT} other/dist/cli/program/*.cjs | xargs sed -i s/${CONTRACT}/another/`,
        /^$/,
      ],
      ['SKEP=other/bin/skep; by ci whoami; by ci user ls', /^token ci.*\n.*that needs the role admin/, 1],
      ['SKEP=other/bin/skep; by admin exec -i box /busybox cat < large | cmp - large', /^$/],
      ['by admin rm -f box && ls skep-ssh', /^box$/],
    ]));

  it('sends no token to a server that it cannot verify', () =>
    expect(CLIENT_HOST, [
      ['SKEP_TOKEN=$(cat ci) NODE_TLS_REJECT_UNAUTHORIZED=0 skep -H $URL whoami', /no known authority/, 1],
      [
        `SKEP_TOKEN=$(cat ci) SKEP_FINGERPRINT=${OTHER_FINGERPRINT} skep -H $URL whoami`,
        /does not come from/,
        1,
      ],
      ['SKEP_TOKEN=$(cat ci) SKEP_FINGERPRINT= skep -H $URL whoami', /SKEP_FINGERPRINT is set, but empty/, 1],
      ['by ci -H http://$H2:8443 whoami', /invalid address/, 1],
      ['on nobody -H $URL whoami', /you are not logged in/, 1],
    ]));

  it('ends the streams of a removed token, and refuses it and others', async () => {
    await run(CLIENT_HOST, '(by ci events --since 1h; echo ended $?) > events 2>&1 &');
    await expectSoon(CLIENT_HOST, 'cat events', /shop_web/);
    await expect(CLIENT_HOST, [['by admin token rm ci', /ci/]]);
    await expectSoon(CLIENT_HOST, 'cat events', /token ci was removed.*\nended 1/);
    const upgrade = 'status -H "Connection: upgrade" -H "Upgrade: websocket" https://$H1:8443/cli/calls';
    await expect(CLIENT_HOST, [
      ['by ci whoami', /not one of this swarm, or was removed/, 1],
      [`for n in $(seq 41); do ${upgrade}; done`, /^401.*429/],
      ['by admin -H https://$H1:8443 audit --refused', /stranger .*cli \(token\) +connect/],
    ]);
  });
}

function testPasswords(): void {
  const login = 'on ada cluster login $URL --name main --user ada';
  it('logs a person in with a password, until the logout or removal', () =>
    expect(CLIENT_HOST, [
      [`echo correct horse | ${login}`, /unknown authority sha256:\w{64} .*--fingerprint/, 1],
      [`echo wrong | ${login} --fingerprint $(cat fingerprint)`, /Wrong name or password/, 1],
      [`echo correct horse | ${login} --fingerprint $(cat fingerprint)`, /cluster main as ada; .* in 7 days/],
      [
        'stat -c %a ada/skep/logins.json; grep -c skep_ ada/skep/clusters.json; on ada whoami',
        /^600\n0\nuser ada: admin/,
      ],
      ['on ada machine add root@$H1', /is a login over TLS/, 1],
      ['cp -r ada copy; on ada cluster logout; on ada whoami', /^Logged out.*\n.*not logged in/, 1],
      ['on copy whoami', /was removed/, 1],
      [
        'echo correct horse | on ada cluster login -u ada && by admin audit --user ada',
        /cli \(password\) +login/,
      ],
      [
        'by admin user add bob <<E\ncorrect horse\nE\necho correct horse | on ada cluster login -u bob',
        /bob has no role/,
        1,
      ],
    ]));
}

function testSignOn(): void {
  const settings =
    '--issuer $ISSUER --client-id skep --scopes profile,groups --dashboard-url https://$H1:8443';
  const set = `echo the-secret-of-the-client | by admin sso set ${settings} --client-secret-file -`;
  const start = 'https://$H1:8443/sign-on';
  const page = 'status -b "$(cat grace@example.com.cookie)" $URL/';

  it('accepts only a provider that it can verify, and never shows the secret', async () => {
    const program = `${process.execPath} ${PROGRAMS}/provider-program.js`;
    await run(CLIENT_HOST, `${program} $ISSUER ${start}/callback > provider.log 2>&1 &`);
    await expectSoon(CLIENT_HOST, 'cat provider.pid || cat provider.log', /^\d+$/);
    await expect(CLIENT_HOST, [
      [set, /cannot use the provider .*certificate/, 1],
      ['by admin sso inspect', /has no sign-on/, 1],
      [`${set} --ca-file provider-root.pem`, /^https:.*:8443\/sign-on\/callback\n/],
      [
        'by admin grant add group:ops viewer && by admin grant add group:shop-team deployer --stack shop',
        /./,
      ],
      ['(by admin sso inspect; by admin audit --format json) | grep -c the-secret', /^0$/, 1],
      ['curl -s --cacert roots.pem $URL/', /href="https:[^"]+\/sign-on">Log in with single sign-on/],
    ]);
  });

  it('says that the provider refuses a wrong secret', () =>
    expect(CLIENT_HOST, [
      [`${set.replace('the-secret', 'no-secret')} --ca-file provider-root.pem`, /callback/],
      [`browse grace@example.com ${start}`, /^401 .*refused the sign-on with invalid_client/],
      [`${set} --ca-file provider-root.pem`, /callback/],
    ]));

  it("logs the provider's explanation of a refusal", async () => {
    const log = await readFile(hostPaths(cluster.name, 'h1').log, 'utf8');
    assert.match(log, /A sign-on failed.*invalid_client.*client authentication failed/);
  });

  it('does not advise to enable a device flow that is only unannounced', () =>
    expect(CLIENT_HOST, [
      [`${set} --ca-file provider-root.pem --issuer $ISSUER/unannounced`, /callback/],
      [
        'on lab cluster login https://$H1:8443 --fingerprint $(cat fingerprint)',
        /does not announce.*--user/s,
        1,
      ],
      [`${set} --ca-file provider-root.pem`, /callback/],
    ]));

  it('refuses settings with which nobody could sign on', () =>
    expect(CLIENT_HOST, [
      [`${set} --ca-file provider-root.pem --issuer $ISSUER/keyless`, /calls itself ".*\/keyless\/"/, 1],
      [`${set} --ca-file provider-root.pem --issuer $ISSUER/keyless/`, /has no key to sign its tokens/, 1],
    ]));

  it('gives the role of a mail address only to the person who has confirmed it', () =>
    expect(CLIENT_HOST, [
      [`${set} --ca-file provider-root.pem --scopes profile,email --groups-claim email`, /callback/],
      ['by admin grant add group:grace@example.com viewer', /./],
      [`browse bob ${start}`, /^403 .*has not verified the email of sso\/bob/],
      [`browse grace@example.com ${start}`, /^200/],
      [`${set} --ca-file provider-root.pem`, /callback/],
    ]));

  it('signs a browser on, which returns to another manager, until an admin ends that', () =>
    expect(CLIENT_HOST, [
      [`browse grace@example.com ${start} $H2 && ${page}`, /^200 .*Continue.*\n200$/],
      ['by admin audit --user sso/grace@example.com', /page \(sign-on\) +login +swarm +allowed/],
      [`by admin sso logout grace@example.com && by admin whoami && ${page}`, /401$/],
      ['browse eve "$URL/sign-on/callback?code=1&state=2"', /^401 .*began in another browser/],
    ]));

  it('refuses a person without a matching group, and records the groups', () =>
    expect(CLIENT_HOST, [
      [
        `browse linus ${start}; browse eve ${start}; cat linus.cookie eve.cookie`,
        /^(403 .*is in no group.*\n?){2}$/,
      ],
      ['by admin audit --refused', /sso\/linus .*staff, guests.*\n.*sso\/eve .*missingClaim groups/],
    ]));

  it('tolerates a clock that is a minute off, but not more', () =>
    expect(CLIENT_HOST, [
      [`echo 60 > offset; browse grace@example.com ${start}`, /^200/],
      [`echo -60 > offset; browse grace@example.com ${start}`, /^200/],
      [`echo -300 > offset; browse grace@example.com ${start}; echo 0 > offset`, /^401 .*clock/],
    ]));

  it('signs a terminal on despite an outage, without the rights of the user with the same name', async () => {
    await run(CLIENT_HOST, 'touch outage');
    await run(CLIENT_HOST, '(on laptop cluster login $URL --fingerprint $(cat fingerprint)) > login 2>&1 &');
    await expectSoon(CLIENT_HOST, 'cat login', /confirm the code/);
    await expect(CLIENT_HOST, [['browse ada $(grep -o "https://[^ ]*" login)', /^200 .*Success/]]);
    await expectSoon(CLIENT_HOST, 'cat login', /as sso\/ada; the login expires in 12 hours/);
    await expect(CLIENT_HOST, [['on laptop whoami', /^user sso\/ada: deployer of stack shop;/]]);
  });

  it('keeps logins and passwords working while the provider is down', async () => {
    await run(CLIENT_HOST, 'kill $(cat provider.pid)');
    await expectSoon(CLIENT_HOST, `browse ada ${start}`, /^503 .*cannot use the provider/);
    await expect(CLIENT_HOST, [
      ['on laptop cluster login', /cannot use the provider/, 1],
      ['on laptop service ls', /shop_web/],
      ['echo correct horse | on ada cluster login -u ada && on ada sso rm', /as ada/],
      ['on laptop service ls', /was removed/, 1],
      ['by admin user rm ada && on ada whoami', /was removed/, 1],
    ]);
  });
}

describe('the TLS port of managers', { skip }, () => {
  before(prepare);
  after(() => cluster?.close());
  testTokens();
  testPasswords();
  testSignOn();

  it('gets another root certificate on all managers', async () => {
    await expect('h1', [['skep dashboard ca --rotate --fingerprint > rotated', /^$/]]);
    await expectSoon(CLIENT_HOST, 'by admin whoami', /does not come from/);
    await expect(CLIENT_HOST, [['mv rotated fingerprint; by admin whoami', /^token admin/]]);
  });
});
