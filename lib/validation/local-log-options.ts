// Docker's log options that only single containers have. Nodes of earlier releases would refuse a task with them.
import { RE2JS, RE2JSException } from 're2js';
import type { LogDriver } from '../domain/container-spec.ts';
import { invalid, quote, requireOneOf } from '../text/requirements.ts';
import { parseBoolean, parseByteCount } from '../text/units.ts';
import { expandLogTag, type LogTagValues, logOptionNames, parseLogDriver } from './log-driver.ts';

/** The options that select what `docker logs --details` shows. */
const ATTRIBUTE_OPTIONS = ['tag', 'labels', 'labels-regex', 'env', 'env-regex'];
const LOCAL_OPTIONS = [...ATTRIBUTE_OPTIONS, 'mode', 'max-buffer-size', 'compress'];

/** Returns the options of a driver for a single container; undefined for an unknown driver. */
export function localLogOptionNames(driver: string): readonly string[] | undefined {
  const names = logOptionNames(driver);
  return names === undefined || driver === 'none' ? names : [...new Set([...names, ...LOCAL_OPTIONS])];
}

function requirePattern(subject: string, option: string, pattern = ''): void {
  try {
    RE2JS.compile(pattern);
  } catch (thrown) {
    if (!(thrown instanceof RE2JSException)) throw thrown;
    throw invalid(subject, `invalid log option ${option}=${quote(pattern)}`, 'use a regular expression');
  }
}

/** Throws INVALID_ARGUMENT. */
export function validateLocalLogDriver(subject: string, driver: LogDriver | undefined): void {
  if (driver === undefined) return;
  parseLogDriver(subject, driver, localLogOptionNames(driver.name));
  const { mode, compress, 'max-buffer-size': size } = driver.options;
  if (mode) requireOneOf(subject, 'log option mode', mode, ['blocking', 'non-blocking']);
  if (compress !== undefined && parseBoolean(compress) === undefined)
    throw invalid(subject, `invalid log option compress=${quote(compress)}`, 'use true or false');
  if (size !== undefined && parseByteCount(size) === undefined)
    throw invalid(subject, `invalid log option max-buffer-size=${quote(size)}`, 'use a size such as 4m');
  for (const option of ['labels-regex', 'env-regex']) requirePattern(subject, option, driver.options[option]);
}

/** Returns a warning for each option that does less than in Docker. */
export function logOptionWarnings(
  { name, options }: LogDriver = { name: '', options: {} },
): readonly string[] {
  const warnings: string[] = [];
  if (parseBoolean(options.compress ?? '') === true)
    warnings.push('the log option compress has no effect: max-size and max-file limit the files');
  if (options['max-buffer-size'] !== undefined)
    warnings.push('the log option max-buffer-size has no effect: lines wait for a receiver in the log files');
  const shown = ATTRIBUTE_OPTIONS.filter(
    (option) => options[option] && !logOptionNames(name)?.includes(option),
  );
  if (shown.length > 0)
    warnings.push(
      `only docker logs --details shows ${shown.join(', ')}: log files and receivers do not get them`,
    );
  return warnings;
}

type Pair = readonly [name: string, value: string];

function selected(pairs: readonly Pair[], names = '', pattern = ''): readonly Pair[] {
  const listed = names.split(',');
  const expression = pattern === '' ? undefined : RE2JS.compile(pattern);
  return pairs.filter(([name]) => listed.includes(name) || expression?.test(name) === true);
}

export interface LoggedFacts extends LogTagValues {
  readonly labels: Readonly<Record<string, string>>;
  readonly env: readonly string[];
}

/** Returns what validated options select. A variable replaces a label of its name. Undefined without such options. */
export function logAttributes(
  options: LogDriver['options'],
  facts: LoggedFacts,
): Readonly<Record<string, string>> | undefined {
  if (!ATTRIBUTE_OPTIONS.some((option) => options[option])) return undefined;
  const variables = facts.env.flatMap((line): Pair[] => {
    const equals = line.indexOf('=');
    return equals < 0 ? [] : [[line.slice(0, equals), line.slice(equals + 1)]];
  });
  return Object.fromEntries([
    ...selected(Object.entries(facts.labels), options.labels, options['labels-regex']),
    ...selected(variables, options.env, options['env-regex']),
    ...(options.tag ? [['tag', expandLogTag(options.tag, facts)]] : []),
  ]);
}
