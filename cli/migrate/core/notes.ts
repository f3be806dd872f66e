/** Something that is not the same after the move. What is `unsupported` keeps its group in Docker. */
export interface Note {
  readonly verdict: 'changed' | 'unsupported';
  /** What differs and, if it is unsupported, what would help. It has no values of variables or options. */
  readonly text: string;
}

export const changed = (text: string): Note => ({ verdict: 'changed', text });
export const unsupported = (text: string): Note => ({ verdict: 'unsupported', text });

export function verdictOf(notes: readonly Note[]): Note['verdict'] | 'same' {
  if (notes.length === 0) return 'same';
  return notes.some(({ verdict }) => verdict === 'unsupported') ? 'unsupported' : 'changed';
}
