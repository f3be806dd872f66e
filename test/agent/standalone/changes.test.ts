import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readChanges } from '../../../agent/standalone/core/changes.ts';
import { containerPath } from '../../../agent/standalone/core/unpack-arguments.ts';

const MOUNT_POINTS = ['etc/hosts', 'dev', 'proc', 'made/for/volume'];
function changes(...entries: readonly string[]) {
  const bytes = Buffer.from(entries.map((entry) => `${entry}\0`).join(''));
  return readChanges(bytes, MOUNT_POINTS).map(({ kind, path }) => `${kind} ${path}`);
}

describe('the changed files of a container', () => {
  it('do not include the mount points that its start created', () => {
    assert.deepEqual(
      changes('T/etc', 'E/etc/hosts', 'F/dev', 'F/proc', 'F/made', 'F/made/for', 'F/made/for/volume'),
      [],
    );
  });

  it('include a mount point with content, and its parent folders', () => {
    assert.deepEqual(changes('A/etc/hosts', 'T/etc'), ['changed /etc', 'added /etc/hosts']);
    assert.deepEqual(changes('F/made', 'F/made/for', 'A/made/for/x'), [
      'added /made',
      'added /made/for',
      'added /made/for/x',
    ]);
    assert.deepEqual(changes('F/dev', 'A/dev/x'), ['added /dev', 'added /dev/x']);
  });

  it('include the parent folders of changed files, as changed unless they are new', () => {
    assert.deepEqual(changes('C/usr/lib/x', 'D/bin/vi'), [
      'changed /bin',
      'deleted /bin/vi',
      'changed /usr',
      'changed /usr/lib',
      'changed /usr/lib/x',
    ]);
  });

  it('include a folder with only a new time, unless it contains mount points', () => {
    assert.deepEqual(changes('T/var', 'T/etc', 'M/dev'), ['changed /dev', 'changed /var']);
  });
});

describe('a path in a container', () => {
  it('is normalized, and shows whether a link at its end is followed', () => {
    const plain = (text: string) => Object.values(containerPath(text));
    assert.deepEqual(plain('/a//b/./c'), ['/a/b/c', 'c', false]);
    assert.deepEqual(plain('a/../../b/'), ['/b', 'b', true]);
    assert.deepEqual(plain('/a/.'), ['/a', 'a', true]);
    assert.deepEqual(plain('/a/...'), ['/a/...', '...', false]);
    assert.deepEqual(plain('/..'), ['/', '.', true]);
  });

  it('is refused if it is empty, too long or contains a zero byte', () => {
    for (const text of ['', 'a\0b', 'ü'.repeat(2_048)]) {
      assert.throws(() => containerPath(text), { code: 'INVALID_ARGUMENT' });
    }
  });
});
