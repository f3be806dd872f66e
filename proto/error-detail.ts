import { ERROR_CODES, exitCodeOfError, SkepError, toSkepError } from '../lib/errors.ts';
import type { ErrorDetail } from './messages.ts';

const MAX_CAUSES = 8;

function causesOf(error: Error): string[] {
  const causes: string[] = [];
  let current: unknown = error.cause;
  while (current instanceof Error && causes.length < MAX_CAUSES) {
    causes.push(current.message);
    current = current.cause;
  }
  return causes;
}

export function errorToDetail(thrown: unknown): ErrorDetail {
  const error = toSkepError(thrown);
  const { code, message, help, subject } = error;
  const exitCode = exitCodeOfError(error);
  return {
    code,
    message,
    help,
    causes: causesOf(error),
    ...(exitCode === undefined ? {} : { exitCode }),
    ...(subject === undefined ? {} : { subject }),
  };
}

export function detailToError(detail: ErrorDetail): SkepError {
  const cause = detail.causes.reduceRight<Error | undefined>(
    (inner, message) => new Error(message, inner === undefined ? undefined : { cause: inner }),
    undefined,
  );
  const code = ERROR_CODES.find((candidate) => candidate === detail.code) ?? 'INTERNAL';
  return new SkepError(code, detail.message, {
    help: detail.help,
    exitCode: detail.exitCode,
    subject: detail.subject,
    ...(cause ? { cause } : {}),
  });
}
