/** Scripts match on the codes, so they are never renamed. `docs/reference/errors.md` explains each. */
export const ERROR_CODES = [
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'CONFLICT',
  'FAILED_PRECONDITION',
  'PERMISSION_DENIED',
  'UNAUTHENTICATED',
  'UNAVAILABLE',
  'NOT_LEADER',
  'DEADLINE_EXCEEDED',
  'RESOURCE_EXHAUSTED',
  'CANCELLED',
  'UNIMPLEMENTED',
  'DATA_LOSS',
  'INTERNAL',
] as const;

export type ErrorCode = (typeof ERROR_CODES)[number];

/** The error type of Skep: a stable code, one line for the user, and a hint. */
export class SkepError extends Error {
  readonly code: ErrorCode;
  /** What the user can do about it; may be empty. */
  readonly help: string;
  /** For a program that did not start: 126 or 127 as in a shell, or 125 if its container failed. */
  readonly exitCode: number | undefined;
  /** The object that the error is about, when a request names several. */
  readonly subject: string | undefined;

  constructor(
    code: ErrorCode,
    message: string,
    options: {
      help?: string;
      cause?: unknown;
      exitCode?: number | undefined;
      subject?: string | undefined;
    } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'SkepError';
    this.code = code;
    this.help = options.help ?? '';
    this.exitCode = options.exitCode;
    this.subject = options.subject;
  }
}

type ErrorOptions = ConstructorParameters<typeof SkepError>[2];

export function invalidArgument(message: string, options?: ErrorOptions): SkepError {
  return new SkepError('INVALID_ARGUMENT', message, options);
}

export function failedPrecondition(message: string, options?: ErrorOptions): SkepError {
  return new SkepError('FAILED_PRECONDITION', message, options);
}

export function notFound(message: string, options?: ErrorOptions): SkepError {
  return new SkepError('NOT_FOUND', message, options);
}

/** A command that exited with a nonzero code. Used as the cause of a SkepError, which adds the context. */
export class CommandFailure extends Error {
  readonly argv: readonly string[];
  readonly exitCode: number;

  constructor(argv: readonly string[], exitCode: number) {
    super('');
    this.name = 'CommandFailure';
    this.argv = argv;
    this.exitCode = exitCode;
  }
}

/** Returns the first `exitCode` of a SkepError in the error's chain of causes; undefined if none has one. */
export function exitCodeOfError(thrown: unknown): number | undefined {
  let current: unknown = thrown;
  for (let depth = 0; current instanceof Error && depth < 8; depth++) {
    if (current instanceof SkepError && current.exitCode !== undefined) return current.exitCode;
    current = current.cause;
  }
  return undefined;
}

export function ensureError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

export function hasCode<Code extends ErrorCode>(
  thrown: unknown,
  code: Code,
): thrown is SkepError & { readonly code: Code } {
  return thrown instanceof SkepError && thrown.code === code;
}

/** For `Promise.catch`: converts NOT_FOUND to undefined, and rethrows all other errors. */
export function ignoreNotFound(thrown: unknown): undefined {
  if (!hasCode(thrown, 'NOT_FOUND')) throw thrown;
}

/** Returns the result of a synchronous function, or `fallback` if it throws. */
export function tryOr<Result, Fallback = Result>(
  compute: () => Result,
  fallback: Fallback,
): Result | Fallback {
  try {
    return compute();
  } catch {
    return fallback;
  }
}

/** Returns the `code` property of an error, such as ENOENT; empty if it has none. */
export function systemCodeOf(thrown: unknown): string {
  return thrown instanceof Error && 'code' in thrown ? String(thrown.code) : '';
}

/** Converts a thrown value to a SkepError; a SkepError is unchanged. */
export function toSkepError(thrown: unknown): SkepError {
  if (thrown instanceof SkepError) return thrown;
  const error = ensureError(thrown);
  return new SkepError('INTERNAL', error.message, { cause: error });
}

export function toCancellation(signal: AbortSignal): SkepError {
  if (signal.reason instanceof SkepError) return signal.reason;
  return new SkepError('CANCELLED', 'the operation was cancelled before it finished', {
    cause: signal.reason,
  });
}

/** An error as plain data, for another process. */
export interface ErrorFields {
  readonly code: ErrorCode;
  /** One line, with each cause that adds something. */
  readonly message: string;
  readonly help: string;
}

/** Node.js adds this to errors of TLS, but users of Skep do not start Node.js. */
const ADVICE_OF_NODE = /; if the root CA is installed locally, try running Node\.js with --use-system-ca/g;

export function errorFieldsOf(thrown: unknown): ErrorFields {
  const parts: string[] = [];
  let help = '';
  let current: unknown = thrown;
  for (let depth = 0; current instanceof Error && depth < 8; depth++) {
    if (current.message !== '' && !parts.some((part) => part.includes((current as Error).message))) {
      parts.push(current.message);
    }
    if (current instanceof SkepError && help === '') help = current.help;
    current = current.cause;
  }
  const text = parts.length === 0 ? String(thrown) : parts.join(': ');
  const message = text.replace(/\s*\n\s*/g, ' ').replace(ADVICE_OF_NODE, '');
  return { code: thrown instanceof SkepError ? thrown.code : 'INTERNAL', message, help };
}

export function formatErrorFields({ message, help }: ErrorFields): string {
  return help === '' ? message : `${message} (${help})`;
}

/** Returns one line for the user: the message, each cause that adds something, and the hint. */
export function describeError(thrown: unknown): string {
  return formatErrorFields(errorFieldsOf(thrown));
}

/** Throws when an invariant is violated: a bug in Skep, never bad input. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new SkepError('INTERNAL', `assertion failed: ${message}`);
}

/** Marks the end of an exhaustive switch. */
export function unreachable(value: never): never {
  throw new SkepError('INTERNAL', `unreachable value: ${JSON.stringify(value)}`);
}

/** Invalid command line: an unknown flag, a bad value, a wrong number of arguments. */
export class UsageError extends SkepError {
  constructor(message: string, help = '') {
    super('INVALID_ARGUMENT', message, { help });
    this.name = 'UsageError';
  }
}
