// Reads the middlewares of Traefik's dynamic configuration, and makes flat options of them, as in labels.

import type { Labels } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { invalid, quote } from '../../../../lib/text/requirements.ts';
import { linesOf, withLineFeeds } from '../../../../lib/text/user-text.ts';
import { requireMiddlewareName } from '../../../../lib/validation/ingress-spec.ts';
import { createFindings, formatFinding } from '../../../../stack/text/findings.ts';
import { readYaml } from '../../../../stack/text/node-reader.ts';
import type { Value } from '../../../../stack/text/tree.ts';

export interface MiddlewareFile {
  readonly middlewares: Labels;
  /** The other parts of the file, such as `http.routers` and `tls`. */
  readonly skipped: readonly string[];
}

type Fields = Readonly<Record<string, unknown>>;
type Option = readonly [key: string, value: string];

/** Traefik's deepest options have five levels below their middleware. */
const MAX_DEPTH = 20;

/** TOML has dates and times as values. */
function isMoment(value: unknown): value is { toISOString(): string } {
  return typeof (value as { toISOString?: unknown } | null | undefined)?.toISOString === 'function';
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !isMoment(value);
}

/** Returns plain data in which numbers keep their spelling, such as `1.0` in a header. */
function dataOf(value: Value): unknown {
  if (value.kind === 'scalar') return value.written ?? value.value;
  if (value.kind === 'list') return value.items.map(dataOf);
  return Object.fromEntries([...value.entries].map(([key, entry]) => [key, dataOf(entry.value)]));
}

function parseYaml(file: string, text: string): readonly unknown[] {
  const findings = createFindings();
  const documents = readYaml(file, text, findings);
  const error = findings.list().find(({ severity }) => severity === 'error');
  if (error !== undefined) throw new SkepError('INVALID_ARGUMENT', formatFinding(error));
  return (documents ?? []).map(dataOf);
}

/** Traefik runs the whole file as a template, so a condition counts even in a comment. */
function refuseTemplates(file: string, text: string): void {
  const lines = linesOf(text);
  const index = lines.findIndex((line) =>
    line.trimStart().startsWith('#') ? /\{\{-?\s*(?:if|range|with)\b/.test(line) : line.includes('{{'),
  );
  const line = lines[index];
  if (line === undefined) return;
  throw invalid(
    `${file}:${index + 1}`,
    `Go templates are not supported: ${quote(line.slice(line.indexOf('{{')).trimEnd())}`,
    'replace each {{ … }} with its value',
  );
}

function isToml(file: string, text: string): boolean {
  if (/\.(?:toml|ya?ml|json)$/i.test(file)) return /\.toml$/i.test(file);
  return linesOf(text).some((line) => /^\s*(?:\[\[?\s*[a-z]|http\.[\w."-]+\s*=)/i.test(line));
}

function textOf(value: unknown): string {
  return isMoment(value) ? value.toISOString() : String(value ?? '');
}

/** Reports whether an item is the same after joining its list with commas and splitting it again. */
function isPlainItem(item: unknown): boolean {
  if (isFields(item) || Array.isArray(item)) return false;
  const text = textOf(item);
  return text !== '' && text === text.trim() && !text.includes(',');
}

function optionsOf(file: string, key: string, value: unknown, depth = 0): readonly Option[] {
  if (depth > MAX_DEPTH) throw invalid(file, `${quote(key)} has more than ${MAX_DEPTH} levels`);
  if (Array.isArray(value)) {
    if (value.length > 0 && value.every(isPlainItem)) return [[key, value.map(textOf).join(',')]];
    return value.flatMap((item, index) => optionsOf(file, `${key}[${index}]`, item, depth + 1));
  }
  if (!isFields(value)) return [[key, textOf(value)]];
  return Object.entries(value).flatMap(([name, inner]) =>
    optionsOf(file, `${key}.${name}`, inner, depth + 1),
  );
}

function middlewareOptions(file: string, name: string, definition: unknown): readonly Option[] {
  requireMiddlewareName(file, name);
  if (!isFields(definition) || Object.keys(definition).length === 0) {
    const help = 'indent its type, such as basicAuth, below its name';
    throw invalid(file, `the middleware ${name} has no type`, help);
  }
  return Object.entries(definition).flatMap(([type, settings]) => {
    const options = settings === null ? [] : optionsOf(file, `${name}.${type}`, settings);
    return options.length === 0 ? [[`${name}.${type}`, 'true'] as const] : options;
  });
}

/** Returns the values of a key in any spelling, and the other keys. */
function pick(file: string, parent: unknown, key: string, title: string) {
  if (parent !== null && !isFields(parent))
    throw invalid(
      file,
      `${title} is not a mapping`,
      "expected Traefik's configuration with http.middlewares",
    );
  const entries = Object.entries(parent ?? {});
  return {
    values: entries.filter(([name]) => name.toLowerCase() === key).map(([, value]) => value),
    others: entries.filter(([name]) => name.toLowerCase() !== key).map(([name]) => name),
  };
}

/** `parseToml` throws for a text that is not TOML. Throws INVALID_ARGUMENT. */
export function readMiddlewareFile(
  file: string,
  content: string,
  parseToml: (text: string) => unknown,
): MiddlewareFile {
  const text = withLineFeeds(content);
  refuseTemplates(file, text);
  const skipped: string[] = [];
  const definitions: (readonly [string, unknown])[] = [];
  for (const document of isToml(file, text) ? [parseToml(text)] : parseYaml(file, text)) {
    const top = pick(file, document, 'http', 'the file');
    skipped.push(...top.others);
    for (const http of top.values) {
      const { values, others } = pick(file, http, 'middlewares', 'http');
      skipped.push(...others.map((name) => `http.${name}`));
      for (const value of values) {
        pick(file, value, '', 'http.middlewares');
        definitions.push(...Object.entries(value ?? {}));
      }
    }
  }
  const names = new Set<string>();
  for (const [name] of definitions) {
    if (names.has(name.toLowerCase())) throw invalid(file, `the middleware ${name} is defined twice`);
    names.add(name.toLowerCase());
  }
  const options = definitions.flatMap(([name, definition]) => middlewareOptions(file, name, definition));
  return { middlewares: Object.fromEntries(options), skipped: [...new Set(skipped)] };
}
