import { describeError, notFound, SkepError } from '../lib/errors.ts';
import { digestOf } from '../lib/images/digest.ts';
import {
  formatReference,
  type ImageReference,
  isDigest,
  repositoryOf,
} from '../lib/images/image-reference.ts';
import type { Seams } from '../lib/seams.ts';
import { asRecord, parseJson, textsOrEmpty } from '../lib/text/json-fields.ts';
import { createAuthorizer } from './authorizer.ts';
import { throwIfCancelled } from './cancellation.ts';
import { checkRegistrySettings, type Endpoint, endpointOfUrl, hostOf } from './core/endpoints.ts';
import { ACCEPTED_MANIFESTS, bareMediaType, MAX_MANIFEST_BYTES, manifestKind } from './core/manifest.ts';
import { nextPage } from './core/redirect.ts';
import type {
  BlobDescriptor,
  BlobDownload,
  BlobRequest,
  FetchedManifest,
  FoundRepository,
  RegistryCall,
  RegistryClient,
  RegistrySettings,
} from './registry-client.ts';
import {
  createRequester,
  type RegistryAnswer,
  type RegistryRequest,
  type Requester,
  readScope,
  readWhole,
} from './requester.ts';
import { createTransport } from './transport.ts';
import { uploadBlob, writeScope } from './upload.ts';

/** A response without data for this long is aborted, and requested again. */
const STALL_TIMEOUT_MS = 30_000;
/** The number of URLs that are tried for one layer. */
const MAX_URLS = 8;

export interface RegistryClientDependencies extends Seams {
  /** Only tests change the default. */
  readonly stallTimeoutMs?: number;
  /** The search address of docker.io. Only tests change the default. */
  readonly hubSearchBase?: string;
}

function requestManifest(
  requester: Requester,
  method: 'GET' | 'HEAD',
  reference: ImageReference,
  call: RegistryCall,
): Promise<RegistryAnswer> {
  return requester.ask({
    method,
    domain: reference.domain,
    path: `/v2/${reference.path}/manifests/${reference.digest ?? reference.tag ?? 'latest'}`,
    purpose: 'read',
    scopes: [readScope(reference)],
    headers: { accept: ACCEPTED_MANIFESTS.join(', ') },
    accepted: [200],
    what: `get ${formatReference(reference)}`,
    call,
  });
}

async function fetchManifest(
  requester: Requester,
  reference: ImageReference,
  call: RegistryCall,
): Promise<FetchedManifest> {
  const answer = await requestManifest(requester, 'GET', reference, call);
  const bytes = await readWhole(
    answer,
    MAX_MANIFEST_BYTES,
    call,
    `the manifest of ${formatReference(reference)}`,
  );
  const mediaType = bareMediaType(answer.header('content-type') ?? '');
  const digest = digestOf(bytes);
  const header = answer.header('docker-content-digest');
  // A schema 1 digest excludes the signature, so it is not checked here. The parser rejects schema 1 anyway.
  const expected = reference.digest ?? (manifestKind(mediaType) === 'schema1' ? digest : (header ?? digest));
  if (expected !== digest && isDigest(expected)) {
    requester.distrust(answer.endpoint);
    throw new SkepError(
      'DATA_LOSS',
      `registry ${reference.domain} sent ${digest} for ${formatReference(reference)} instead of ${expected}`,
      { help: 'the registry, or a proxy in front of it, sends changed data' },
    );
  }
  return { mediaType, digest, bytes };
}

async function resolveTag(
  requester: Requester,
  reference: ImageReference,
  call: RegistryCall,
): Promise<string> {
  const answer = await requestManifest(requester, 'HEAD', reference, call);
  await answer.discard();
  if (reference.digest !== null) return reference.digest;
  const header = answer.header('docker-content-digest') ?? '';
  return isDigest(header) ? header : (await fetchManifest(requester, reference, call)).digest;
}

/** Returns the offset at which a response starts: `fromByte`, or 0 if the range was ignored (RFC 9110, 14.4). */
function firstByteOf(answer: RegistryAnswer, fromByte: number): number {
  if (answer.status !== 206) return 0;
  const match = /^bytes ([0-9]{1,15})-/.exec(answer.header('content-range') ?? '');
  if (match !== null && Number(match[1]) === fromByte) return fromByte;
  throw new SkepError('UNAVAILABLE', `${answer.url.host} sent a different part of a blob than requested`);
}

async function openAt(
  requester: Requester,
  reference: ImageReference,
  blob: BlobDescriptor,
  request: BlobRequest,
  place: Pick<RegistryRequest, 'domain' | 'path'>,
): Promise<BlobDownload> {
  const { fromByte, signal } = request;
  const what = `get the blob ${blob.digest.slice(0, 19)} of ${repositoryOf(reference)}`;
  const answer = await requester.ask({
    method: 'GET',
    ...place,
    purpose: 'read',
    scopes: [readScope(reference)],
    // Ask for the stored bytes, because compression for the transfer would change the digest.
    headers: { 'accept-encoding': 'identity', ...(fromByte > 0 ? { range: `bytes=${fromByte}-` } : {}) },
    accepted: fromByte > 0 ? [200, 206, 416] : [200],
    what,
    call: request,
    withoutMirrors: request.withoutMirrors ?? false,
  });
  if (answer.status === 416) {
    await answer.discard();
    return openAt(requester, reference, blob, { ...request, fromByte: 0 }, place);
  }
  const firstByte = firstByteOf(answer, fromByte);
  async function* content(): AsyncGenerator<Uint8Array> {
    try {
      yield* answer.stream;
    } catch (error) {
      throwIfCancelled(signal);
      requester.distrust(answer.endpoint);
      throw new SkepError(
        'UNAVAILABLE',
        `cannot ${what}: the connection to registry ${place.domain} was lost`,
        { cause: error },
      );
    }
  }
  return { firstByte, content: content() };
}

/** Opens a blob from the registry. Falls back to the blob's external URLs, which never get the login. */
async function openBlob(
  requester: Requester,
  reference: ImageReference,
  blob: BlobDescriptor,
  request: BlobRequest,
): Promise<BlobDownload> {
  const { domain } = reference;
  const reasons: string[] = [];
  try {
    const path = `/v2/${reference.path}/blobs/${blob.digest}`;
    return await openAt(requester, reference, blob, request, { domain, path });
  } catch (error) {
    throwIfCancelled(request.signal);
    if (blob.urls === undefined) throw error;
    reasons.push(describeError(error));
  }
  for (const text of blob.urls.slice(0, MAX_URLS)) {
    try {
      const { url, endpoint } = endpointOfUrl(text);
      const place = { domain: url.host, path: { url, endpoint } };
      return await openAt(requester, reference, blob, { ...request, login: null }, place);
    } catch (error) {
      throwIfCancelled(request.signal);
      reasons.push(describeError(error));
    }
  }
  const what = `layer ${blob.digest.slice(0, 19)} of ${repositoryOf(reference)}`;
  throw notFound(
    `cannot get ${what} from its registry or from the addresses in the image: ${reasons.join('; ')}`,
  );
}

async function hasBlob(
  requester: Requester,
  reference: ImageReference,
  digest: string,
  call: RegistryCall,
): Promise<boolean> {
  const answer = await requester.ask({
    method: 'HEAD',
    domain: reference.domain,
    path: `/v2/${reference.path}/blobs/${digest}`,
    purpose: 'write',
    scopes: [writeScope(reference)],
    accepted: [200, 404],
    what: `find a blob of ${repositoryOf(reference)}`,
    call,
  });
  await answer.discard();
  return answer.status === 200;
}

async function mountBlob(
  requester: Requester,
  reference: ImageReference,
  digest: string,
  call: RegistryCall & { readonly from: string },
): Promise<boolean> {
  const query = new URLSearchParams({ mount: digest, from: call.from });
  const answer = await requester.ask({
    method: 'POST',
    domain: reference.domain,
    path: `/v2/${reference.path}/blobs/uploads/?${query}`,
    purpose: 'write',
    scopes: [writeScope(reference)],
    extraScopes: [`repository:${call.from}:pull`],
    // 202 means that the registry started an upload instead of mounting. It discards the unused upload later.
    accepted: [201, 202, 400, 401, 403, 404, 405],
    what: `copy a blob from another repository to ${repositoryOf(reference)}`,
    call,
    body: () => new Uint8Array(),
  });
  await answer.discard();
  return answer.status === 201;
}

async function putManifest(
  requester: Requester,
  reference: ImageReference,
  manifest: Omit<FetchedManifest, 'digest'>,
  call: RegistryCall,
): Promise<string> {
  const digest = digestOf(manifest.bytes);
  const answer = await requester.ask({
    method: 'PUT',
    domain: reference.domain,
    path: `/v2/${reference.path}/manifests/${reference.tag ?? digest}`,
    purpose: 'write',
    scopes: [writeScope(reference)],
    headers: { 'content-type': manifest.mediaType },
    accepted: [200, 201, 202],
    what: `push the manifest of ${formatReference(reference)}`,
    call,
    body: () => manifest.bytes,
  });
  await answer.discard();
  return digest;
}

/** Opens no connection until the first request. Throws INVALID_ARGUMENT for invalid settings. */
export function createRegistryClient(
  settings: RegistrySettings,
  { clock, random, log, stallTimeoutMs = STALL_TIMEOUT_MS, hubSearchBase }: RegistryClientDependencies,
): RegistryClient {
  checkRegistrySettings(settings);
  const transport = createTransport(settings, stallTimeoutMs);
  const authorizer = createAuthorizer(transport, settings, clock);
  const requester = createRequester({ transport, authorizer, settings, clock, random, log });
  return {
    manifest: (reference, call) => fetchManifest(requester, reference, call),
    resolve: (reference, call) => resolveTag(requester, reference, call),
    tags: (reference, call) => listTags(requester, reference, call),
    blob: (reference, blob, request) => openBlob(requester, reference, blob, request),
    hasBlob: (reference, digest, call) => hasBlob(requester, reference, digest, call),
    mountBlob: (reference, digest, call) => mountBlob(requester, reference, digest, call),
    uploadBlob: (reference, blob, call) => uploadBlob({ requester, clock, random }, reference, blob, call),
    putManifest: (reference, manifest, call) => putManifest(requester, reference, manifest, call),
    search: (search, call) => searchRegistry(requester, search, call, hubSearchBase),
    async checkLogin(login, signal) {
      const answer = await requester.ask({
        method: 'GET',
        domain: login.server,
        path: '/v2/',
        purpose: 'write',
        scopes: [],
        accepted: [200],
        what: `log in to ${hostOf(login.server)} ${login.username === '' ? 'with the identity token' : `as ${login.username}`}`,
        call: { login, signal },
      });
      await answer.discard();
    },
    close: () => transport.close(),
  };
}

const TAGS_PER_PAGE = 1000;
const MAX_TAGS = 10_000;
/** Registries can send smaller pages than requested. This is enough for `MAX_TAGS` in pages of 20. */
const MAX_TAG_PAGES = 500;
const MAX_PAGE_BYTES = 4 << 20;

/** Strips the path of a mirror's base URL from `path`. */
function pathBelow({ base }: Endpoint, path: string | null): string | null {
  const basePath = new URL(base).pathname.replace(/\/+$/, '');
  return path?.startsWith(`${basePath}/`) ? path.slice(basePath.length) : path;
}

/** Returns all tags of a repository, sorted. */
async function listTags(
  requester: Requester,
  reference: ImageReference,
  call: RegistryCall,
): Promise<readonly string[]> {
  const tags = new Set<string>();
  let path: string | null = `/v2/${reference.path}/tags/list?n=${TAGS_PER_PAGE}`;
  const what = `list the tags of ${repositoryOf(reference)}`;
  for (let pages = 0; path !== null && tags.size < MAX_TAGS && pages < MAX_TAG_PAGES; pages++) {
    const answer: RegistryAnswer = await requester.ask({
      method: 'GET',
      domain: reference.domain,
      path,
      purpose: 'read',
      scopes: [readScope(reference)],
      accepted: [200],
      what,
      call,
      // A mirror only knows the tags that were already pulled through it.
      mirrorsLast: true,
    });
    const bytes = await readWhole(answer, MAX_PAGE_BYTES, call, 'a list of tags');
    for (const tag of textsOrEmpty(asRecord(parseJson(bytes, 'the list of tags'), what).tags, 'tags'))
      tags.add(tag);
    path = pathBelow(answer.endpoint, nextPage(answer.header('link'), answer.url));
  }
  if (path !== null) {
    const limit = tags.size < MAX_TAGS ? `${MAX_TAG_PAGES} pages of tags` : `${MAX_TAGS} tags`;
    throw new SkepError('RESOURCE_EXHAUSTED', `${repositoryOf(reference)} has more than ${limit}`, {
      help: 'specify the tags',
    });
  }
  return [...tags].sort();
}

/** Docker Hub serves searches from a different host than its registry. */
const HUB_SEARCH = 'https://index.docker.io';
const HUB_DOMAIN = 'docker.io';
const REPOSITORIES_PER_PAGE = 1_000;
/** Bounds a search for a rare term in a large catalog. */
const MAX_PAGES = 100;

interface RegistrySearch {
  readonly domain: string;
  readonly term: string;
  readonly limit: number;
}

function parseHubResult(value: unknown): FoundRepository {
  const entry = asRecord(value, 'a search result');
  const { name, description, star_count: stars, is_official: isOfficial } = entry;
  return {
    name: typeof name === 'string' ? name : '',
    description: typeof description === 'string' ? description : '',
    stars: typeof stars === 'number' ? stars : 0,
    isOfficial: isOfficial === true,
  };
}

async function searchHub(
  requester: Requester,
  { term, limit }: RegistrySearch,
  call: RegistryCall,
  base: string,
): Promise<readonly FoundRepository[]> {
  const what = `search for ${term}`;
  const trust = base === HUB_SEARCH ? 'checked' : 'plain';
  const answer = await requester.ask({
    method: 'GET',
    domain: HUB_DOMAIN,
    path: {
      url: new URL(`/v1/search?${new URLSearchParams({ q: term, n: String(limit) })}`, base),
      endpoint: { base, trust, isMirror: false },
    },
    purpose: 'read',
    scopes: [],
    accepted: [200],
    what,
    call: { ...call, login: null },
  });
  const { results } = asRecord(parseJson(await readWhole(answer, MAX_PAGE_BYTES, call, what), what), what);
  return (Array.isArray(results) ? results : []).slice(0, limit).map(parseHubResult);
}

/** Searches names only, because a catalogue has no descriptions (Docker's registry protocol, `/v2/_catalog`). */
async function searchCatalogue(
  requester: Requester,
  { domain, term, limit }: RegistrySearch,
  call: RegistryCall,
): Promise<readonly FoundRepository[]> {
  const found: FoundRepository[] = [];
  const what = 'list its repositories';
  let path: string | null = `/v2/_catalog?n=${REPOSITORIES_PER_PAGE}`;
  for (let pages = 0; path !== null && pages < MAX_PAGES && found.length < limit; pages++) {
    const answer: RegistryAnswer = await requester.ask({
      method: 'GET',
      domain,
      path,
      purpose: 'read',
      scopes: ['registry:catalog:*'],
      accepted: [200],
      what,
      call,
    });
    const bytes = await readWhole(answer, MAX_PAGE_BYTES, call, 'a list of repositories');
    const names = textsOrEmpty(asRecord(parseJson(bytes, what), what).repositories, 'repositories');
    for (const name of names.filter((candidate) => candidate.includes(term)))
      found.push({ name: `${domain}/${name}`, description: '', stars: 0, isOfficial: false });
    path = nextPage(answer.header('link'), answer.url);
  }
  return found.slice(0, limit);
}

/** Searches a registry; `hubBase` is the search address of docker.io. */
function searchRegistry(
  requester: Requester,
  search: RegistrySearch,
  call: RegistryCall,
  hubBase: string = HUB_SEARCH,
): Promise<readonly FoundRepository[]> {
  if (search.domain === HUB_DOMAIN) return searchHub(requester, search, call, hubBase);
  return searchCatalogue(requester, search, call);
}
