import { describeError, SkepError } from '../../../lib/errors.ts';
import { quote } from '../../../lib/text/requirements.ts';
import { changed, type Note, unsupported } from './notes.ts';

/** `hidden` are the values that the error may quote, but a note must not. */
export function refusalNote(thrown: unknown, hidden: readonly string[] = []): Note {
  const help = thrown instanceof SkepError && thrown.help !== '' ? `; ${thrown.help}` : '';
  const text = `${thrown instanceof SkepError ? thrown.message : describeError(thrown)}${help}`;
  return unsupported(hidden.reduce((shown, value) => shown.replaceAll(quote(value), '(hidden)'), text));
}

/** An unknown field in these places may decide about data or protection. */
const DELICATE_PATH = /\.(?:Privileges|Mounts|Secrets)\b/;

export function unreadNote(path: string): Note {
  // Docker ignores `Consistency` on Linux too.
  return DELICATE_PATH.test(path) && !path.endsWith('.Consistency')
    ? unsupported(`${path}: Skep does not have this setting; remove it in Docker first`)
    : changed(`${path}: left out, because Skep does not have this setting`);
}
