import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import type { Image, ImageStore } from '../../../../agent/images/store/image-store.ts';
import { type ErrorCode, SkepError } from '../../../../lib/errors.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { refusal } from '../../../harness/refusal.ts';
import { inPieces, sha256, type TarEntry, tarEntry, tarOf } from './tar-writer.ts';
import { listAll, newStore, openStore, reasonToSkip, UNPACK_BINARY } from './workspace.ts';

const skip = reasonToSkip();
const ROOTFS = tarOf([
  { name: './', type: '5' },
  { name: 'bin/', type: '5' },
  { name: 'bin/web', data: 'program', mode: 0o755 },
]);

function importTar(
  store: ImageStore,
  tar: Uint8Array,
  reference: string,
  changes: readonly string[] = [],
): Promise<Image> {
  return store.importRootfs(inPieces(tar, 100), { reference, changes, message: '' });
}

describe('the import of a root file system', { skip }, () => {
  it('creates an image that can be found by name, ID and ID prefix, also after a restart', async (test) => {
    const folder = makeFolder(test);
    const image = await importTar(await openStore(folder), ROOTFS, 'web', ['CMD ["/bin/web"]', 'EXPOSE 80']);
    const store = await openStore(folder);
    assert.deepEqual(store.inspect('web'), image);
    assert.deepEqual(store.inspect('docker.io/library/web:latest'), image);
    assert.deepEqual(store.inspect(image.id), image);
    assert.deepEqual(store.inspect(image.id.slice(7, 19)), image);
    assert.deepEqual(store.list(), [image]);
    assert.deepEqual(image.references, ['web:latest']);
    assert.deepEqual(image.layers, [sha256(ROOTFS)]);
    assert.deepEqual([image.config.cmd, image.config.exposedPorts], [['/bin/web'], ['80/tcp']]);
    assert.equal(image.sizeBytes, 7);
    assert.equal(image.createdAtMs, 1_800_000_000_000);
    const [layer = ''] = store.resolve('web').layerFolders;
    assert.equal(readFileSync(join(layer, 'bin/web'), 'utf8'), 'program');
    assert.equal(statSync(join(folder, 'images')).mode & 0o777, 0o700);
  });

  it('accepts all compressions, and creates the same image with one layer on disk', async (test) => {
    const store = await openStore(makeFolder(test));
    const plain = await importTar(store, ROOTFS, 'plain');
    const zipped = await importTar(store, gzipSync(ROOTFS), 'zipped');
    assert.equal(zipped.id, plain.id);
    for (const program of ['zstd', 'bzip2', 'xz']) {
      const packed = execFileSync(program, ['-c'], { input: ROOTFS, stdio: ['pipe', 'pipe', 'ignore'] });
      assert.equal((await importTar(store, packed, 'zipped')).id, plain.id, program);
    }
    assert.deepEqual(zipped.references, ['plain:latest', 'zipped:latest']);
    const other = await importTar(store, ROOTFS, 'other', ['ENV A=1']);
    assert.notEqual(other.id, plain.id);
    assert.deepEqual(store.resolve('other').layerFolders, store.resolve('plain').layerFolders);
  });

  it('can run several times in parallel', async (test) => {
    const { folder, store } = await newStore(test);
    await Promise.all(
      Array.from({ length: 6 }, (_, index) =>
        importTar(store, ROOTFS, `web:${index}`, [`ENV N=${index % 3}`]),
      ),
    );
    const reopened = await openStore(folder);
    assert.equal(reopened.list().length, 3);
    assert.deepEqual(reopened.list(), store.list());
  });

  it('accepts a stream of 64 MiB', async (test) => {
    const store = await openStore(makeFolder(test));
    const piece = Buffer.alloc(1 << 20, 'x');
    async function* bigTar(): AsyncGenerator<Uint8Array> {
      yield tarEntry({ name: 'big', size: 64 << 20 });
      for (let count = 0; count < 64; count++) yield piece;
      yield Buffer.alloc(1024);
    }
    const image = await store.importRootfs(bigTar(), { reference: 'big', changes: [], message: '' });
    assert.equal(image.sizeBytes, 64 << 20);
    const [layer = ''] = store.resolve('big').layerFolders;
    assert.equal(statSync(join(layer, 'big')).size, 64 << 20);
  });

  it('notifies listeners until they unsubscribe', async (test) => {
    const store = await openStore(makeFolder(test));
    let calls = 0;
    const unsubscribe = store.onChange(() => calls++);
    await importTar(store, ROOTFS, 'web');
    unsubscribe();
    await store.remove('web', { force: false, inUse: () => false });
    assert.equal(calls, 1);
  });
});

describe('the image store does not change after a failed import', { skip }, () => {
  const unsafe = (entries: readonly TarEntry[]): Uint8Array => tarOf([{ name: 'ok', data: 'x' }, ...entries]);
  async function* broken(): AsyncGenerator<Uint8Array> {
    yield ROOTFS.subarray(0, 1000);
    throw new SkepError('CANCELLED', 'the client disconnected');
  }
  const failures: readonly (readonly [string, () => AsyncIterable<Uint8Array>, ErrorCode, RegExp])[] = [
    ['a name with ".."', () => inPieces(unsafe([{ name: '../x' }])), 'INVALID_ARGUMENT', /entry "\.\.\/x"/],
    [
      'a name through a link',
      () => inPieces(unsafe([{ name: 'l', type: '2', link: '/' }, { name: 'l/x' }])),
      'INVALID_ARGUMENT',
      /entry "l\/x".*symbolic link/,
    ],
    [
      'a hard link to a file outside',
      () => inPieces(unsafe([{ name: 'h', type: '1', link: '../x' }])),
      'INVALID_ARGUMENT',
      /entry "h"/,
    ],
    ['a truncated tar', () => inPieces(ROOTFS.subarray(0, 1800)), 'INVALID_ARGUMENT', /truncated/],
    ['truncated gzip', () => inPieces(gzipSync(ROOTFS).subarray(0, 120)), 'INVALID_ARGUMENT', /gzip/],
    [
      'damaged gzip',
      () => inPieces(Buffer.from('1f8b0800deadbeefdeadbeef', 'hex')),
      'INVALID_ARGUMENT',
      /gzip/,
    ],
    ['not an archive', () => inPieces(Buffer.alloc(5000, 'no tar ')), 'INVALID_ARGUMENT', /not a tar/],
    ['an empty file', () => inPieces(Buffer.alloc(0)), 'INVALID_ARGUMENT', /empty/],
    ['no entries', () => inPieces(Buffer.alloc(10_240)), 'INVALID_ARGUMENT', /archive contains no files/],
    [
      'bzip2',
      () => inPieces(Buffer.from('BZh91AY&SY'.padEnd(600, 'x'))),
      'INVALID_ARGUMENT',
      /not a tar|bzip2/,
    ],
    ['an interrupted stream', broken, 'CANCELLED', /client disconnected/],
  ];
  for (const [title, source, code, message] of failures) {
    it(`of ${title}`, async (test) => {
      const { folder, store } = await newStore(test);
      await importTar(store, ROOTFS, 'web');
      const before = listAll(folder);
      const list = store.list();
      const attempt = store.importRootfs(source(), { reference: 'web', changes: [], message: '' });
      await assert.rejects(attempt, refusal(code, message));
      assert.deepEqual(listAll(folder), before);
      assert.deepEqual(store.list(), list);
    });
  }

  it('with an invalid reference or change, and does not read the tar', async (test) => {
    const store = await openStore(makeFolder(test));
    async function* unread(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(0);
      assert.fail('the tar was read');
    }
    const attempt = (reference: string, change: string) =>
      store.importRootfs(unread(), { reference, changes: [change], message: '' });
    await assert.rejects(attempt('Web', 'CMD x'), refusal('INVALID_ARGUMENT', /lowercase/));
    await assert.rejects(attempt('web', 'RUN x'), refusal('INVALID_ARGUMENT', /RUN is not supported here/));
  });
});

describe('the removal of an image', { skip }, () => {
  const removeOptions = { force: false, inUse: () => false };

  it('removes only the given name if there are others, and the image with its last name', async (test) => {
    const { folder, store } = await newStore(test);
    const { id, layers } = await importTar(store, ROOTFS, 'web:1');
    await importTar(store, ROOTFS, 'web:2');
    await assert.rejects(
      store.remove(id, removeOptions),
      refusal('FAILED_PRECONDITION', /has several names/),
    );
    assert.deepEqual(await store.remove('web:1', removeOptions), { untagged: ['web:1'], deleted: [] });
    assert.deepEqual(await store.remove('web:2', removeOptions), {
      untagged: ['web:2'],
      deleted: [id, ...layers],
    });
    assert.deepEqual(listAll(join(folder, 'images/layers/sha256')), []);
    assert.deepEqual(listAll(join(folder, 'images/images/sha256')), []);
    assert.throws(() => store.inspect('web:2'), refusal('NOT_FOUND', /^No such image: web:2$/));
    assert.deepEqual((await openStore(folder)).list(), []);
  });

  it('keeps layers that another image uses', async (test) => {
    const store = await openStore(makeFolder(test));
    const first = await importTar(store, ROOTFS, 'a');
    await importTar(store, ROOTFS, 'b', ['ENV A=1']);
    assert.deepEqual((await store.remove('a', removeOptions)).deleted, [first.id]);
    const [layer = ''] = store.resolve('b').layerFolders;
    assert.ok(existsSync(join(layer, 'bin/web')));
  });

  it('is refused while a task uses the image, also with force', async (test) => {
    const store = await openStore(makeFolder(test));
    const { id } = await importTar(store, ROOTFS, 'web');
    const inUse = (imageId: string): boolean => imageId === id;
    await assert.rejects(
      store.remove('web', { force: false, inUse }),
      refusal('FAILED_PRECONDITION', /in use/),
    );
    await assert.rejects(store.remove(id, { force: true, inUse }), refusal('FAILED_PRECONDITION', /in use/));
    assert.equal(store.inspect('web').id, id);
  });

  it('fails if the image does not exist', async (test) => {
    const store = await openStore(makeFolder(test));
    await assert.rejects(
      store.remove('nothing', removeOptions),
      refusal('NOT_FOUND', /No such image: nothing/),
    );
    assert.throws(() => store.resolve('sha256:abcd'), refusal('NOT_FOUND', /No such image/));
  });
});

async function startInterruptedImport(folder: string): Promise<ChildProcess> {
  const script = join(folder, 'import.mjs');
  const suffix = extname(import.meta.filename);
  const modulePath = join(import.meta.dirname, `../../../../agent/images/store/create-image-store${suffix}`);
  writeFileSync(
    script,
    `import { createImageStore } from ${JSON.stringify(pathToFileURL(modulePath).href)};
     const store = await createImageStore({ folder: ${JSON.stringify(join(folder, 'images'))},
       unpackBinaryPath: ${JSON.stringify(UNPACK_BINARY)}, nowMs: () => 1, log: () => {} });
     await store.importRootfs(process.stdin, { reference: 'half', changes: [], message: '' });`,
  );
  const child = spawn(process.execPath, [script], {
    stdio: ['pipe', 'ignore', 'inherit'],
  });
  child.stdin?.on('error', () => undefined);
  child.stdin?.write(tarEntry({ name: 'half/file', data: 'x'.repeat(100_000) }));
  // More data than the program reads ahead, so that it waits in the middle of the archive.
  child.stdin?.write(tarEntry({ name: 'half/more', data: 'x'.repeat(4 << 20) }));
  return child;
}

describe('the image store after a crash', { skip }, () => {
  it('has no files of an interrupted import', async (test) => {
    const folder = makeFolder(test);
    await importTar(await openStore(folder), ROOTFS, 'web');
    const before = listAll(join(folder, 'images'));
    const child = await startInterruptedImport(folder);
    const exit = once(child, 'exit');
    const isUnpacked = (): boolean => {
      try {
        return listAll(join(folder, 'images')).some((name) => name.endsWith('tree/half/file'));
      } catch {
        // The image store is replacing its folder for temporary files.
        return false;
      }
    };
    while (!isUnpacked()) {
      assert.equal(child.exitCode, null);
      await sleep(10);
    }
    child.kill('SIGKILL');
    await exit;
    const store = await openStore(folder);
    assert.deepEqual(listAll(join(folder, 'images')), before);
    assert.deepEqual(
      store.list().map((image) => image.references),
      [['web:latest']],
    );
  });

  it('removes a layer that no image uses yet', async (test) => {
    const folder = makeFolder(test);
    await importTar(await openStore(folder), ROOTFS, 'web');
    writeFileSync(join(folder, 'images/references.json'), '{"version":2,"images":{},"references":{}}');
    const store = await openStore(folder);
    assert.deepEqual(store.list(), []);
    assert.deepEqual(listAll(join(folder, 'images/layers/sha256')), []);
    await importTar(store, ROOTFS, 'web');
    assert.equal(store.list().length, 1);
  });

  it('does not open with a damaged list, and ignores an image with a changed configuration', async (test) => {
    const folder = makeFolder(test);
    const { id } = await importTar(await openStore(folder), ROOTFS, 'web');
    const document = join(folder, 'images/images/sha256', `${id.slice(7)}.json`);
    writeFileSync(document, readFileSync(document, 'utf8').replace('{', '{ '));
    const store = await openStore(folder);
    assert.deepEqual(store.list(), []);
    assert.equal((await importTar(store, ROOTFS, 'web')).id, id);
    writeFileSync(join(folder, 'images/references.json'), '{');
    await assert.rejects(openStore(folder), refusal('DATA_LOSS', /damaged/));
  });
});
