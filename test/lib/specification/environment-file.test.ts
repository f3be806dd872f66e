import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { UsageError } from '../../../lib/errors.ts';
import { environmentWarnings, readEnvironment } from '../../../lib/specification/environment.ts';

const environment = { HOME: '/home/ann', NONE: undefined };

function read(text: string): readonly string[] {
  return readEnvironment(['app.env'], [], { environment, files: { 'app.env': text } });
}

describe('an environment file', () => {
  const accepted: readonly (readonly [name: string, text: string, variables: readonly string[]])[] = [
    ['quotes as part of values', 'A="x y"\nB=\'z\'', ['A="x y"', "B='z'"]],
    ['spaces as part of values', 'A= x # y \nB==', ['A= x # y ', 'B==']],
    ['comments and empty lines', '# a\n\n \t# b\n   \nA=1\n', ['A=1']],
    ['Windows line breaks', 'A=1\r\n\r\nB=\r\n', ['A=1', 'B=']],
    ['old Mac line breaks', 'A=1\r# b\rB=2', ['A=1', 'B=2']],
    ['a carriage return within a value', 'A=1\r2\nB=3', ['A=1\r2', 'B=3']],
    ['leading tabs', '\tA=1\n\t \tB=2', ['A=1', 'B=2']],
    ['variables of the user without a value', 'HOME\nHOME2 \nNONE\n', ['HOME=/home/ann']],
    ['repeated variables', 'A=1\nB=2\nA=3', ['A=3', 'B=2']],
  ];
  for (const [name, text, variables] of accepted) {
    it(`supports ${name}`, () => assert.deepEqual(read(text), variables));
  }

  const refused: readonly (readonly [name: string, text: string, message: string])[] = [
    [
      'a shell script',
      '#!/bin/sh\nexport PASSWORD=secret',
      'line 2 of app.env starts with "export", as in a shell script',
    ],
    ['a batch file', 'set A=secret', 'line 1 of app.env starts with "set", as in a shell script'],
    [
      'spaces before the equals sign',
      'A=1\nB = secret',
      'line 2 of app.env has a space before the equals sign',
    ],
    ['a value without a name', '=secret', 'line 1 of app.env is not of the form KEY=value'],
    ['YAML', 'password: secret', 'line 1 of app.env is not of the form KEY=value'],
  ];
  for (const [name, text, message] of refused) {
    it(`is refused with ${name}, and the error contains the line but no value`, () => {
      assert.throws(
        () => read(text),
        (error) => error instanceof UsageError && error.message === message && !/secret/.test(error.help),
      );
    });
  }

  it('causes warnings only for spaces and quotes that users may not notice', () => {
    assert.deepEqual(environmentWarnings('app.env', 'A="x y"\r\nB=1\nC\nD=it\'s\nE='), []);
    assert.deepEqual(environmentWarnings('app.env', '#\nPASSWORD=secret \nB=\tx\n'), [
      'in app.env, the spaces around a value are part of it: PASSWORD (line 2), B (line 3)',
    ]);
    assert.match(environmentWarnings('f', 'A=1 \n'.repeat(9))[0] ?? '', /A \(line 5\) and 4 more$/);
    assert.deepEqual(environmentWarnings('app.env', 'KEY="-----BEGIN\nsecret\n-----END"'), [
      'in app.env, KEY (line 1) has an unclosed quote: a value cannot span lines',
    ]);
  });
});
