import type { LogDriver } from '../domain/container-spec.ts';
import { ownEntry } from '../same-data.ts';
import { invalid, listOr, quote } from '../text/requirements.ts';
import { parseByteCount } from '../text/units.ts';

/** Unlike Docker, Skep limits log files by default, so that they cannot fill the disk. */
export const DEFAULT_LOG_FILE_BYTES = 100 * 1024 * 1024;
export const DEFAULT_LOG_FILES = 5;
/** The limits of the keeper, the process that writes the logs (agent/containers/keeper/server/log_file.h). */
const MIN_LOG_FILE_BYTES = 1_024;
const MAX_LOG_FILES = 1_000;
const MAX_OPTION_LENGTH = 1_000;
const DEFAULT_TAG = '{{.Name}}';

/** Where log records are sent. */
export type LogReceiver =
  | {
      readonly kind: 'syslog';
      readonly transport:
        | { readonly kind: 'udp' | 'tcp'; readonly host: string; readonly port: number }
        | { readonly kind: 'unix'; readonly path: string };
      /** 0 to 23 (RFC 5424, table 1). */
      readonly facility: number;
    }
  | { readonly kind: 'tcp'; readonly host: string; readonly port: number };

/** The effective settings of a log driver. */
export interface LogPlan {
  /** Null when no files are kept. */
  readonly files: { readonly maxBytes: number | null; readonly maxFiles: number } | null;
  readonly receiver: LogReceiver | null;
  /** The tag, which may contain the placeholders of {@link expandLogTag}. */
  readonly tag: string;
}

const SYSLOG_PORT = 514;
const FACILITIES = [
  ...'kern user mail daemon auth syslog lpr news uucp cron authpriv ftp ntp audit alert clock'.split(' '),
  ...Array.from({ length: 8 }, (_, index) => `local${index}`),
];
const FILE_OPTIONS = ['max-size', 'max-file'];
const OPTIONS: Readonly<Record<string, readonly string[]>> = {
  'json-file': FILE_OPTIONS,
  none: [],
  syslog: ['syslog-address', 'syslog-facility', 'tag', ...FILE_OPTIONS],
  tcp: ['tcp-address', 'tag', ...FILE_OPTIONS],
};
export const LOG_DRIVER_NAMES: readonly string[] = Object.keys(OPTIONS);

/** Maps Docker's driver `local` to `json-file`, which also writes files on the node. Other names are unchanged. */
export function logDriverNamed(name: string): string {
  return name === 'local' ? 'json-file' : name;
}

export function logOptionNames(driver: string): readonly string[] | undefined {
  return ownEntry(OPTIONS, driver);
}

export interface LogTagValues {
  readonly id: string;
  readonly name: string;
  readonly imageName: string;
}

const ID_LENGTH = 12;
const PLACEHOLDER = /\{\{\s*(.*?)\s*\}\}/g;

function tagValues({ id, name, imageName }: LogTagValues): Readonly<Record<string, string>> {
  const values = { '.ID': id.slice(0, ID_LENGTH), '.FullID': id, '.Name': name, '.ImageName': imageName };
  return { ...values, '.DaemonName': 'skep' };
}

const PLACEHOLDERS = Object.keys(tagValues({ id: '', name: '', imageName: '' }));

/** Expands `{{.Name}}` and the like in a validated tag. */
export function expandLogTag(tag: string, values: LogTagValues): string {
  const replacements = tagValues(values);
  return tag.replace(PLACEHOLDER, (whole, name: string) => ownEntry(replacements, name) ?? whole);
}

function tagOf(subject: string, tag: string | undefined): string {
  for (const [whole, name = ''] of (tag ?? '').matchAll(PLACEHOLDER)) {
    if (!PLACEHOLDERS.includes(name)) {
      throw invalid(
        subject,
        `log option tag: unknown placeholder ${quote(whole)}`,
        `use ${PLACEHOLDERS.join(', ')}`,
      );
    }
  }
  return tag === undefined || tag === '' ? DEFAULT_TAG : tag;
}

function filesOf(subject: string, options: LogDriver['options']): LogPlan['files'] {
  const { 'max-size': size = `${DEFAULT_LOG_FILE_BYTES}`, 'max-file': count = `${DEFAULT_LOG_FILES}` } =
    options;
  const maxBytes = size === '-1' ? null : (parseByteCount(size) ?? 0);
  if (maxBytes !== null && maxBytes < MIN_LOG_FILE_BYTES) {
    const help = `use a size such as 10m, at least ${MIN_LOG_FILE_BYTES} bytes, or -1 for no limit`;
    throw invalid(subject, `invalid log option max-size=${quote(size)}`, help);
  }
  const maxFiles = /^\d{1,6}$/.test(count) ? Number(count) : 0;
  if (maxFiles < 1 || maxFiles > MAX_LOG_FILES) {
    const help = `use an integer from 1 to ${MAX_LOG_FILES}`;
    throw invalid(subject, `invalid log option max-file=${quote(count)}`, help);
  }
  return { maxBytes, maxFiles };
}

const HOST_AND_PORT = /^(?:\[([0-9a-fA-F:.]+)\]|([a-zA-Z0-9._-]{1,253}))(?::(\d{1,5}))?$/;

/** Parses `host:port` or `[address]:port`; the port is optional when there is a default. */
function hostAndPort(text: string, defaultPort: number | null): { host: string; port: number } | undefined {
  const match = HOST_AND_PORT.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = match?.[3] === undefined ? defaultPort : Number(match[3]);
  return host === undefined || port === null || port < 1 || port > 65_535 ? undefined : { host, port };
}

function requireOption(subject: string, driver: LogDriver, option: string, help: string): string {
  const value = driver.options[option];
  if (value !== undefined && value !== '') return value;
  throw invalid(subject, `the log driver ${driver.name} needs the option ${option}`, help);
}

const SYSLOG_HELP = 'use udp://HOST[:PORT], tcp://HOST[:PORT], or unix:///PATH for a stream socket';

function syslogOf(subject: string, driver: LogDriver): LogReceiver {
  const address = requireOption(subject, driver, 'syslog-address', SYSLOG_HELP);
  const [, scheme = '', rest = ''] = /^([a-z+]+):\/\/(.*)$/s.exec(address) ?? [];
  const endpoint = hostAndPort(rest, SYSLOG_PORT);
  const facilityText = driver.options['syslog-facility'] ?? 'daemon';
  const facility = /^\d{1,2}$/.test(facilityText) ? Number(facilityText) : FACILITIES.indexOf(facilityText);
  if (facility < 0 || facility >= FACILITIES.length) {
    const help = `use ${listOr(FACILITIES)}, or 0 to ${FACILITIES.length - 1}`;
    throw invalid(subject, `unknown syslog-facility ${quote(facilityText)}`, help);
  }
  if (scheme === 'unix' && /^\/[^\0]{1,106}$/.test(rest))
    return { kind: 'syslog', transport: { kind: 'unix', path: rest }, facility };
  if ((scheme === 'udp' || scheme === 'tcp') && endpoint !== undefined)
    return { kind: 'syslog', transport: { kind: scheme, ...endpoint }, facility };
  throw invalid(subject, `invalid log option syslog-address=${quote(address)}`, SYSLOG_HELP);
}

function tcpOf(subject: string, driver: LogDriver): LogReceiver {
  const help = 'use HOST:PORT';
  const address = requireOption(subject, driver, 'tcp-address', help);
  const endpoint = hostAndPort(address.replace(/^tcp:\/\//, ''), null);
  if (endpoint === undefined)
    throw invalid(subject, `invalid log option tcp-address=${quote(address)}`, help);
  return { kind: 'tcp', ...endpoint };
}

/** Reports whether the driver sends the output to another program. */
export function forwardsLogs(driverName: string): boolean {
  return driverName === 'syslog' || driverName === 'tcp';
}

/** Parses a log driver and its options. Throws INVALID_ARGUMENT, listing the allowed values. */
export function parseLogDriver(
  subject: string,
  driver: LogDriver,
  optionNames = logOptionNames(driver.name),
): LogPlan {
  const { name, options } = driver;
  if (optionNames === undefined)
    throw invalid(subject, `unknown log driver ${quote(name)}`, `use ${listOr(LOG_DRIVER_NAMES)}`);
  for (const [option, value] of Object.entries(options)) {
    if (!optionNames.includes(option)) {
      const help = optionNames.length === 0 ? 'it has no options' : `use ${listOr(optionNames)}`;
      throw invalid(subject, `the log driver ${name} has no option ${quote(option)}`, help);
    }
    if (value.length > MAX_OPTION_LENGTH || /[\0\r\n]/.test(value))
      throw invalid(
        subject,
        `log option ${option} must be one line of at most ${MAX_OPTION_LENGTH} characters`,
      );
  }
  const tag = tagOf(subject, options.tag);
  if (name === 'none') return { files: null, receiver: null, tag };
  const files = filesOf(subject, options);
  if (name === 'syslog') return { files, receiver: syslogOf(subject, driver), tag };
  if (name === 'tcp') return { files, receiver: tcpOf(subject, driver), tag };
  return { files, receiver: null, tag };
}

/** Throws like {@link parseLogDriver}. */
export function validateLogDriver(subject: string, driver: LogDriver | undefined): void {
  if (driver !== undefined) void parseLogDriver(subject, driver);
}
