import assert from 'node:assert/strict';
import { it } from 'node:test';
import { noteCall, noteListing, noteRemoval } from '../../../docker-api/endpoints/stack-calls.ts';
import { filtersOf } from '../../../docker-api/filters.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';

const OF_STACK = filtersOf(JSON.stringify({ label: [`${STACK_LABEL}=app`] }), ['label']);

it('a run has the removals and updates of one deploy over one connection', () => {
  const [client, other] = [{ connection: {} }, { connection: {} }];
  noteListing(client, OF_STACK, ['old', 'a', 'b']);
  const { runId } = noteRemoval(client, 'old');
  assert.ok(runId);
  for (const one of [client, other]) noteListing(one, OF_STACK, ['a', 'b']);
  assert.notEqual(noteCall(other, 'a').runId, runId);
  assert.deepEqual(noteCall(client, 'a'), { runId, stackCalls: { sentIds: [], pendingIds: ['b'] } });
  assert.deepEqual(noteCall(client), { runId, stackCalls: { sentIds: ['a'], pendingIds: ['b'] } });
  assert.deepEqual([noteCall(client, 'a'), noteRemoval(client, 'b')], [{}, {}]);
  noteListing(client, OF_STACK, ['a', 'b']);
  assert.notEqual(noteCall(client, 'a').runId, runId);
});

it('calls after a listing of all services belong to no run', () => {
  const client = { connection: {} };
  noteListing(client, OF_STACK, ['a', 'b']);
  noteListing(client, filtersOf('', []), ['a', 'b']);
  assert.deepEqual([noteRemoval(client, 'a'), noteCall(client, 'b')], [{}, {}]);
});
