import type { Platform } from '../../../../lib/domain/image.ts';
import { failedPrecondition, invalidArgument, notFound } from '../../../../lib/errors.ts';
import {
  formatReference,
  type ImageReference,
  repositoryOf,
} from '../../../../lib/images/image-reference.ts';
import { formatPlatform, normalArchitecture, platformRank } from '../../../../lib/images/platform.ts';
import type { BlobDescriptor } from '../../../../registry/registry-client.ts';
import type { ReceivedImage } from '../../store/image-intake.ts';

export interface LayerPair {
  readonly diffId: string;
  readonly blob: BlobDescriptor;
}

/** Pairs the layers of a manifest with those of its configuration. Throws INVALID_ARGUMENT when they do not match. */
export function pairLayers(
  diffIds: readonly string[],
  blobs: readonly BlobDescriptor[],
  imageName: string,
): readonly LayerPair[] {
  if (diffIds.length !== blobs.length) {
    throw invalidArgument(
      `${imageName} has ${blobs.length} layers, but its configuration lists ${diffIds.length}`,
    );
  }
  return blobs.map((blob, index) => ({ blob, diffId: diffIds[index] ?? '' }));
}

/** Returns each missing layer once, lowest first. An image may contain the same layer twice. */
export function layersToFetch(pairs: readonly LayerPair[], missing: readonly string[]): readonly LayerPair[] {
  const wanted = new Set(missing);
  return pairs.filter(({ diffId }) => wanted.delete(diffId));
}

/**
 * Checks the platform of an image without an index. Throws when the image cannot run here, or when the user asked for
 * another platform; otherwise returns a warning or an empty text.
 */
export function checkPlatform(
  document: Platform,
  wanted: Platform,
  { isExplicit, what }: { readonly isExplicit: boolean; readonly what: string },
): string {
  const { os, architecture } = document;
  if (os !== '' && os !== 'linux') {
    throw failedPrecondition(`${what} is for ${os}, but Skep only runs Linux images`);
  }
  if (architecture === '') return '';
  // Many image configurations omit the variant, so assume the wanted one if the architecture matches.
  const isSame = normalArchitecture(architecture) === normalArchitecture(wanted.architecture);
  const variant = document.variant || (isSame ? wanted.variant : '');
  if (platformRank(wanted, { os: 'linux', architecture, variant }) !== undefined) return '';
  const message = `${what} is for ${formatPlatform({ os: 'linux', architecture, variant: document.variant })}`;
  if (isExplicit) throw notFound(`${message}, not for ${formatPlatform(wanted)}`);
  return `${message}, and this node is ${formatPlatform(wanted)}: its programs may not run`;
}

/** As in Docker, an image that was pulled by digest gets no tag. */
export function namesOf(
  reference: ImageReference,
  digest: string,
): Pick<ReceivedImage, 'references' | 'digests'> {
  return {
    references: reference.digest === null ? [formatReference(reference)] : [],
    digests: [`${repositoryOf(reference)}@${digest}`],
  };
}
