import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { projectRoot } from '../../../platform/project.ts';
import { parseContract, ruleProblems } from '../../../proto/generator/contract.ts';

const CALLERS = readFileSync(join(projectRoot(), 'proto/callers.proto'), 'utf8');
const COMPLETE = 'permission: "view", target: "node", changes_state: false, place: "manager"';

function problemsOf(rule: string | undefined): readonly string[] {
  const end = rule === undefined ? ';' : `{ option (rule) = { ${rule} }; }`;
  const text = `syntax = "proto3"; package skep.v1; service Toy { rpc Do(Caller) returns (Caller) ${end} }`;
  return ruleProblems(parseContract([CALLERS, text]));
}

describe('the rule of a method', () => {
  it('needs a permission, a target, whether it changes state, and a place', () => {
    assert.deepEqual(problemsOf(COMPLETE), []);
    const missing = ['permission', 'target', 'changesState', 'place'];
    assert.deepEqual(
      problemsOf(undefined),
      missing.map((name) => `Toy.Do does not declare its ${name}`),
    );
  });

  it('may not have unknown fields or values', () => {
    assert.match(
      problemsOf(COMPLETE.replace('view', 'read')).join(),
      /has the permission "read"; expected anyone,/,
    );
    assert.match(
      problemsOf(COMPLETE.replace('false', '"no"')).join(),
      /has the changesState "no"; expected bool/,
    );
    assert.deepEqual(problemsOf(`${COMPLETE}, names_image: true`), [
      'Toy.Do declares the unknown namesImage',
    ]);
  });

  it('may not let a follower change state', () => {
    assert.match(problemsOf(COMPLETE.replace('false', 'true')).join(), /only the leader/);
  });
});
