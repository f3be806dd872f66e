import type { ImageOrigin } from '../../../../lib/domain/image.ts';
import { SkepError } from '../../../../lib/errors.ts';
import {
  formatReference,
  parseReference,
  parseReferenceOrNull,
  repositoryOf,
} from '../../../../lib/images/image-reference.ts';
import type { Image } from '../image-store.ts';
import type { ImageRecord, NamedImage, ReferenceFile } from './reference-file.ts';

/** The content of the store as plain data: `references.json` and its images. */
export interface ImageCatalog extends ReferenceFile {
  /** The images by ID, without their names, digests and time of use, which `showImage` adds. */
  readonly images: ReadonlyMap<string, Image>;
}

const MIN_PREFIX_LENGTH = 4;
/** Maximum number of digests per image. Beyond it, the oldest is dropped. */
const MAX_DIGESTS = 64;
/** Maximum number of manifests and indexes per image. A pull adds up to one of each. */
export const MAX_MANIFESTS = 16;

export function noSuchImage(text: string): never {
  throw new SkepError('NOT_FOUND', `No such image: ${text.slice(0, 500)}`, {
    help: 'skep image ls lists the images of this node; skep image import and skep image load add one',
  });
}

/** Finds the image that was pulled by this digest, or whose manifest or ID has this digest. */
function byDigest(catalog: ImageCatalog, repository: string, digest: string): string | null {
  const reference = `${repository}@${digest}`;
  const found = [...catalog.records].filter(
    ([id, record]) =>
      id === digest || record.manifests.includes(digest) || record.digests.includes(reference),
  );
  if (found.length < 2) return found[0]?.[0] ?? null;
  // An index lists an image for each platform; this node uses the image that was added last.
  const newest = found.reduce((best, next) => (next[1].addedAtMs > best[1].addedAtMs ? next : best));
  return newest[0];
}

function byReference(
  catalog: ImageCatalog,
  text: string,
): { readonly name: string; readonly id: string } | null {
  const parsed = parseReferenceOrNull(text);
  if (parsed === null) return null;
  if (parsed.digest !== null) {
    const repository = repositoryOf(parsed);
    const id = byDigest(catalog, repository, parsed.digest);
    return id === null ? null : { name: `${repository}@${parsed.digest}`, id };
  }
  const name = formatReference(parsed);
  const named = catalog.references.get(name);
  return named === undefined ? null : { name, id: named.imageId };
}

/** Returns the image ID for a reference, ID, manifest digest or unique ID prefix. Throws NOT_FOUND. */
export function findImage(catalog: ImageCatalog, text: string): string {
  const found = byReference(catalog, text);
  if (found !== null) return found.id;
  const hex = text.startsWith('sha256:') ? text.slice('sha256:'.length) : text;
  if (!/^[0-9a-f]{1,64}$/.test(hex) || hex.length < MIN_PREFIX_LENGTH) noSuchImage(text);
  const ids = [...catalog.images.keys()].filter((id) => id.startsWith(`sha256:${hex}`));
  if (ids.length > 1) {
    throw new SkepError('INVALID_ARGUMENT', `the image ID ${text} is ambiguous: ${ids.length} images match`, {
      help: 'use a longer prefix',
    });
  }
  return ids[0] ?? byDigest(catalog, '', `sha256:${hex}`) ?? noSuchImage(text);
}

function namesOf(catalog: ImageCatalog, id: string): readonly (readonly [string, NamedImage])[] {
  return [...catalog.references]
    .filter(([, { imageId }]) => imageId === id)
    .sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Returns the image with its fields from `references.json`. Throws NOT_FOUND for an unknown ID. */
export function showImage(catalog: ImageCatalog, id: string): Image {
  const image = catalog.images.get(id) ?? noSuchImage(id);
  const record = catalog.records.get(id);
  const names = namesOf(catalog, id);
  const localNames = names.filter(([, { origin }]) => origin === 'local');
  const unverifiedReferences = localNames.flatMap(([name, { isUnverified }]) => (isUnverified ? name : []));
  return {
    ...image,
    references: names.map(([name]) => name),
    localReferences: localNames.map(([name]) => name),
    localNamedAtMs: localNames.map(([, { namedAtMs }]) => namedAtMs),
    ...(unverifiedReferences.length > 0 && { unverifiedReferences }),
    digests: record?.digests ?? [],
    ...(record?.privateRepositories && { privateRepositories: record.privateRepositories }),
    lastUsedAtMs: record?.lastUsedAtMs ?? image.lastUsedAtMs,
  };
}

export function listImages(catalog: ImageCatalog): readonly Image[] {
  return [...catalog.images.keys()]
    .filter((id) => catalog.records.get(id)?.isIntermediate !== true)
    .map((id) => showImage(catalog, id))
    .sort((a, b) => b.createdAtMs - a.createdAtMs || (a.id < b.id ? -1 : 1));
}

export function intermediateIds(catalog: ImageCatalog): readonly string[] {
  return [...catalog.images.keys()].filter((id) => catalog.records.get(id)?.isIntermediate === true);
}

export interface AddedImage {
  readonly image: Image;
  readonly references: readonly string[];
  readonly origin: ImageOrigin;
  /** As in {@link NamedImage}, for a copy from another node; absent = now. */
  readonly namedAtMs?: number | undefined;
  readonly isUnverified?: boolean | undefined;
  readonly digests: readonly string[];
  readonly manifests: readonly string[];
  readonly isIntermediate: boolean;
  /** Whether the repositories of `digests` need a login; absent = as before. */
  readonly isPrivate?: boolean | undefined;
  /** Those of the original, for a copy from another node. */
  readonly privateRepositories?: readonly string[] | undefined;
}

function appendUnique(before: readonly string[], added: readonly string[], limit: number): readonly string[] {
  return [...before.filter((text) => !added.includes(text)), ...new Set(added)].slice(-limit);
}

function privateAfter(
  before: readonly string[],
  { digests, isPrivate, privateRepositories = [] }: AddedImage,
): readonly string[] {
  if (isPrivate === undefined) return appendUnique(before, privateRepositories, MAX_DIGESTS);
  const checked = digests.map(repositoryOfName);
  return isPrivate
    ? appendUnique(before, checked, MAX_DIGESTS)
    : before.filter((name) => !checked.includes(name));
}

export function addImage(catalog: ImageCatalog, added: AddedImage, nowMs: number): ImageCatalog {
  const { image, origin, isUnverified, namedAtMs = nowMs } = added;
  const before = catalog.records.get(image.id);
  const privateRepositories = privateAfter(before?.privateRepositories ?? [], added);
  const record: ImageRecord = {
    addedAtMs: before?.addedAtMs ?? nowMs,
    lastUsedAtMs: Math.max(before?.lastUsedAtMs ?? 0, nowMs),
    digests: appendUnique(before?.digests ?? [], added.digests, MAX_DIGESTS),
    manifests: appendUnique(before?.manifests ?? [], added.manifests, MAX_MANIFESTS),
    isIntermediate: added.isIntermediate && before?.isIntermediate !== false,
    ...(privateRepositories.length > 0 && { privateRepositories }),
  };
  const names = added.references.map(
    (name) =>
      [name, { imageId: image.id, origin, namedAtMs, ...(isUnverified && { isUnverified }) }] as const,
  );
  return {
    images: before === undefined ? new Map(catalog.images).set(image.id, image) : catalog.images,
    records: new Map(catalog.records).set(image.id, record),
    references: new Map([...catalog.references, ...names]),
  };
}

export function withoutImages(catalog: ImageCatalog, ids: ReadonlySet<string>): ImageCatalog {
  return {
    images: new Map([...catalog.images].filter(([id]) => !ids.has(id))),
    records: new Map([...catalog.records].filter(([id]) => !ids.has(id))),
    references: new Map([...catalog.references].filter(([, { imageId }]) => !ids.has(imageId))),
  };
}

export function neededLayers(catalog: ImageCatalog): ReadonlySet<string> {
  return new Set([...catalog.images.values()].flatMap((image) => image.layers));
}

export function neededManifests(catalog: ImageCatalog): ReadonlySet<string> {
  return new Set([...catalog.records.values()].flatMap((record) => record.manifests));
}

/** Returns the name or digest to untag if the image has further names; null when the image itself must be removed. */
export function nameToRemove(
  catalog: ImageCatalog,
  text: string,
): { readonly id: string; readonly name: string } | null {
  const found = byReference(catalog, text);
  if (found === null) return null;
  const names = namesOf(catalog, found.id).map(([name]) => name);
  const digests = catalog.records.get(found.id)?.digests ?? [];
  if (names.includes(found.name)) return names.length > 1 ? found : null;
  return digests.includes(found.name) && names.length + digests.length > 1 ? found : null;
}

function repositoryOfName(name: string): string {
  return repositoryOf(parseReference(name));
}

/** Returns the name and, if it is the last tag of its repository, the digests of that repository, as in Docker. */
export function namesRemovedWith(
  catalog: ImageCatalog,
  { id, name }: { readonly id: string; readonly name: string },
): readonly string[] {
  const names = namesOf(catalog, id).map(([other]) => other);
  const repository = repositoryOfName(name);
  const isLast = !names.some((other) => other !== name && repositoryOfName(other) === repository);
  if (!names.includes(name) || !isLast) return [name];
  const digests = catalog.records.get(id)?.digests ?? [];
  return [name, ...digests.filter((digest) => repositoryOfName(digest) === repository)];
}

export function withoutNames(catalog: ImageCatalog, id: string, names: readonly string[]): ImageCatalog {
  const records = new Map(catalog.records);
  const record = records.get(id);
  if (record !== undefined) {
    records.set(id, { ...record, digests: record.digests.filter((digest) => !names.includes(digest)) });
  }
  return {
    ...catalog,
    records,
    references: new Map([...catalog.references].filter(([name]) => !names.includes(name))),
  };
}
