// Starts the CLI from the bundles that cli/bundle creates, because loading the modules one by one takes longer than
// most commands. The code that V8 compiles for a bundle is cached after the first command that needs it. Node's own
// compile cache is not used, because it omits functions that are compiled on their first call.
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { Script } from 'node:vm';

// bin/skep renames NODE_EXTRA_CA_CERTS, because Node would read the certificates at every start. The variable is
// restored here for child processes.
const { SKEP_EXTRA_CA_CERTS: certificates } = process.env;
if (certificates !== undefined) {
  process.env.NODE_EXTRA_CA_CERTS = certificates;
  delete process.env.SKEP_EXTRA_CA_CERTS;
}

/** Modules that are slow to load and that most commands never use. */
const SLOW_MODULES: readonly string[] = [
  'node:child_process',
  'node:crypto',
  'node:fs/promises',
  'node:net',
  'node:os',
  'node:readline',
  'node:stream',
  'node:stream/promises',
  'node:zlib',
  're2js',
];

/** Replaces `import.meta` in the bundles. */
const META = {
  get url() {
    return pathToFileURL(__filename).href;
  },
};

type Exports = Readonly<Record<string, unknown>>;
/** A file of the program, wrapped in a function by the build. */
type Program = (load: (name: string) => Exports, module: { exports: Exports }, meta: typeof META) => void;

/** A file with V8's code cache of an earlier command, if any. */
interface CompiledFile {
  readonly script: Script;
  /** False when there is no cache, or when V8 rejects it because the version or the flags of Node changed. */
  readonly isCached: boolean;
  readonly cachePath: string;
}

/**
 * Reads a bundle and its cache. V8 matches a cache to its source by length only, so whoever replaces a bundle must
 * delete its cache.
 */
function readCompiledFile(filename: string): CompiledFile {
  const cachePath = `${filename}.compiled`;
  let cachedData: Buffer | undefined;
  try {
    cachedData = readFileSync(cachePath);
  } catch {
    // The first command compiles the file.
  }
  // Bundles are ASCII, so latin1 is safe. Passing the encoding to `readFileSync` would keep the text in memory twice.
  const source = readFileSync(filename).toString('latin1');
  const script = new Script(source, { filename, ...(cachedData === undefined ? {} : { cachedData }) });
  return { script, isCached: cachedData !== undefined && script.cachedDataRejected !== true, cachePath };
}

const files: CompiledFile[] = [];
const loaded = new Map<string, { exports: Exports }>();

function run(name: string): Exports {
  const known = loaded.get(name);
  if (known !== undefined) return known.exports;
  const file = readCompiledFile(`${__dirname}/program/${name}`);
  files.push(file);
  const module = { exports: {} };
  loaded.set(name, module);
  const program: Program = file.script.runInThisContext();
  program(load, module, META);
  return module.exports;
}

function load(name: string): Exports {
  const [folder, file = '', part] = name.split('/');
  if (folder === '.') return part === undefined ? run(file) : (run(file)[part] as Exports);
  // The proxy loads the module on first access. This is sufficient, because the sources use only named imports.
  if (SLOW_MODULES.includes(name))
    return new Proxy({}, { get: (_, member: string) => require(name)[member] });
  return require(name);
}

process.on('exit', (exitCode) => {
  // Help and failed commands run too little code for a useful cache. When one bundle has no cache, all caches are
  // rewritten, because the command has probably also compiled more functions of the other bundles.
  if (exitCode !== 0 || process.argv.includes('--help') || files.every(({ isCached }) => isCached)) return;
  for (const { script, cachePath } of files) {
    // The PID alone is not unique: playground hosts have separate PID namespaces but share this directory.
    const newPath = `${cachePath}.${process.pid}.${process.hrtime.bigint()}`;
    try {
      writeFileSync(newPath, script.createCachedData());
      renameSync(newPath, cachePath);
    } catch {
      // Without write permission, there is no cache.
    }
  }
});

// Exits immediately, as Node would otherwise free its memory piece by piece.
process.on('beforeExit', () => process.exit());

const { main } = run('main.cjs') as { main(): Promise<void> };
void main();
