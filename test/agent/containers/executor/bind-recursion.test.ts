import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { ContainerBind } from '../../../../agent/containers/executor/executor.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { keeperBinaryPath, skipReason, startTestNode } from './test-node.ts';

/** Creates a keeper in a separate mount namespace, with a file system below the source of the bind. */
function keeperWithMount(folder: string, subfolder: string): string {
  const program = join(folder, 'keeper');
  const inner = `mount -t tmpfs inner ${subfolder} && echo deep > ${subfolder}/file && exec ${keeperBinaryPath} "$@"`;
  writeFileSync(program, `#!/bin/sh\nexec unshare -m --propagation private sh -c '${inner}' keeper "$@"\n`);
  chmodSync(program, 0o755);
  return program;
}

describe('mounts below the source of a bind', { skip: skipReason }, () => {
  const folder = makeFolder();
  const source = join(folder, 'source');
  mkdirSync(join(source, 'below'), { recursive: true });
  const node = duringSuite(() => startTestNode(keeperWithMount(folder, join(source, 'below'))));

  const script =
    'cat /data/below/file 2>/dev/null || echo none; ' +
    '(: > /data/top) 2>/dev/null && echo top || echo top-refused; ' +
    '(: > /data/below/new) 2>/dev/null && echo below || echo below-refused';

  async function run(id: string, bind: Pick<ContainerBind, 'readOnly' | 'recursive'>): Promise<string[]> {
    const binds: ContainerBind[] = [{ source, target: '/data', propagation: 'rprivate', ...bind }];
    return (await node.run(id, script, { binds })).output.trim().split('\n');
  }

  it('are included, and are read-only if the bind is', async () => {
    assert.deepEqual(await run('plain', { readOnly: false }), ['deep', 'top', 'below']);
    assert.deepEqual(await run('sealed', { readOnly: true }), ['deep', 'top-refused', 'below-refused']);
    const enabled = await run('enabled', { readOnly: true, recursive: 'enabled' });
    assert.deepEqual(enabled, ['deep', 'top-refused', 'below-refused']);
  });

  it('are excluded if recursion is disabled', async () => {
    const own = await run('disabled', { readOnly: false, recursive: 'disabled' });
    assert.deepEqual(own, ['none', 'top', 'below']);
    assert.deepEqual(readdirSync(join(source, 'below')), ['new']);
    const sealed = await run('flat', { readOnly: true, recursive: 'disabled' });
    assert.deepEqual(sealed, ['none', 'top-refused', 'below-refused']);
  });

  it('are writable or read-only as configured', async () => {
    const writable = await run('writable', { readOnly: true, recursive: 'writable' });
    assert.deepEqual(writable, ['deep', 'top-refused', 'below']);
    const strict = await run('strict', { readOnly: true, recursive: 'readonly' });
    assert.deepEqual(strict, ['deep', 'top-refused', 'below-refused']);
  });
});
