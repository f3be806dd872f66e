import type { Operation, SequentialModel } from './history.ts';

/** The operations of a register. */
export type RegisterInput =
  | { readonly kind: 'read' }
  | { readonly kind: 'write'; readonly value: string }
  /** Writes only if the current value is `expected`. */
  | { readonly kind: 'swap'; readonly expected: string; readonly value: string };

/** The value that was read or written. */
export type RegisterOutput = string;

export type RegisterOperation = Operation<RegisterInput, RegisterOutput>;

/** A register that is initially empty. Swaps that fail are not recorded, because they prove nothing. */
export const REGISTER: SequentialModel<string, RegisterInput, RegisterOutput> = {
  initial: '',
  step: (state, input, output) => {
    switch (input.kind) {
      case 'read':
        return output === undefined || output === state ? state : undefined;
      case 'write':
        return input.value;
      case 'swap':
        if (state === input.expected) return input.value;
        return output === undefined ? state : undefined;
    }
  },
  keyOf: (state) => state,
};

/**
 * Removes writes with an unknown result whose value no client saw. They cannot explain any result, provided that all
 * written values are unique.
 */
export function withoutUnseen(history: readonly RegisterOperation[]): readonly RegisterOperation[] {
  let kept = history;
  for (;;) {
    const seen = new Set<string>();
    for (const { input, returned } of kept) {
      if (input.kind === 'swap') seen.add(input.expected);
      if (input.kind === 'read' && returned !== undefined) seen.add(returned.output);
    }
    const next = kept.filter(
      ({ input, returned }) => returned !== undefined || (input.kind !== 'read' && seen.has(input.value)),
    );
    if (next.length === kept.length) return kept;
    kept = next;
  }
}
