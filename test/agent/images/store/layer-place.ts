import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import {
  assembleLayer,
  type RecordedLayer,
  type UnpackedBlob,
  unpackBlob,
} from '../../../../agent/images/store/layer-assemble.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { UNPACK_BINARY } from './workspace.ts';

export interface UnpackedPlace {
  readonly layer: RecordedLayer;
  readonly unpacked: UnpackedBlob;
}

/** A signal that is never aborted. */
export const NEVER = new AbortController().signal;

/** Creates a folder for a layer and its record. */
export function emptyPlace(folder: string): RecordedLayer {
  const layer = { treeFolder: join(folder, 'tree'), recordFolder: folder, binaryPath: UNPACK_BINARY };
  mkdirSync(layer.treeFolder, { mode: 0o755 });
  return layer;
}

/** Writes the bytes to a file, and unpacks it with a record. */
export async function unpackBytes(test: TestContext, bytes: Uint8Array): Promise<UnpackedPlace> {
  const folder = makeFolder(test);
  const layer = emptyPlace(folder);
  const path = join(folder, 'input');
  writeFileSync(path, bytes);
  const request = { ...layer, source: { kind: 'file', path } as const, hashesInput: true };
  return { layer, unpacked: await unpackBlob(request, () => undefined, NEVER) };
}

/** Returns the tar that is assembled from an unpacked layer. */
export async function assembled(layer: RecordedLayer): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of assembleLayer(layer, NEVER)) chunks.push(chunk);
  return Buffer.concat(chunks);
}
