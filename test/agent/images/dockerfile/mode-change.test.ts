import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { changeMode, parseModeChange } from '../../../../agent/images/dockerfile/mode-change.ts';

describe('a symbolic mode change', () => {
  // The results are those of GNU chmod with the umask 022.
  const table: readonly (readonly [text: string, from: number, to: number, isFolder?: boolean])[] = [
    ['+x', 0o644, 0o755],
    ['+w', 0o444, 0o644],
    ['a+w', 0o444, 0o666],
    ['u+x', 0o644, 0o744],
    ['go-rwx', 0o755, 0o700],
    ['go=', 0o755, 0o700],
    ['=r', 0o777, 0o444],
    ['u=rwX,go=rX', 0o600, 0o644],
    ['u=rwX,go=rX', 0o700, 0o755],
    ['u=rwX,go=rX', 0o600, 0o755, true],
    ['u+s,g+s,+t', 0o755, 0o7755],
    ['ug+rw-x', 0o711, 0o661],
    ['a-x+X', 0o755, 0o644],
  ];
  for (const [text, from, to, isFolder = false] of table) {
    it(`${text} changes ${from.toString(8)} to ${to.toString(8)}${isFolder ? ' for a folder' : ''}`, () => {
      const change = parseModeChange(text);
      assert.ok(change);
      assert.equal(changeMode(change, from, isFolder).toString(8), to.toString(8));
    });
  }

  it('is refused if it is invalid', () => {
    for (const text of ['', 'x', 'u', 'u+y', 'u+x,', ',u+x', '0755', 'b+x', 'u+x g+x', `+${'x'.repeat(100)}`])
      assert.equal(parseModeChange(text), null, text);
  });
});
