// Hooks for the import of modules (see `module.register` of Node.js). They run in a separate thread.
import type { LoadHook } from 'node:module';
import type { Replacement } from './planted-bug.ts';

let replacements: readonly Replacement[] = [];

/** Receives the data that was passed to `register`. */
export function initialize(data: readonly Replacement[]): void {
  replacements = data;
}

/** Returns the source of a module with all replacements. Throws if a text does not occur exactly once. */
export const load: LoadHook = async (url, context, nextLoad) => {
  const loaded = await nextLoad(url, context);
  const own = replacements.filter(({ module }) => url.replace(/\.[jt]s$/, '').endsWith(module));
  if (own.length === 0) return loaded;
  let text = Buffer.from(loaded.source as Uint8Array).toString();
  for (const { from, to, module } of own) {
    if (text.split(from).length !== 2) throw new Error(`${module} does not contain exactly once: ${from}`);
    text = text.replace(from, () => to);
  }
  return { ...loaded, source: text };
};
