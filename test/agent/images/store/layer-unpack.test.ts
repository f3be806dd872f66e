import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { gunzipSync, gzipSync } from 'node:zlib';
import {
  assembleLayer,
  assembleLayerToFile,
  syncFileSystem,
  unpackBlob,
  verifyLayer,
} from '../../../../agent/images/store/layer-assemble.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { refusal } from '../../../harness/refusal.ts';
import { assembled, emptyPlace, NEVER, unpackBytes } from './layer-place.ts';
import { inPieces, sha256, tarOf } from './tar-writer.ts';
import { listAll, reasonToSkip, UNPACK_BINARY } from './workspace.ts';

const skip = reasonToSkip();
const TEXT = Array.from({ length: 60_000 }, (_, index) => `line ${index} of ${index % 7}\n`).join('');
const TAR = tarOf([
  { name: 'etc/', type: '5', mode: 0o750, mtime: 1_600_000_000 },
  { name: 'etc/text', data: TEXT, uid: 5, pax: { 'SCHILY.xattr.user.note': 'noted' } },
  { name: 'etc/hard', type: '1', link: 'etc/text' },
  { name: 'etc/soft', type: '2', link: 'text' },
  { name: 'null', type: '3', major: 1, minor: 3 },
  { name: '.wh.gone' },
  { name: 'empty' },
]);

function zstd(bytes: Uint8Array): Buffer {
  return execFileSync('zstd', ['-q', '-c'], { input: bytes, maxBuffer: 1 << 26 });
}

async function unpackStream(
  test: TestContext,
  bytes: AsyncIterable<Uint8Array>,
  signal = NEVER,
): Promise<string> {
  const layer = emptyPlace(makeFolder(test));
  const source = { kind: 'stream', bytes } as const;
  const request = { ...layer, recordFolder: null, source, hashesInput: false };
  return (await unpackBlob(request, () => undefined, signal)).diffId;
}

describe('unpackBlob with compressed layers', { skip }, () => {
  it('returns digests and sizes of the tar and the compressed layer', async (test) => {
    const half = Math.floor(TAR.length / 2);
    const inputs: Readonly<Record<string, Buffer>> = {
      plain: TAR,
      gzip: gzipSync(TAR),
      'several gzip members': Buffer.concat([
        gzipSync(TAR.subarray(0, half)),
        gzipSync(''),
        gzipSync(TAR.subarray(half)),
      ]),
      'gzip with trailing zeros': Buffer.concat([gzipSync(TAR), Buffer.alloc(700)]),
      zstd: zstd(TAR),
      'several zstd frames': Buffer.concat([zstd(TAR.subarray(0, half)), zstd(TAR.subarray(half))]),
      'zstd after a skippable frame': Buffer.concat([
        Buffer.from('502a4d1803000000616263', 'hex'),
        zstd(TAR),
      ]),
    };
    for (const [title, input] of Object.entries(inputs)) {
      const { unpacked, layer } = await unpackBytes(test, input);
      const { entries, contentBytes, opaqueRoot, ...digests } = unpacked;
      assert.deepEqual(
        digests,
        { diffId: sha256(TAR), tarBytes: TAR.length, inputBytes: input.length, inputDigest: sha256(input) },
        title,
      );
      assert.deepEqual([entries, contentBytes, opaqueRoot], [7, TEXT.length, false]);
      assert.equal(readFileSync(join(layer.treeFolder, 'etc/text'), 'utf8'), TEXT);
    }
  });

  it('accepts a stream with chunks of any size', async (test) => {
    const small = tarOf([{ name: 'a', data: 'x'.repeat(3000) }]);
    for (const bytes of [small, gzipSync(small), zstd(small)]) {
      assert.equal(await unpackStream(test, inPieces(bytes, 1)), sha256(small));
    }
    assert.equal(await unpackStream(test, inPieces(gzipSync(TAR), 4999)), sha256(TAR));
  });

  it('unpacks bzip2 and xz with one or more streams', async (test) => {
    for (const program of ['bzip2', 'xz']) {
      const pack = (input: Buffer) => execFileSync(program, ['-c'], { input });
      const half = TAR.length >> 1;
      assert.equal(await unpackStream(test, inPieces(pack(TAR), 4999)), sha256(TAR));
      const parts = Buffer.concat([pack(TAR.subarray(0, half)), pack(TAR.subarray(half)), Buffer.alloc(64)]);
      assert.equal(await unpackStream(test, inPieces(parts, 4999)), sha256(TAR), program);
    }
  });

  it('refuses truncated, damaged and unknown compressions, and trailing data', async (test) => {
    const gzip = gzipSync(TAR);
    const damaged = Buffer.from(gzip);
    damaged.writeUInt8(damaged.readUInt8(gzip.length - 6) ^ 1, gzip.length - 6);
    const other = zstd(TAR);
    const wrong = Buffer.from(other);
    wrong.writeUInt8(wrong.readUInt8(other.length - 1) ^ 1, other.length - 1);
    const inputs: readonly (readonly [Buffer, RegExp])[] = [
      [gzip.subarray(0, gzip.length - 1), /gzip data is truncated/],
      [gzip.subarray(0, 5), /gzip data is truncated/],
      [damaged, /gzip data is damaged/],
      [Buffer.concat([gzip, Buffer.from('more')]), /gzip data is followed by/],
      [Buffer.concat([gzip, Buffer.alloc(100), Buffer.from('x')]), /gzip data is followed by/],
      [other.subarray(0, other.length - 1), /zstd data is truncated/],
      [wrong, /zstd data is damaged/],
      [Buffer.concat([other, Buffer.from('more')]), /zstd data is damaged, or followed/],
      ...['bzip2', 'xz'].flatMap((program): readonly (readonly [Buffer, RegExp])[] => {
        const packed = execFileSync(program, ['-c'], { input: TAR });
        const spoilt = Buffer.from(packed);
        spoilt.writeUInt8(spoilt.readUInt8(40) ^ 255, 40);
        return [
          [packed.subarray(0, packed.length - 1), new RegExp(`${program} data is truncated`)],
          [spoilt, new RegExp(`${program} data is damaged`)],
          [Buffer.concat([packed, Buffer.from('more')]), new RegExp(`${program} data`)],
        ];
      }),
      [Buffer.alloc(0), /empty/],
      [gzipSync(''), /empty/],
      [TAR.subarray(0, TAR.length - 1024), /no end mark/],
    ];
    for (const [input, reason] of inputs) {
      await assert.rejects(unpackBytes(test, input), refusal('INVALID_ARGUMENT', reason));
    }
  });

  it('refuses data that expands to more than 1,000 times its size', async (test) => {
    const zeros = execFileSync('sh', ['-c', 'head -c 600000000 /dev/zero | zstd -q -c']);
    const bomb = Buffer.concat([zstd(TAR), zeros]);
    await assert.rejects(unpackBytes(test, bomb), refusal('INVALID_ARGUMENT', /1000 times/));
  });
});

describe('unpackBlob with streams and signals', { skip }, () => {
  it('throws the error of a broken stream, even if the tar was complete', async (test) => {
    const reason = new SkepError('UNAVAILABLE', 'the registry hung up');
    async function* broken(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
      yield bytes;
      throw reason;
    }
    await assert.rejects(unpackStream(test, broken(TAR.subarray(0, 5000))), reason);
    await assert.rejects(unpackStream(test, broken(TAR)), reason);
  });

  it('does not wait for more data after it refused the layer', async (test) => {
    async function* stuck(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(4096, 'nonsense');
      await new Promise(() => undefined);
    }
    await assert.rejects(unpackStream(test, stuck()), refusal('INVALID_ARGUMENT', /not a tar archive/));
  });

  it('throws the reason of its signal', async (test) => {
    const reason = new SkepError('CANCELLED', 'the user left');
    const stop = new AbortController();
    async function* endless(): AsyncGenerator<Uint8Array> {
      yield TAR.subarray(0, 5000);
      stop.abort(reason);
      await new Promise((resolve) => setTimeout(resolve, 50));
      yield TAR.subarray(5000, 6000);
    }
    await assert.rejects(unpackStream(test, endless(), stop.signal), reason);
    await assert.rejects(unpackStream(test, inPieces(TAR), stop.signal), reason);
  });

  it('reports its progress in bytes', async (test) => {
    const folder = makeFolder(test);
    const layer = emptyPlace(folder);
    const path = join(folder, 'input');
    writeFileSync(path, tarOf([{ name: 'a', data: Buffer.alloc(5_000_000, 'x') }]));
    const progress: number[] = [];
    const request = { ...layer, source: { kind: 'file', path } as const, hashesInput: false };
    const { inputBytes } = await unpackBlob(request, (bytes) => progress.push(bytes), NEVER);
    assert.ok(progress.length > 3);
    assert.deepEqual(
      progress,
      [...progress].sort((a, b) => a - b),
    );
    assert.equal(progress.at(-1), inputBytes);
  });

  it('reports a missing program or folder', async (test) => {
    const layer = emptyPlace(makeFolder(test));
    const request = {
      ...layer,
      source: { kind: 'stream', bytes: inPieces(TAR) } as const,
      hashesInput: false,
    };
    await assert.rejects(
      unpackBlob({ ...request, binaryPath: '/nowhere/skep-unpack' }, () => undefined, NEVER),
      refusal('INTERNAL', /cannot start/),
    );
    await assert.rejects(
      unpackBlob({ ...request, treeFolder: '/nowhere' }, () => undefined, NEVER),
      refusal('INTERNAL', /open the layer's folder/),
    );
  });
});

describe('assembleLayer and assembleLayerToFile', { skip }, () => {
  it('return the original tar, and always the same gzip file', async (test) => {
    const { layer } = await unpackBytes(test, gzipSync(TAR));
    assert.ok((await assembled(layer)).equals(TAR));
    const files: Buffer[] = [];
    for (const name of ['first', 'second']) {
      const path = join(makeFolder(test), name);
      const { digest, sizeBytes } = await assembleLayerToFile(layer, path, NEVER);
      const bytes = readFileSync(path);
      assert.deepEqual([digest, sizeBytes], [sha256(bytes), bytes.length]);
      files.push(bytes);
    }
    const [first = Buffer.alloc(0), second] = files;
    assert.ok(gunzipSync(first).equals(TAR));
    assert.deepEqual(first, second);
    assert.equal(first.readUInt32LE(4), 0, 'the gzip header contains a time');
  });

  it('report DATA_LOSS with the name of a missing, resized or replaced file', async (test) => {
    const damages: readonly (readonly [(path: string) => void, RegExp])[] = [
      [(path) => rmSync(path), /entry "etc\/text": the file is missing/],
      [(path) => truncateSync(path, 5), /entry "etc\/text": the file has 5 bytes instead of/],
      [
        (path) => {
          rmSync(path);
          symlinkSync('/etc/passwd', path);
        },
        /entry "etc\/text": the file is missing/,
      ],
    ];
    for (const [damage, message] of damages) {
      const { layer } = await unpackBytes(test, TAR);
      damage(join(layer.treeFolder, 'etc/text'));
      await assert.rejects(assembled(layer), refusal('DATA_LOSS', message));
      const { diffId, differences } = await verifyLayer(layer, NEVER);
      assert.equal(diffId, null);
      assert.match(differences[0] ?? '', message);
    }
  });

  it('never follow a link in place of a folder', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    const outside = makeFolder(test);
    writeFileSync(join(outside, 'text'), TEXT);
    rmSync(join(layer.treeFolder, 'etc'), { recursive: true });
    symlinkSync(outside, join(layer.treeFolder, 'etc'));
    await assert.rejects(assembled(layer), refusal('DATA_LOSS', /file is missing/));
  });

  it('detect changed content, and a damaged record', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    writeFileSync(join(layer.treeFolder, 'etc/text'), TEXT.replace('line 5 ', 'LINE 5 '));
    const path = join(makeFolder(test), 'blob');
    await assert.rejects(
      assembleLayerToFile(layer, path, NEVER),
      refusal('DATA_LOSS', /has changed since it was unpacked/),
    );
    const { diffId } = await verifyLayer(layer, NEVER);
    assert.notEqual(diffId, sha256(TAR));
    const record = join(layer.recordFolder, 'record');
    const bytes = readFileSync(record);
    for (const cut of [0, 3, 20, bytes.length - 2]) {
      writeFileSync(record, bytes.subarray(0, cut));
      await assert.rejects(assembled(layer), refusal('DATA_LOSS', /its record is damaged/));
    }
    rmSync(record);
    await assert.rejects(assembled(layer), refusal('DATA_LOSS', /its record is missing/));
  });

  it('stop if the reader stops, or if they are cancelled', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    for await (const chunk of assembleLayer(layer, NEVER)) {
      assert.ok(chunk.length > 0);
      break;
    }
    const stop = new AbortController();
    const reason = new SkepError('CANCELLED', 'the peer left');
    await assert.rejects(async () => {
      for await (const _ of assembleLayer(layer, stop.signal)) stop.abort(reason);
    }, reason);
  });
});

describe('verifyLayer', { skip }, () => {
  it('reports no differences after unpacking', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    assert.deepEqual(await verifyLayer(layer, NEVER), {
      diffId: sha256(TAR),
      differenceCount: 0,
      differences: [],
    });
    await syncFileSystem(layer.treeFolder, UNPACK_BINARY, NEVER);
  });

  it('reports changes of mode, owner, time, attributes, link target and type, and additional files', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    const at = (name: string): string => join(layer.treeFolder, name);
    chmodSync(at('empty'), 0o600);
    execFileSync('/usr/bin/python3', [
      '-c',
      'import os,sys; os.setxattr(sys.argv[1],"user.note",b"other")',
      at('etc/text'),
    ]);
    execFileSync('chown', ['7:8', at('null')]);
    rmSync(at('etc/soft'));
    symlinkSync('elsewhere', at('etc/soft'));
    rmSync(at('gone'));
    writeFileSync(at('stranger\n'), '');
    utimesSync(at('etc'), 5, 5);
    const { diffId, differenceCount, differences } = await verifyLayer(layer, NEVER);
    assert.equal(diffId, sha256(TAR));
    const expected = [
      /^etc: it was modified at 5\.000000000 instead of 1600000000\.000000000$/,
      /^etc\/text: the extended attribute user\.note has changed$/,
      /^etc\/soft: it was modified/,
      /^etc\/soft: the symbolic link has another target$/,
      /^null: owner 7:8 instead of 0:0$/,
      /^gone: it is missing/,
      /^empty: mode 0600 instead of 0644$/,
      /^stranger\\x0a: it is not in the layer's archive$/,
    ];
    for (const [index, pattern] of expected.entries()) assert.match(differences[index] ?? '', pattern);
    assert.equal(differenceCount, expected.length);
  });

  it('counts all differences, and returns the first twenty', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    for (let index = 0; index < 30; index++) writeFileSync(join(layer.treeFolder, `x${index}`), '');
    const { differenceCount, differences } = await verifyLayer(layer, NEVER);
    assert.deepEqual([differenceCount, differences.length], [30, 20]);
    assert.equal(listAll(layer.treeFolder).filter((name) => name.startsWith('x')).length, 30);
  });
});
