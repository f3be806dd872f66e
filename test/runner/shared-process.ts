import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/**
 * Modules that affect more than their process. Test files that import none of them, directly or indirectly, can share a
 * process. This saves most of their time, which is the start of Node.js and the import of modules.
 */
const OUTSIDE_WORLD = new Set([
  'node:child_process',
  'node:cluster',
  'node:dgram',
  'node:dns',
  'node:dns/promises',
  'node:fs',
  'node:fs/promises',
  'node:http',
  'node:http2',
  'node:https',
  'node:net',
  'node:tls',
  'node:worker_threads',
  '@grpc/grpc-js',
  'etcd3',
  'undici',
]);

const IMPORT = /(?:\bfrom |\bimport |\bimport\()['"]([^'"]+)['"]/g;

/** Returns a function that checks whether a compiled file imports none of these modules. It caches the imports. */
export function purityOfFiles(): (file: string) => boolean {
  const importsOf = new Map<string, readonly string[]>();
  const read = (file: string): readonly string[] => {
    const known = importsOf.get(file);
    if (known !== undefined) return known;
    const text = existsSync(file) ? readFileSync(file, 'utf8') : '';
    const imports = [...text.matchAll(IMPORT)].map(([, specifier = '']) =>
      specifier.startsWith('.') ? join(dirname(file), specifier) : specifier,
    );
    importsOf.set(file, imports);
    return imports;
  };
  return (file) => {
    const reached = new Set([file]);
    // The loop also visits modules that are added during the iteration.
    for (const module of reached) {
      if (OUTSIDE_WORLD.has(module)) return false;
      if (module.startsWith('/')) for (const imported of read(module)) reached.add(imported);
    }
    return true;
  };
}

const HOOK = /^(?:before|after)(?:Each)?\(/m;

/** Returns whether a compiled file has hooks outside of suites. node:test runs these for all tests of the process. */
export function hasHooks(file: string): boolean {
  return HOOK.test(readFileSync(file, 'utf8'));
}
