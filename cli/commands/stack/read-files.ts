import { createReadStream } from 'node:fs';
import { basename, relative, resolve } from 'node:path';
import { type ErrorFields, errorFieldsOf, SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { pathExists } from '../../../platform/files.ts';
import type { ComposeRequest } from '../../../stack/compose/compose-stack.ts';
import type { Contents, RefusedFile, WantedFile } from '../../../stack/compose/sources.ts';
import type { StackAnswer } from '../../../stack/read-stack.ts';
import { type Finding, formatFinding } from '../../../stack/text/findings.ts';
import { formatPosition } from '../../../stack/text/position.ts';
import { requireInCheckout } from '../../checkout.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { addListOption } from '../options.ts';

/** Docker Compose's default file names, in order of preference. */
export const COMPOSE_FILE_NAMES = [
  'compose.yaml',
  'compose.yml',
  'docker-compose.yaml',
  'docker-compose.yml',
];

/** Reads a file; returns null if it is missing. Stops just past `maxBytes`, so the parser can tell it is too big. */
async function readBytes(
  context: Context,
  { path, maxBytes }: WantedFile,
): Promise<Uint8Array | RefusedFile | null> {
  try {
    await requireInCheckout(context.checkout, path);
  } catch (thrown) {
    return errorFieldsOf(thrown);
  }
  const pieces = path === '-' ? context.terminal.readInput() : createReadStream(path, { end: maxBytes });
  const chunks: Uint8Array[] = [];
  let length = 0;
  try {
    for await (const chunk of pieces) {
      chunks.push(chunk);
      length += chunk.length;
      if (length > maxBytes) break;
    }
    return Buffer.concat(chunks);
  } catch (cause) {
    if (['ENOENT', 'ENOTDIR'].includes(systemCodeOf(cause))) return null;
    throw new SkepError('FAILED_PRECONDITION', `cannot read ${path}`, { cause });
  }
}

/** Several errors in the files of a stack, which have been printed. */
export class StackFileErrors extends SkepError {
  readonly errors: readonly ErrorFields[];

  constructor(errors: readonly ErrorFields[]) {
    super('INVALID_ARGUMENT', `the stack file has ${errors.length} errors`);
    this.errors = errors;
  }
}

function fieldsOf({ place, message, help }: Finding): ErrorFields {
  return { code: 'INVALID_ARGUMENT', message: `${formatPosition(place)}: ${message}`, help };
}

function report(context: Context, findings: readonly Finding[]): void {
  for (const finding of findings) {
    const kind = finding.severity === 'error' ? 'Error' : 'Warning';
    context.terminal.writeError(`${kind}: ${formatFinding(finding)}\n`);
    if (finding.severity !== 'error') context.onWarning?.(formatFinding(finding));
  }
}

/** Warns if Docker Compose would merge an override file into this one. Such files are usually for development. */
export async function warnOfOverrideFile({ terminal, onWarning }: Context, path: string): Promise<void> {
  if (!COMPOSE_FILE_NAMES.includes(basename(path))) return;
  for (const ending of ['yaml', 'yml']) {
    const override = path.replace(/ya?ml$/, `override.${ending}`);
    if (!(await pathExists(override))) continue;
    const text = `${basename(override)} is not used (to merge it, pass both files to skep stack deploy)`;
    terminal.writeError(`Warning: ${text}\n`);
    onWarning?.(text);
  }
}

export function addFileOptions(command: SkepCommand): void {
  addListOption(
    command,
    '-c, --compose-file <file>',
    'Path to a Compose file; later files override earlier ones, - reads standard input',
  );
  addListOption(
    command,
    '--env-file <file>',
    'Read variables from a file instead of the .env next to the first file',
  );
  addListOption(command, '--profile <name>', 'Enable a profile (* = all)');
}

export type StackFiles = Pick<ComposeRequest, 'files' | 'environmentFiles' | 'profiles'>;

/** Reads the flags of `addFileOptions`. Throws UsageError if no file is given. */
export function stackFilesOf(flags: Flags): StackFiles {
  const files = listFlag(flags, 'composeFile');
  if (files.length === 0)
    throw new UsageError('please specify a Compose file', 'use --compose-file FILE, or - for standard input');
  return { files, environmentFiles: listFlag(flags, 'envFile'), profiles: listFlag(flags, 'profile') };
}

/** Returns a relative path that does not read as standard input or as the home folder. */
function nameInCheckout(checkout: string, path: string): string {
  const name = relative(checkout, path);
  return /^[-~]/.test(name) ? `./${name}` : name;
}

export function composeRequest(
  { terminal: { environment }, checkout }: Context,
  source: StackFiles,
): ComposeRequest {
  const { files, environmentFiles = [], profiles = [] } = source;
  return {
    // Messages name the files of a commit as its authors know them.
    files: checkout === undefined ? files : files.map((file) => nameInCheckout(checkout, file)),
    folder: checkout ?? resolve('.'),
    environment,
    ...(environment.HOME === undefined ? {} : { home: environment.HOME }),
    ...(environmentFiles.length === 0 ? {} : { environmentFiles }),
    ...(profiles.length === 0 ? {} : { profiles }),
  };
}

/**
 * Calls `parse` repeatedly, each time with the files that it has requested so far, until it requests no more. Then
 * prints all warnings and errors, and throws INVALID_ARGUMENT if there are errors.
 */
export async function readStackFiles<Result>(
  context: Context,
  parse: (contents: Contents) => StackAnswer<Result>,
): Promise<Result> {
  const contents = new Map<string, Uint8Array | RefusedFile | null>();
  for (;;) {
    const { wanted, findings, result } = parse(contents);
    for (const file of wanted) contents.set(file.path, await readBytes(context, file));
    if (wanted.length > 0) continue;
    const errors = findings.filter(({ severity }) => severity === 'error');
    const [first] = errors;
    // A single error is thrown. Several errors are printed here, and the thrown error only states their number.
    report(context, errors.length === 1 ? findings.filter((finding) => finding !== first) : findings);
    if (result !== undefined) return result;
    if (first === undefined || errors.length > 1) throw new StackFileErrors(errors.map(fieldsOf));
    const { code, message, help } = fieldsOf(first);
    throw new SkepError(code, message, { help });
  }
}
