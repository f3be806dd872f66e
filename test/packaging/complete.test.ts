import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { projectRoot } from '../../platform/project.ts';

const TABLE = [
  '\tflag\t--host\taddress\tSocket',
  '\tcommand\trun\t\tRun',
  '\tcommand\tservice\t\tServices',
  'run\tflag\t--env\tKEY=value\tVariable',
  'run\tflag\t--network\tnetwork\tNetwork',
  'run\targument\t\timage\t',
  'run\targument\t...\tcommand\t',
  'service\tcommand\tps\t\tTasks',
  'run\tflag\t--pull\talways|if-missing\tWhen',
  'run\tflag\t--input\tfile|-\tFile',
  '\tcommand\texec\t\tExec',
  'exec\targument\t\tcontainer\t',
  'service ps\tflag\t--quiet\t\tIds',
  'service ps\targument\t...\tservice\t',
];
/** A fake `skep` that prints its first two arguments instead of a list of names. */
const SKEP = '#!/bin/sh\necho "$1-$2"\n';

/** Words between `skep` and the cursor, with the expected completions; `:` means file names. */
const CASES: readonly (readonly [words: readonly string[], expected: readonly string[]])[] = [
  [[''], ['run', 'service', 'exec']],
  [['-'], ['--host']],
  [['--host', 'x', 'service', ''], ['ps']],
  [['service', 'ps', '--'], ['--quiet']],
  [['service', 'ps', 'web', ''], ['service-ls']],
  [['run', '--env', ''], []],
  [
    ['run', '--pull', ''],
    ['always', 'if-missing'],
  ],
  [['run', '--input', ''], [':']],
  // Tasks of the cluster, then containers of the node.
  [
    ['exec', ''],
    ['service-ps', 'ps---all'],
  ],
  [['run', '--network', ''], ['network-ls']],
  [['run', '--network', 'own', ''], ['image-ls']],
  [['run', 'web:1', '--'], [':']],
];

describe('shell completion', () => {
  let folder: string;

  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'skep-complete-'));
    copyFileSync(join(projectRoot(), 'packaging', 'completion', 'complete'), join(folder, 'complete'));
    writeFileSync(join(folder, 'commands.tsv'), `${TABLE.join('\n')}\n`);
    writeFileSync(join(folder, 'skep'), SKEP);
    chmodSync(join(folder, 'skep'), 0o755);
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  for (const [words, expected] of CASES)
    it(`completes: skep ${words.join(' ')}`, () => {
      const environment = { PATH: [folder, process.env.PATH].join(delimiter) };
      const output = execFileSync('sh', [join(folder, 'complete'), ...words], { env: environment });
      const lines = String(output).split('\n').slice(0, -1);
      assert.deepEqual(
        lines.map((line) => line.split('\t')[0]),
        expected,
      );
    });
});
