import { SkepError } from '../../../lib/errors.ts';
import type { ContainerLog } from './executor.ts';
import { FIELDS, numberField } from './protocol.ts';

/** As in the keeper's log_file.h. */
const LOG_KINDS = { 'json-file': 0, none: 1 } as const;
/** With smaller files, the keeper would have to rotate the log after almost every record. */
export const MIN_LOG_FILE_BYTES = 1_024;
/** As in the keeper's log_file.h. */
export const MAX_LOG_FILES = 1_000;

/** Returns the log fields of a start request; undefined = one unlimited file. Throws INVALID_ARGUMENT if invalid. */
export function encodeLogSettings(log: ContainerLog | undefined): Uint8Array[] {
  if (log === undefined) return [];
  const kind = numberField(FIELDS.logKind, LOG_KINDS[log.kind]);
  if (log.kind === 'none') return [kind];
  const { maxBytes, maxFiles } = log;
  if (maxBytes !== null && !(Number.isSafeInteger(maxBytes) && maxBytes >= MIN_LOG_FILE_BYTES))
    throw invalid(`files of ${maxBytes} bytes`, `use at least ${MIN_LOG_FILE_BYTES} bytes per file`);
  if (!(Number.isSafeInteger(maxFiles) && maxFiles >= 1 && maxFiles <= MAX_LOG_FILES))
    throw invalid(`${maxFiles} files`, `use 1 to ${MAX_LOG_FILES} files`);
  return [kind, numberField(FIELDS.logMaxBytes, maxBytes ?? 0), numberField(FIELDS.logMaxFiles, maxFiles)];
}

function invalid(files: string, help: string): SkepError {
  return new SkepError('INVALID_ARGUMENT', `invalid log settings: ${files}`, { help });
}
