import assert from 'node:assert/strict';
import type { SavedImages } from '../../agent/volumes/backup/swarm-copies.ts';

const unexpected = (): never => assert.fail('this node has no images');

export const NO_IMAGES: SavedImages = { list: () => [], save: unexpected, load: unexpected, tag: unexpected };
