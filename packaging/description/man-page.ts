import type {
  DescribedArgument,
  DescribedCommand,
  DescribedFlag,
} from '../../cli/reference/commands-page.ts';

/** A manual page: its file name, and its text in the format of man(7). */
export interface ManPage {
  readonly name: string;
  readonly text: string;
}

/** Escapes a text for troff, where backslashes, hyphens, and a dot at the start of a line have a special meaning. */
function escapeTroff(text: string): string {
  return text
    .replaceAll(/\s+/g, ' ')
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replace(/^[.']/, '\\&$&');
}

/** Returns the name of a command's page, with hyphens, so that `man skep service ls` finds it. */
export function pageNameOf(path: string): string {
  return path.replaceAll(' ', '-');
}

function heading(name: string, section: number, version: string): string {
  return `.TH "${escapeTroff(name.toUpperCase())}" "${section}" "" "Skep ${escapeTroff(version)}" "Skep"`;
}

function usageOf({ name, isRequired, isVariadic }: DescribedArgument): string {
  const word = isVariadic ? `${name}...` : name;
  return isRequired ? `<${word}>` : `[${word}]`;
}

function tagged(terms: readonly (readonly [term: string, text: string])[]): readonly string[] {
  return terms.flatMap(([term, text]) => ['.TP', `\\fB${escapeTroff(term)}\\fR`, escapeTroff(text)]);
}

function flagSection(title: string, flags: readonly DescribedFlag[]): readonly string[] {
  if (flags.length === 0) return [];
  return [`.SH ${title}`, ...tagged(flags.map(({ flags: names, description }) => [names, description]))];
}

function commandPage(command: DescribedCommand, path: string, version: string): ManPage {
  const others = command.paths.filter((other) => other !== path);
  const explained = command.arguments.filter(({ description }) => description !== '');
  const usage = [...(command.flags.length === 0 ? [] : ['[options]']), ...command.arguments.map(usageOf)];
  const lines = [
    heading(pageNameOf(path), 1, version),
    '.SH NAME',
    `${escapeTroff(pageNameOf(path))} \\- ${escapeTroff(command.description)}`,
    '.SH SYNOPSIS',
    `\\fB${escapeTroff(path)}\\fR ${escapeTroff(usage.join(' '))}`.trimEnd(),
    ...(others.length === 0 ? [] : ['.SH ALIASES', escapeTroff(others.join(', '))]),
    ...(explained.length === 0 ? [] : ['.SH ARGUMENTS']),
    ...tagged(explained.map((argument) => [usageOf(argument), argument.description])),
    ...flagSection('OPTIONS', command.flags),
    '.SH "SEE ALSO"',
    '\\fBskep\\fR(1)',
  ];
  return { name: `${pageNameOf(path)}.1`, text: `${lines.join('\n')}\n` };
}

/** Returns a page for each command. The aliases of a command link to its page. */
export function commandPages(commands: readonly DescribedCommand[], version: string): readonly ManPage[] {
  return commands.flatMap((command) => {
    const [first = '', ...others] = command.paths;
    return [
      commandPage(command, first, version),
      ...others.map((path) => ({
        name: `${pageNameOf(path)}.1`,
        text: `.so man1/${pageNameOf(first)}.1\n`,
      })),
    ];
  });
}

interface Program {
  readonly name: string;
  readonly section: number;
  readonly description: string;
  readonly flags: readonly DescribedFlag[];
  readonly sections: readonly (readonly [title: string, terms: readonly (readonly [string, string])[]])[];
}

export function programPage(program: Program, version: string): ManPage {
  const lines = [
    heading(program.name, program.section, version),
    '.SH NAME',
    `${program.name} \\- ${escapeTroff(program.description)}`,
    '.SH SYNOPSIS',
    `\\fB${program.name}\\fR [options]${program.section === 1 ? ' <command> ...' : ''}`,
    ...flagSection('OPTIONS', program.flags),
    ...program.sections.flatMap(([title, terms]) => [`.SH "${title}"`, ...tagged(terms)]),
  ];
  return { name: `${program.name}.${program.section}`, text: `${lines.join('\n')}\n` };
}
