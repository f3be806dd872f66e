import { hexOf } from '../../../../lib/text/units.ts';

export const BUILD_ID_BYTES = 16;
const PATTERN = /^build-[0-9a-f]{32}$/;

export function buildContainerId(bytes: Uint8Array): string {
  return `build-${hexOf(bytes)}`;
}

/** Reports whether an ID is that of a RUN container, which only the builder cleans up. */
export function isBuildContainerId(id: string): boolean {
  return PATTERN.test(id);
}
