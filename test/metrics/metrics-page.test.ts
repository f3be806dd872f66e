import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { DEFINITIONS } from '../../metrics/definitions.ts';
import { metricsPage } from '../../metrics/metrics-page.ts';
import { projectRoot } from '../../platform/project.ts';

describe('metrics', () => {
  it('are listed in docs/operate/metrics.md, which `npm run docs` updates', async () => {
    const page = await readFile(join(projectRoot(), 'docs/operate/metrics.md'), 'utf8');
    assert.equal(page, metricsPage(DEFINITIONS));
  });

  it('have unique names that OpenMetrics accepts', () => {
    const names = DEFINITIONS.map(({ name }) => name);
    assert.deepEqual(names, [...new Set(names)]);
    for (const { name, type, labels, help } of DEFINITIONS) {
      assert.match(name, /^[a-z]+(_[a-z]+)+$/);
      assert.doesNotMatch(
        name,
        /_(total|info|bucket|count|sum|created)$/,
        `${type} gets its suffix automatically`,
      );
      assert.ok(
        labels.every((label) => /^[a-z_]+$/.test(label) && label !== 'le'),
        name,
      );
      assert.match(help, /^[^\n]+\.$/, name);
    }
  });

  it('are listed together with the alerts of the monitoring example', async () => {
    const rules = await readFile(join(projectRoot(), 'cluster-examples', 'monitoring', 'alerts.yml'), 'utf8');
    const alerts = [...rules.matchAll(/^ +- alert: (\w+)$/gm)].map(([, name]) => name);
    const listed = [...metricsPage(DEFINITIONS).matchAll(/^\| `(Skep\w+)` \|/gm)].map(([, name]) => name);
    assert.ok(alerts.length > 0);
    assert.deepEqual(listed, alerts);
  });
});
