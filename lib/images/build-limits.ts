/** The builder keeps all entries of a context in memory. */
export const MAX_CONTEXT_ENTRIES = 500_000;
