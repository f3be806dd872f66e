import type { RetryPauses } from '../../../../../lib/time/timing.ts';
import type { LogReceiver } from '../../../../../lib/validation/log-driver.ts';
import type { LogRecord } from '../../log-files.ts';

/** A position after a log record, with the bytes before it, which identify the file. */
export interface Cursor {
  readonly file: string;
  readonly offset: number;
  /** The last bytes before the position. They contain the record's time in nanoseconds. */
  readonly mark: string;
}

export interface FileSize {
  readonly key: string;
  readonly size: number;
}

/** The progress of forwarding a log. It is stored on disk. */
export interface ForwardState {
  /** Everything before this position counts as received; null if nothing has been received yet. */
  readonly cursor: Cursor | null;
  /** The cursor's file and all newer files, as seen at the last check, oldest first. */
  readonly files: readonly FileSize[];
  /** A lower bound on the unsent bytes that rotation has removed since the last loss report to the receiver. */
  readonly lostBytes: number;
}

/** A batch of records that was written to the socket. `end` is the position after its last record. */
export interface SentBatch {
  readonly end: Cursor;
  readonly sentAtMs: number;
}

export const NOTHING_SENT: ForwardState = { cursor: null, files: [], lostBytes: 0 };
/**
 * A batch counts as received when the connection stays open for this long after it. A TCP stream offers no better
 * confirmation.
 */
export const CONFIRM_MS = 5_000;
/** A receiver that reads nothing for this long has failed. */
export const SEND_TIMEOUT_MS = 30_000;
export const RETRIES: RetryPauses = { firstMs: 100, longestMs: 30_000 };

/** Returns the position after the last batch that counts as received (or null), and the unconfirmed batches. */
export function confirm(
  sent: readonly SentBatch[],
  nowMs: number,
): { readonly cursor: Cursor | null; readonly open: readonly SentBatch[] } {
  const first = sent.findIndex((batch) => nowMs - batch.sentAtMs < CONFIRM_MS);
  const count = first < 0 ? sent.length : first;
  return { cursor: sent[count - 1]?.end ?? null, open: sent.slice(count) };
}

function unsentBytes({ cursor }: ForwardState, { key, size }: FileSize): number {
  return key === cursor?.file ? Math.max(0, size - cursor.offset) : size;
}

export function hasUnsentLines(state: ForwardState): boolean {
  return state.lostBytes > 0 || state.files.some((file) => unsentBytes(state, file) > 0);
}

/**
 * Updates the state with the existing files, oldest first, and counts the unsent bytes of files that were removed. A
 * file that was created and removed between two checks is not counted, so the count is a lower bound. `isCursorValid`
 * tells whether the cursor's file still exists.
 */
export function withExistingFiles(
  state: ForwardState,
  existing: readonly FileSize[],
  isCursorValid: boolean,
): ForwardState {
  const { cursor } = state;
  const stillExists = ({ key }: FileSize): boolean =>
    existing.some((file) => file.key === key) && (key !== cursor?.file || isCursorValid);
  const removed = state.files.filter((file) => !stillExists(file));
  const first = isCursorValid ? existing.findIndex(({ key }) => key === cursor?.file) : 0;
  return {
    cursor: isCursorValid ? cursor : null,
    files: existing.slice(Math.max(0, first)),
    lostBytes: removed.reduce((sum, file) => sum + unsentBytes(state, file), state.lostBytes),
  };
}

/** Returns the state after everything before `cursor` was received. */
export function advanced(state: ForwardState, cursor: Cursor): ForwardState {
  const from = state.files.findIndex(({ key }) => key === cursor.file);
  return { ...state, cursor, files: from < 0 ? state.files : state.files.slice(from) };
}

function isCursor(value: unknown): value is Cursor {
  const { file, offset, mark } = (value ?? {}) as Partial<Cursor>;
  return typeof file === 'string' && typeof mark === 'string' && Number.isSafeInteger(offset);
}

/** Parses a saved state. If it is empty or damaged, forwarding starts over: lines are sent twice rather than lost. */
export function parseState(text: string): ForwardState {
  try {
    const { cursor, files, lostBytes } = JSON.parse(text) as Partial<ForwardState>;
    return {
      cursor: isCursor(cursor) ? cursor : null,
      files: Array.isArray(files)
        ? files.filter(({ key, size }) => typeof key === 'string' && size >= 0)
        : [],
      lostBytes: Number.isSafeInteger(lostBytes) ? (lostBytes ?? 0) : 0,
    };
  } catch {
    return NOTHING_SENT;
  }
}

interface MessageOrigin {
  readonly hostname: string;
  readonly tag: string;
  readonly containerId: string;
}

/** Severities of RFC 5424: error for standard error, informational for standard output. */
const SEVERITIES = { stdout: 6, stderr: 3 } as const;
const SHORT_ID_LENGTH = 12;
/** The limits of header fields in RFC 5424, section 6. */
const MAX_HOSTNAME_LENGTH = 255;
const MAX_APP_NAME_LENGTH = 48;
/**
 * Small enough that a message with its header fits in a datagram (65,507 bytes) and within the default limits of
 * receivers such as syslog-ng.
 */
const MAX_SYSLOG_TEXT_BYTES = 64_000;

/** Returns a header field: printable ASCII without blanks. */
function headerField(text: string, maxLength: number): string {
  return text.replaceAll(/[^\x21-\x7e]/gu, '_').slice(0, maxLength) || '-';
}

/** RFC 5424 allows at most microseconds. */
function syslogTime(time: string): string {
  return time.replace(/(\.\d{6})\d+/, '$1');
}

function withoutLineEnd(text: string): string {
  return text.replace(/\r?\n$/, '');
}

/** Splits a text into short parts without breaking characters. */
function partsOf(text: string): readonly string[] {
  const bytes = Buffer.from(text);
  if (bytes.length <= MAX_SYSLOG_TEXT_BYTES) return [text];
  const parts: string[] = [];
  for (let start = 0; start < bytes.length;) {
    let end = Math.min(bytes.length, start + MAX_SYSLOG_TEXT_BYTES);
    while (((bytes[end] ?? 0) & 0xc0) === 0x80) end--;
    parts.push(bytes.toString('utf8', start, end));
    start = end;
  }
  return parts;
}

/** Formats a line as RFC 5424 messages without framing. A long line becomes several messages with the same header. */
export function syslogMessages(
  record: LogRecord,
  facility: number,
  origin: MessageOrigin,
): readonly string[] {
  const priority = facility * 8 + SEVERITIES[record.stream];
  const hostname = headerField(origin.hostname, MAX_HOSTNAME_LENGTH);
  const appName = headerField(origin.tag, MAX_APP_NAME_LENGTH);
  const processId = headerField(origin.containerId.slice(0, SHORT_ID_LENGTH), SHORT_ID_LENGTH);
  // A line feed ends a message in a stream, so it is removed. Otherwise a program could forge messages.
  const text = withoutLineEnd(record.text).replaceAll('\n', ' ');
  const header = `<${priority}>1 ${syslogTime(record.time)} ${hostname} ${appName} ${processId} - -`;
  return partsOf(text).map((part) => `${header} ${part}`);
}

/** Formats a line as JSON without the line feed. `partial` means that the line continues or has no end. */
export function jsonMessage(record: LogRecord, origin: MessageOrigin): string {
  return JSON.stringify({
    time: record.time,
    stream: record.stream,
    log: withoutLineEnd(record.text),
    ...(record.text.endsWith('\n') ? {} : { partial: true }),
    tag: origin.tag,
    container_id: origin.containerId,
    node: origin.hostname,
  });
}

/** Formats a line for its receiver, without framing. */
export function formatMessages(
  record: LogRecord,
  receiver: LogReceiver,
  origin: MessageOrigin,
): readonly string[] {
  return receiver.kind === 'syslog'
    ? syslogMessages(record, receiver.facility, origin)
    : [jsonMessage(record, origin)];
}
