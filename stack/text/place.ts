export interface Place {
  /** As named by the user. */
  readonly file: string;
  /** From 1. */
  readonly line: number;
  /** From 1, in characters. */
  readonly column: number;
}

/** Formats `stack.yml:12:7`, as editors and compilers do. */
export function formatPlace({ file, line, column }: Place): string {
  return `${file}:${line}:${column}`;
}
