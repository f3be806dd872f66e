// Run by `npm run build`: bundles the command line into a few files (docs/decisions/0015).
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { type BuildOptions, build, type Plugin } from 'esbuild';

import { projectRoot } from '../../platform/project.ts';

const root = projectRoot();
const outdir = path.join(root, 'dist/cli/program');

const settings: BuildOptions = {
  absWorkingDir: root,
  outdir,
  outExtension: { '.js': '.cjs' },
  bundle: true,
  minify: true,
  legalComments: 'none',
  platform: 'node',
  target: 'node26',
  format: 'cjs',
  external: ['re2js'],
  supported: { 'dynamic-import': false },
  // cli/start.ts runs each file as a function.
  define: { 'import.meta.url': 'programMeta.url' },
  banner: { js: '(function(require,module,programMeta){' },
  footer: { js: '})' },
};

/** Each dynamically imported source file gets its own bundle, called a part. Maps the file to the name of its part. */
const parts = new Map<string, string>();
const separateParts: Plugin = {
  name: 'separate parts',
  setup: ({ onResolve }) => {
    onResolve({ filter: /^\./ }, ({ kind, resolveDir, path: imported }) => {
      if (kind !== 'dynamic-import') return undefined;
      const file = path.join(resolveDir, imported);
      const name = path.relative(root, file).replace(/\.ts$/, '').replaceAll('/', '.');
      parts.set(file, name);
      return { path: `./${name}.cjs`, external: true };
    });
  },
};

/** Imports shared modules from the main bundle instead of copying them, so that every class exists only once. */
const sharedModules = (files: readonly string[]): Plugin => ({
  name: 'shared modules',
  setup: ({ onResolve }) => {
    onResolve({ filter: /^(\.|commander$)/ }, ({ resolveDir, path: imported }) => {
      const file = imported.startsWith('.')
        ? path.relative(root, path.join(resolveDir, imported))
        : 'node_modules/commander/index.js';
      const index = files.indexOf(file);
      return index < 0 ? undefined : { path: `./main.cjs/module${index}`, external: true };
    });
  },
});

await rm(outdir, { recursive: true, force: true });
const entry = 'cli/program.ts';
// This build writes nothing. It only finds the modules of the main bundle, which are then exported for the parts.
const { metafile } = await build({
  ...settings,
  entryPoints: [entry],
  plugins: [separateParts],
  metafile: true,
  write: false,
});
const common = Object.keys(metafile.inputs);
const namespaces = common.map((file, index) => `export * as module${index} from './${file}';`);
const contents = `export { main } from './${entry}';${namespaces.join('')}`;
await build({
  ...settings,
  stdin: { contents, resolveDir: root, sourcefile: 'main.ts' },
  entryNames: 'main',
  plugins: [separateParts],
});
// Building a part adds the parts that it imports to `parts`, so this loop builds them too.
for (const [file, name] of parts) {
  await build({
    ...settings,
    entryPoints: [{ in: file, out: name }],
    plugins: [separateParts, sharedModules(common)],
  });
}
