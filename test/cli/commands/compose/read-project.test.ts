import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { projectRoot } from '../../../../platform/project.ts';
import { makeFolder } from '../../../harness/folder.ts';

/** Returns the output of `skep compose config` in a folder `shop` with these files. */
function config(
  files: Readonly<Record<string, string>>,
  environment: Readonly<Record<string, string>> = {},
  ...flags: readonly string[]
): string {
  const folder = join(makeFolder(), 'shop');
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  const { PATH = '' } = process.env;
  const options = { cwd: folder, env: { PATH, ...environment }, encoding: 'utf8' } as const;
  const { stdout, stderr } = spawnSync(
    join(projectRoot(), 'bin', 'skep'),
    ['compose', ...flags, ...(flags.includes('config') ? [] : ['config'])],
    options,
  );
  return stdout + stderr;
}

const service = (image: string) => `services:\n  web:\n    image: ${image}\n`;

describe('the project of skep compose', () => {
  const files = {
    'compose.yaml': service('one:1'),
    'deploy/two.yaml': service('two:$TAG'),
    'deploy/over.yaml': 'services:\n  web:\n    user: "7"\n',
    'deploy/.env': 'TAG=5\n',
  };

  it('gets its name and files from .env', () => {
    const env =
      'COMPOSE_PROJECT_NAME=hive\nCOMPOSE_FILE=deploy/two.yaml,deploy/over.yaml\nCOMPOSE_PATH_SEPARATOR=,\n';
    const text = config({ ...files, '.env': env });
    assert.match(text, /^name: hive\n/);
    assert.match(text, /image: two:5\n/);
    assert.match(text, /user: "?7"?\n/);
  });

  it('is only checked with --quiet', () => {
    assert.equal(config(files, {}, 'config', '-q'), '');
    assert.match(
      config({ 'compose.yaml': `${service('one:1')}    prots: []\n` }, {}, 'config', '-q'),
      /prots/,
    );
  });

  it('prefers the environment and flags to .env', () => {
    const all = { ...files, '.env': 'COMPOSE_PROJECT_NAME=hive\nCOMPOSE_FILE=none.yaml\n' };
    assert.match(config(all, { COMPOSE_PROJECT_NAME: 'meadow' }, '-f', 'compose.yaml'), /^name: meadow\n/);
    assert.match(config(all, { COMPOSE_FILE: 'compose.yaml' }, '-p', 'field'), /^name: field\n/);
    assert.match(config(all, { COMPOSE_DISABLE_ENV_FILE: '1' }), /^name: shop\n/);
  });

  it('reads the environment files given by COMPOSE_ENV_FILES or --env-file', () => {
    const all = {
      ...files,
      '.env': 'COMPOSE_PROJECT_NAME=hive\n',
      a: 'COMPOSE_PROJECT_NAME=a\n',
      b: 'X=1\n',
    };
    assert.match(config(all, { COMPOSE_ENV_FILES: 'a,b' }), /^name: a\n/);
    assert.match(config(all, {}, '--env-file', 'none'), /none: no such file/);
  });
});
