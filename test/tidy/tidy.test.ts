import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ERROR_CODES } from '../../lib/errors.ts';
import { errorPageProblems, machinePathRule, titleRule } from './document-rule.ts';
import { gateRule } from './gate-rule.ts';
import { abilityRule, cycleRule, importRule } from './import-rule.ts';
import { keeperHeaderRule, keeperNumbersRule } from './keeper-rule.ts';
import { brokenLinks, missingSources, namedPageRule, strayPages } from './link-rule.ts';
import { libOrderRule } from './order-rule.ts';
import { pureListRule, purityRule, synchronousCallRule } from './purity-rule.ts';
import { listFiles, readSources, repositoryRoot } from './repository.ts';
import type { Rule } from './rule.ts';
import { settingSpreadRule } from './settings-rule.ts';
import {
  closureSizeRule,
  FUNCTION_LINES,
  FUNCTION_LINES_GOAL,
  FUNCTION_LINES_IN_ALL,
  fileSizeRule,
  longFunctions,
} from './size-rule.ts';
import { badNames, bannedRule } from './wording-rule.ts';

const root = repositoryRoot();
const files = readSources(root);

function requireNone(problems: readonly string[]): void {
  assert.equal(problems.length, 0, `${problems.length} problems:\n  ${problems.join('\n  ')}`);
}

const RULES: readonly (readonly [string, Rule])[] = [
  ['imports follow the architecture', importRule],
  ['only entrances make calls, and they only reach handlers through the gate', gateRule],
  ['code asks for abilities, not for formats', abilityRule],
  ['at most five files know a setting for web requests', settingSpreadRule],
  ['there are no import cycles', cycleRule],
  ['the folders about services in lib/ import only earlier ones', libOrderRule],
  ['pure files do not use clocks, files and so on', purityRule],
  ['all entries in the list of pure files exist', pureListRule],
  ['a daemon does not wait for files or processes synchronously', synchronousCallRule],
  ['each file has fewer than 500 lines', fileSizeRule],
  [`each function has fewer than ${FUNCTION_LINES_IN_ALL} lines, with nested functions`, closureSizeRule],
  ['there are no banned constructs and comments', bannedRule],
  ['every page has exactly one title', titleRule],
  ['each page that a file names exists, with its heading', namedPageRule],
  ['there are no paths that only exist on one machine', machinePathRule],
  ['the keeper and the agent use the same numbers in their protocol', keeperNumbersRule],
  ['each header of the keeper only declares functions of its source', keeperHeaderRule],
];

describe('the repository', () => {
  for (const [title, rule] of RULES) it(title, () => requireNone(rule(files)));

  it(`each function has fewer than ${FUNCTION_LINES} lines, and a warning from ${FUNCTION_LINES_GOAL} lines`, (t) => {
    for (const warning of longFunctions(files, FUNCTION_LINES_GOAL)) t.diagnostic(warning);
    requireNone(longFunctions(files, FUNCTION_LINES));
  });

  it('ARCHITECTURE.md has at most 4,000 words', () => {
    const words =
      files
        .find(({ path }) => path === 'ARCHITECTURE.md')
        ?.lines.join(' ')
        .split(/\s+/) ?? [];
    assert.ok(words.length > 1 && words.length <= 4_000, `${words.length} words`);
  });

  it('the files and folders that ARCHITECTURE.md and CONTRIBUTING.md name exist', () => {
    const pages = files.filter(({ path }) => path === 'ARCHITECTURE.md' || path === 'CONTRIBUTING.md');
    requireNone(missingSources(pages, listFiles(root)));
  });

  it('files and folders have meaningful names', () => requireNone(badNames(listFiles(root))));

  it('docs/reference/errors.md has one section for each error code', () => {
    const page = files.find((file) => file.path === 'docs/reference/errors.md');
    assert.ok(page !== undefined, 'docs/reference/errors.md exists');
    requireNone(errorPageProblems(ERROR_CODES, page));
  });

  it('links between pages are not broken', () => requireNone(brokenLinks(files, listFiles(root))));

  it('docs/README.md links to every page of the manual', () => requireNone(strayPages(files, 'docs')));
});
