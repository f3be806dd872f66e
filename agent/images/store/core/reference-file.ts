import type { ImageOrigin } from '../../../../lib/domain/image.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { isDigest } from '../../../../lib/images/image-reference.ts';
import {
  asRecord,
  asText,
  countOrZero,
  type JsonRecord,
  parseJson,
  textsOrEmpty,
} from '../../../../lib/text/json-fields.ts';

/** An image's data that is not in its configuration document. */
export interface ImageRecord {
  readonly addedAtMs: number;
  readonly lastUsedAtMs: number;
  /** `repository@sha256:…`, oldest first. */
  readonly digests: readonly string[];
  /** Digests of its manifests and indexes, oldest first. */
  readonly manifests: readonly string[];
  /** True for a step of a build, which users do not see. */
  readonly isIntermediate: boolean;
  /** As in `Image`. */
  readonly privateRepositories?: readonly string[];
}

export interface NamedImage {
  readonly imageId: string;
  readonly origin: ImageOrigin;
  /** When a user tagged the image, on this node or on the node that it was copied from; 0 = unknown. */
  readonly namedAtMs: number;
  /** True if the leader called the name unverified when the image was copied from another node. */
  readonly isUnverified?: boolean;
}

/** The content of `references.json`, which defines the existing images. */
export interface ReferenceFile {
  readonly records: ReadonlyMap<string, ImageRecord>;
  /** By complete reference. */
  readonly references: ReadonlyMap<string, NamedImage>;
}

const FILE_VERSION = 2;

export function encodeReferenceFile({ records, references }: ReferenceFile): Uint8Array {
  const images = Object.fromEntries(
    [...records].map(([id, { isIntermediate, ...record }]) => [
      id,
      isIntermediate ? { ...record, isIntermediate } : record,
    ]),
  );
  const file = { version: FILE_VERSION, images, references: Object.fromEntries(references) };
  return new TextEncoder().encode(`${JSON.stringify(file, null, 1)}\n`);
}

function damaged(reason: string): never {
  throw new SkepError('INVALID_ARGUMENT', `references.json ${reason}`);
}

function readDigest(text: string): string {
  return isDigest(text) ? text : damaged(`has ${JSON.stringify(text.slice(0, 80))} in place of a digest`);
}

function readRecord(value: unknown): ImageRecord {
  const record = asRecord(value, 'an image');
  const addedAtMs = countOrZero(record.addedAtMs, 'addedAtMs');
  return {
    addedAtMs,
    lastUsedAtMs: Math.max(addedAtMs, countOrZero(record.lastUsedAtMs, 'lastUsedAtMs')),
    digests: textsOrEmpty(record.digests, 'digests'),
    manifests: textsOrEmpty(record.manifests, 'manifests').map(readDigest),
    isIntermediate: record.isIntermediate === true,
    ...(record.privateRepositories !== undefined && {
      privateRepositories: textsOrEmpty(record.privateRepositories, 'privateRepositories'),
    }),
  };
}

function readName(value: unknown): NamedImage {
  const record: JsonRecord = asRecord(value, 'a reference');
  const origin: ImageOrigin = record.origin === 'registry' ? 'registry' : 'local';
  const namedAtMs = countOrZero(record.namedAtMs, 'namedAtMs');
  return {
    imageId: asText(record.imageId, 'imageId'),
    origin,
    namedAtMs,
    ...(record.isUnverified === true && { isUnverified: true }),
  };
}

/** Parses `references.json`; throws INVALID_ARGUMENT when it is damaged. */
export function parseReferenceFile(bytes: Uint8Array): ReferenceFile {
  const file = asRecord(parseJson(bytes, 'references.json'), 'references.json');
  const { version } = file;
  if (version !== FILE_VERSION) damaged(`has version ${String(version)}, not ${FILE_VERSION}`);
  const images = Object.entries(asRecord(file.images, 'images'));
  const names = Object.entries(asRecord(file.references, 'references'));
  return {
    records: new Map(images.map(([id, value]) => [readDigest(id), readRecord(value)])),
    references: new Map(names.map(([name, value]) => [name, readName(value)])),
  };
}
