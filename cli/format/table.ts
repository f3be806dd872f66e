const MIN_CELL_WIDTH = 10;
const CELL_PADDING = 3;

export function formatTable(
  header: readonly string[],
  rows: readonly (readonly string[])[],
  minWidth = MIN_CELL_WIDTH,
): string {
  const lines = [header, ...rows];
  const widths = header.map((_, column) =>
    Math.max(minWidth, ...lines.map((line) => (line[column] ?? '').length + CELL_PADDING)),
  );
  return lines
    .map((line) =>
      header
        .map((_, column) => {
          const cell = (line[column] ?? '').replaceAll(/\s*\n\s*/g, ' ');
          return column === header.length - 1 ? cell : cell.padEnd(widths[column] ?? 0);
        })
        .join(''),
    )
    .map((line) => `${line.trimEnd()}\n`)
    .join('');
}

/** Truncates a text to `length` characters including an ellipsis. */
export function ellipsis(text: string, length: number): string {
  return text.length <= length ? text : `${text.slice(0, Math.max(0, length - 1))}…`;
}
