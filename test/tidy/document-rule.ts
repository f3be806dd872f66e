import type { SourceFile } from './repository.ts';
import { problem, type Rule } from './rule.ts';

/** Finds pages without exactly one title. */
export const titleRule: Rule = (files) =>
  files
    .filter((file) => file.path.endsWith('.md'))
    .flatMap((file) => {
      const titles = headingsOf(file).filter(({ level }) => level === 1);
      return titles.length === 1
        ? []
        : [problem(file, titles[1]?.line ?? 1, `${titles.length} titles ("# …"), expected one`)];
    });

/** Finds error codes without a section "## CODE" with text, and sections for unknown codes. */
export function errorPageProblems(codes: readonly string[], page: SourceFile): readonly string[] {
  const sections = headingsOf(page).filter(({ level }) => level === 2);
  const problems = codes
    .filter((code) => !sections.some(({ text }) => text === code))
    .map((code) => problem(page, 1, `${code} is not explained`));
  for (const [place, { text, line }] of sections.entries()) {
    if (!codes.includes(text)) problems.push(problem(page, line, `${text} is not an error code`));
    const end = (sections[place + 1]?.line ?? page.lines.length + 1) - 1;
    if (page.lines.slice(line, end).join('').trim() === '') {
      problems.push(problem(page, line, `${text} has no explanation`));
    }
    if (sections.findIndex((other) => other.text === text) !== place) {
      problems.push(problem(page, line, `${text} is explained twice`));
    }
  }
  return problems;
}

// Assembled here, because the rule also applies to this file.
const MACHINE_PATH = new RegExp(`(?:^|[\\s'"\`(=:,])/(?:${['work', 'root'].join('|')})/`);

/** Finds paths that only exist on the machine of a developer. */
export const machinePathRule: Rule = (files) =>
  files.flatMap((file) =>
    file.lines.flatMap((text, place) =>
      MACHINE_PATH.test(text) ? [problem(file, place + 1, 'contains a path of one machine')] : [],
    ),
  );

export interface Heading {
  readonly level: number;
  readonly text: string;
  /** Starts at 1. */
  readonly line: number;
}

/** Returns the headings of a page, except in code blocks. */
export function headingsOf(page: SourceFile): readonly Heading[] {
  const headings: Heading[] = [];
  let fence: string | undefined;
  for (const [place, text] of page.lines.entries()) {
    const mark = /^\s*(`{3,}|~{3,})/.exec(text)?.[1];
    if (mark !== undefined) {
      if (fence === undefined) fence = mark;
      else if (mark.startsWith(fence)) fence = undefined;
      continue;
    }
    const heading = fence === undefined ? /^(#{1,6})\s+(.*?)\s*$/.exec(text) : null;
    if (heading !== null) {
      headings.push({ level: heading[1]?.length ?? 0, text: heading[2] ?? '', line: place + 1 });
    }
  }
  return headings;
}
