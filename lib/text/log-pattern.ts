import { RE2JS, RE2JSException } from 're2js';
import { invalidArgument } from '../errors.ts';

const MAX_LENGTH = 1_000;
/** The time of a search grows with the size of the compiled expression, which `a{900}` makes large. */
const MAX_PROGRAM_SIZE = 2_000;

/** Compiles the expression of `--grep`. Throws INVALID_ARGUMENT. */
export function compileLogPattern(pattern: string): RE2JS {
  if (pattern.length > MAX_LENGTH)
    throw invalidArgument(
      `the pattern of --grep has ${pattern.length} characters, the limit is ${MAX_LENGTH}`,
    );
  let expression: RE2JS;
  try {
    expression = RE2JS.compile(pattern);
  } catch (thrown) {
    if (!(thrown instanceof RE2JSException)) throw thrown;
    throw invalidArgument(`invalid pattern ${JSON.stringify(pattern)} for --grep: ${thrown.message}`, {
      help: 'use a regular expression as in Go, or put plain text between \\Q and \\E',
    });
  }
  if (expression.programSize() <= MAX_PROGRAM_SIZE) return expression;
  throw invalidArgument('the pattern of --grep is too complex', { help: 'use fewer counted repetitions' });
}
