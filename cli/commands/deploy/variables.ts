import { resolve } from 'node:path';
import { readVariables } from '../../../stack/read-stack.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag } from '../../flag-values.ts';
import type { BuildSource } from '../builder/build-context.ts';
import { readStackFiles } from '../stack/read-files.ts';

export const VARIABLES_FILE = '.env';

/** Adds the variables of files to the `--env` flags. The files follow the same rules as next to a stack file. */
export async function withVariablesOfFiles(
  context: Context,
  flags: Flags,
  environmentFiles: readonly string[],
): Promise<Flags> {
  if (environmentFiles.length === 0) return flags;
  const request = { environmentFiles, environment: {}, folder: resolve('.') };
  const variables = await readStackFiles(context, (contents) => readVariables(request, contents));
  const given = listFlag(flags, 'env');
  const fromFiles = Object.entries(variables)
    .filter(([name]) => !given.some((entry) => entry.split('=')[0] === name))
    .map(([name, value]) => `${name}=${value}`);
  return { ...flags, env: [...fromFiles, ...given] };
}

/** Reports whether the Dockerfile copies `.env`, by its name or with the whole folder. */
export function copiesVariablesFile({
  dockerfile,
  isIgnored,
  leftOut = [],
}: Pick<BuildSource, 'dockerfile' | 'isIgnored' | 'leftOut'>): boolean {
  if (isIgnored?.(VARIABLES_FILE) === true) return false;
  return dockerfile
    .replaceAll(/\\[ \t]*\n/g, ' ')
    .split('\n')
    .some((line) => {
      const [instruction = '', ...words] = line
        .trim()
        .split(/[\s",[\]]+/)
        .filter((word) => word !== '');
      if (!/^(?:copy|add)$/i.test(instruction) || words.some((word) => word.startsWith('--from=')))
        return false;
      const sources = words
        .slice(0, -1)
        .filter((source) => !(leftOut.includes(VARIABLES_FILE) && /^\.\/?$/.test(source)));
      return sources.some((source) => /^(?:\.?\/)?(?:\.?|\.?\*|\.env\*?)$/.test(source));
    });
}
