import { CommandFailure } from '../../lib/errors.ts';
import { jsonText } from '../json/json-text.ts';
import { refusalText } from '../refusal-text.ts';

export function jsonLine(value: unknown): Uint8Array {
  return Buffer.from(`${jsonText(value)}\r\n`);
}

/** Formats an error as a line of a stream. A failed command uses Docker's wording, which clients search for. */
export function failureLine(thrown: unknown): Uint8Array {
  const cause = thrown instanceof Error ? thrown.cause : undefined;
  if (cause instanceof CommandFailure) {
    const { argv, exitCode: code } = cause;
    const message = `The command '${argv.join(' ')}' returned a non-zero code: ${code}`;
    return jsonLine({ errorDetail: { code, message }, error: message });
  }
  const message = refusalText(thrown);
  return jsonLine({ errorDetail: { message }, error: message });
}

/** Streams `first`, then the messages, as JSON lines. Once a line has been sent, errors are sent instead of thrown. */
export async function* withErrors<Message>(
  messages: AsyncIterable<Message>,
  linesOf: (message: Message) => readonly unknown[],
  first?: unknown,
): AsyncGenerator<Uint8Array> {
  let hasStarted = first !== undefined;
  if (hasStarted) yield jsonLine(first);
  try {
    for await (const message of messages) {
      const lines = linesOf(message).map(jsonLine);
      if (lines.length === 0) continue;
      hasStarted = true;
      yield Buffer.concat(lines);
    }
  } catch (thrown) {
    if (!hasStarted) throw thrown;
    yield failureLine(thrown);
  }
}
