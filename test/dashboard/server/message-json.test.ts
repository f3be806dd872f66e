import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { messageText, readMessage } from '../../../dashboard/server/core/message-json.ts';
import { toSkepError } from '../../../lib/errors.ts';
import { containerMethods, controlMethods } from '../../../proto/services.ts';

const updating = controlMethods.updateService.request;
const typing = containerMethods.exec.request;

describe('a message from the dashboard', () => {
  it('has default values for missing fields', () => {
    assert.deepEqual(readMessage(updating, { reference: 'web', rollback: true }), {
      ...{ reference: 'web', version: 0, rollback: true },
    });
    assert.deepEqual(readMessage(controlMethods.listNodes.request, undefined), {});
  });

  it('contains bytes in base64 in both directions', () => {
    const typed = readMessage(typing, { data: 'bHMK' });
    assert.deepEqual(Buffer.from(typed.data).toString(), 'ls\n');
    assert.equal(
      messageText({ data: typed.data, list: [new Uint8Array([1])] }),
      '{"data":"bHMK","list":["AQ=="]}',
    );
  });

  const spec = { name: 'web', labels: {}, mode: { kind: 'replicated', replicas: 2 } };
  const wrong: readonly [string, unknown, RegExp][] = [
    ['an unknown field', { referenc: 'web' }, /^referenc is not a field/],
    ['a field of JavaScript objects', { constructor: 'web' }, /^constructor is not a field/],
    [
      'text for a number',
      { spec: { ...spec, mode: { kind: 'replicated', replicas: '2' } } },
      /^spec\.mode\.replicas cannot/,
    ],
    [
      'a fraction for an integer',
      { spec: { ...spec, mode: { kind: 'replicated', replicas: 2.5 } } },
      /^spec\.mode\.replicas cannot/,
    ],
    ['a number for text', { reference: 7 }, /^reference cannot be 7/],
    ['a list for text', { reference: ['web'] }, /^reference cannot be a list/],
    ['an object for text', { reference: { a: 1 } }, /^reference cannot be an object/],
    ['an incomplete specification', { spec }, /^spec\.task is missing/],
    ['a list', [], /must be an object/],
    ['text', 'web', /must be an object/],
    ['text for an object', { spec: 'web' }, /a field of the wrong type/],
  ];
  for (const [what, given, message] of wrong) {
    it(`is refused with ${what}`, () => {
      assert.throws(
        () => readMessage(updating, given),
        (thrown) => {
          const { code, message: text } = toSkepError(thrown);
          assert.equal(code, 'INVALID_ARGUMENT');
          assert.match(text, message);
          return true;
        },
      );
    });
  }

  it('is refused with invalid base64', () => {
    assert.throws(() => readMessage(typing, { data: 'ls' }), /base64|not what this call takes/);
  });
});
