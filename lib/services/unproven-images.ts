import type { Service } from '../domain/objects.ts';
import { parseReferenceOrNull, repositoryOf } from '../images/image-reference.ts';

/** Reports whether a service or task has yet to prove that it may read the repository of the image. */
export function isUnproven({ unprovenImages }: Pick<Service, 'unprovenImages'>, image: string): boolean {
  if (unprovenImages === undefined) return false;
  const reference = parseReferenceOrNull(image);
  return reference !== null && unprovenImages.items.includes(repositoryOf(reference));
}
