import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseTmpfs } from '../../../lib/specification/mount.ts';
import { usageError } from '../../harness/refusal.ts';

describe('parseTmpfs', () => {
  const tmpfsRows: readonly (readonly [options: string, settings: object])[] = [
    ['', {}],
    [':size=64m,mode=755,ro,nosuid', { readOnly: true, sizeBytes: 67_108_864, mode: 0o755 }],
    [
      ':exec,uid=1000,gid=1000,size=10%,nr_inodes=4k',
      { options: 'exec,uid=1000,gid=1000,size=10%,nr_inodes=4k' },
    ],
    [
      ':suid,dev,noatime,nodiratime,nr_blocks=64,mpol=interleave:0',
      { options: 'suid,dev,noatime,nodiratime,nr_blocks=64,mpol=interleave:0' },
    ],
    [':rw,noexec,nosuid,nodev,relatime,defaults,async,rprivate', {}],
    [':exec,ro,uid=1,size=5%,noexec,rw,uid=2,size=1k', { sizeBytes: 1024, options: 'uid=2' }],
    [':size=1k,size=5%', { options: 'size=5%' }],
  ];
  for (const [options, settings] of tmpfsRows) {
    it(`accepts --tmpfs /run${options}`, () => {
      assert.deepEqual(parseTmpfs(`/run${options}`), {
        kind: 'tmpfs',
        target: '/run',
        readOnly: false,
        ...settings,
      });
    });
  }

  it('refuses unsupported options by name', () => {
    const rows: readonly (readonly [string, RegExp])[] = [
      ['run', /"run" is not an absolute path/],
      ['/run:shared', /the option "shared" is not supported/],
      ['/run:huge=always', /the option "huge" is not supported/],
      ['/run:size=x', /size must be a number of bytes, or 1% to 100%/],
      ['/run:size=101%', /size must be a number of bytes, or 1% to 100%/],
      ['/run:mode=9', /the mode "9" is not octal/],
      ['/run:uid=bee', /uid must be a number/],
      ['/run:uid', /uid must be a number/],
    ];
    for (const [text, words] of rows) {
      assert.throws(() => parseTmpfs(text), usageError(words));
    }
  });
});
