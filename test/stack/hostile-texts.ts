// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files look like those of templates.
import { MAX_FILE_BYTES } from '../../stack/bounds.ts';

/** A text that could need much time or memory, with the expected error; undefined if the text is valid. */
export interface HostileText {
  readonly name: string;
  readonly text: string;
  readonly refusal: RegExp | undefined;
}

const WEB = 'services:\n  web:\n    image: x\n';

/** Repeats a piece of text up to `bytes`, by default up to the maximum size of a file. */
function filled(
  piece: string | ((index: number) => string),
  before = '',
  after = '',
  bytes = MAX_FILE_BYTES - 100,
): string {
  const parts = [before];
  let length = before.length + after.length;
  for (let index = 0; ; index++) {
    const next = typeof piece === 'string' ? piece : piece(index);
    length += next.length;
    if (length > bytes) return `${parts.join('')}${after}`;
    parts.push(next);
  }
}

function keys(count: number): string {
  return Array.from({ length: count }, (_, index) => `k${index}: 1`).join(', ');
}

/** Each list contains the previous one ten times. */
function bomb(): string {
  const lines = ['a0: &a0 [x, x, x, x, x, x, x, x, x, x]'];
  for (let index = 1; index < 12; index++) {
    lines.push(
      `a${index}: &a${index} [${Array(10)
        .fill(`*a${index - 1}`)
        .join(', ')}]`,
    );
  }
  return lines.join('\n');
}

const TOO_MANY_TOKENS = /more than \d+ tokens/;
const TOO_MANY_VALUES = /the file has more than \d+ values/;

export const HOSTILE_TEXTS: readonly HostileText[] = [
  { name: 'an alias bomb', text: bomb(), refusal: TOO_MANY_VALUES },
  {
    name: 'a bomb of merge keys',
    text: `a: &a {${keys(1_000)}}\nb: {<<: [${Array(5_000).fill('*a').join(', ')}]}`,
    refusal: TOO_MANY_VALUES,
  },
  { name: 'only opening brackets', text: filled('['), refusal: /brackets are nested more than/ },
  { name: 'only closing brackets', text: filled('}'), refusal: /unexpected closing bracket/ },
  { name: 'commas', text: filled(', ', '['), refusal: TOO_MANY_TOKENS },
  { name: 'aliases', text: filled('*a\n'), refusal: TOO_MANY_TOKENS },
  { name: 'directives', text: filled('%A a\n'), refusal: TOO_MANY_TOKENS },
  { name: 'comments', text: filled('#\n'), refusal: TOO_MANY_TOKENS },
  { name: 'documents', text: filled('---\n'), refusal: TOO_MANY_TOKENS },
  {
    name: 'deep indentation',
    text: filled((index) => `${' '.repeat(index)}a:\n`),
    refusal: /are nested more than/,
  },
  {
    name: 'a file that is too large',
    text: filled('#', '', '', MAX_FILE_BYTES + 10),
    refusal: /is larger than/,
  },
  {
    name: 'one long text',
    text: filled('x', `${WEB}    user: "`, '"'),
    refusal: /specification has \d+ bytes/,
  },
  {
    name: 'nested defaults',
    text: filled('${A:-', `${WEB}    user: "`, '"'),
    refusal: /is not closed/,
  },
  {
    name: 'ranges of ports',
    text: filled((index) => `      - ${index + 1}-${index + 1_000}:80\n`, `${WEB}    ports:\n`, '', 120_000),
    refusal: /has more than \d+ items/,
  },
  {
    name: 'services that extend a large one',
    text: filled(
      (index) => `  s${index}: {extends: web}\n`,
      `${WEB}    environment: {${keys(900)}}\n`,
      '',
      20_000,
    ),
    refusal: /inherit more than \d+ values/,
  },
  {
    name: 'services with one error each',
    text: filled((index) => `  s${index}: {image: x, user: a b}\n`, 'services:\n', '', 25_000),
    refusal: /user "a b"/,
  },
  {
    name: 'unknown keys',
    text: filled((index) => `    k${index}: 1\n`, WEB, '', 60_000),
    refusal: /has the unknown key "k0"/,
  },
  {
    name: 'too many services',
    text: filled((index) => `  s${index}: {image: x}\n`, 'services:\n', '', 35_000),
    refusal: /more than \d+ services/,
  },
  {
    name: 'valid services',
    text: filled((index) => `  s${index}: {image: x}\n`, 'services:\n', '', 15_000),
    refusal: undefined,
  },
];
