/** A single change such as `u+x`. */
interface ModeStep {
  readonly classes: string;
  readonly sign: '+' | '-' | '=';
  readonly permissions: string;
}

/** A symbolic mode of chmod: `+x`, `u=rwX,go=rX`. */
export interface ModeChange {
  readonly text: string;
  readonly steps: readonly ModeStep[];
}

/** A change without u, g, o or a leaves these bits alone, as chmod does with the usual umask. */
const UMASK = 0o022;
const ALL = 0o7777;
const CLASS_BITS: Readonly<Record<string, number>> = { u: 0o4700, g: 0o2070, o: 0o1007, a: ALL };
const PERMISSION_BITS: Readonly<Record<string, number>> = {
  r: 0o444,
  w: 0o222,
  x: 0o111,
  s: 0o6000,
  t: 0o1000,
};

/** Returns null when the text is not a symbolic mode. */
export function parseModeChange(text: string): ModeChange | null {
  if (text.length > 100 || !/^(?:[ugoa]*(?:[+=-][rwxXst]*)+(?:,(?!$)|$))+$/.test(text)) return null;
  const steps = text.split(',').flatMap((clause) => {
    const [classes = ''] = /^[ugoa]*/.exec(clause) ?? [];
    return [...clause.matchAll(/([+=-])([rwxXst]*)/g)].map(
      ([, sign, permissions = '']): ModeStep => ({
        classes,
        sign: sign === '+' || sign === '-' ? sign : '=',
        permissions,
      }),
    );
  });
  return { text, steps };
}

function bitsOf(letters: string, table: Readonly<Record<string, number>>): number {
  return [...letters].reduce((bits, letter) => bits | (table[letter] ?? 0), 0);
}

/** Applies a symbolic mode. `X` means `x` for folders and for files that already have an execute bit. */
export function changeMode({ steps }: ModeChange, mode: number, isFolder: boolean): number {
  let changed = mode;
  for (const { classes, sign, permissions } of steps) {
    const classBits = classes === '' ? ALL : bitsOf(classes, CLASS_BITS);
    const isExecutable = isFolder || (changed & 0o111) !== 0;
    const plainPermissions = permissions.replaceAll('X', isExecutable ? 'x' : '');
    let bits = bitsOf(plainPermissions, PERMISSION_BITS) & classBits;
    if (classes === '') bits &= ~UMASK;
    if (sign === '=') changed &= ~classBits;
    changed = sign === '-' ? changed & ~bits : changed | bits;
  }
  return changed;
}
