import assert from 'node:assert/strict';
import { chmod, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, beforeEach, describe, it } from 'node:test';
import { inspect } from 'node:util';
import { registryHost } from '../../../cli/registry/core/docker-config.ts';
import {
  createCredentialHelper,
  loginFor,
  removeLogin,
  storeLogin,
} from '../../../cli/registry/credentials.ts';
import { makeFolder } from '../../harness/folder.ts';

const KEY = 'https://index.docker.io/v1/';
/** A credential helper that stores each login in a file. */
const HELPER = `#!/bin/sh
folder=$(dirname "$0")/kept
mkdir -p "$folder"
input=$(cat)
case $1 in
  get)
    file=$folder/$(printf %s "$input" | tr / _)
    [ -f "$file" ] && cat "$file" && exit 0
    echo "credentials not found in native keychain"; exit 1 ;;
  store)
    key=$(printf %s "$input" | sed 's/.*"ServerURL":"\\([^"]*\\)".*/\\1/' | tr / _)
    printf %s "$input" > "$folder/$key" ;;
  erase) rm "$folder/$(printf %s "$input" | tr / _)" ;;
esac
`;

let folder = '';
let environment: Readonly<Record<string, string>> = {};

async function writeConfig(config: unknown): Promise<void> {
  await writeFile(join(folder, 'config.json'), typeof config === 'string' ? config : JSON.stringify(config));
}

async function readConfig(): Promise<Readonly<Record<string, unknown>>> {
  return JSON.parse(await readFile(join(folder, 'config.json'), 'utf8'));
}

async function installHelper(name: string, script: string): Promise<void> {
  const path = join(folder, `docker-credential-${name}`);
  await writeFile(path, script);
  await chmod(path, 0o755);
}

function encoded(text: string): string {
  return Buffer.from(text).toString('base64');
}

function login(server: string, username = 'ann', password = 'pa:ss') {
  return { server, username, password, identityToken: '' };
}

before(() => {
  environment = {};
});
beforeEach(async () => {
  if (folder !== '') await rm(folder, { recursive: true });
  folder = makeFolder();
  environment = { DOCKER_CONFIG: folder, PATH: `${folder}:${process.env.PATH ?? ''}` };
});

describe("a login in Docker's configuration file", () => {
  it('is absent without a file or with an empty one', async () => {
    assert.equal(await loginFor('docker.io', environment), null);
    await writeConfig('');
    assert.equal(await loginFor('docker.io', environment), null);
    await writeConfig({ auths: { 'r.example': {} } });
    assert.equal(await loginFor('r.example', environment), null);
  });

  it('is found by host name for URLs with a scheme and path', async () => {
    for (const key of ['r.example:5000', 'https://r.example:5000', 'http://r.example:5000/v1/']) {
      await writeConfig({ auths: { [key]: { auth: encoded('ann:pa:ss') } } });
      assert.deepEqual(await loginFor('r.example:5000', environment), login('r.example:5000'));
      assert.equal(await loginFor('r.example', environment), null);
    }
  });

  it('for the default registry is found at its historic address', async () => {
    await writeConfig({ auths: { [KEY]: { auth: encoded('ann:pa:ss') } } });
    assert.deepEqual(await loginFor('docker.io', environment), login('docker.io'));
  });

  it('with the plain host name has priority over URLs', async () => {
    const auths = {
      'https://r.example/v1/': { auth: encoded('old:old') },
      'r.example': { auth: encoded('ann:pa:ss') },
    };
    await writeConfig({ auths });
    assert.deepEqual(await loginFor('r.example', environment), login('r.example'));
  });

  it('can be an identity token', async () => {
    await writeConfig({ auths: { 'r.example': { auth: encoded('ann:'), identitytoken: 'long' } } });
    assert.deepEqual(await loginFor('r.example', environment), {
      ...login('r.example', 'ann', ''),
      identityToken: 'long',
    });
  });

  it('is read below HOME without DOCKER_CONFIG', async () => {
    const home = { HOME: join(folder, 'home') };
    await storeLogin(login('r.example'), home);
    assert.equal((await stat(join(folder, 'home/.docker'))).mode & 0o777, 0o700);
    assert.deepEqual(await loginFor('r.example', home), login('r.example'));
  });

  it('is read from a file in UTF-16, and written in UTF-8', async () => {
    const path = join(folder, 'config.json');
    const config = { auths: { 'r.example': { username: 'ann', password: 'käse' } } };
    const text = JSON.stringify(config, undefined, '\t').replaceAll('\n', '\r\n');
    for (const bytes of [Buffer.from(`\uFEFF${text}`), Buffer.from(`\uFEFF${text}`, 'utf16le')]) {
      await writeFile(path, bytes);
      assert.deepEqual(await loginFor('r.example', environment), login('r.example', 'ann', 'käse'));
    }
    await storeLogin(login('s.example'), environment);
    assert.deepEqual(Object.keys((await readConfig()).auths ?? {}), ['r.example', 's.example']);
    await writeFile(path, text, 'latin1');
    await assert.rejects(loginFor('r.example', environment), (thrown: Error) => {
      assert.match(String(thrown.cause), /line 5 of the file is not valid UTF-8/);
      assert.doesNotMatch(inspect(thrown), /k.?se|"ann"/);
      return true;
    });
  });

  it('is not read from a damaged file, and errors do not show the content', async () => {
    await writeConfig('{"auths": {"r.example": {"auth": "c2VjcmV0"');
    await assert.rejects(loginFor('r.example', environment), (thrown: Error) => {
      assert.match(thrown.message, /cannot read the logins in .*config\.json/);
      assert.doesNotMatch(String(thrown.cause), /c2VjcmV0|auths/);
      return true;
    });
    await assert.rejects(storeLogin(login('r.example'), environment), /cannot read the logins/);
  });
});

describe('keepLogin', () => {
  it('sets mode 600, and keeps all other settings', async () => {
    const others = { auths: { 'other.example': { auth: encoded('a:b') } }, proxies: { x: 1 }, psFormat: 'p' };
    await writeConfig(others);
    await chmod(join(folder, 'config.json'), 0o644);
    assert.equal(await storeLogin(login('docker.io'), environment), join(folder, 'config.json'));
    assert.deepEqual(await readConfig(), {
      ...others,
      auths: { ...others.auths, [KEY]: { auth: encoded('ann:pa:ss') } },
    });
    assert.equal((await stat(join(folder, 'config.json'))).mode & 0o777, 0o600);
    assert.deepEqual(await readdir(folder), ['config.json']);
  });

  it('replaces other spellings of the same registry', async () => {
    await writeConfig({ auths: { 'https://r.example/v1/': { auth: encoded('old:old') } } });
    await storeLogin(login('r.example'), environment);
    assert.deepEqual(await readConfig(), { auths: { 'r.example': { auth: encoded('ann:pa:ss') } } });
  });

  it('writes to the target of a symbolic link', async () => {
    await writeFile(join(folder, 'real.json'), '{}');
    await symlink('real.json', join(folder, 'config.json'));
    await storeLogin(login('r.example'), environment);
    assert.match(await readFile(join(folder, 'real.json'), 'utf8'), /r\.example/);
    assert.deepEqual((await readdir(folder)).sort(), ['config.json', 'real.json']);
  });

  it('is reversed by forgetLogin', async () => {
    await writeConfig({ auths: { 'other.example': {} } });
    await storeLogin(login('r.example'), environment);
    assert.equal(await removeLogin('r.example', environment), true);
    assert.deepEqual(await readConfig(), { auths: { 'other.example': {} } });
    assert.equal(await removeLogin('r.example', environment), false);
  });
});

describe('a credential helper', () => {
  it('stores logins, while the file only lists the registry', async () => {
    await installHelper('vault', HELPER);
    await writeConfig({ credsStore: 'vault' });
    assert.equal(await loginFor('docker.io', environment), null);
    assert.equal(await storeLogin(login('docker.io'), environment), undefined);
    assert.deepEqual(await readConfig(), { credsStore: 'vault', auths: { [KEY]: {} } });
    assert.deepEqual(await loginFor('docker.io', environment), login('docker.io'));
    assert.equal(await removeLogin('docker.io', environment), true);
    assert.equal(await loginFor('docker.io', environment), null);
    assert.deepEqual(await readConfig(), { credsStore: 'vault', auths: {} });
  });

  it('for one registry has priority over the general one', async () => {
    await installHelper('vault', HELPER);
    await writeConfig({ credsStore: 'missing', credHelpers: { 'r.example': 'vault' } });
    await storeLogin({ ...login('r.example', '', ''), identityToken: 'long' }, environment);
    assert.deepEqual(await loginFor('r.example', environment), {
      ...login('r.example', '', ''),
      identityToken: 'long',
    });
    await assert.rejects(
      loginFor('other.example', environment),
      /the credential helper docker-credential-missing failed to get: it/,
    );
  });

  it('can report an error with its own message', async () => {
    await installHelper('vault', '#!/bin/sh\ncat >/dev/null\necho the vault is locked\nexit 3\n');
    await writeConfig({ credsStore: 'vault' });
    await assert.rejects(
      loginFor('r.example', environment),
      /the credential helper docker-credential-vault failed to get: the/,
    );
  });

  it('is stopped if its output is invalid, too long or missing', async () => {
    await installHelper('mute', '#!/bin/sh\nexec sleep 600\n');
    await installHelper('loud', '#!/bin/sh\nexec yes\n');
    await installHelper('odd', '#!/bin/sh\necho "{}"\n');
    const get = (name: string) => createCredentialHelper(name, environment, 300).get('r.example');
    await assert.rejects(get('mute'), /no response within 0\.3 s/);
    await assert.rejects(createCredentialHelper('loud', environment).get('r.example'), /too long/);
    await assert.rejects(
      createCredentialHelper('odd', environment).get('r.example'),
      /no Username and Secret/,
    );
  });

  it('cannot have a name with a path', async () => {
    await writeConfig({ credsStore: '../../bin/sh' });
    await assert.rejects(
      loginFor('r.example', environment),
      /invalid credential helper name "\.\.\/\.\.\/bin\/sh"/,
    );
  });
});

describe('registryHost', () => {
  const rows = [
    ['docker.io', 'docker.io'],
    ['https://index.docker.io/v1/', 'docker.io'],
    ['http://r.example:5000/some/path', 'r.example:5000'],
    ['r.example', 'r.example'],
  ] as const;
  for (const [text, host] of rows) {
    it(`returns ${host} for ${text}`, () => assert.equal(registryHost(text), host));
  }
});
