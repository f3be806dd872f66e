import { MAX_FILLED_LENGTH } from '../bounds.ts';
import type { Findings } from '../text/findings.ts';
import { readYaml } from '../text/node-reader.ts';
import type { Position } from '../text/position.ts';
import type { Entry, List, Mapping, Value } from '../text/tree.ts';
import { type LookUp, SubstitutionError, substitute } from '../variables/substitute.ts';
import { resolveFrom } from './paths.ts';
import type { ReadContext } from './schema.ts';
import type { Sources } from './sources.ts';

/** The context for reading the files of a project. */
export interface Project {
  readonly sources: Sources;
  readonly findings: Findings;
  readonly lookUp: LookUp;
  /** The directory for relative file names. */
  readonly folder: string;
  /** The directory of the whole stack, for names in messages. */
  readonly root: string;
  readonly home: string | undefined;
  readonly isOneNode?: boolean | undefined;
  readonly isPasted?: boolean | undefined;
}

/** A file with its variables replaced, whose services are read on demand. */
export interface OpenFile {
  readonly path: string;
  readonly content: Mapping;
  readonly project: Project;
}

export function readContextOf({ findings, folder, home, isOneNode, isPasted }: Project): ReadContext {
  return { findings, isOneNode, isPasted, resolvePath: (path) => resolveFrom(folder, home, path) };
}

/** Returns the documents of a file with variables replaced; none after an error. */
export function openFile(
  path: string,
  shown: string,
  place: Position,
  project: Project,
): readonly OpenFile[] {
  const { sources, findings } = project;
  const content = sources.text(path, place, { allowsBadBytes: true });
  const documents = content === undefined ? undefined : readYaml(shown, content, findings);
  if (documents === undefined) return [];
  const interpolator = new Interpolator(project);
  const opened = documents.flatMap((document): readonly OpenFile[] => {
    const content = document.kind === 'mapping' ? interpolator.fill(document) : document;
    if (content.kind === 'mapping') return [{ path, content, project }];
    const isEmpty = document.kind === 'scalar' && document.value === null;
    if (!isEmpty)
      findings.error(document.place, 'the file must be a mapping', 'it must start with "services:"');
    return [];
  });
  if (documents.every((document) => document.kind === 'scalar' && document.value === null)) {
    findings.error(
      { file: shown, line: 1, column: 1 },
      'the file is empty',
      'it must start with "services:"',
    );
  }
  return opened;
}

/** Replaces variables in all strings of a tree. A value that several aliases refer to is processed only once. */
class Interpolator {
  readonly #lookUp: LookUp;
  readonly #findings: Findings;
  readonly #isPasted: boolean;
  readonly #done = new Map<Value, Value>();
  #length = 0;

  constructor({ lookUp, findings, isPasted = false }: Project) {
    this.#isPasted = isPasted;
    this.#lookUp = lookUp;
    this.#findings = findings;
  }

  #text(value: Value, text: string): Value {
    const unset = (name: string): void =>
      this.#isPasted
        ? this.#findings.error(
            value.place,
            `the variable ${name} is not set`,
            `add ${name}=VALUE to the variables, or write $$ for a dollar sign`,
          )
        : this.#findings.warn(value.place, `the variable ${name} is not set: using an empty string`);
    try {
      const filled = substitute(text, this.#lookUp, unset);
      this.#length += filled.length;
      if (this.#length > MAX_FILLED_LENGTH) {
        throw new SubstitutionError(
          `the file is longer than ${MAX_FILLED_LENGTH} characters after replacing variables`,
        );
      }
      return { ...value, kind: 'scalar', value: filled, template: text };
    } catch (thrown) {
      if (!(thrown instanceof SubstitutionError)) throw thrown;
      this.#findings.error(value.place, thrown.message, thrown.help);
      return value;
    }
  }

  fill(value: Value): Value {
    if (value.kind === 'scalar') {
      return typeof value.value === 'string' && value.value.includes('$')
        ? this.#text(value, value.value)
        : value;
    }
    const known = this.#done.get(value);
    if (known !== undefined) return known;
    const filled = value.kind === 'list' ? this.#items(value) : this.#entries(value);
    this.#done.set(value, filled);
    return filled;
  }

  #items(value: List): List {
    return { ...value, items: value.items.map((item) => this.fill(item)) };
  }

  #entries(value: Mapping): Mapping {
    const entries = new Map<string, Entry>();
    for (const [key, entry] of value.entries) entries.set(key, { ...entry, value: this.fill(entry.value) });
    return { ...value, entries };
  }
}
