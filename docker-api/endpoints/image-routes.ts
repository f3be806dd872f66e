import { arch } from 'node:os';
import type { Platform } from '../../lib/domain/image.ts';
import { invalidArgument, notFound, SkepError } from '../../lib/errors.ts';
import {
  formatReference,
  parseReference,
  parseReferenceOrNull,
  repositoryOf,
} from '../../lib/images/image-reference.ts';
import { matchesNamePattern } from '../../lib/images/name-pattern.ts';
import {
  formatPlatform,
  normalArchitecture,
  normalPlatform,
  parsePlatform,
  platformRank,
} from '../../lib/images/platform.ts';
import { matchesLabel } from '../../lib/text/labels.ts';
import { dataOf, uploadMessages } from '../../proto/data-messages.ts';
import type {
  ImageHistoryEntry,
  ImageMessage,
  PullImageMessage,
  PushImageMessage,
} from '../../proto/messages.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import { type Filters, filtersOf } from '../filters.ts';
import { historyJson, imageInspection, imageSummary } from '../images/image-json.ts';
import { progressJson } from '../images/progress-json.ts';
import { fieldsOf } from '../json/fields.ts';
import { parseJson } from '../json/json-text.ts';
import { untilOf } from '../moment.ts';
import type { Query } from '../query.ts';
import { registryLoginOf } from '../swarm/registry-auth.ts';
import { failureLine, jsonLine, withErrors } from './json-lines.ts';

const TAR = 'application/x-tar';

function matchesPattern(reference: string, pattern: string): boolean {
  const [wanted = '', tag = '*'] = pattern.split(/:(?=[^/]*$)/);
  const [name = '', actualTag = ''] = reference.split(/[:@](?=[^/]*$)/);
  return matchesNamePattern(name, wanted) && matchesNamePattern(actualTag, tag);
}

/** Returns the image with only the names that match a pattern. With no patterns, all names are kept. */
function withNames(image: ImageMessage, patterns: readonly string[]): ImageMessage {
  if (patterns.length === 0) return image;
  const matching = (names: readonly string[]) =>
    names.filter((name) => patterns.some((pattern) => matchesPattern(name, pattern)));
  return { ...image, references: matching(image.references), digests: matching(image.digests) };
}

const LIST_FILTERS = ['dangling', 'label', 'reference', 'before', 'since', 'until'];

function imageFilter(images: readonly ImageMessage[], filters: Filters, nowMs: number) {
  const creationTimeMs = (reference: string) => {
    const found = images.find(
      ({ id, references }) => references.includes(reference) || id.includes(reference),
    );
    if (found !== undefined) return found.createdAtMs;
    throw notFound(`No such image: ${reference}`);
  };
  const dangling = filters.flag('dangling');
  const before = filters.values('before').map(creationTimeMs);
  const since = filters.values('since').map(creationTimeMs);
  const untilMs = untilOf(filters.values('until'), nowMs) ?? Number.POSITIVE_INFINITY;
  const references = filters.values('reference');
  return (image: ImageMessage) =>
    (dangling === undefined || dangling === (image.references.length === 0)) &&
    filters.values('label').every((label) => matchesLabel(image.config.labels, label)) &&
    (references.length === 0 || withNames(image, references).references.length > 0) &&
    [...before, untilMs].every((momentMs) => image.createdAtMs < momentMs) &&
    since.every((momentMs) => image.createdAtMs > momentMs);
}

async function list({ query, call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  const filters = filtersOf(query.text('filters'), LIST_FILTERS);
  const { images } = await local.listImages({}, call);
  const chosen = images.filter(imageFilter(images, filters, Date.now()));
  const newest = chosen.toSorted((left, right) => right.createdAtMs - left.createdAtMs);
  // An image found by name is listed only with that name.
  const patterns = filters.values('reference');
  const value = newest.map((image) => imageSummary(withNames(image, patterns)));
  return { kind: 'json', value };
}

async function inspect({ parameters, call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  const image = await local.inspectImage({ reference: parameters.name ?? '' }, call);
  return { kind: 'json', value: imageInspection(image) };
}

async function history({ parameters, call }: DockerRequest, { images, local }: NodeCalls): Promise<Answer> {
  const reference = { reference: parameters.name ?? '' };
  const [{ entries }, image] = await Promise.all([
    images.history(reference, call),
    local.inspectImage(reference, call),
  ]);
  const isImageEntry = ({ imageId }: ImageHistoryEntry) => imageId === image.id;
  return {
    kind: 'json',
    // The newest entry of an imported image may have no time, so the image's creation time is used.
    value: entries.map((entry) =>
      isImageEntry(entry)
        ? historyJson({ ...entry, createdAtMs: entry.createdAtMs || image.createdAtMs }, image.references)
        : historyJson(entry, []),
    ),
  };
}

/** Converts the progress of a pull to Docker's messages. `name` is empty for all tags of a repository. */
function createPullLines(name: string): (message: PullImageMessage) => readonly unknown[] {
  let hasStarted = false;
  return (message) => {
    const lines = pullLines(message);
    if (hasStarted || name === '' || lines.length === 0) return lines;
    hasStarted = true;
    const { path, tag, digest } = parseReference(name);
    return [{ status: `Pulling from ${path}`, id: digest ?? tag ?? '' }, ...lines];
  };
}

function pullLines({ progress, result }: PullImageMessage): readonly unknown[] {
  const lines: unknown[] = progress.map((item) => progressJson('pull', item));
  if (result === undefined) return lines;
  const { reference: name } = result;
  const status = result.isNew ? `Downloaded newer image for ${name}` : `Image is up to date for ${name}`;
  return [...lines, { status: `Digest: ${result.digest}` }, { status: `Status: ${status}` }];
}

function referenceOf(name: string, tag: string): string {
  return tag === '' ? name : `${name}${tag.includes(':') ? '@' : ':'}${tag}`;
}

export function platformOf(text: string): Platform | undefined {
  return text === '' ? undefined : parsePlatform(text, nodePlatform());
}

export function nodePlatform(): Platform {
  return { os: 'linux', architecture: normalArchitecture(arch()), variant: '' };
}

async function* importParts(
  { query, input, call }: DockerRequest,
  { local }: NodeCalls,
): AsyncGenerator<Uint8Array> {
  const header = {
    reference: referenceOf(query.text('repo'), query.text('tag')),
    changes: query.texts('changes'),
    message: query.text('message'),
  };
  const { images } = await local.importImage(uploadMessages(header, input), call);
  yield jsonLine({ status: images[0]?.id ?? '' });
}

/** Pulls an image, or imports the archive in the body with `fromSrc=-`. */
async function create(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const contentType = 'application/json';
  const source = query.text('fromSrc');
  if (source !== '') {
    if (source !== '-')
      throw new SkepError('UNIMPLEMENTED', 'Skep cannot import an archive from a URL', {
        help: 'upload the archive with fromSrc=-',
      });
    return { kind: 'stream', contentType, head: 'with the first part', parts: importParts(request, node) };
  }
  const name = query.text('fromImage');
  const tag = query.text('tag');
  const login = registryLoginOf(request.header('X-Registry-Auth'), name);
  const platform = platformOf(query.text('platform'));
  const isSingleTag = tag !== '' || referenceOf(name, tag) !== repositoryOf(parseReference(name));
  const pulled = node.images.pull(
    {
      reference: referenceOf(name, tag),
      // A name without a tag means all tags; clients add `latest` explicitly.
      allTags: !isSingleTag,
      ...(login === undefined ? {} : { login }),
      ...(platform === undefined ? {} : { platform }),
    },
    call,
  );
  return {
    kind: 'stream',
    contentType,
    head: 'with the first part',
    parts: withErrors(pulled, createPullLines(isSingleTag ? referenceOf(name, tag) : '')),
  };
}

function pushLines({ progress, result }: PushImageMessage): readonly unknown[] {
  const lines: unknown[] = progress.map((item) => progressJson('push', item));
  if (result === undefined) return lines;
  const { digest, sizeBytes, reference } = result;
  const Tag = parseReference(reference).tag ?? '';
  const aux = { Tag, Digest: digest, Size: sizeBytes };
  return [...lines, { status: `${Tag}: digest: ${digest} size: ${sizeBytes}` }, { progressDetail: {}, aux }];
}

/** Returns Docker's error when there is nothing to push; undefined otherwise. */
function pushProblem(
  images: readonly ImageMessage[],
  reference: string,
  allTags: boolean,
  platform: Platform | undefined,
): string | undefined {
  const repository = repositoryOf(parseReference(reference));
  const name = formatReference(parseReference(reference));
  const image = images.find(({ references }) =>
    references.some((other) =>
      allTags ? repositoryOf(parseReference(other)) === repository : other === name,
    ),
  );
  if (image === undefined) return `An image does not exist locally with the tag: ${repository}`;
  if (platform === undefined || platformRank(platform, image) === 0) return undefined;
  const wanted = formatPlatform(platform);
  const actual = formatPlatform(image);
  return `image with reference ${name} was found but does not match the specified platform: wanted ${wanted}, actual: ${actual}`;
}

/** Parses the `platform` parameter of a push, a JSON object that clients send since API 1.46. */
function pushedPlatform(query: Query): Platform | undefined {
  const text = query.text('platform');
  if (text === '') return undefined;
  const platform = fieldsOf(parseJson(text, 'platform'), 'platform');
  return normalPlatform({
    os: platform.text('os'),
    architecture: platform.text('architecture'),
    variant: platform.text('variant'),
  });
}

async function push(request: DockerRequest, { images, local }: NodeCalls): Promise<Answer> {
  const { parameters, query, call } = request;
  const { name = '' } = parameters;
  const tag = query.text('tag');
  const first = { status: `The push refers to repository [${repositoryOf(parseReference(name))}]` };
  const stored = await local.listImages({}, call);
  const problem = pushProblem(stored.images, referenceOf(name, tag), tag === '', pushedPlatform(query));
  if (problem !== undefined) {
    async function* parts(): AsyncGenerator<Uint8Array> {
      yield jsonLine(first);
      yield jsonLine({ errorDetail: { message: problem }, error: problem });
    }
    return { kind: 'stream', contentType: 'application/json', parts: parts() };
  }
  const login = registryLoginOf(request.header('X-Registry-Auth'), name);
  const pushed = images.push(
    { reference: referenceOf(name, tag), allTags: tag === '', ...(login === undefined ? {} : { login }) },
    call,
  );
  return {
    kind: 'stream',
    contentType: 'application/json',
    head: 'with the first part',
    parts: withErrors(pushed, pushLines, first),
  };
}

async function tag({ parameters, query, call }: DockerRequest, { images }: NodeCalls): Promise<Answer> {
  const target = referenceOf(query.text('repo'), query.text('tag'));
  await images.tag({ source: parameters.name ?? '', target }, call);
  return { kind: 'empty', status: 201 };
}

type RemovedImages = Readonly<Record<'untagged' | 'deleted', readonly string[]>>;

function removedJson({ untagged, deleted }: RemovedImages) {
  return [...untagged.map((Untagged) => ({ Untagged })), ...deleted.map((Deleted) => ({ Deleted }))];
}

async function remove({ parameters, query, call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  const request = { reference: parameters.name ?? '', force: query.flag('force') };
  return { kind: 'json', value: removedJson(await local.removeImage(request, call)) };
}

async function prune({ query, call }: DockerRequest, { images }: NodeCalls): Promise<Answer> {
  const filters = filtersOf(query.text('filters'), ['dangling', 'until', 'label', 'label!']);
  const labels = [...filters.values('label'), ...filters.values('label!').map((label) => `!${label}`)];
  const pruned = await images.prune(
    {
      all: filters.flag('dangling') === false,
      untilMs: untilOf(filters.values('until'), Date.now()) ?? 0,
      labels,
      buildCache: false,
      images: true,
    },
    call,
  );
  return {
    kind: 'json',
    value: { ImagesDeleted: removedJson(pruned), SpaceReclaimed: pruned.reclaimedBytes },
  };
}

/** Returns all tags of a name without a tag. Any other text, such as an ID, stands for itself. */
function withAllTags(text: string, stored: readonly string[]): readonly string[] {
  const wanted = /[:@][^/]*$/.test(text) ? null : parseReferenceOrNull(text);
  if (wanted === null) return [text];
  const tags = stored.filter((name) => {
    const reference = parseReferenceOrNull(name);
    return reference?.digest === null && repositoryOf(reference) === repositoryOf(wanted);
  });
  return tags.length === 0 ? [text] : tags;
}

async function save(
  { parameters, query, call }: DockerRequest,
  { images, local }: NodeCalls,
): Promise<Answer> {
  const names = parameters.name === undefined ? query.texts('names') : [parameters.name];
  if (names.length === 0) throw invalidArgument('specify the images to save: names=…');
  const stored = (await local.listImages({}, call)).images.flatMap((image) => image.references);
  const references = names.flatMap((name) => withAllTags(name, stored));
  const parts = dataOf(images.save({ references, format: '' }, call));
  return { kind: 'stream', contentType: TAR, head: 'with the first part', parts };
}

async function load({ input, call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  const header = { reference: '', changes: [], message: '' };
  async function* parts(): AsyncGenerator<Uint8Array> {
    try {
      const { images } = await local.loadImages(uploadMessages(header, input), call);
      for (const { id, references } of images) {
        if (references.length === 0) yield jsonLine({ stream: `Loaded image ID: ${id}\n` });
        for (const reference of references) yield jsonLine({ stream: `Loaded image: ${reference}\n` });
      }
    } catch (thrown) {
      yield failureLine(thrown);
    }
  }
  return { kind: 'stream', contentType: 'application/json', head: 'with the first part', parts: parts() };
}

const DEFAULT_SEARCH_LIMIT = 25;

async function search(request: DockerRequest, { images }: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const login = registryLoginOf(request.header('X-Registry-Auth'), query.text('term'));
  const term = query.text('term');
  const limit = query.number('limit') ?? DEFAULT_SEARCH_LIMIT;
  const searchRequest = { domain: 'docker.io', term, limit, ...(login === undefined ? {} : { login }) };
  const { repositories } = await images.search(searchRequest, call);
  const value = repositories.map(({ name, description, stars, isOfficial }) => ({
    name,
    description,
    star_count: stars,
    is_official: isOfficial,
    is_automated: false,
  }));
  return { kind: 'json', value };
}

export const IMAGE_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/images/json', answer: list },
  { method: 'POST', path: '/images/create', answer: create, missing: '`fromSrc` with a URL' },
  { method: 'POST', path: '/images/load', answer: load },
  { method: 'POST', path: '/images/prune', answer: prune },
  { method: 'GET', path: '/images/search', answer: search, missing: 'filters' },
  { method: 'GET', path: '/images/get', answer: save },
  { method: 'GET', path: '/images/{name...}/get', answer: save },
  { method: 'GET', path: '/images/{name...}/json', answer: inspect, missing: 'the graph driver' },
  { method: 'GET', path: '/images/{name...}/history', answer: history },
  { method: 'POST', path: '/images/{name...}/push', answer: push },
  { method: 'POST', path: '/images/{name...}/tag', answer: tag },
  { method: 'DELETE', path: '/images/{name...}', answer: remove },
];
