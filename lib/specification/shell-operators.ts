/** Returns a warning if a command was written for a shell, although it runs without one. */
export function shellOperatorWarning(words: readonly string[]): string | undefined {
  const operator = words.find((word) => /^(?:&&?|\|\|?|<|\d?>>?|\d?>&\d|\S*;)$/.test(word));
  if (operator === undefined) return undefined;
  return `the command runs without a shell, so "${operator}" has no special meaning; use sh -c '...'`;
}
