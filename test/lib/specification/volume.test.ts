import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { UsageError } from '../../../lib/errors.ts';
import { parseVolume } from '../../../lib/specification/mount.ts';

function here(path: string): string {
  return path.startsWith('/') ? path : `/here/${path}`;
}

describe('the short syntax of a volume', () => {
  const rows: readonly (readonly [text: string, mount: object])[] = [
    ['/data', { kind: 'volume', source: '', target: '/data', readOnly: false }],
    ['db:/data', { kind: 'volume', source: 'db', target: '/data', readOnly: false }],
    ['db:/data:ro,nocopy', { kind: 'volume', source: 'db', target: '/data', readOnly: true, noCopy: true }],
    ['/src:/data:z', { kind: 'bind', source: '/src', target: '/data', readOnly: false, relabel: 'shared' }],
    [
      '/src:/data:ro,Z',
      { kind: 'bind', source: '/src', target: '/data', readOnly: true, relabel: 'private' },
    ],
    ['web:/data:z', { kind: 'volume', source: 'web', target: '/data', readOnly: false }],
    ['./src:/data', { kind: 'bind', source: '/here/./src', target: '/data', readOnly: false }],
    ['.:/data', { kind: 'bind', source: '/here/.', target: '/data', readOnly: false }],
    [
      '/src:/data:ro,rslave,bind-nonrecursive',
      {
        kind: 'bind',
        source: '/src',
        target: '/data',
        readOnly: true,
        propagation: 'rslave',
        recursive: 'disabled',
      },
    ],
  ];
  for (const [text, mount] of rows) {
    it(`accepts ${text}`, () => {
      const isBind = 'kind' in mount && mount.kind === 'bind';
      assert.deepEqual(parseVolume(text, here), { ...mount, ...(isBind ? { createMountpoint: true } : {}) });
    });
  }

  for (const text of [
    'data',
    'db:data',
    ':/data',
    '/a:/b:ro:rw',
    '/a:/b:bogus',
    '/a:/',
    'db:/data:rslave',
    '/a:/b:nocopy',
  ]) {
    it(`refuses "${text}"`, () => {
      assert.throws(() => parseVolume(text, here), UsageError);
    });
  }
});
