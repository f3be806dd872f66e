// Gives all cases of a letter one form in escaped paths. HAProxy's `lower` only knows ASCII.

/** The parts of Unicode beyond ASCII whose letters have cases. Searching all of it would delay the daemon's start. */
const CASED_RANGES = [
  [0xb5, 0x58f],
  [0x10a0, 0x13ff],
  [0x1c80, 0x2d2f],
  [0xa640, 0xabbf],
  [0xff21, 0xff5a],
  [0x10400, 0x10d8f],
  [0x118a0, 0x118df],
  [0x16e40, 0x16edf],
  [0x1e900, 0x1e94f],
] as const;

function escaped(letter: string): string {
  return encodeURIComponent(letter).toLowerCase();
}

function foldedLetter(letter: string): string {
  const upper = letter.toUpperCase().length === letter.length ? letter.toUpperCase() : letter;
  const [lower = upper] = upper.toLowerCase();
  // A path that grew might not fit into HAProxy's buffer.
  return lower !== upper && escaped(lower).length > escaped(upper).length ? upper : lower;
}

function listFolds(): ReadonlyMap<string, string> {
  const folds = new Map<string, string>();
  for (const [first, last] of CASED_RANGES) {
    for (let code: number = first; code <= last; code++) {
      const letter = String.fromCodePoint(code);
      const folded = foldedLetter(letter);
      if (folded !== letter) folds.set(escaped(letter), escaped(folded));
    }
  }
  return folds;
}

const FOLDS = listFolds();

export function foldCase(path: string): string {
  return path
    .toLowerCase()
    .replaceAll(/%(?:[cd].|e.%[89ab].|f.%[89ab].%[89ab].)%[89ab]./g, (letter) => FOLDS.get(letter) ?? letter);
}

/** Returns the lines that set a variable to {@link foldCase} of a sample. */
export function foldCaseLines(variable: string, sample: string): readonly string[] {
  return [
    `http-request set-var(${variable}) ${sample},lower`,
    `http-request set-var(${variable}) var(${variable}),lua.fold_case if { var(${variable}) -m reg '%[c-f]' }`,
  ];
}

export const CASE_SCRIPT = `local folds = {
${[...FOLDS].map(([letter, folded]) => `['${letter}']='${folded}',`).join('\n')}
}
local more = '%%[89ab].'

core.register_converters('fold_case', function(path)
  return (path:gsub('%%[cd].' .. more, folds):gsub('%%e.' .. more:rep(2), folds):gsub('%%f.' .. more:rep(3), folds))
end)
`;
