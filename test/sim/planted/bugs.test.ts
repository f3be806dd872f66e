import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { projectRoot } from '../../../platform/project.ts';
import { PLANTED_BUGS } from './bugs.ts';

it('each planted bug replaces existing code', () => {
  for (const { name, replacements } of PLANTED_BUGS) {
    for (const { module, from } of replacements) {
      const source = readFileSync(join(projectRoot(), `${module}.ts`), 'utf8');
      assert.ok(source.includes(from), `${name}: ${module}.ts does not contain ${from}`);
    }
  }
});
