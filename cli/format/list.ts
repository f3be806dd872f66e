import type { Labels } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { placeOf, TemplateFault } from '../../lib/go-template/fault.ts';
import { FUNCTION_NAMES, type Functions, HEADING_FUNCTIONS } from '../../lib/go-template/functions.ts';
import { parseTemplate } from '../../lib/go-template/parse.ts';
import { renderTemplate } from '../../lib/go-template/render.ts';
import { FormattedValue, jsonText, TemplateObject } from '../../lib/go-template/values.ts';
import { ownEntry } from '../../lib/same-data.ts';
import { formatAgo, formatSince } from '../../lib/text/units.ts';
import { UsageError } from '../usage.ts';
import { goTime } from './inspection/docker-type.ts';
import { skepOnlyObject } from './inspection/inspected.ts';
import { formatTable } from './table.ts';

export interface Column<Row> {
  readonly title: string;
  readonly field: string;
  readonly cell: (row: Row) => string;
  /** The value for templates and JSON, if it differs from the table. */
  readonly value?: (row: Row) => unknown;
  /** Set only for the labels column; `{{.Label "key"}}` reads a label from the result. */
  readonly labels?: (row: Row) => Labels;
}

/** Returns a column that shows how long ago a time was. Templates get the text with a capital first letter. */
export function agoColumn<Row>(
  title: string,
  field: string,
  nowMs: number,
  timeMs: (row: Row) => number,
): Column<Row> {
  const cell = (row: Row) => formatAgo(timeMs(row), nowMs);
  return { title, field, cell, value: (row) => formatSince(timeMs(row), nowMs) };
}

/** Returns a column with the creation time: ISO 8601 in JSON, Go's format in templates. */
export function createdAtColumn<Row>(timeMs: (row: Row) => number): Column<Row> {
  const cell = (row: Row) => new Date(timeMs(row)).toISOString();
  const value = (row: Row) => new FormattedValue(cell(row), goTime(cell(row)));
  return { title: 'CREATED AT', field: 'CreatedAt', cell, value };
}

export function labelsColumn<Row>(labels: (row: Row) => Labels): Column<Row> {
  const cell = (row: Row) =>
    Object.entries(labels(row))
      .map(([key, value]) => `${key}=${value}`)
      .sort()
      .join(',');
  return { title: 'LABELS', field: 'Labels', cell, labels };
}

export interface ListFormat {
  readonly quiet?: boolean | undefined;
  readonly format?: string | undefined;
}

/** Reports whether `--format` selects the default table, rather than JSON or a template. */
export function isTable({ format }: ListFormat): boolean {
  return format === undefined || format === '' || format === 'table';
}

/** The lines that `--format raw` prints for each row, as a map from the label of a line to the field that it shows. */
export type RawLines = Readonly<Record<string, string>>;

/** The object that a template sees: either one row of the list, or the column headings. */
class TemplateRow<Row> extends TemplateObject {
  readonly #columns: readonly Column<Row>[];
  readonly #readColumn: (column: Column<Row>) => unknown;
  readonly #labelOf: ((key: unknown) => string) | undefined;

  constructor(
    columns: readonly Column<Row>[],
    readColumn: (column: Column<Row>) => unknown,
    labelOf: ((key: unknown) => string) | undefined,
  ) {
    super();
    this.#columns = columns;
    this.#readColumn = readColumn;
    this.#labelOf = labelOf;
  }

  field(name: string): unknown {
    const isSame = ({ field }: Column<Row>) => field.toLowerCase() === name.toLowerCase();
    const column = this.#columns.find(({ field }) => field === name) ?? this.#columns.find(isSame);
    if (column !== undefined) return this.#readColumn(column);
    return name === 'Label' ? this.#labelOf : undefined;
  }

  names(): readonly string[] {
    return this.#columns.map(({ field }) => field);
  }

  entries(): readonly (readonly [string, unknown])[] {
    const fields = this.#columns.map((column) => [column.field, this.#readColumn(column)] as const);
    return fields.sort(([left], [right]) => (left < right ? -1 : 1));
  }
}

function templateRow<Row>(columns: readonly Column<Row>[], row: Row): TemplateRow<Row> {
  const labels = columns.find((column) => column.labels !== undefined)?.labels;
  const labelOf = labels && ((key: unknown) => ownEntry(labels(row), String(key)) ?? '');
  return new TemplateRow(columns, ({ value, cell }) => (value ?? cell)(row), labelOf);
}

/** Returns the row of column headings. As in Docker, the heading of a label is its key after the last dot. */
function headings<Row>(columns: readonly Column<Row>[]): TemplateRow<Row> {
  const headingOf = (key: unknown) => (String(key).split('.').at(-1) ?? '').replaceAll(/[-_]/g, ' ');
  return new TemplateRow(columns, ({ title }) => title, headingOf);
}

/** Renders the heading line of a `table` template. The headings are empty when the template fails on them. */
function headingLine<Row>(render: Filler, columns: readonly Column<Row>[], width: number): readonly string[] {
  let cells: readonly string[] = [];
  try {
    cells = render(headings(columns), HEADING_FUNCTIONS).split('\t');
  } catch (thrown) {
    if (!(thrown instanceof SkepError) || width === 0) throw thrown;
  }
  return cells.length >= width ? cells : [...cells, ...new Array<string>(width - cells.length).fill('')];
}

function rawFormat(lines: RawLines): string {
  return Object.entries(lines)
    .map(([name, field]) => `${name}: {{.${field}}}\n`)
    .join('');
}

/**
 * Formats a list: a table, IDs only (`-q`), one line of JSON per row (`--format json`), a template, or a template with
 * headings (`table {{.ID}}\t{{.Name}}`).
 */
export function formatList<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  options: ListFormat,
  idOf: (row: Row) => string,
  raw?: RawLines,
): string {
  if (options.quiet === true) return rows.map((row) => `${idOf(row)}\n`).join('');
  const { format } = options;
  if (isTable(options) || format === undefined) {
    return formatTable(
      columns.map(({ title }) => title),
      rows.map((row) => columns.map(({ cell }) => cell(row))),
    );
  }
  if (format === 'json') return rows.map((row) => `${jsonText(templateRow(columns, row))}\n`).join('');
  const [, template] = /^table\s+(.*)$/s.exec(format) ?? [];
  if (template !== undefined) {
    const render = readFormat(template);
    const cells = rows.map((row) => render(templateRow(columns, row)).split('\t'));
    return formatTable(headingLine(render, columns, cells[0]?.length ?? 0), cells);
  }
  const render = readFormat(format === 'raw' && raw !== undefined ? rawFormat(raw) : format);
  return rows.map((row) => `${render(templateRow(columns, row))}\n`).join('');
}

/** Formats objects as JSON, or each with a template that sees the result of `view`. */
export function formatInspection<Item extends object>(
  objects: readonly Item[],
  format: string | undefined,
  view: (object: Item) => TemplateObject = skepOnlyObject,
): string {
  if (format === undefined || format === '') return `${JSON.stringify(objects, undefined, 4)}\n`;
  const render = readObjectFormat(format);
  return objects.map((object) => `${render(view(object))}\n`).join('');
}

export type FilterTests<Row> = Readonly<Record<string, (row: Row, value: string) => boolean>>;

/**
 * Returns the rows that match `key=value` filters. As in Docker, a row must match at least one value of each key.
 * Throws UsageError for an unknown key.
 */
export function filterRows<Row>(
  rows: readonly Row[],
  filters: readonly string[],
  tests: FilterTests<Row>,
): readonly Row[] {
  const wanted = new Map<string, string[]>();
  for (const filter of filters) {
    const equals = filter.indexOf('=');
    const key = equals < 0 ? filter : filter.slice(0, equals);
    if (equals < 0 || ownEntry(tests, key) === undefined) {
      throw new UsageError(`invalid filter "${filter}"`, `use ${Object.keys(tests).join('=, ')}=`);
    }
    wanted.set(key, [...(wanted.get(key) ?? []), filter.slice(equals + 1)]);
  }
  return rows.filter((row) =>
    [...wanted].every(([key, values]) => values.some((value) => tests[key]?.(row, value) === true)),
  );
}

/** Longer templates are not repeated in errors. */
const MAX_CONTEXT = 200;

/** Converts a template fault to a UsageError. The message starts as Docker's does, because scripts match on it. */
function usageErrorOf(format: string, { message, at, help }: TemplateFault): UsageError {
  const context = format.length > MAX_CONTEXT ? '' : ` in ${JSON.stringify(format)}`;
  return new UsageError(`template parsing error: ${placeOf(format, at)}: ${message}${context}`, help);
}

function withUsageErrors<Result>(format: string, work: () => Result): Result {
  try {
    return work();
  } catch (thrown) {
    if (thrown instanceof TemplateFault) throw usageErrorOf(format, thrown);
    throw thrown;
  }
}

/** Converts the `\t` and `\n` that users write between fields, which shells pass on unchanged. */
function withControlCharacters(text: string): string {
  return text.replaceAll('\\t', '\t').replaceAll('\\n', '\n');
}

/** Renders a parsed template with the data of an object. */
export type Filler = (data: unknown, functions?: Functions) => string;

/** Parses `--format`. Parsing and rendering both throw UsageError with the position of the fault in the template. */
export function readFormat(format: string): Filler {
  const template = withUsageErrors(format, () =>
    parseTemplate(format, FUNCTION_NAMES, withControlCharacters),
  );
  return (data, functions) => withUsageErrors(format, () => renderTemplate(template, data, { functions }));
}

/** Parses `--format` for single objects; `json` is short for `{{json .}}`. */
export function readObjectFormat(format: string): Filler {
  return readFormat(format === 'json' ? '{{json .}}' : format);
}
