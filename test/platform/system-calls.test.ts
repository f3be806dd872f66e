import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { projectRoot } from '../../platform/project.ts';

/** Frees 60 MB between buffers that stay, and prints how many megabytes the trimming gives back. */
const PROGRAM = `
const { loadSystemCalls } = await import(process.argv[1]);
const trim = loadSystemCalls().trimHeap;
const allocate = () => Array.from({ length: 1_100 }, () => Buffer.allocUnsafeSlow(60_000).fill(1));
globalThis.kept = (() => allocate().filter((_, place) => place % 10 === 9))();
// The second collection waits until the buffers of the first are freed.
gc();
gc();
const before = process.memoryUsage.rss();
trim();
console.log((before - process.memoryUsage.rss()) / 1e6);
`;

describe('trimming the heap of the C library', () => {
  it('gives back free pages between used ones', async () => {
    await promisify(execFile)('make', ['-s', '-C', join(projectRoot(), 'platform', 'system-calls')]);
    const module = join(projectRoot(), 'dist', 'platform', 'system-calls.js');
    const argv = ['--expose-gc', '--input-type=module', '--eval', PROGRAM, module];
    const { stdout } = await promisify(execFile)(process.execPath, argv);
    assert.ok(Number(stdout) > 40, stdout);
  });
});
