import { importsOf } from './imports.ts';
import { problem, type Rule, typescriptOf } from './rule.ts';

/** The meaning of a service comes first, then its checks, then the text that users type, then the table of settings. */
const ORDER = [
  ...['containers', 'placement', 'ingress', 'services', 'schedules'],
  ...['validation', 'specification', 'settings'],
].map((folder) => `lib/${folder}/`);

/** Folders in lib/ that are built on those above. All others come before them. */
const USERS = ['lib/events/', 'lib/host-check/', 'lib/upgrade/'];

function rankOf(filePath: string): number {
  const isIn = (folder: string) => filePath.startsWith(folder);
  return USERS.some(isIn) ? ORDER.length : ORDER.findIndex(isIn);
}

/** Finds imports in lib/ from a folder that comes later in the order. */
export const libOrderRule: Rule = (files) =>
  typescriptOf(files)
    .filter((file) => file.path.startsWith('lib/'))
    .flatMap((file) =>
      importsOf(file)
        .filter(({ target }) => target !== undefined && rankOf(target) > rankOf(file.path))
        .map(({ target, line }) => problem(file, line, `may not import ${target}, whose folder comes later`)),
    );
