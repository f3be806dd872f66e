import { errorFinding, type Finding, warningFinding } from './finding.ts';

/** The `EnvironmentFile` of docs/skepd.service. */
export const DAEMON_CONFIG_PATH = '/etc/skep/skepd.conf';

const OPTIONS = 'SKEPD_OPTIONS';
const BYTE_ORDER_MARK = '\uFEFF';
/** What a decoder puts in place of bytes that are not UTF-8. */
const REPLACEMENT = '\uFFFD';

/**
 * A statement as systemd reads it: a comment, or a name with an optional value. A value consists of quoted parts, which
 * may span lines, and the rest of the line, in which quotes mean nothing.
 */
const STATEMENT =
  /\uFEFF?[ \t]*[#;].*|(?<name>[^\t\n\r =][^=\n]*)(?:=[ \t]*(?<quoted>(?:(?:"(?:\\[\s\S]|[^"\\])*"|'[^']*')[ \t]*)*)(?<rest>(?:\\[\s\S]|[^\\\n])*))?/g;

/** The groups of {@link STATEMENT}. */
type Statement = Readonly<Record<string, string | undefined>>;

interface Fault {
  readonly text: string;
  readonly remedy: string;
}

/** Returns why systemd reads a statement differently than a shell would. */
function faultOf({ name = '', quoted, rest = '' }: Statement): Fault | undefined {
  const ignored = (why: string, remedy: string): Fault => ({
    text: `systemd ignores it, because ${why}`,
    remedy,
  });
  if (name.startsWith(BYTE_ORDER_MARK))
    return ignored('it begins with a byte-order mark', 'save the file as UTF-8 without a byte-order mark');
  if (/^export\s/.test(name)) return ignored('it begins with "export"', 'remove that word');
  if (quoted === undefined || !/^[A-Za-z_]\w*\s*$/.test(name))
    return ignored('it does not have the form NAME=VALUE', `write options as ${OPTIONS}="--label disk=ssd"`);
  if (/^SKEPD?_OPT/i.test(name) && name.trim() !== OPTIONS)
    return { text: `nothing reads ${name.trim()}`, remedy: `name it ${OPTIONS}` };
  if (/(?:^|\s)#/.test(rest))
    return {
      text: 'systemd takes its comment for a part of the value',
      remedy: 'move the comment to a line of its own',
    };
  return undefined;
}

/** Reports whether a faulty statement has options that would count in a shell, where a later line replaces them. */
function losesOptions({ name = '', quoted }: Statement, following: string): boolean {
  if (/^\s*["']?--/.test(name)) return true;
  const isBareExport = quoted === undefined && /^export\s+\w+\s*$/.test(name);
  return /SKEPD?_OPT/i.test(name) && !isBareExport && !setsOptions(following);
}

function setsOptions(text: string): boolean {
  return /\n\s*SKEPD_OPTIONS\s*=/.test(text);
}

/** Reports whether a quote that is not closed affects the options: it continues to the next quote, or to the end. */
function hidesOptions({ name = '', quoted = '', rest = '' }: Statement, following: string): boolean {
  if (!/^["']/.test(rest)) return setsOptions(quoted);
  return name.trim() === OPTIONS ? following.trim() !== '' : setsOptions(following);
}

/**
 * Returns the parts of skepd.conf that do not reach the daemon as they are written. A finding that affects the options
 * is an error, because they select the data of the node and its protection.
 */
export function daemonConfigFindings(path: string, content: string): readonly Finding[] {
  const subject = 'options';
  const notUtf8 = [
    errorFinding(subject, `systemd ignores ${path}, because it is not UTF-8`, 'save the file as UTF-8'),
  ];
  if (content.includes('\0')) return notUtf8;
  const text = content.replaceAll('\r\n', '\n');
  const findings: Finding[] = [];
  let lineOfOptions: number | undefined;
  for (const { 0: statement, groups = {}, index } of text.matchAll(STATEMENT)) {
    if (groups.name === undefined || statement.trim() === '') continue;
    if (statement.includes(REPLACEMENT)) return notUtf8;
    const line = text.slice(0, index).split('\n').length;
    const fault = faultOf(groups);
    if (hidesOptions(groups, text.slice(index + statement.length))) {
      findings.push(errorFinding(subject, `line ${line} of ${path}: its quote is not closed`, 'close it'));
    } else if (fault !== undefined) {
      const finding = losesOptions(groups, text.slice(index + statement.length))
        ? errorFinding
        : warningFinding;
      findings.push(finding(subject, `line ${line} of ${path}: ${fault.text}`, fault.remedy));
    } else if (groups.name.trim() === OPTIONS) {
      if (lineOfOptions !== undefined) {
        const replaced = `line ${lineOfOptions} of ${path}: it has no effect, because line ${line} sets ${OPTIONS} again`;
        findings.push(warningFinding(subject, replaced, 'put all options into one line'));
      }
      lineOfOptions = line;
    }
  }
  return findings;
}

function unquoted(text: string): string {
  return text.replace(
    /"((?:\\[\s\S]|[^"\\])*)"|'([^']*)'/g,
    (_, double?: string, single?: string) => single ?? double?.replaceAll('\\"', '"') ?? '',
  );
}

/** Returns the value that skepd.conf gives to an option of the daemon. Escapes other than `\"` stay in it. */
export function configuredOption(content: string, option: string): string | undefined {
  const { quoted = '', rest = '' }: Statement =
    [...content.replaceAll('\r\n', '\n').matchAll(STATEMENT)].findLast(
      ({ groups }) => groups?.name?.trim() === OPTIONS,
    )?.groups ?? {};
  const value = `${unquoted(quoted)}${rest}`.replaceAll('\\\n', '');
  const words = (value.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []).map(unquoted);
  const index = words.findLastIndex((word) => word === option || word.startsWith(`${option}=`));
  if (index < 0) return undefined;
  return words[index] === option ? words[index + 1] : words[index]?.slice(option.length + 1);
}
