/**
 * Wraps a script for a shell that reads it from standard input. The shell then reads all of it before it runs any, so
 * that no command takes the rest of the script as its input, and a script that arrives in part does nothing.
 */
export function withoutInput(script: string): string {
  return `{\n${script}\n} </dev/null\n`;
}

const PLAIN_WORD = /^[\w@%+=:,./-]+$/;

/** Quotes words for a POSIX shell. */
export function formatCommand(words: readonly string[]): string {
  return words.map((word) => (PLAIN_WORD.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)).join(' ');
}
