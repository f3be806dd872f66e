// The format of an ID shows who owns a container, so that each owner only removes its own.

import { hexOf } from '../../../lib/text/units.ts';

export const BUILD_ID_BYTES = 16;
const BUILD_ID = /^build-[0-9a-f]{32}$/;

export function buildContainerId(bytes: Uint8Array): string {
  return `build-${hexOf(bytes)}`;
}

/** Reports whether an ID is that of a RUN container, which only the builder cleans up. */
export function isBuildContainerId(id: string): boolean {
  return BUILD_ID.test(id);
}

const LOCAL_ID = /^[0-9a-f]{64}$/;

/** Reports whether an ID belongs to a standalone container. Task IDs have a different length. */
export function isLocalContainerId(id: string): boolean {
  return LOCAL_ID.test(id);
}
