import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { projectRoot } from '../../platform/project.ts';

/** Returns the unique flags in alphabetical order. */
function flagsOf(text: string, pattern: RegExp): readonly string[] {
  return [...new Set(text.match(pattern) ?? [])].sort();
}

describe('docs/operate/skepd.md', () => {
  it('lists exactly the flags of skepd', () => {
    const help = execFileSync(join(projectRoot(), 'bin', 'skepd'), ['--help'], { encoding: 'utf8' });
    const page = readFileSync(join(projectRoot(), 'docs/operate/skepd.md'), 'utf8');
    const rows = page.split('\n').filter((line) => line.startsWith('| `--'));
    const documented = flagsOf(rows.map((row) => row.split(' | ')[0]).join('\n'), /--[a-z-]+/g);
    const known = flagsOf(help, /(?<=^ {2})--[a-z-]+/gm);
    assert.ok(known.length > 10, help);
    assert.deepEqual(documented, known);
  });
});
