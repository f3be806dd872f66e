import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { gatherList, planCopy } from '../../../agent/builder/core/copy-plan.ts';
import {
  followPath,
  parseListing,
  type SourceEntry,
  type SourceMatch,
  subtree,
} from '../../../agent/builder/core/source-tree.ts';
import { isTarStart } from '../../../agent/images/store/core/tar-header.ts';
import { resolveOwner } from '../../../agent/standalone/unpack-process.ts';
import { ignorePatterns } from '../../../lib/text/path-pattern.ts';
import { tarOf } from './build-node.ts';

function entry(path: string, kind: SourceEntry['kind'] = 'file', target = ''): SourceEntry {
  return { path, realPath: path, kind, mode: 0o644, uid: 0, gid: 0, sizeBytes: 1, target };
}

const file: SourceMatch = { path: 'a/f', entries: [entry('a/f')] };
const folder: SourceMatch = {
  path: 'd',
  entries: [entry('d', 'folder'), entry('d/x'), entry('d/s', 'folder'), entry('d/s/y')],
};

function planned(matches: readonly SourceMatch[], destination: string, changes = {}): unknown {
  const settings = {
    destination,
    isFolder: false,
    keepsParents: false,
    exclude: ignorePatterns([]),
    ...changes,
  };
  return planCopy(matches, settings).map((batch) => [batch.folder, ...batch.entries.map(({ name }) => name)]);
}

describe('the plan of a COPY', () => {
  it('copies a file to the destination, or into it if that is a folder', () => {
    assert.deepEqual(planned([file], '/to'), [['/', 'to']]);
    assert.deepEqual(planned([file], '/deep/to'), [['/deep', 'to']]);
    assert.deepEqual(planned([file], '/to/'), [['/to', 'f']]);
    assert.deepEqual(planned([file], '/to', { isFolder: true }), [['/to', 'f']]);
    assert.deepEqual(planned([file, { ...file, path: 'g', entries: [entry('g')] }], '/to'), [
      ['/to', 'f', 'g'],
    ]);
  });

  it('copies the content of a folder into the destination, and creates that also for an empty folder', () => {
    assert.deepEqual(planned([folder], '/to'), [['/to', 'x', 's', 's/y']]);
    assert.deepEqual(planned([folder], '/'), [['/', 'x', 's', 's/y']]);
    assert.deepEqual(planned([{ path: 'e', entries: [entry('e', 'folder')] }], '/to'), [['/to']]);
  });

  it('keeps the parent folders of the source with --parents, but only those after /./', () => {
    const keepsParents = true;
    assert.deepEqual(planned([file, folder], '/to', { keepsParents }), [
      ['/to', 'a/f', 'd', 'd/x', 'd/s', 'd/s/y'],
    ]);
    const pivoted = [
      { ...file, pivot: 'a' },
      { ...folder, pivot: 'd' },
    ];
    assert.deepEqual(planned(pivoted, '/to', { keepsParents }), [['/to', 'f', 'x', 's', 's/y']]);
  });

  const other: SourceMatch = { path: 'b/f.md', entries: [entry('b/f.md')] };
  const excluded: readonly (readonly [pattern: string, names: string, withParents: string])[] = [
    ['s', 'f.md f x', 'b/f.md a/f d d/x d/s d/s/y'],
    ['s/y', 'f.md f x s', 'b/f.md a/f d d/x d/s d/s/y'],
    ['d/s', 'f.md f x s s/y', 'b/f.md a/f d d/x'],
    ['*/y', 'f.md f x s', 'b/f.md a/f d d/x d/s d/s/y'],
    ['**/y', 'f.md f x s', 'b/f.md a/f d d/x d/s'],
    ['*.md', 'f x s s/y', 'b/f.md a/f d d/x d/s d/s/y'],
    ['b/*.md', 'f.md f x s s/y', 'a/f d d/x d/s d/s/y'],
    ['d', 'f.md f x s s/y', 'b/f.md a/f'],
    ['*', '', ''],
  ];
  for (const [pattern, names, withParents] of excluded) {
    it(`applies --exclude=${pattern} relative to the copied folder, or with --parents to the root`, () => {
      const exclude = ignorePatterns([pattern]);
      assert.deepEqual(planned([other, file, folder], '/to', { exclude }), [
        ['/to', ...names.split(' ').filter((name) => name !== '')],
      ]);
      const kept = planCopy([other, file, folder], {
        ...{ destination: '/', isFolder: true, keepsParents: true, exclude },
      });
      const paths = kept.flatMap(({ entries }) => entries.map(({ name }) => name));
      assert.equal(paths.join(' '), withParents);
    });
  }

  it('applies --exclude relative to the folder after /./', () => {
    const settings = { keepsParents: true, exclude: ignorePatterns(['s']) };
    assert.deepEqual(planned([{ ...folder, pivot: 'd' }], '/to', settings), [['/to', 'x']]);
  });

  it('follows a link that is named as a source, and copies links in folders as links', () => {
    const source: SourceMatch = { path: 'l', entries: [{ ...entry('l'), realPath: 'real' }] };
    const inside: SourceMatch = { path: 'd', entries: [entry('d', 'folder'), entry('d/l', 'link', 'x')] };
    const settings = {
      destination: '/to/',
      isFolder: false,
      keepsParents: false,
      exclude: ignorePatterns([]),
    };
    const [batch] = planCopy([source, inside], settings);
    assert.equal(gatherList(batch?.entries ?? []).toString(), 'f/real\0l\0k/d/l\0l\0');
  });

  it('refuses a device that is named as a source, and skips devices in folders', () => {
    assert.throws(
      () => planned([{ path: 'n', entries: [entry('n', 'other')] }], '/to'),
      /cannot copy n: it is not a file/,
    );
    assert.equal(gatherList([{ source: entry('d/n', 'other'), name: 'n', follows: false }]).length, 0);
  });
});

describe('the listing of a source folder', () => {
  const list = [
    'd 755 0 0 0',
    '/',
    '',
    'l 777 1 2 3',
    '/in',
    '/d/../d',
    'd 700 0 0 0',
    '/d',
    '',
    'f 4755 5 6 7',
    '/d/f',
    '',
  ];
  const entries = parseListing(Buffer.from(`${list.join('\0')}\0`));
  const tree = new Map(
    [...entries, entry('out', 'link', '../../d/f'), entry('round', 'link', 'round')].map((one) => [
      one.path,
      one,
    ]),
  );

  it('is parsed from the output of the native helper', () => {
    assert.deepEqual(
      entries.map(({ path, kind }) => `${kind} ${path}`),
      ['folder ', 'folder d', 'file d/f', 'link in'],
    );
    assert.deepEqual(entries[2], { ...entry('d/f'), mode: 0o4755, uid: 5, gid: 6, sizeBytes: 7 });
    assert.throws(() => parseListing(Buffer.from('f 1 1 1 1\0x\0\0')), /invalid path "x"/);
  });

  it('resolves links as if its root were the root of the file system', () => {
    assert.equal(followPath(tree, 'in/f')?.path, 'd/f');
    assert.equal(followPath(tree, 'out')?.path, 'd/f');
    assert.equal(followPath(tree, '/../d/./f')?.path, 'd/f');
    assert.equal(followPath(tree, '')?.path, '');
    assert.equal(followPath(tree, 'round'), null);
    assert.equal(followPath(tree, 'd/f/x'), null);
    assert.equal(followPath(tree, 'nothing'), null);
  });

  it('lists the files below a link under the path of the link', () => {
    const below = subtree(entries, 'd', 'in');
    assert.deepEqual(
      below.map(({ path, realPath }) => [path, realPath]),
      [
        ['in', 'd'],
        ['in/f', 'd/f'],
      ],
    );
    assert.equal(subtree(entries, '', '').length, entries.length);
  });
});

describe('the owner of copied files', () => {
  const passwd = 'root:x:0:0:root:/:/bin/sh\nbee:x:1000:1001::/:\n';
  const group = 'root:x:0:\nhive:x:1500:bee\n';
  it('is looked up in the files of the image; the default group is that of the user', () => {
    const owners = {
      '': '0:0',
      bee: '1000:1001',
      'bee:hive': '1000:1500',
      '1000': '1000:1001',
      '7': '7:7',
      '7:hive': '7:1500',
      ':hive': '0:1500',
    };
    for (const [text, owner] of Object.entries(owners)) {
      const { uid, gid } = resolveOwner(text, passwd, group);
      assert.equal(`${uid}:${gid}`, owner, text);
    }
    assert.throws(() => resolveOwner('wasp', passwd, group), /no user "wasp"/);
    assert.throws(() => resolveOwner('bee:99999999999', passwd, group), /no group/);
  });
});

describe('the first block of a file', () => {
  it('is recognized as a tar header by its checksum', () => {
    const tar = tarOf({ a: 'x' }, '/tmp');
    assert.equal(isTarStart(tar), true);
    assert.equal(isTarStart(tar.subarray(0, 511)), false);
    assert.equal(isTarStart(Buffer.alloc(1_024)), false);
    const other = Buffer.from(tar);
    other[0] = 1;
    assert.equal(isTarStart(other), false);
  });
});
