import path from 'node:path/posix';
import { headingsOf } from './document-rule.ts';
import type { SourceFile } from './repository.ts';
import { type Problem, problem, type Rule } from './rule.ts';

interface Link {
  /** For example, `traffic.md#ready`. */
  readonly target: string;
  /** Starts at 1. */
  readonly line: number;
}

/** Returns the anchors of a page's headings, in the format of GitHub and GitLab. */
function anchorsOf(page: SourceFile): ReadonlySet<string> {
  const anchors = new Set<string>();
  for (const { text } of headingsOf(page)) {
    const words = text.toLowerCase().replaceAll(/[^\p{L}\p{N}\s_-]/gu, '');
    const anchor = words.trim().replaceAll(/\s/g, '-');
    let unique = anchor;
    for (let count = 1; anchors.has(unique); count++) unique = `${anchor}-${count}`;
    anchors.add(unique);
  }
  return anchors;
}

/** Returns the relative links of a page, except in code. */
function linksOf(page: SourceFile): readonly Link[] {
  let isFenced = false;
  return page.lines.flatMap((text, place) => {
    if (/^\s*(?:```|~~~)/.test(text)) isFenced = !isFenced;
    if (isFenced || /^ {4}/.test(text)) return [];
    const links = text.replaceAll(/`[^`]*`/g, '').matchAll(/\]\(([^()\s]+)\)/g);
    return [...links]
      .map(([, target = '']) => ({ target, line: place + 1 }))
      .filter(({ target }) => !/^[a-z]+:/.test(target));
  });
}

/** Finds links to missing files and headings. `paths` are all files of the repository. */
export function brokenLinks(files: readonly SourceFile[], paths: readonly string[]): readonly Problem[] {
  const pages = new Map(files.filter((file) => file.path.endsWith('.md')).map((page) => [page.path, page]));
  const exists = (target: string) =>
    paths.some((known) => known === target || known.startsWith(`${target.replace(/\/$/, '')}/`));
  return [...pages.values()].flatMap((page) =>
    linksOf(page).flatMap(({ target, line }) => {
      const [file = '', anchor] = target.split('#');
      const found = file === '' ? page.path : path.join(path.dirname(page.path), file);
      if (!exists(found)) return [problem(page, line, `links to ${target}, which does not exist`)];
      const other = pages.get(found);
      if (anchor === undefined || other === undefined || anchorsOf(other).has(anchor)) return [];
      return [problem(page, line, `links to ${target}, and ${found} has no such heading`)];
    }),
  );
}

/** Finds paths of pages, such as those in messages and comments, whose page or heading does not exist. */
export const namedPageRule: Rule = (files) => {
  const pages = new Map(files.map((file) => [file.path, file]));
  // The tests of these rules name pages that they make up. Any change of skepd.conf, even in a comment, makes dpkg ask
  // everyone who has edited the file which version to keep.
  const exempt = ['test/tidy/rules.test.ts', 'packaging/skepd.conf'];
  const sources = files.filter((file) => !exempt.includes(file.path));
  return sources.flatMap((file) =>
    file.lines.flatMap((text, place) =>
      [...text.matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)].flatMap(([named, target = '', anchor]) => {
        const page = pages.get(target);
        const exists = page !== undefined && (anchor === undefined || anchorsOf(page).has(anchor));
        return exists ? [] : [problem(file, place + 1, `names ${named}, which does not exist`)];
      }),
    ),
  );
};

/** Finds pages in a folder or below it without a link in its README.md. Decisions are linked as a whole. */
export function strayPages(files: readonly SourceFile[], folder: string): readonly Problem[] {
  const entry = files.find((file) => file.path === `${folder}/README.md`);
  if (entry === undefined) return [`${folder}/README.md:1: is missing`];
  const linked = new Set(linksOf(entry).map(({ target }) => path.join(folder, target.split('#')[0] ?? '')));
  return files
    .filter((file) => file.path.startsWith(`${folder}/`) && file.path.endsWith('.md') && file !== entry)
    .filter((file) => !file.path.startsWith(`${folder}/decisions/`))
    .filter((file) => !linked.has(file.path))
    .map((file) => problem(entry, 1, `does not link to ${file.path}`));
}

/** Finds source files and folders in backticks that do not exist. A name may leave out the first folders. */
export function missingSources(pages: readonly SourceFile[], paths: readonly string[]): readonly Problem[] {
  const tops = new Set(paths.map((known) => known.split('/')[0]));
  const isSource = (name: string) =>
    /\.(?:tsx?|proto|[ch])$/.test(name) || (name.includes('/') && tops.has(name.split('/')[0]));
  const exists = (name: string) =>
    paths.some((known) => `/${known}/`.includes(`/${name.replace(/\/$/, '')}/`));
  return pages.flatMap((page) =>
    page.lines.flatMap((text, place) =>
      [...text.matchAll(/`(\w[\w./-]*)`/g)]
        .map(([, name = '']) => name)
        .filter((name) => isSource(name) && !exists(name))
        .map((name) => problem(page, place + 1, `names ${name}, which does not exist`)),
    ),
  );
}
