import { SkepError } from '../../../../lib/errors.ts';
import { matchesLabel } from '../../../../lib/text/labels.ts';
import type { Image, PruneRequest, RemovedImage } from '../image-store.ts';
import {
  findImage,
  type ImageCatalog,
  listImages,
  namesRemovedWith,
  nameToRemove,
  neededLayers,
  showImage,
  withoutImages,
  withoutNames,
} from './image-catalog.ts';

export interface ImageUsers {
  /** Reports use by a task, a container or a build. */
  readonly inUse: (imageId: string) => boolean;
  /** Reports use by a running transfer or save. */
  readonly isHeld: (imageId: string) => boolean;
}

export interface Removal {
  readonly catalog: ImageCatalog;
  readonly removed: RemovedImage;
}

export function unusedLayers(before: ImageCatalog, after: ImageCatalog): readonly string[] {
  const needed = neededLayers(after);
  return [...neededLayers(before)].filter((layer) => !needed.has(layer));
}

/** Returns the catalog without these images. `removed.deleted` lists them and the layers that no other image needs. */
export function removeImages(catalog: ImageCatalog, ids: readonly string[]): Removal {
  const after = withoutImages(catalog, new Set(ids));
  const untagged = ids.flatMap((id) => {
    const { references, digests } = showImage(catalog, id);
    return [...references, ...digests];
  });
  return { catalog: after, removed: { untagged, deleted: [...ids, ...unusedLayers(catalog, after)] } };
}

/**
 * Plans the removal of the image that `text` names. If the image has further names, only this name is removed. Throws
 * FAILED_PRECONDITION when the image is in use, or when `text` is the ID of an image with several names and `force` is
 * false.
 */
export function planRemoval(
  catalog: ImageCatalog,
  text: string,
  { force, inUse, isHeld }: ImageUsers & { readonly force: boolean },
): Removal {
  const nameOnly = nameToRemove(catalog, text);
  if (nameOnly !== null) {
    const untagged = namesRemovedWith(catalog, nameOnly);
    return { catalog: withoutNames(catalog, nameOnly.id, untagged), removed: { untagged, deleted: [] } };
  }
  const id = findImage(catalog, text);
  const { references: names } = showImage(catalog, id);
  if (names.length > 1 && !force) {
    throw new SkepError('FAILED_PRECONDITION', `image ${text} has several names: ${names.join(', ')}`, {
      help: 'remove them one by one, or use --force',
    });
  }
  if (inUse(id)) {
    throw new SkepError('FAILED_PRECONDITION', `image ${text} is in use by a task on this node`, {
      help: 'remove or update the services that use it first',
    });
  }
  if (isHeld(id)) {
    throw new SkepError('FAILED_PRECONDITION', `image ${text} is being transferred or saved`, {
      help: 'try again when the transfer is finished',
    });
  }
  return removeImages(catalog, [id]);
}

function hasLabel(labels: Readonly<Record<string, string>>, filter: string): boolean {
  return filter.startsWith('!') ? !matchesLabel(labels, filter.slice(1)) : matchesLabel(labels, filter);
}

export function isPruned(image: Image, { all, untilMs, labels }: PruneRequest): boolean {
  if (!all && image.references.length > 0) return false;
  if (untilMs > 0 && image.createdAtMs >= untilMs) return false;
  return labels.every((filter) => hasLabel(image.config.labels, filter));
}

/** Selects the images of a prune: unused, unnamed (`all`: named ones too), old enough, with matching labels. */
export function planPrune(
  catalog: ImageCatalog,
  request: PruneRequest,
  { inUse, isHeld }: ImageUsers,
): readonly string[] {
  return listImages(catalog)
    .filter((image) => isPruned(image, request))
    .map(({ id }) => id)
    .filter((id) => !inUse(id) && !isHeld(id));
}
