import type { Platform, RegistryLogin } from '../../lib/domain/image.ts';
import { invalidArgument, SkepError } from '../../lib/errors.ts';
import { formatReference, parseReference } from '../../lib/images/image-reference.ts';
import { blankLocalContainer } from '../../lib/services/blank-service.ts';
import type { BuildHeader, BuildLimits } from '../../proto/messages.ts';
import { applyRows, HOST_CONFIG_ROWS } from '../containers/rows.ts';
import { fieldsOf } from '../json/fields.ts';
import { parseJson } from '../json/json-text.ts';
import type { Query } from '../query.ts';
import { loginAt } from '../system/login.ts';

/** Values that clients send for an empty field. */
const EMPTY_VALUES: ReadonlySet<string> = new Set(['', '0', 'null', '[]', '{}', 'false', 'default']);

/** Unsupported parameters that would change the image or the build. */
const UNSUPPORTED: Readonly<Record<string, readonly [reason: string, help: string]>> = {
  remote: ['the node does not fetch build contexts', 'clone or download it first, and upload it'],
  outputs: ['the result is always an image on the node', 'save the image, or copy files from a container'],
  squash: ['every step creates a layer', 'copy the needed files to a last stage: COPY --from'],
  cgroupparent: ['the node chooses the control group', 'use limits such as --memory and --cpu-quota'],
  securityopt: ['build steps run with default privileges', ''],
  isolation: ['Linux has only one isolation mode', 'remove it'],
};

const BUILDKIT_VERSION = '2';

function requireSupportedOptions(query: Query): void {
  if (query.text('version') === BUILDKIT_VERSION || query.text('session') !== '') {
    throw new SkepError('UNIMPLEMENTED', 'Skep does not support BuildKit without buildx', {
      help: 'use docker buildx build, or set DOCKER_BUILDKIT=0',
    });
  }
  for (const [name, [reason, help]] of Object.entries(UNSUPPORTED)) {
    if (query.texts(name).every((text) => EMPTY_VALUES.has(text.trim().toLowerCase()))) continue;
    throw invalidArgument(`${name}: ${reason}`, { help });
  }
}

export function buildWarnings(query: Query): readonly string[] {
  return EMPTY_VALUES.has(query.text('cachefrom').trim())
    ? []
    : ['cachefrom has no effect: the cache is on the node that builds'];
}

/** Throws INVALID_ARGUMENT. */
export function parseTags(texts: readonly string[]): readonly string[] {
  const references = texts
    .filter((text) => text !== '')
    .map((text) => {
      const reference = parseReference(text);
      if (reference.digest === null) return formatReference(reference);
      throw invalidArgument(`invalid tag "${text}": it contains a digest`);
    });
  return [...new Set(references)];
}

/** Skips arguments without a value: clients send them for variables that their environment does not have. */
function buildArgsOf(query: Query): Readonly<Record<string, string>> {
  const all = fieldsOf(parseJson(query.text('buildargs') || '{}', 'buildargs'), 'buildargs').entries();
  const values = Object.fromEntries(all.filter(([, value]) => value !== null));
  return fieldsOf({ buildargs: values }).textMap('buildargs');
}

/** Parses all logins in the header X-Registry-Config, by the address of their registry. */
function loginsOf(header: string | undefined): readonly RegistryLogin[] {
  // Clients may send URL-safe base64, which Buffer decodes too.
  const text = Buffer.from(header ?? '', 'base64').toString('utf8');
  const all = fieldsOf(parseJson(text || '{}', 'the header X-Registry-Config'), 'X-Registry-Config');
  return all
    .entries()
    .map(([address, login]) => loginAt(address, fieldsOf(login, `X-Registry-Config.${address}`)))
    .filter(({ username, identityToken }) => username !== '' || identityToken !== '');
}

/** Parses the resource limits by mapping the query parameters to the equivalent `HostConfig` fields. */
function limitsOf(query: Query): BuildLimits | undefined {
  const texts = {
    Memory: query.text('memory'),
    MemorySwap: query.text('memswap'),
    CpuShares: query.text('cpushares'),
    CpuPeriod: query.text('cpuperiod'),
    CpuQuota: query.text('cpuquota'),
    CpusetCpus: query.text('cpusetcpus'),
    CpusetMems: query.text('cpusetmems'),
    ShmSize: query.text('shmsize'),
  };
  const nonEmpty = Object.fromEntries(Object.entries(texts).filter(([, text]) => !EMPTY_VALUES.has(text)));
  const ulimits = parseJson(query.text('ulimits') || 'null', 'ulimits');
  if (Object.keys(nonEmpty).length === 0 && EMPTY_VALUES.has(JSON.stringify(ulimits))) return undefined;
  const host = fieldsOf({ ...nonEmpty, Ulimits: ulimits });
  const { container, limits } = applyRows(blankLocalContainer('', ''), HOST_CONFIG_ROWS, host);
  const { shmSizeBytes, controlGroup } = container;
  return {
    ulimits: container.ulimits,
    ...(limits.memoryBytes === undefined ? {} : { memoryBytes: limits.memoryBytes }),
    ...(shmSizeBytes === undefined ? {} : { shmSizeBytes }),
    ...(controlGroup === undefined ? {} : { controlGroup }),
  };
}

/** Throws INVALID_ARGUMENT, UNIMPLEMENTED. */
export function parseBuildRequest(
  query: Query,
  logins: string | undefined,
  platform: Platform | undefined,
): BuildHeader {
  requireSupportedOptions(query);
  const network = query.text('networkmode');
  const limits = limitsOf(query);
  return {
    references: parseTags(query.texts('t')),
    dockerfile: '',
    dockerfileName: '',
    dockerfilePath: query.text('dockerfile') || 'Dockerfile',
    buildArgs: buildArgsOf(query),
    target: query.text('target').toLowerCase(),
    noCache: query.flag('nocache'),
    pull: query.flag('pull'),
    labels: fieldsOf({ labels: parseJson(query.text('labels') || '{}', 'labels') }).textMap('labels'),
    secrets: [],
    logins: loginsOf(logins),
    // Docker calls the default network `bridge`.
    network: network === 'bridge' ? 'default' : network,
    addHosts: query.texts('extrahosts'),
    contextKey: '',
    allow: [],
    everyInstruction: true,
    ...(platform === undefined ? {} : { platform }),
    ...(limits === undefined ? {} : { limits }),
  };
}
