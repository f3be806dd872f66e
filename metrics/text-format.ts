import type { Distribution } from '../lib/time/histogram.ts';
import type { Family, FamilyDefinition } from './family.ts';

/** OpenMetrics 1.0, or Prometheus's earlier text format 0.0.4. */
export type TextFormat = 'openmetrics' | 'prometheus';

export const CONTENT_TYPES: Readonly<Record<TextFormat, string>> = {
  openmetrics: 'application/openmetrics-text; version=1.0.0; charset=utf-8',
  prometheus: 'text/plain; version=0.0.4; charset=utf-8',
};

const ESCAPES: Readonly<Record<string, string>> = { '\\': '\\\\', '\n': '\\n', '"': '\\"' };

function escapeText(text: string): string {
  return /[\\\n"]/.test(text) ? text.replace(/[\\\n"]/g, (letter) => ESCAPES[letter] ?? letter) : text;
}

function numberText(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return '+Inf';
  if (value === Number.NEGATIVE_INFINITY) return '-Inf';
  return String(value);
}

/** Formats the bound of a histogram bucket canonically (`1.0`, not `1`), because labels are compared as text. */
function boundText(bound: number): string {
  const text = numberText(bound);
  return /^\d+$/.test(text) ? `${text}.0` : text;
}

function labelsText(names: readonly string[], values: readonly string[], bound?: string): string {
  let text = '';
  for (const [index, name] of names.entries()) {
    const value = values[index] ?? '';
    if (value !== '') text += `${text === '' ? '' : ','}${name}="${escapeText(value)}"`;
  }
  if (bound !== undefined) text += `${text === '' ? '' : ','}le="${bound}"`;
  return text === '' ? '' : `{${text}}`;
}

function distributionText(
  { name, labels }: FamilyDefinition,
  values: readonly string[],
  distribution: Distribution,
): string {
  const { bounds, counts, sum } = distribution;
  let text = '';
  let cumulative = 0;
  for (const [index, count] of counts.entries()) {
    cumulative += count;
    const bound = boundText(bounds[index] ?? Number.POSITIVE_INFINITY);
    text += `${name}_bucket${labelsText(labels, values, bound)} ${cumulative}\n`;
  }
  const labelText = labelsText(labels, values);
  return `${text}${name}_count${labelText} ${cumulative}\n${name}_sum${labelText} ${numberText(sum)}\n`;
}

/** Returns the name of a family's samples. Histogram samples add `_bucket`, `_count` or `_sum` to it. */
export function sampleNameOf({ name, type }: FamilyDefinition): string {
  if (type === 'counter') return `${name}_total`;
  return type === 'info' ? `${name}_info` : name;
}

/** Returns a family's `#` lines. The older format has no `info` type, and uses the sample name as the family name. */
function headText(definition: FamilyDefinition, format: TextFormat): string {
  const { name, type, help } = definition;
  if (format === 'openmetrics') {
    const unit = /_(seconds|bytes)$/.exec(name)?.[1];
    const unitLine = unit === undefined ? '' : `# UNIT ${name} ${unit}\n`;
    return `# TYPE ${name} ${type}\n${unitLine}# HELP ${name} ${escapeText(help)}\n`;
  }
  const sampleName = sampleNameOf(definition);
  const plain = help.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
  return `# HELP ${sampleName} ${plain}\n# TYPE ${sampleName} ${type === 'info' ? 'gauge' : type}\n`;
}

/** Returns a function that formats labels and reuses the text, because successive families have the same labels. */
function createLabelFormatter(): (names: readonly string[], values: readonly string[]) => string {
  let current: readonly string[] = [];
  const texts = new Map<readonly string[], string>();
  return (names, values) => {
    if (names !== current) texts.clear();
    current = names;
    let text = texts.get(values);
    if (text === undefined) {
      text = labelsText(names, values);
      texts.set(values, text);
    }
    return text;
  };
}

function familyText(
  { definition, samples }: Family,
  format: TextFormat,
  formatLabels: ReturnType<typeof createLabelFormatter>,
): string {
  if (samples.length === 0) return '';
  const sampleName = sampleNameOf(definition);
  let text = headText(definition, format);
  for (const { labels, value } of samples) {
    text +=
      typeof value === 'number'
        ? `${sampleName}${formatLabels(definition.labels, labels)} ${numberText(value)}\n`
        : distributionText(definition, labels, value);
  }
  return text;
}

/** Returns the text of a scrape, one piece for each family with samples. */
export function* metricsPieces(families: readonly Family[], format: TextFormat): Generator<string> {
  const formatLabels = createLabelFormatter();
  for (const family of families) yield familyText(family, format, formatLabels);
  if (format === 'openmetrics') yield '# EOF\n';
}

/** Returns the format for an `Accept` header: OpenMetrics only when a supported version is named. */
export function formatFor(accept: string | undefined): TextFormat {
  let best = { format: 'prometheus' as TextFormat, quality: 0 };
  for (const range of (accept ?? '').split(',')) {
    const [type = '', ...parameters] = range.split(';').map((part) => part.trim().toLowerCase());
    const parameterOf = (name: string) =>
      parameters.find((parameter) => parameter.startsWith(`${name}=`))?.slice(name.length + 1);
    const quality = Number(parameterOf('q') ?? 1);
    const version = parameterOf('version')?.replaceAll('"', '');
    const isOpenMetrics = type === 'application/openmetrics-text' && (version ?? '1.0.0') === '1.0.0';
    if (!isOpenMetrics && type !== 'text/plain') continue;
    if (quality > best.quality) best = { format: isOpenMetrics ? 'openmetrics' : 'prometheus', quality };
  }
  return best.format;
}
