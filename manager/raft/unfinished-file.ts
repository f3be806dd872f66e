import { replaceFile } from '../../platform/files.ts';

/** Returns the name of a file while it is being written. Files with such a name are removed after a crash. */
export function temporaryName(file: string): string {
  return `${file}.tmp`;
}

export function isTemporary(name: string): boolean {
  return name.endsWith('.tmp');
}

/** Writes a file atomically and durably. */
export function putFile(file: string, parts: readonly Uint8Array[]): Promise<void> {
  return replaceFile(file, parts, { temporary: temporaryName(file) });
}
