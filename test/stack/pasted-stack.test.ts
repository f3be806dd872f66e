import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { stackRequest } from '../../cli/commands/stack/deploy.ts';
import { pastedRequest, USUAL_CHOICES } from '../../dashboard/page/state/stack-request.ts';
import { readMessage } from '../../dashboard/server/core/message-json.ts';
import { projectRoot } from '../../platform/project.ts';
import { controlMethods } from '../../proto/services.ts';
import { readPastedStack } from '../../stack/pasted-stack.ts';
import { readStack } from '../../stack/read-stack.ts';
import { formatFinding } from '../../stack/text/findings.ts';

const WEB = 'services:\n  web:\n    image: web\n';
const codec = controlMethods.deployStack.request;

function accepted(text: string, variables = '') {
  const { result, findings } = readPastedStack('shop', text, variables);
  return result ?? assert.fail(findings.map(formatFinding).join('\n'));
}

describe('a pasted stack file', () => {
  for (const [more, expected, variables = ''] of [
    ['    env_file: /etc/hostname', /:4:.* reads no other file, such as hostname/],
    ['    env_file: [{path: a.env, required: false}]', /:4:.* reads no other file/],
    ['    label_file: labels', /:4:.* reads no other file/],
    ['    extends: {file: base.yml, service: web}', /:4:.* reads no other file/],
    ['include: [other.yml]', /:4:.* reads no other file/],
    ['secrets: {key: {file: key}}', /:4:.* reads no other file/],
    ['configs: {site: {file: site}}', /:4:.* reads no other file/],
    ['    build: .', /:4:.* builds no images/],
    ['    volumes: [./etc:/data]', /:4:.* has no folder/],
    ['    volumes: [~/data:/data]', /:4:.* has no folder/],
    ['    volumes: [{type: bind, source: ../etc, target: /data}]', /:4:.* has no folder/],
    ['    command: echo $PATH', /:4:.* PATH is not set/],
    ['secrets: {key: {environment: PATH}}', /:4:.* PATH is not set/],
    ['secrets: {key: {content: honey}}', /:4:.* content of a secret/],
    [`secrets: {key: {content: "\${KEY:-honey}"}}`, /:4:.* content of a secret/],
    ['x-key: &key {content: honey}\nsecrets: {key: {<<: *key}}', /:4:.* content of a secret/],
    ['volumes: {data: {driver_opts: {o: "user=a,password=honey"}}}', /:4:.* value of password/],
    ['    x-ingress: {domains: [a.test], auth: ["ann:honey"]}', /:4:.* password of "ann"/],
    ['    x-ingress: a.test,auth=ann:honey', /:4:.* password of "ann"/],
    [`    x-ingress: {auth: ["ann:\${PW:-honey}"], domains: a.test}`, /:4:.* password of "ann"/, 'PW=other'],
    [`    x-ingress: a.test,auth=\${WHO-ann:honey}`, /:4:.* password of "ann"/, 'WHO=bob:other'],
    ['  idle: {profiles: [a], x-ingress: {auth: {ann: honey}}}', /:4:.* password of "ann"/],
    ['x-unused: &unused {auth: ["ann:honey"]}', /:4:.* password of "ann"/],
    ['    env_file: .env\nsecrets: {key: {environment: PW}}', /:4:.* reveal .* line 5/, 'PW=honey'],
    ['    label_file: .env\nsecrets: {key: {content: $PW}}', /:4:.* reveal/, 'PW=honey'],
    ['    env_file: ./.env\n    x-ingress: $SITE', /:4:.* reveal/, 'SITE=a.test,auth=ann:honey'],
    ['configs: {a: {file: .env}}\nvolumes: {b: {driver_opts: {o: $O}}}', /:4:.* reveal/, 'O=password=honey'],
    ['    environment: [PW]', /:4:.* PW is not set/],
    ['    command: $PW', /^\.env:1:.* not set/, 'PW=pa$word'],
    ['\tcommand: x', /:4:.* starts with a tab/],
    [`    command: \${MODE:-test}`, /^\.env:1:.* MODE has no value/, 'MODE'],
    [`#${'ä'.repeat(33_000)}`, /larger than 64 KiB/],
  ] as const) {
    it(`is refused at the line of ${JSON.stringify(more.trim().slice(0, 50))}`, () => {
      const { findings, result } = readPastedStack('shop', `${WEB}${more}\n`, variables);
      assert.equal(result, undefined);
      assert.match(findings.map(formatFinding).join('\n'), expected);
    });
  }

  it('gives variables without secrets to env_file', () => {
    assert.match(JSON.stringify(accepted(`${WEB}    env_file: .env\n`, 'A=1\nB=$A').stack), /"A=1","B=1"/);
  });

  it('may have hashes, variables as passwords, and other keys named auth', () => {
    const hash = `$$2y$$05$$${'a'.repeat(53)}`;
    const site = `{domains: a.test, headers: {auth: "a:b"}, auth: {ann: "${hash}", bob: "\${PW:?needed}"}}`;
    accepted(`x-a: &a {auth: "a:80"}\n${WEB}    environment: {<<: *a}\n    x-ingress: ${site}\n`, 'PW=honey');
  });

  it('may come from Windows', () => {
    assert.deepEqual(
      accepted(`\ufeff${WEB.replaceAll('\n', '\r\n')}`, '\ufeffA=1\r\n'),
      accepted(WEB, 'A=1'),
    );
  });

  it('is stored without the values of its variables', () => {
    const text = `${WEB}    x-ingress: a.test,auth=ann:$KEY\nsecrets: {one: {environment: KEY}, two: {content: $KEY}}\n`;
    const { stack, file } = accepted(text, 'KEY=honey');
    assert.deepEqual(file, { text, variableNames: ['KEY'] });
    assert.deepEqual(
      stack.secrets.map(({ content }) => new TextDecoder().decode(content)),
      ['honey', 'honey'],
    );
  });

  it('sends a login only with the images of its registry', () => {
    const { stack, file } = accepted(`${WEB}  xray: {image: registry.invalid/xray}\n`);
    const login = { ...USUAL_CHOICES.login, server: 'registry.invalid', password: 'honey' };
    const { services } = pastedRequest(stack, file, { ...USUAL_CHOICES, login });
    assert.deepEqual(
      services.map(({ registryLogin }) => registryLogin),
      [undefined, login],
    );
  });

  it('reaches the managers as the request of skep stack deploy, for the examples and the manual', async () => {
    const paths = ['cluster-examples', 'docs'].flatMap((top) =>
      readdirSync(join(projectRoot(), top), { recursive: true, encoding: 'utf8' }).map((path) =>
        join(projectRoot(), top, path),
      ),
    );
    const texts = paths
      .filter((path) => /\.(ya?ml|md)$/.test(path))
      .flatMap((path) => readFileSync(path, 'utf8').split(/^```\w*$/m))
      .filter((text) => /^services:/m.test(text));
    let compared = 0;
    for (const text of texts) {
      const { result } = readPastedStack('shop', text, '');
      if (result === undefined) continue;
      const contents = new Map([
        ['/app/stack.yml', Buffer.from(text)],
        ['/app/.env', null],
      ]);
      const stack = readStack(
        'shop',
        { files: ['stack.yml'], folder: '/app', environment: {} },
        contents,
      ).result;
      const expected = await stackRequest(
        { terminal: { environment: {}, writeError: () => undefined } },
        {},
        stack ?? assert.fail(text),
      );
      const json = JSON.stringify(pastedRequest(result.stack, result.file, USUAL_CHOICES));
      const { pastedFile: _, rollbackOnFailure, ...sent } = readMessage(codec, JSON.parse(json));
      assert.deepEqual(sent, { ...codec.decode(codec.encode(expected)) });
      assert.equal(rollbackOnFailure === undefined, stack?.rollbackOnFailure === undefined);
      compared++;
    }
    assert.ok(compared >= 5, `only ${compared} files`);
  });
});
