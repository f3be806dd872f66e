import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { openBuildSource } from '../../../../cli/commands/builder/build-context.ts';
import { keepLeftOut } from '../../../../cli/commands/builder/static-site.ts';
import { initFolder } from '../../../../cli/commands/deploy/deploy.ts';
import { readStack } from '../../../../stack/read-stack.ts';
import { startBuildNode } from '../../../agent/builder/build-node.ts';
import { skipReason } from '../../../agent/containers/executor/test-node.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { makeFolder } from '../../../harness/folder.ts';

type Files = Readonly<Record<string, string>>;

const empty = (...names: readonly string[]): Files => Object.fromEntries(names.map((name) => [name, '']));
const PUBLIC = ['.well-known/security.txt', 'api.yaml', 'blog/a.html', 'index.html'];
const HIDDEN = ['.env', '.git/config', 'blog/.env.local', 'blog/.git/HEAD', '.well-known/.env'];
/** As 0.4.0 wrote it, but for the image. */
const DOCKERFILE = 'FROM box\nCOPY . /usr/share/nginx/html\nEXPOSE 80\n';

function folderWith(files: Files): string {
  const folder = makeFolder();
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}

describe('the image of a static site', { skip: skipReason }, () => {
  const node = duringSuite(startBuildNode);

  let notice = '';
  const terminal = {
    writeError: (text: string) => {
      notice = text;
    },
  };

  async function served(others: Files, ...privateNames: readonly string[]) {
    const files = { ...empty(...PUBLIC, ...HIDDEN, ...privateNames), Dockerfile: DOCKERFILE, ...others };
    const folder = folderWith(files);
    const privateFiles = privateNames.map((name) => join(folder, name));
    const { dockerfile } = await openBuildSource(
      terminal as never,
      folder,
      undefined,
      undefined,
      privateFiles,
    );
    await node.build(dockerfile, files, { references: ['site:1'] });
    const found = await node.run('site:1', 'cd /usr/share/nginx/html && find . -type f');
    return found.trim().replaceAll(/^\.\//gm, '').split('\n').sort();
  }

  it('has no hidden files, stack files, secrets or variables', async () => {
    const stack =
      'services: {db: {image: db, env_file: [{path: vars}]}}\nsecrets: {a: {file: "./keys/ä $b"}}';
    const files = { ...empty('compose.override.yaml', 'vars', 'keys/ä $b'), 'live.yml': stack };
    assert.deepEqual(await served(files, 'deploy/password'), PUBLIC);
  });

  for (const ignoreFile of ['.dockerignore', 'Dockerfile.dockerignore'])
    it(`lacks a file of variables also when the next deploy does not name it, with ${ignoreFile}`, async () => {
      const folder = folderWith({
        ...empty('index.html', 'vars.txt', '.env'),
        Dockerfile: DOCKERFILE,
        [ignoreFile]: 'drafts',
      });
      const files = ['vars.txt', '.env'].map((name) => join(folder, name));
      const source = await openBuildSource(terminal as never, folder, undefined, undefined, files);
      await keepLeftOut({ terminal } as never, folder, source, files);
      const { isIgnored } = await openBuildSource(terminal as never, folder, undefined);
      assert.deepEqual(
        ['index.html', 'vars.txt', 'drafts'].filter((path) => !isIgnored?.(path)),
        ['index.html'],
      );
    });

  it('is built with a notice of what it lacks', async () => {
    await served({ '.htpasswd': '', '.dockerignore': '**/.git\n.well-known/.env' });
    assert.match(notice, /^Left out of the site: \.env, \.htpasswd, blog\/\.env\.local \(.*!PATH/);
  });

  it('has none of them in a working directory or a subfolder', async () => {
    const Dockerfile = 'FROM box\nWORKDIR /usr/share/nginx\nWORKDIR html\nCOPY . .\nCOPY . z/\n';
    assert.deepEqual(await served({ Dockerfile }), [...PUBLIC, ...PUBLIC.map((path) => `z/${path}`)]);
  });

  it('is not that of a program in the same directory', async () => {
    const Dockerfile = 'FROM box\nWORKDIR /usr/share/nginx/html\nCOPY . .\n';
    const folder = folderWith({ ...empty('.env', 'public/index.php'), Dockerfile });
    assert.equal((await openBuildSource(terminal as never, folder, undefined)).dockerfile, Dockerfile);
  });

  it('has only those that .dockerignore asks for by name', async () => {
    const files = {
      ...empty('.flag', '.nginx/site'),
      Dockerfile: `${DOCKERFILE}COPY .nginx/site /etc/\n`.replaceAll('\n', '\r\n'),
      '.dockerignore': '!*\r\n!blog\r\n!.flag\r\n',
    };
    assert.deepEqual(await served(files), ['.flag', ...PUBLIC]);
  });
});

describe('the build of a stack', () => {
  it('knows the files that the stack was read from', () => {
    const stack = 'services: {web: {build: ., secrets: [a]}}\nsecrets: {a: {file: $KEY}}';
    const files = { '/site/a.yml': stack, '/site/.env': 'KEY=key', '/site/key': 'x' };
    const contents = new Map(Object.entries(files).map(([path, text]) => [path, Buffer.from(text)]));
    const { result } = readStack('site', { files: ['a.yml'], folder: '/site', environment: {} }, contents);
    assert.deepEqual(result?.builds[0]?.stackFiles, Object.keys(files));
    const request = { files: ['a.yml'], folder: '/site', environment: {}, environmentFiles: ['.env'] };
    assert.deepEqual(readStack('site', request, contents).result?.builds[0]?.environmentFiles, [
      '/site/.env',
    ]);
  });
});

describe('deploy --init', () => {
  for (const program of ['index.html', 'package.json', 'app.py']) {
    it(`keeps .git and .env out of the context for ${program}, and the lines of .dockerignore`, async () => {
      const folder = folderWith({ [program]: '', '.dockerignore': '\uFEFFdrafts' });
      await initFolder({ writeError: () => undefined } as never, folder, readdirSync(folder), true);
      const { isIgnored } = await openBuildSource({} as never, folder, undefined);
      assert.deepEqual(
        [...PUBLIC, ...HIDDEN, 'drafts'].filter((path) => !isIgnored?.(path)),
        PUBLIC,
      );
      assert.match(readFileSync(join(folder, '.dockerignore'), 'utf8'), /\ndrafts$/);
    });
  }
});
