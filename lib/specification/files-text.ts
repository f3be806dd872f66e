import type { FileKind, FileReference } from '../domain/objects.ts';
import { pathInContainer } from '../services/file-versions.ts';

const READABLE_BY_ALL = 0o444;

function fileText(kind: FileKind, reference: FileReference): string {
  const { name, uid, gid, mode, version, fixed, onChange, signal } = reference;
  const notes = [
    ...(version === undefined ? [] : [`${fixed === true ? 'always ' : ''}version ${version}`]),
    ...(uid === '0' && gid === '0' ? [] : [`of ${uid}:${gid}`]),
    ...(mode === READABLE_BY_ALL ? [] : [`mode 0${mode.toString(8)}`]),
    ...(onChange === undefined ? [] : [`on change ${signal === undefined ? onChange : `signal ${signal}`}`]),
  ];
  const path = pathInContainer(kind, reference);
  return notes.length === 0 ? `${name} → ${path}` : `${name} → ${path} (${notes.join(', ')})`;
}

export function filesText(kind: FileKind, references: readonly FileReference[]): string {
  return references.map((reference) => fileText(kind, reference)).join(', ');
}
