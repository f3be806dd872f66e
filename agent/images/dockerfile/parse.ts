import { nearestWord } from '../../../lib/text/user-text.ts';
import type { Position } from './build-plan.ts';
import { checkWord } from './expand.ts';
import { flagWord, INSTRUCTION_NAMES, type InstructionName, readFlags } from './flags.ts';
import { parseBody } from './parse-instruction.ts';
import {
  type LogicalLine,
  positionAt,
  readDocuments,
  readLogicalLine,
  type SourceText,
  type Syntax,
  sliceSource,
  splitAtBlanks,
  splitLines,
  trimSource,
} from './source-text.ts';
import {
  type ArgumentDeclaration,
  type Dockerfile,
  formatPosition,
  type HereDocument,
  type Instruction,
  MAX_INSTRUCTION_LENGTH,
  MAX_INSTRUCTIONS,
  MAX_STAGES,
  MAX_WARNINGS,
  problem,
  quoted,
  type Stage,
  tooLarge,
} from './syntax.ts';

const FORBIDDEN_TRIGGERS = ['ONBUILD', 'FROM', 'MAINTAINER'];
const TAKES_DOCUMENTS = ['RUN', 'COPY', 'ADD'];

interface Keyword {
  readonly name: InstructionName;
  readonly position: Position;
  readonly rest: SourceText;
}

interface StageHead {
  readonly name: string;
  readonly base: Stage['base'];
  readonly platform: Stage['platform'];
  readonly position: Position;
}

/** The parts of the file that have been parsed so far. */
interface Draft {
  readonly globals: ArgumentDeclaration[];
  readonly heads: StageHead[];
  readonly bodies: Instruction[][];
  readonly warnings: string[];
  instructions: number;
}

function readKeyword(source: SourceText, syntax: Syntax): Keyword {
  const written = /^\S*/.exec(source.text)?.[0] ?? '';
  const position = positionAt(source, 0);
  const name = INSTRUCTION_NAMES.find((candidate) => candidate === written.toUpperCase());
  if (name === undefined) {
    const suggestion = nearestWord(written, INSTRUCTION_NAMES);
    const expected =
      suggestion === null ? `expected one of ${INSTRUCTION_NAMES.join(', ')}` : `did you mean ${suggestion}?`;
    throw problem(syntax.file, position, `unknown instruction ${quoted(written)}: ${expected}`);
  }
  return { name, position, rest: trimSource(sliceSource(source, written.length)) };
}

/** Returns the text of an instruction, for users and for a later build with ONBUILD. */
function instructionText(name: string, rest: SourceText, documents: readonly HereDocument[]): string {
  const line = `${name} ${rest.text}`.trimEnd();
  return [line, ...documents.map((document) => `${document.content}${document.name}`)].join('\n');
}

function parseInstruction(keyword: Keyword, documents: readonly HereDocument[], syntax: Syntax): Instruction {
  const { name, position, rest } = keyword;
  const text = instructionText(name, rest, documents);
  if (name === 'FROM') throw problem(syntax.file, position, 'unexpected FROM');
  if (name !== 'ONBUILD') return { body: parseBody(name, rest, documents, syntax), position, text };
  readFlags(rest, name, syntax);
  if (rest.text === '') throw problem(syntax.file, position, 'ONBUILD: the instruction is missing');
  const inner = readKeyword(rest, syntax);
  if (FORBIDDEN_TRIGGERS.includes(inner.name)) {
    throw problem(
      syntax.file,
      inner.position,
      `ONBUILD ${inner.name} is not allowed: expected another instruction`,
    );
  }
  return { body: { kind: 'onbuild', trigger: parseInstruction(inner, documents, syntax) }, position, text };
}

/** Parses `FROM [--platform=…] image [AS name]`. */
function parseFrom(keyword: Keyword, syntax: Syntax): StageHead {
  const flags = readFlags(keyword.rest, 'FROM', syntax);
  const [base, as, name, ...extraWords] = splitAtBlanks(flags.rest);
  if (base === undefined) {
    throw problem(syntax.file, positionAt(flags.rest, 0), 'FROM: expected an image, a stage or scratch');
  }
  const isNamed =
    as !== undefined && as.text.toUpperCase() === 'AS' && name !== undefined && extraWords.length === 0;
  if (as !== undefined && !isNamed) {
    throw problem(
      syntax.file,
      as.position,
      `FROM ${base.text.slice(0, 80)}: expected AS and a name, or nothing`,
    );
  }
  const stageName = (name?.text ?? '').toLowerCase();
  if (name !== undefined && !/^[a-z][a-z0-9_.-]*$/.test(stageName)) {
    throw problem(
      syntax.file,
      name.position,
      `the stage name ${quoted(name.text)}: expected a letter, then letters, digits, ".", "-" and "_"`,
    );
  }
  const platform = flagWord(flags, 'platform');
  checkWord(base, syntax);
  if (platform !== null) checkWord(platform, syntax);
  return { name: stageName, base, platform, position: keyword.position };
}

function warn(draft: Draft, position: Position, message: string, syntax: Syntax): void {
  if (draft.warnings.length < MAX_WARNINGS)
    draft.warnings.push(`${formatPosition(syntax.file, position)}: ${message}`);
}

function addFrom(draft: Draft, keyword: Keyword, syntax: Syntax): void {
  const head = parseFrom(keyword, syntax);
  const previous = draft.heads.findLast((other) => other.name !== '' && other.name === head.name);
  if (previous !== undefined) {
    const message = `duplicate stage name ${quoted(head.name)}: from here on, this stage hides the stage in line ${previous.position.line}`;
    warn(draft, head.position, message, syntax);
  }
  if (['scratch', 'context'].includes(head.name)) {
    const message = `the stage name ${quoted(head.name)} is reserved: use another one`;
    warn(draft, head.position, message, syntax);
  }
  if (draft.heads.length === MAX_STAGES)
    throw tooLarge(syntax.file, head.position, `more than ${MAX_STAGES} stages`);
  draft.heads.push(head);
  draft.bodies.push([]);
}

function addInstruction(
  draft: Draft,
  keyword: Keyword,
  documents: readonly HereDocument[],
  syntax: Syntax,
): void {
  const instruction = parseInstruction(keyword, documents, syntax);
  const stage = draft.bodies.at(-1);
  if (stage !== undefined) stage.push(instruction);
  else if (instruction.body.kind === 'arg') draft.globals.push(...instruction.body.declarations);
  else {
    throw problem(
      syntax.file,
      keyword.position,
      `${keyword.name} before the first FROM: expected FROM, or ARG`,
    );
  }
  if (keyword.name === 'MAINTAINER') {
    warn(
      draft,
      keyword.position,
      'MAINTAINER is deprecated: use LABEL org.opencontainers.image.authors=…',
      syntax,
    );
  }
}

/** Reports whether here-documents may follow the instruction; for ONBUILD, its trigger decides. */
function takesDocuments(keyword: Keyword): boolean {
  if (TAKES_DOCUMENTS.includes(keyword.name)) return true;
  const inner = /^\S*/.exec(keyword.rest.text)?.[0] ?? '';
  return keyword.name === 'ONBUILD' && TAKES_DOCUMENTS.includes(inner.toUpperCase());
}

/** Adds an instruction to the draft. Returns the index of the line after the instruction and its here-documents. */
function addLine(draft: Draft, lines: readonly string[], line: LogicalLine, syntax: Syntax): number {
  const source = trimSource(line.source);
  const keyword = readKeyword(source, syntax);
  if (++draft.instructions > MAX_INSTRUCTIONS) {
    throw tooLarge(syntax.file, keyword.position, `more than ${MAX_INSTRUCTIONS} instructions`);
  }
  if (line.emptyLine !== null) {
    warn(
      draft,
      line.emptyLine,
      'an empty line within an instruction: the next version of the language may not allow it',
      syntax,
    );
  }
  const { documents, next } =
    takesDocuments(keyword) && line.source.text.includes('<<')
      ? readDocuments(lines, line.next, keyword.rest, syntax)
      : { documents: [], next: line.next };
  if (documents.some(({ content }) => content.includes('\r\n'))) {
    warn(
      draft,
      keyword.position,
      'a here-document has CR LF line ends: save the file with LF if a program reads it',
      syntax,
    );
  }
  if (keyword.name === 'FROM') addFrom(draft, keyword, syntax);
  else addInstruction(draft, keyword, documents, syntax);
  return next;
}

/**
 * Parses a Dockerfile and checks every stage, needed or not. Throws INVALID_ARGUMENT with file, line, column and the
 * expected syntax, or RESOURCE_EXHAUSTED above a limit of `syntax.ts`. `frontend` overrides `# syntax=`.
 */
export function parseDockerfile(text: string, name: string, frontend = ''): Dockerfile {
  const lines = splitLines(text, name);
  const syntax = { file: name, escape: readDirectives(lines, name, frontend) };
  const draft: Draft = { globals: [], heads: [], bodies: [], warnings: [], instructions: 0 };
  let next = 0;
  for (
    let line = readLogicalLine(lines, 0, syntax);
    line !== null;
    line = readLogicalLine(lines, next, syntax)
  ) {
    next = addLine(draft, lines, line, syntax);
  }
  if (draft.heads.length === 0) {
    throw problem(
      name,
      { line: Math.max(1, lines.length), column: 1 },
      'the file has no stages: expected FROM',
    );
  }
  const stages = draft.heads.map((head, index) => ({
    index,
    ...head,
    instructions: draft.bodies[index] ?? [],
  }));
  return { name, escape: syntax.escape, globals: draft.globals, stages, warnings: draft.warnings };
}

/** Returns the syntax for ONBUILD instructions of an image, whose positions are unknown. */
export function triggerSyntax(image: string): Syntax {
  return { file: `ONBUILD of ${image.slice(0, 200)}`, escape: '\\' };
}

/** Parses an ONBUILD instruction of a base image. `position` is the position of the stage's FROM. */
export function parseTrigger(text: string, syntax: Syntax, position: Position): Instruction {
  const lines = splitLines(text, syntax.file);
  const line = readLogicalLine(lines, 0, syntax);
  const start = { line: 1, column: 1 };
  if (line === null) throw problem(syntax.file, start, 'empty instruction');
  const keyword = readKeyword(trimSource(line.source), syntax);
  if (FORBIDDEN_TRIGGERS.includes(keyword.name)) {
    throw problem(syntax.file, start, `${keyword.name} is not allowed: expected another instruction`);
  }
  const { documents } = takesDocuments(keyword)
    ? readDocuments(lines, line.next, keyword.rest, syntax)
    : { documents: [] };
  return { ...parseInstruction(keyword, documents, syntax), position };
}

/** Parses the `--change` instructions, which may contain newlines. In errors, line N means the Nth change. */
export function parseChanges(changes: readonly string[], syntax: Syntax): readonly Instruction[] {
  return changes.map((text, index) => {
    const position = { line: index + 1, column: 1 };
    if (index >= MAX_INSTRUCTIONS)
      throw tooLarge(syntax.file, position, `more than ${MAX_INSTRUCTIONS} changes`);
    if (text.length > MAX_INSTRUCTION_LENGTH)
      throw tooLarge(syntax.file, position, `longer than ${MAX_INSTRUCTION_LENGTH} characters`);
    const source = trimSource({ text, segments: [{ offset: 0, position }] });
    return parseInstruction(readKeyword(source, syntax), [], syntax);
  });
}

const DIRECTIVE = /^#\s*([a-z][a-z0-9]*)\s*=\s*(\S.*)$/i;
const MAX_DIRECTIVE_LENGTH = 1_000;
const DIRECTIVE_NAMES = ['escape', 'syntax', 'check'];
const DOCKER_HUB = /^(?:index\.|registry-1\.)?docker\.io$/;

/**
 * Reports whether an image is the frontend of the Dockerfile language in any version: `docker/dockerfile` or
 * `docker/dockerfile-upstream`, in any registry and folder. Mirrors may use another organization.
 */
function isDockerfileFrontend(image: string): boolean {
  const name = (image.split('@', 1)[0] ?? '').replace(/:[^/:]*$/, '');
  if (/(?:^|\/)docker\/dockerfile(?:-upstream)?$/.test(name)) return true;
  const [host = '', ...path] = name.split('/');
  const isMirror = /[.:]|^localhost$/.test(host) && !DOCKER_HUB.test(host);
  return isMirror && /^dockerfile(?:-upstream)?$/.test(path.at(-1) ?? '');
}

/** Throws unless the image is a Dockerfile frontend. Later words are arguments of the frontend. */
function requireDockerfileFrontend(file: string, line: number, setting: string, value: string): void {
  if (isDockerfileFrontend(value.split(/\s/, 1)[0] ?? '')) return;
  throw problem(
    file,
    { line, column: 1 },
    `${setting}=${value.slice(0, 200)} is not supported: expected docker/dockerfile, the only supported language`,
  );
}

/**
 * Parses `# escape=`, `# syntax=` and `# check=`, and returns the escape character: a backslash or a backtick.
 * `# check=` has no effect. `frontend` overrides `# syntax=`.
 */
function readDirectives(lines: readonly string[], file: string, frontend: string): string {
  if (frontend !== '') requireDockerfileFrontend(file, 1, 'BUILDKIT_SYNTAX', frontend);
  const seen = new Set<string>();
  let escapeSign = '\\';
  // As in BuildKit, only `# syntax=` has an effect after a `#!` line.
  const start = lines[0]?.startsWith('#!') ? 1 : 0;
  for (const [index, line] of lines.slice(start).entries()) {
    const match = DIRECTIVE.exec(line.slice(0, MAX_DIRECTIVE_LENGTH).trim());
    const name = (match?.[1] ?? '').toLowerCase();
    const value = match?.[2] ?? '';
    if (!DIRECTIVE_NAMES.includes(name)) break;
    const position = { line: start + index + 1, column: 1 };
    if (seen.has(name)) throw problem(file, position, `duplicate # ${name}=`);
    seen.add(name);
    if (name === 'syntax' && frontend === '')
      requireDockerfileFrontend(file, position.line, '# syntax', value);
    if (name !== 'escape' || start > 0) continue;
    if (value !== '\\' && value !== '`') {
      throw problem(file, position, `# escape=${value}: expected a backslash or a backtick`);
    }
    escapeSign = value;
  }
  return escapeSign;
}
