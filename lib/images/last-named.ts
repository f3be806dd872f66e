import type { NodeImage } from '../domain/objects.ts';

export type NamedImage = Pick<NodeImage, 'imageId' | 'localReferences' | 'localNamedAtMs'>;

/** Returns the image that got this name last from a user, and not from a registry. */
export function lastNamed(images: readonly NamedImage[], name: string): NamedImage | undefined {
  const namedAtMs = (image: NamedImage) => image.localNamedAtMs[image.localReferences.indexOf(name)] ?? 0;
  const named = images.filter(({ localReferences }) => localReferences.includes(name));
  return named.sort((left, right) => namedAtMs(right) - namedAtMs(left))[0];
}
