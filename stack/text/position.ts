/** A position in a stack file. */
export interface Position {
  /** The file name as the user wrote it. */
  readonly file: string;
  /** Starts at 1. */
  readonly line: number;
  /** Starts at 1, and counts characters. */
  readonly column: number;
}

/** Formats `stack.yml:12:7`, as editors and compilers do. */
export function formatPosition({ file, line, column }: Position): string {
  return `${file}:${line}:${column}`;
}

/** The names of the two texts of a pasted stack. */
export const PASTED_FILE = 'compose.yaml';
export const PASTED_VARIABLES = '.env';
