import { parseUlimit } from '../../../lib/containers/ulimit.ts';
import type { Platform } from '../../../lib/domain/image.ts';
import { invalidArgument, SkepError } from '../../../lib/errors.ts';
import { isDigest } from '../../../lib/images/image-reference.ts';
import { parsePlatform } from '../../../lib/images/platform.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import type { BuildHeader, BuildkitJob, BuildkitSolve, BuildLimits } from '../../../proto/messages.ts';
import { parseTags } from '../../images/build-request.ts';
import { fieldsOf } from '../../json/fields.ts';
import { parseJson } from '../../json/json-text.ts';

type Options = BuildkitSolve['options'];

/** A folder that a client offers. */
export interface OfferedFolder {
  readonly sessionId: string;
  readonly name: string;
}

/** A build as buildx has requested it. */
export interface SolveRequest {
  /** Without the text of the Dockerfile. */
  readonly header: BuildHeader;
  readonly dockerfile: OfferedFolder;
  /** By the name of the context; empty = the main context. */
  readonly folders: ReadonlyMap<string, OfferedFolder>;
  /** The address of an archive that replaces the main context; null = none. */
  readonly upload: URL | null;
  readonly warnings: readonly string[];
}

/** The entry of a result that buildx passes on to the builds that use it as a named context. */
export const PASSED_ON = 'containerimage.config';

const KNOWN_OPTIONS: ReadonlySet<string> = new Set([
  'filename',
  'dockerfilekey',
  'context',
  'target',
  'platform',
  'no-cache',
  'image-resolve-mode',
  'force-network-mode',
  'add-hosts',
  'shm-size',
  'ulimit',
  'cache-from',
  'cache-imports',
  'frontend.caps',
  // The builder checks the build argument BUILDKIT_SYNTAX, which this repeats.
  'cmdline',
  'source',
]);
const KNOWN_PREFIXES = /^(?:build-arg|label|context|input-metadata|local-sessionid|vcs|sharedkey):/;
const KNOWN_EXPORTER_OPTIONS: readonly string[] = ['name', 'push', 'source-date-epoch', 'unpack'];

/** The flags of buildx for options whose names users do not know. */
const FLAGS: readonly (readonly [option: RegExp, flag: string])[] = [
  [/^requestid$/, '--check and --call'],
  [/^attest:/, '--attest, --provenance and --sbom'],
  [/^cgroup-parent$/, '--cgroup-parent'],
  [/^annotation/, '--annotation'],
];

export function unsupported(what: string, help = 'remove it'): SkepError {
  return new SkepError('UNIMPLEMENTED', `Skep's builder does not support ${what}`, { help });
}

function unsupportedOption(name: string, kind: string): SkepError {
  return unsupported(FLAGS.find(([option]) => option.test(name))?.[1] ?? `${kind} ${JSON.stringify(name)}`);
}

export const ONLY_DOCKERFILES = 'build a Dockerfile with docker build, buildx or Compose';

function exportersOf({ exporters, exporter, exporterOptions }: BuildkitJob): BuildkitJob['exporters'] {
  return exporters.length > 0 || !exporter ? exporters : [{ type: exporter, options: exporterOptions }];
}

function requireSupported(job: BuildkitJob, { graph, frontend, options }: BuildkitSolve): void {
  if ((graph?.operations.length ?? 0) > 0) throw unsupported('LLB', ONLY_DOCKERFILES);
  if (frontend !== 'dockerfile.v0' && !Object.hasOwn(options, 'build-arg:BUILDKIT_SYNTAX'))
    throw unsupported(`the frontend ${JSON.stringify(frontend)}`, ONLY_DOCKERFILES);
  // Buildx cannot look into an archive, so it always offers a policy for one. The builder looks for its file.
  const hasPolicy = job.policySessionId !== '' && options.context === undefined;
  if (hasPolicy || (job.policy?.rules.length ?? 0) > 0) throw unsupported('build policies');
  for (const [name, value] of Object.entries(options)) {
    const isTurnedOff = name.startsWith('attest:') && value.split(',').includes('disabled=true');
    if (!KNOWN_OPTIONS.has(name) && !KNOWN_PREFIXES.test(name) && !isTurnedOff)
      throw unsupportedOption(name, 'the option');
  }
  for (const { type, options: settings } of exportersOf(job)) {
    if (type !== 'moby') {
      const help = 'build an image, then use docker save, or docker create and docker cp';
      throw unsupported(`--output type=${type}`, help);
    }
    const unknown = Object.keys(settings).find((name) => !KNOWN_EXPORTER_OPTIONS.includes(name));
    if (unknown !== undefined) throw unsupportedOption(unknown, 'the option of --output');
  }
}

/** Sorts the options, which arrive in random order: the order of the labels is part of the ID of an image. */
function withPrefix(options: Options, prefix: string): Readonly<Record<string, string>> {
  const entries = Object.entries(options).filter(([name]) => name.startsWith(prefix));
  entries.sort(([left], [right]) => (left < right ? -1 : 1));
  return Object.fromEntries(entries.map(([name, value]) => [name.slice(prefix.length), value]));
}

function listOf(text = ''): readonly string[] {
  return text.split(',').filter((item) => item !== '');
}

function limitsOf({ ulimit, 'shm-size': shmSize }: Options): { readonly limits?: BuildLimits } {
  if (ulimit === undefined && shmSize === undefined) return {};
  const ulimits = listOf(ulimit).map((text) => {
    const limit = parseUlimit(text);
    if (limit !== undefined) return limit;
    throw invalidArgument(`invalid ulimit ${JSON.stringify(text)}`, { help: 'use NAME=SOFT:HARD' });
  });
  if (shmSize === undefined) return { limits: { ulimits } };
  if (!/^\d{1,15}$/.test(shmSize)) throw invalidArgument(`invalid shm-size ${JSON.stringify(shmSize)}`);
  return { limits: { ulimits, shmSizeBytes: Number(shmSize) } };
}

/** Returns the image that another target of `bake` has built. */
function imageOfTarget(name: string, target: string, options: Options): string {
  const what = `the result for the context ${name}`;
  const metadata = fieldsOf(parseJson(ownEntry(options, `input-metadata:${target}`) ?? '{}', what), what);
  const imageId = Buffer.from(metadata.text(PASSED_ON), 'base64').toString();
  if (!isDigest(imageId)) throw unsupported(`LLB as the context ${name}`, ONLY_DOCKERFILES);
  return imageId;
}

const NOT_FETCHED = 'clone or download it, and build the folder';

/** Returns the image of a named context; empty for a folder. */
function imageOfContext(name: string, source: string, options: Options): string {
  if (source.startsWith('local:')) return '';
  if (source.startsWith('docker-image://')) return source.slice('docker-image://'.length);
  if (source.startsWith('input:')) return imageOfTarget(name, source.slice('input:'.length), options);
  if (source.startsWith('oci-layout://'))
    throw unsupported(`an OCI layout as the context ${name}`, 'load it, and use docker-image://NAME');
  throw unsupported(`a URL as the context ${name}`, NOT_FETCHED);
}

function uploadOf({ context, dockerfilekey }: Options): URL | null {
  if (context === undefined) return null;
  if (!context.startsWith('http://buildkit-session/')) throw unsupported('a URL as the context', NOT_FETCHED);
  if (dockerfilekey !== undefined) throw unsupported('an archive as the context of another Dockerfile');
  return new URL(context);
}

function cacheWarnings({ caches }: BuildkitJob, { cacheImports, options }: BuildkitSolve): readonly string[] {
  const imports = cacheImports.length > 0 || 'cache-from' in options || 'cache-imports' in options;
  const flags = [...(imports ? ['--cache-from'] : []), ...(caches?.exports.length ? ['--cache-to'] : [])];
  return flags.map((flag) => `${flag} has no effect: the cache is on the node that builds`);
}

/** Throws UNIMPLEMENTED with the name of what is not supported, and INVALID_ARGUMENT. */
export function parseSolveRequest(job: BuildkitJob, solve: BuildkitSolve, node: Platform): SolveRequest {
  requireSupported(job, solve);
  const { options } = solve;
  const { filename = 'Dockerfile', platform = '', 'no-cache': noCache } = options;
  // Targets of `bake` that share a folder offer it in a session of its own.
  const offered = (name: string): OfferedFolder => ({
    name,
    sessionId: ownEntry(options, `local-sessionid:${name}`) ?? job.sessionId,
  });
  const named = Object.entries(withPrefix(options, 'context:'));
  const images = named.map(([name, source]) => [name, imageOfContext(name, source, options)] as const);
  const folders = named
    .filter(([, source]) => source.startsWith('local:'))
    .map(([name, source]) => [name, offered(source.slice('local:'.length))] as const);
  const upload = uploadOf(options);
  const header: BuildHeader = {
    references: parseTags(exportersOf(job).flatMap((exporter) => listOf(exporter.options.name))),
    dockerfile: '',
    dockerfileName: filename,
    buildArgs: withPrefix(options, 'build-arg:'),
    target: (options.target ?? '').toLowerCase(),
    noCache: noCache !== undefined,
    pull: options['image-resolve-mode'] === 'pull',
    labels: withPrefix(options, 'label:'),
    secrets: [],
    logins: [],
    network: options['force-network-mode'] ?? 'default',
    addHosts: listOf(options['add-hosts']),
    contextKey: '',
    allow: job.entitlements,
    onDemand: { namedContexts: Object.fromEntries(images), refusesPolicy: job.policySessionId !== '' },
    ...(noCache ? { noCacheStages: { names: listOf(noCache.toLowerCase()) } } : {}),
    ...(upload === null ? {} : { dockerfilePath: filename }),
    ...(platform === '' ? {} : { platform: parsePlatform(platform, node) }),
    ...limitsOf(options),
  };
  return {
    header,
    dockerfile: offered('dockerfile'),
    folders: new Map([...folders, ['', offered('context')]]),
    upload,
    warnings: cacheWarnings(job, solve),
  };
}
