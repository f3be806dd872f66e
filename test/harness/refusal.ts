import assert from 'node:assert/strict';
import { type ErrorCode, SkepError, UsageError } from '../../lib/errors.ts';

/** Checks an error for `assert.throws` and `assert.rejects`: a SkepError with this code and message. */
export function refusal(code: ErrorCode, message: RegExp = /./): (thrown: unknown) => true {
  return (thrown) => {
    assert.ok(thrown instanceof SkepError, String(thrown));
    assert.equal(thrown.code, code, thrown.message);
    assert.match(thrown.message, message);
    return true;
  };
}

/** Checks an error for `assert.throws`: a UsageError with this message. */
export function usageError(message: RegExp): (thrown: unknown) => true {
  return (thrown) => {
    assert.ok(thrown instanceof UsageError, String(thrown));
    assert.match(thrown.message, message);
    return true;
  };
}

/** Returns the SkepError that `work` throws, or undefined. Other errors fail the test. */
export function refusalOf(work: () => unknown): SkepError | undefined {
  try {
    work();
    return undefined;
  } catch (thrown) {
    assert.ok(thrown instanceof SkepError, String(thrown));
    return thrown;
  }
}
