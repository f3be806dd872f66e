import type { BuildAction, FileSource, InlineFile } from './build-plan.ts';
import { resolveFolder } from './config-change.ts';
import { expandDocument, expandWord, type Scope } from './expand.ts';
import { parseModeChange } from './mode-change.ts';
import { remoteProblem } from './parse-instruction.ts';
import { isRemote, type RemoteSource, readRemoteSource, redactCredentials } from './remote-source.ts';
import {
  type CopyInstruction,
  type HereDocument,
  MAX_DOCUMENT_LENGTH,
  problem,
  quoted,
  type Word,
} from './syntax.ts';

/** The maximum length of a here-document after expansion. */
const MAX_INLINE_LENGTH = 4 * MAX_DOCUMENT_LENGTH;
/** The last part is empty, `.` or `..`, so the path is a folder. */
const FOLDER_PATH = /(?:^|\/)\.{0,2}$/;

function expandSource(scope: Scope, word: Word): Word {
  const text = expandWord(scope, word);
  if (text === '') throw problem(scope.syntax.file, word.position, 'a source is empty: expected a path');
  return { text, position: word.position };
}

/** Returns a path without a leading slash; empty = everything. With `--parents`, keeps the first `/./`. */
function cleanSource({ text }: Word, keepsParents: boolean): string {
  const clean = (path: string): string => resolveFolder('/', path).slice(1);
  const pivot = keepsParents ? text.indexOf('/./') : -1;
  if (pivot <= 0) return clean(text);
  const above = clean(text.slice(0, pivot));
  return above === '' ? clean(text) : `${above}/./${clean(text.slice(pivot + 3))}`;
}

function remoteSource(scope: Scope, word: Word, body: CopyInstruction, isFolder: boolean): RemoteSource {
  const { checksum, keepsGitFolder, unpacks } = body;
  const found = readRemoteSource(word.text, {
    checksum: checksum === null ? '' : expandWord(scope, checksum),
    keepsGitFolder,
    unpacks: unpacks === true,
  });
  const fail = (reason: string) =>
    problem(scope.syntax.file, word.position, `${quoted(redactCredentials(word.text))}: ${reason}`);
  if (typeof found === 'string') throw fail(found);
  if (found.kind === 'file' && found.name === '' && isFolder && !found.unpacks) {
    throw fail('the address has no file name: expected a destination that contains the file name');
  }
  return found;
}

function inlineFile(scope: Scope, document: HereDocument): InlineFile {
  const position = { line: document.position.line + 1, column: 1 };
  const word = { text: document.content, position };
  const content = document.expands ? expandDocument(scope, word, MAX_INLINE_LENGTH) : document.content;
  if (document.name === '..' || document.name === '.' || document.name.includes('/')) {
    throw problem(
      scope.syntax.file,
      document.position,
      `${quoted(document.name)}: expected a name for the file`,
    );
  }
  return { name: document.name, content };
}

function planDestination(scope: Scope, body: CopyInstruction, workdir: string): string {
  // An empty destination is the working folder, as in BuildKit.
  const text = expandWord(scope, body.destination);
  const path = resolveFolder(workdir, text);
  const count = body.sources.length + body.documents.length;
  const isFolder = count > 1 || body.keepsParents || FOLDER_PATH.test(text);
  return isFolder && path !== '/' ? `${path}/` : path;
}

function planMode(scope: Scope, word: Word | null): Pick<CopyAction, 'mode' | 'modeChange'> {
  const text = word === null ? '' : expandWord(scope, word);
  if (word === null || text === '') return { mode: null };
  if (/^[0-7]{1,5}$/.test(text) && Number.parseInt(text, 8) <= 0o7777) {
    return { mode: Number.parseInt(text, 8) };
  }
  const modeChange = parseModeChange(text);
  if (modeChange !== null) return { mode: null, modeChange };
  throw problem(
    scope.syntax.file,
    word.position,
    `--chmod=${quoted(text)}: expected an octal number such as 0755, or a change such as u+x`,
  );
}

function planOwner(scope: Scope, word: Word | null): string {
  if (word === null) return '';
  const text = expandWord(scope, word);
  if (text !== '' && !/^[^\s:/]{1,256}(?::[^\s:/]{1,256})?$/.test(text)) {
    throw problem(scope.syntax.file, word.position, `--chown=${quoted(text)}: expected USER[:GROUP]`);
  }
  return text;
}

function checkRemoteFlags(scope: Scope, body: CopyInstruction, remoteCount: number): void {
  const { checksum, keepsGitFolder, sources, destination } = body;
  if (checksum !== null && (remoteCount !== 1 || sources.length !== 1)) {
    throw problem(
      scope.syntax.file,
      checksum.position,
      'ADD --checksum: expected one address as the only source',
    );
  }
  if (keepsGitFolder && remoteCount === 0) {
    throw problem(
      scope.syntax.file,
      destination.position,
      'ADD --keep-git-dir: expected the address of a repository',
    );
  }
}

export type CopyAction = Extract<BuildAction, { kind: 'copy' }>;

export function planCopy(
  body: CopyInstruction,
  scope: Scope,
  workdir: string,
  resolve: (word: Word) => FileSource,
): CopyAction {
  const destination = planDestination(scope, body, workdir);
  const sources = body.sources.map((word) => expandSource(scope, word));
  const remotes = sources.filter(({ text }) => isRemote(text));
  const [remote] = remotes;
  if (remote !== undefined && body.name === 'COPY') throw remoteProblem(remote, scope.syntax);
  checkRemoteFlags(scope, body, remotes.length);
  return {
    kind: 'copy',
    name: body.name,
    unpacks: body.unpacks ?? body.name === 'ADD',
    from: body.from === null ? { kind: 'context' } : resolve(body.from),
    sources: sources
      .filter(({ text }) => !isRemote(text))
      .map((word) => cleanSource(word, body.keepsParents)),
    remotes: remotes.map((word) => remoteSource(scope, word, body, destination.endsWith('/'))),
    inline: body.documents.map((document) => inlineFile(scope, document)),
    destination,
    owner: planOwner(scope, body.owner),
    ...planMode(scope, body.mode),
    exclude: body.exclude.map((word) => expandWord(scope, word)),
    keepsParents: body.keepsParents,
  };
}
