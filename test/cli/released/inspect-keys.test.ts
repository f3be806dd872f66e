import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { projectRoot } from '../../../platform/project.ts';
import { withDaemon } from '../daemon-double.ts';
import { fullAnswers, INSPECTING, keyPaths } from './inspected-objects.ts';

/** The keys in the first release, by kind of object. */
const released: Readonly<Record<string, string>> = JSON.parse(
  readFileSync(join(projectRoot(), 'test', 'cli', 'released', 'inspect-keys.json'), 'utf8'),
);

describe('released keys', () => {
  const forms = [
    { form: 'inspect', flags: [], read: (stdout: string) => JSON.parse(stdout)[0] },
    { form: 'inspect --format json', flags: ['--format', 'json'], read: JSON.parse },
  ];
  for (const { form, flags, read } of forms) {
    it(`still exist in the output of ${form}`, async () => {
      await withDaemon(fullAnswers, async ({ run }) => {
        for (const [kind, argv] of Object.entries(INSPECTING)) {
          const { exitCode, stdout, stderr } = await run([...argv, ...flags]);
          assert.equal(exitCode, 0, stderr);
          const now = new Set(keyPaths(read(stdout)));
          const gone = (released[kind] ?? 'the kind itself').split(' ').filter((key) => !now.has(key));
          assert.deepEqual(gone, [], `gone from a ${kind}`);
        }
      });
    });
  }
});
