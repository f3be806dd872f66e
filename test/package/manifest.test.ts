import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';

// An installation does not show a missing one if npm has it in its cache.
it('the npm package bundles every dependency', () => {
  const manifest = JSON.parse(readFileSync(join(projectRoot(), 'package.json'), 'utf8'));
  assert.deepEqual(manifest.bundleDependencies, Object.keys(manifest.dependencies));
});
