import {
  type Alias,
  Composer,
  type Document,
  type DocumentOptions,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  Lexer,
  type Node,
  type ParseOptions,
  Parser,
  type SchemaOptions,
  type Scalar as YamlScalar,
} from 'yaml';
import { MAX_DEPTH, MAX_TOKENS, MAX_VALUES } from '../bounds.ts';
import type { Findings } from './findings.ts';
import type { Position } from './position.ts';
import type { Entry, Mapping, MergeTag, Value } from './tree.ts';
import { NO_BREAK_SPACE, reportSyntax } from './yaml-errors.ts';

const CORE_TAG = 'tag:yaml.org,2002:';
const MERGE_KEY = '<<';
/** The replacement for invalid bytes. */
const REPLACEMENT = '\ufffd';

/** A value with its number of nodes and its nesting depth after all aliases are expanded. */
interface SizedValue {
  readonly value: Value;
  readonly count: number;
  readonly depth: number;
}

/** Thrown to stop reading. */
class ReadAborted extends Error {}

function mergeTagOf(tag: string | undefined): MergeTag | undefined {
  if (tag === '!reset') return 'reset';
  return tag === '!override' ? 'override' : undefined;
}

/** Converts the YAML parser's nodes of a document to a tree. */
class NodeReader {
  readonly #text: string;
  readonly #placeAt: (offset: number) => Position;
  readonly #findings: Findings;
  /** The values of anchors by name. A value is null while it is being read, which detects recursive aliases. */
  readonly #anchors = new Map<string, SizedValue | null>();
  #total = 0;

  constructor(text: string, placeAt: (offset: number) => Position, findings: Findings) {
    this.#text = text;
    this.#placeAt = placeAt;
    this.#findings = findings;
  }

  #fail(offset: number, message: string, help = ''): never {
    this.#findings.error(this.#placeAt(offset), message, help);
    throw new ReadAborted();
  }

  #count(offset: number, read: SizedValue): SizedValue {
    this.#total += read.count;
    if (this.#total > MAX_VALUES) {
      this.#fail(offset, `the file has more than ${MAX_VALUES} values, including aliases`);
    }
    return read;
  }

  read(node: Node | null | undefined, offset: number, level: number): SizedValue {
    if (level > MAX_DEPTH) this.#fail(offset, `lists and mappings are nested more than ${MAX_DEPTH} deep`);
    if (node === null || node === undefined) return this.#scalar(null, offset);
    const start = node.range?.[0] ?? offset;
    if (isAlias(node)) return this.#follow(node, start, level);
    const anchor = 'anchor' in node ? node.anchor : undefined;
    if (anchor !== undefined) this.#anchors.set(anchor, null);
    const read = this.#readContent(node, start, level);
    if (anchor === undefined) return read;
    const anchored = { ...read, value: { ...read.value, hasAnchor: true } };
    this.#anchors.set(anchor, anchored);
    return anchored;
  }

  #readContent(node: Node, start: number, level: number): SizedValue {
    if (isScalar(node)) return this.#readScalar(node, start);
    const tag = mergeTagOf(node.tag);
    if (tag === undefined) this.#checkTag(node.tag, start);
    const place = this.#placeAt(start);
    const tagged = tag === undefined ? { place } : { place, tag };
    if (isSeq<Node | null>(node)) {
      const items = node.items.map((item) => this.read(item, start, level + 1));
      return sumOf({ kind: 'list', items: items.map(({ value }) => value), ...tagged }, items);
    }
    if (!isMap<Node | null, Node | null>(node)) this.#fail(start, 'expected a string, a list or a mapping');
    const { entries, parts } = this.#readEntries(node.items, start, level);
    return sumOf({ kind: 'mapping', entries, ...tagged }, parts);
  }

  #scalar(value: null, offset: number): SizedValue {
    return this.#count(offset, {
      value: { kind: 'scalar', value, place: this.#placeAt(offset) },
      count: 1,
      depth: 0,
    });
  }

  #checkTag(tag: string | undefined, offset: number): void {
    if (tag === undefined || (tag.startsWith(CORE_TAG) && tag !== `${CORE_TAG}binary`)) return;
    this.#findings.warn(this.#placeAt(offset), `the tag ${tag.slice(0, 100)} has no effect`);
  }

  #checkBlanks(text: string, place: Position): void {
    if (!text.includes(NO_BREAK_SPACE)) return;
    const message = 'the text contains a no-break space, which looks like a space';
    this.#findings.warn(place, message, 'retype the spaces');
  }

  #readScalar(node: YamlScalar, start: number): SizedValue {
    const place = this.#placeAt(start);
    const text = String(node.value ?? '');
    if (text.includes(REPLACEMENT)) {
      this.#findings.error(place, 'the text contains invalid UTF-8', 'save the file as UTF-8');
    }
    if (node.type === 'PLAIN') this.#checkBlanks(text, place);
    const tag = mergeTagOf(node.tag);
    if (tag === undefined) this.#checkTag(node.tag, start);
    const isPlain =
      tag !== undefined || node.tag === undefined ? node.type === 'PLAIN' : node.tag !== `${CORE_TAG}str`;
    const scalar = isPlain ? readPlainScalar(text) : { value: text };
    const value: Value = { kind: 'scalar', ...scalar, place, ...(tag === undefined ? {} : { tag }) };
    return this.#count(start, { value, count: 1, depth: 0 });
  }

  #follow(alias: Alias, start: number, level: number): SizedValue {
    const found = this.#anchors.get(alias.source);
    if (found === null) this.#fail(start, `the alias *${alias.source} refers to itself`);
    if (found === undefined) {
      const known = [...this.#anchors.keys()].slice(0, 5).map((name) => `&${name}`);
      const help = known.length === 0 ? '' : `anchors before this line: ${known.join(', ')}`;
      this.#fail(start, `undefined anchor &${alias.source}`, help);
    }
    if (level + found.depth > MAX_DEPTH) {
      this.#fail(start, `lists and mappings are nested more than ${MAX_DEPTH} deep`);
    }
    return this.#count(start, found);
  }

  #readKey(key: Node | null, start: number): { readonly name: string; readonly offset: number } {
    const offset = key?.range?.[0] ?? start;
    const target = isAlias(key) ? this.#follow(key, offset, 0).value : undefined;
    if (target?.kind === 'scalar') return { name: String(target.value ?? ''), offset };
    if (isScalar(key)) {
      if (key.anchor !== undefined) this.read(key, offset, 0);
      this.#checkBlanks(String(key.value ?? ''), this.#placeAt(offset));
      return { name: String(key.value ?? ''), offset };
    }
    if (this.#text.startsWith('{', offset) && this.#text.startsWith('{', offset - 1)) {
      this.#fail(
        offset - 1,
        'a template without quotes is parsed as a mapping',
        'put the value in quotes: "{{…}}"',
      );
    }
    return this.#fail(
      offset,
      'a key must be a string, not a list or mapping',
      'put a value that starts with { or [ in quotes',
    );
  }

  #readEntries(
    pairs: readonly { readonly key: Node | null; readonly value: Node | null }[],
    start: number,
    level: number,
  ): { readonly entries: ReadonlyMap<string, Entry>; readonly parts: readonly SizedValue[] } {
    const explicit = new Map<string, Entry>();
    const merged: Mapping[] = [];
    const parts: SizedValue[] = [];
    for (const pair of pairs) {
      const { name, offset } = this.#readKey(pair.key, start);
      const read = this.read(pair.value, offset + name.length + 1, level + 1);
      parts.push(read);
      if (name === MERGE_KEY && isScalar(pair.key) && pair.key.type === 'PLAIN') {
        merged.push(...this.#mergedMappings(read.value, offset));
        continue;
      }
      const first = explicit.get(name);
      const keyPlace = this.#placeAt(offset);
      if (first !== undefined) {
        const help = `already defined in line ${first.keyPlace.line}: remove one of them`;
        this.#findings.error(keyPlace, `duplicate key "${name.slice(0, 100)}"`, help);
      } else explicit.set(name, { keyPlace, value: read.value });
    }
    return { entries: merged.length === 0 ? explicit : withMerged(explicit, merged), parts };
  }

  #mergedMappings(value: Value, offset: number): readonly Mapping[] {
    const sources = value.kind === 'list' ? value.items : [value];
    return sources.map((source) =>
      source.kind === 'mapping'
        ? source
        : this.#fail(offset, '"<<" needs a mapping or a list of mappings', 'use <<: *NAME'),
    );
  }
}

function sumOf(value: Value, parts: readonly SizedValue[]): SizedValue {
  let [count, depth] = [1, 0];
  for (const part of parts) {
    count += part.count;
    depth = Math.max(depth, part.depth);
  }
  return { value, count, depth: depth + 1 };
}

/** Applies `<<`. Explicit keys override merged keys, and an earlier merged mapping overrides a later one. */
function withMerged(
  explicit: ReadonlyMap<string, Entry>,
  merged: readonly Mapping[],
): ReadonlyMap<string, Entry> {
  const entries = new Map<string, Entry>();
  for (const { entries: others } of merged) {
    for (const [name, entry] of others) if (!entries.has(name)) entries.set(name, entry);
  }
  for (const [name, entry] of explicit) entries.set(name, entry);
  return entries;
}

/** Reads a document as a tree; undefined after an error, which is in `findings`. */
function readDocument(
  contents: Node | null,
  text: string,
  placeAt: (offset: number) => Position,
  findings: Findings,
): Value | undefined {
  try {
    return new NodeReader(text, placeAt, findings).read(contents, 0, 0).value;
  } catch (thrown) {
    if (thrown instanceof ReadAborted) return undefined;
    throw thrown;
  }
}

/** The value of an unquoted scalar. `written` is the original text of a number that would be formatted differently. */
interface PlainValue {
  readonly value: string | number | boolean | null;
  readonly written?: string;
}

const NULLS = new Set(['', '~', 'null', 'Null', 'NULL']);
const BOOLEANS: ReadonlyMap<string, boolean> = new Map([
  ['true', true],
  ['True', true],
  ['TRUE', true],
  ['false', false],
  ['False', false],
  ['FALSE', false],
]);
const DECIMAL = /^[-+]?(?:0|[1-9][\d_]*)$/;
const OCTAL = /^([-+]?)0o?([0-7_]+)$/;
const HEXADECIMAL = /^([-+]?)0x([\da-fA-F_]+)$/;
const BINARY = /^([-+]?)0b([01_]+)$/;
const FRACTION = /^[-+]?(?:\.\d+|\d[\d_]*(?:\.\d*)?)(?:[eE][-+]?\d+)?$/;

function inBase(text: string, pattern: RegExp, base: number): number | undefined {
  const [, sign, digits] = pattern.exec(text) ?? [];
  if (digits === undefined) return undefined;
  const value = Number.parseInt(digits.replaceAll('_', ''), base);
  return sign === '-' ? -value : value;
}

function numberOf(text: string): number | undefined {
  if (DECIMAL.test(text)) return Number(text.replaceAll('_', ''));
  return (
    inBase(text, OCTAL, 8) ??
    inBase(text, HEXADECIMAL, 16) ??
    inBase(text, BINARY, 2) ??
    (FRACTION.test(text) ? Number(text.replaceAll('_', '')) : undefined)
  );
}

/**
 * Parses an unquoted scalar like Docker's YAML parser, which is between YAML 1.1 and 1.2: `0440` and `0o440` are octal;
 * `22:22`, `yes` and `on` are strings.
 */
function readPlainScalar(text: string): PlainValue {
  if (NULLS.has(text)) return { value: null };
  const truth = BOOLEANS.get(text);
  if (truth !== undefined) return { value: truth };
  const first = text.charCodeAt(0);
  // Most strings do not start like a number.
  if (first > 0x39 || first < 0x2b) return { value: text };
  const value = numberOf(text);
  if (value === undefined || Number.isNaN(value)) return { value: text };
  return String(value) === text ? { value } : { value, written: text };
}

/** The parser leaves all scalars as strings, so that `readPlainScalar` can apply Docker's rules to them. */
const OPTIONS: DocumentOptions & ParseOptions & SchemaOptions = {
  schema: 'failsafe',
  merge: false,
  // NodeReader detects duplicate keys itself: it names both lines, and is faster for large mappings.
  uniqueKeys: false,
};

/** The lexer's marker before the text of a scalar. */
const SCALAR_FOLLOWS = '\u001f';
/** Lexer markers without text: the start of a document, missing brackets, a scalar. */
const MARKERS: ReadonlySet<string> = new Set(['\u0002', '\u0018', SCALAR_FOLLOWS]);

class LexerError extends Error {
  readonly offset: number;
  constructor(message: string, offset: number) {
    super(message);
    this.offset = offset;
  }
}

/** Returns the tokens, or throws when there are too many: parsing takes time for each. */
function boundedLexemes(text: string): Iterable<string> {
  let count = 0;
  let offset = 0;
  let depth = 0;
  let previous = '';
  return {
    *[Symbol.iterator]() {
      for (const lexeme of new Lexer().lex(text)) {
        if (++count > MAX_TOKENS) throw new LexerError(`the file has more than ${MAX_TOKENS} tokens`, offset);
        if (previous !== SCALAR_FOLLOWS) {
          if (lexeme === '[' || lexeme === '{') depth++;
          else if (lexeme === ']' || lexeme === '}') depth--;
          if (depth > MAX_DEPTH)
            throw new LexerError(`brackets are nested more than ${MAX_DEPTH} deep`, offset);
          if (depth < 0) throw new LexerError('unexpected closing bracket', offset);
          if (lexeme === ',' && previous === ',')
            throw new LexerError('missing value between two commas', offset);
        }
        if (!MARKERS.has(lexeme)) offset += lexeme.length;
        previous = lexeme;
        yield lexeme;
      }
    },
  };
}

function composeDocuments(text: string): readonly Document.Parsed[] {
  const parser = new Parser();
  const composer = new Composer(OPTIONS);
  const documents: Document.Parsed[] = [];
  for (const lexeme of boundedLexemes(text)) {
    for (const token of parser.next(lexeme)) documents.push(...composer.next(token));
  }
  for (const token of parser.end()) documents.push(...composer.next(token));
  documents.push(...composer.end(true, text.length));
  return documents;
}

/** Returns a function that converts an offset in the text to a line and column. */
function placesIn(file: string, text: string): (offset: number) => Position {
  const starts = [0];
  for (let end = text.indexOf('\n'); end >= 0; end = text.indexOf('\n', end + 1)) starts.push(end + 1);
  return (offset) => {
    let [low, high] = [0, starts.length - 1];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((starts[middle] ?? 0) <= offset) low = middle;
      else high = middle - 1;
    }
    return { file, line: low + 1, column: offset - (starts[low] ?? 0) + 1 };
  };
}

/**
 * Parses the documents of a YAML text with the positions of their values; expands aliases and merge keys (`<<`).
 * Returns undefined after an error, which is in `findings`.
 */
export function readYaml(file: string, text: string, findings: Findings): readonly Value[] | undefined {
  const placeAt = placesIn(file, text);
  try {
    const documents = composeDocuments(text);
    const errors = documents.flatMap((document) => document.errors);
    if (errors.length > 0) {
      reportSyntax(errors, text, placeAt, findings);
      return undefined;
    }
    const values: Value[] = [];
    for (const { contents } of documents) {
      const value = readDocument(contents, text, placeAt, findings);
      if (value === undefined) return undefined;
      values.push(value);
    }
    return values;
  } catch (thrown) {
    if (!(thrown instanceof LexerError)) throw thrown;
    findings.error(placeAt(thrown.offset), thrown.message);
    return undefined;
  }
}
