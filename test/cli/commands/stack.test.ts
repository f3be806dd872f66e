// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files look like those of templates.
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { describe, it } from 'node:test';
import { withFolder } from '../../harness/folder.ts';
import { runSkep } from '../daemon-double.ts';

describe('skep stack config', () => {
  it('prints a file merged with the files that it refers to', async () => {
    await withFolder(async (folder) => {
      await mkdir(path.join(folder, 'base'));
      await writeFile(
        path.join(folder, 'a.yml'),
        'services: {web: {extends: {file: base/b.yml, service: app}}}\n',
      );
      await writeFile(
        path.join(folder, 'base', 'b.yml'),
        'services: {app: {image: "x:${TAG}", env_file: v}}\n',
      );
      await writeFile(path.join(folder, 'base', 'v'), 'A=1\n');
      await writeFile(path.join(folder, '.env'), 'TAG=2\n');
      const { exitCode, stdout, stderr } = await runSkep([
        'stack',
        'config',
        '-c',
        path.join(folder, 'a.yml'),
      ]);
      assert.equal(exitCode, 0, stderr);
      assert.equal(stdout, 'services:\n  web:\n    environment:\n      A: "1"\n    image: x:2\n');
    });
  });

  it('reports all errors with their positions', async () => {
    const { exitCode, stderr } = await runSkep(['stack', 'config', '-c', '-'], {
      input: 'services:\n  a: {imagee: x}\n  b: {ports: 1}\n',
    });
    assert.notEqual(exitCode, 0);
    assert.match(stderr, /services\.a has the unknown key "imagee"/m);
    assert.match(stderr, /^Error: -:3:14: services.b.ports must be a list/m);
    assert.match(stderr, /^Error: the stack file has 4 errors$/m);
  });

  it('refuses what a deploy refuses, but does not need the content of secrets', async () => {
    const check = (input: string) => runSkep(['stack', 'config', '-c', '-'], { input });
    for (const keys of ['x-autoscale: {max: 2, cpu: 0.7}', 'x-canary: {steps: 10%, promote: manual.}']) {
      const { exitCode, stdout } = await check(`services: {a: {image: x, deploy: {${keys}}}}`);
      assert.deepEqual([exitCode, stdout], [1, ''], keys);
    }
    const { exitCode, stderr } = await check(
      '{services: {a: {image: x, secrets: [s]}}, secrets: {s: {file: /missing}}}',
    );
    assert.equal(exitCode, 0, stderr);
  });

  it('requires a file', async () => {
    const { stderr } = await runSkep(['stack', 'config']);
    assert.match(stderr, /please specify a Compose file/);
  });
});
