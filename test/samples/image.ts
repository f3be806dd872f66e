import { EMPTY_IMAGE_CONFIG } from '../../agent/images/store/image-config.ts';
import type { Image } from '../../agent/images/store/image-store.ts';

export const ID = `sha256:${'1'.repeat(64)}`;
export const OTHER_ID = `sha256:${'2'.repeat(64)}`;
export const DIGEST = `sha256:${'d'.repeat(64)}`;

/** Returns an image with the given fields replaced. */
export function image(changes: Partial<Image> = {}): Image {
  return {
    id: ID,
    references: [],
    createdAtMs: 0,
    sizeBytes: 0,
    os: 'linux',
    architecture: 'amd64',
    variant: '',
    config: { ...EMPTY_IMAGE_CONFIG, cmd: ['run'] },
    layers: [],
    digests: [],
    localReferences: [],
    localNamedAtMs: [],
    lastUsedAtMs: 0,
    author: '',
    comment: '',
    ...changes,
  };
}
