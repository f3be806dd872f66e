import assert from 'node:assert/strict';
import { it } from 'node:test';
import { dataDifferences } from '../../lib/same-data.ts';

it('dataDifferences returns the deepest common fields that differ, and compares lists as a whole', () => {
  const before = { task: { image: 'web:1', env: ['A=1'], user: 'me' }, labels: {}, kept: { deep: [1] } };
  const after = { task: { image: 'web:2', env: ['A=2'] }, labels: { team: 'a' }, kept: { deep: [1] } };
  assert.deepEqual(dataDifferences(before, after), [
    { path: 'task.image', before: 'web:1', after: 'web:2' },
    { path: 'task.env', before: ['A=1'], after: ['A=2'] },
    { path: 'task.user', before: 'me', after: undefined },
    { path: 'labels.team', before: undefined, after: 'a' },
  ]);
  assert.deepEqual(dataDifferences(before, { ...before }), []);
  assert.deepEqual(dataDifferences({ a: 1 }, undefined), [{ path: '', before: { a: 1 }, after: undefined }]);
});
