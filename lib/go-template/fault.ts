/** An error in a template. `at` is the offset of the error in the template's text. */
export class TemplateFault extends Error {
  readonly at: number;
  /** A hint; empty when the message is enough. */
  readonly help: string;

  constructor(message: string, at: number, help = '') {
    super(message);
    this.name = 'TemplateFault';
    this.at = at;
    this.help = help;
  }
}

/** Returns line and column of an offset, counted from 1: `2:15`. */
export function placeOf(text: string, at: number): string {
  const before = text.slice(0, at).split('\n');
  return `${before.length}:${(before.at(-1) ?? '').length + 1}`;
}
