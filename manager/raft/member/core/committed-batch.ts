import type { Entry } from '../../core/entry.ts';
import type { CommittedBatch, ProposedBatch } from '../thread-messages.ts';

/** An entry for the application, with the number of its proposal; 0 if another member proposed it. */
export interface NumberedEntry {
  readonly entry: Entry;
  readonly proposal: number;
}

export function packBatch(numbered: readonly NumberedEntry[], lastIndex: number): CommittedBatch {
  return {
    kind: 'committed',
    ...packBytes(numbered.map(({ entry }) => entry.data)),
    indexes: numbered.map(({ entry }) => entry.index),
    proposals: numbered.map(({ proposal }) => proposal),
    lastIndex,
  };
}

export function packProposals(payloads: readonly Uint8Array[], firstProposal: number): ProposedBatch {
  return { kind: 'propose', firstProposal, ...packBytes(payloads) };
}

/** Splits a batch into its proposals without copying. */
export function unpackProposals({ bytes, ends }: ProposedBatch): readonly Uint8Array[] {
  return ends.map((end, index) => bytes.subarray(ends[index - 1] ?? 0, end));
}

/**
 * Copies the payloads into one new buffer, which can be transferred to another thread. The payloads themselves may be
 * small parts of large buffers, which would be copied as a whole.
 */
function packBytes(payloads: readonly Uint8Array[]): { readonly bytes: Uint8Array; readonly ends: number[] } {
  const ends: number[] = [];
  let byteLength = 0;
  for (const data of payloads) {
    byteLength += data.byteLength;
    ends.push(byteLength);
  }
  const bytes = new Uint8Array(byteLength);
  for (const [index, data] of payloads.entries()) bytes.set(data, (ends[index] ?? 0) - data.byteLength);
  return { bytes, ends };
}
