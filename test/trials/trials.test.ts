import assert from 'node:assert/strict';
import { appendFileSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { makeFolder } from '../harness/folder.ts';
import { attempt } from './attempt.ts';
import { addRecord, hasPassedOn, readRecords } from './records.ts';
import { FILES_OF_TRIALS, TRIALS, type Trial } from './table.ts';

describe('the table of trials', () => {
  const folder = join(projectRoot(), 'test');
  const sourceOf = (file: string) => file.replace(/js$/, 'ts');

  it('names files that exist', () => {
    const tests = TRIALS.flatMap(({ smallest }) => (smallest.kind === 'test' ? smallest.file : []));
    for (const file of [...TRIALS.map(({ program }) => program), ...tests, ...FILES_OF_TRIALS])
      assert.ok(existsSync(join(folder, sourceOf(file))), file);
  });

  it('has smallest cases that run with the tests', () => {
    for (const { name, smallest } of TRIALS) {
      if (smallest.kind === 'test') assert.ok(!FILES_OF_TRIALS.includes(smallest.file), name);
      if (smallest.kind !== 'trial') continue;
      const other = TRIALS.find((one) => one.name === smallest.name);
      assert.match(other?.smallest.kind ?? '', /^(arguments|pattern)$/, name);
    }
  });

  it('has every program whose name ends in -run', () => {
    const listed = TRIALS.map(({ program }) => sourceOf(program));
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
    assert.deepEqual(
      files.filter((file) => file.endsWith('-run.ts') && !listed.includes(file)),
      [],
    );
  });
});

describe('a trial', () => {
  const clean = { commit: 'a', isChanged: false };
  const passed = { ...clean, trial: 'soak', hasPassed: true, startedAtMs: 0, durationMs: 1 };

  it('has passed only by its last run on the same files', () => {
    assert.equal(hasPassedOn([passed, { ...passed, commit: 'b', hasPassed: false }], 'soak', clean), true);
    assert.equal(hasPassedOn([passed], 'gaps', clean), false);
    assert.equal(hasPassedOn([passed], 'soak', { ...clean, commit: 'b' }), false);
    assert.equal(hasPassedOn([passed], 'soak', { ...clean, isChanged: true }), false);
    assert.equal(hasPassedOn([{ ...passed, isChanged: true }], 'soak', clean), false);
    assert.equal(hasPassedOn([passed, { ...passed, hasPassed: false }], 'soak', clean), false);
  });

  it('keeps its results before and after a line that was cut off', async () => {
    const path = join(makeFolder(), 'results');
    await addRecord(path, passed);
    appendFileSync(path, '\n{"trial":"ga');
    await addRecord(path, passed);
    assert.deepEqual(await readRecords(path), [passed, passed]);
  });

  it('fails with one of its tests, with its set-up, and if it skips everything', async () => {
    const program = join(makeFolder(), 'trial.mjs');
    writeFileSync(
      program,
      `import { it } from 'node:test'; it('good', () => {}); it('bad', () => null.field);`,
    );
    const trialOf = (pattern: string): Trial => ({
      name: 'sample',
      purpose: '',
      minutes: 1,
      program,
      smallest: { kind: 'pattern', pattern },
    });
    const log = `${program}.log`;
    assert.equal(await attempt(trialOf('good'), 'smallest', log), undefined);
    assert.equal(await attempt(trialOf('good'), 'whole', log), 'it ended with 1');
    assert.equal(await attempt({ ...trialOf('good'), setup: ['false'] }, 'smallest', log), 'it ended with 1');
    assert.equal(await attempt(trialOf('renamed'), 'smallest', log), 'it skipped all its tests');
  });
});
