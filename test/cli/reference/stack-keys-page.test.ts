import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { stackKeysPage } from '../../../cli/reference/stack-keys-page.ts';
import { SETTINGS } from '../../../lib/settings/table.ts';
import { projectRoot } from '../../../platform/project.ts';
import type { Schema } from '../../../stack/compose/schema.ts';
import { service } from '../../../stack/compose/service-schema.ts';

describe('the page with the keys of stack files', () => {
  it('matches the table of settings and the schema (otherwise run npm run docs)', () => {
    assert.equal(readFileSync(join(projectRoot(), 'docs/reference/stack-keys.md'), 'utf8'), stackKeysPage());
  });

  it('has the key of each setting, and the schema knows it', () => {
    const page = stackKeysPage();
    for (const { key, yaml } of SETTINGS) {
      if (key === undefined) continue;
      const names = key.split('.');
      assert.ok(
        names.reduce<Schema | undefined>((outer, name) => outer?.keys?.[name], service),
        key,
      );
      const isInServices = yaml === undefined || names.length === 1;
      const heading = isInServices ? '## Services' : `### ${names.slice(0, -1).join('.')}`;
      const section = page.split(/^(?=#)/m).find((text) => text.startsWith(`${heading}\n`));
      assert.ok(section?.includes(`| \`${isInServices ? key : names.at(-1)}\` |`), key);
    }
  });
});
