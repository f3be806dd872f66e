import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import {
  copyChanges,
  copyEverything,
  copyLocally,
  markRecentFilesStale,
  requireCopyPrograms,
} from '../../../agent/volumes/volume-copy.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { makeFolder } from '../../harness/folder.ts';
import {
  checkEditedFiles,
  checkFixedDates,
  checkLargeFile,
  checkRenamedSparseFile,
  makeSmallDisk,
} from '../../samples/edited-files.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { identityOf } from '../images/transfer/transfer-cluster.ts';

/** Lets the process find only these programs, and those of every system, until the test ends. */
function installOnly(test: TestContext, ...programs: readonly string[]): void {
  const folder = makeFolder(test);
  for (const program of programs) writeFileSync(join(folder, program), '', { mode: 0o755 });
  for (const program of ['sh', 'stat', 'find', 'sort', 'tail'])
    symlinkSync(`/usr/bin/${program}`, join(folder, program));
  const { PATH } = process.env;
  process.env.PATH = folder;
  test.after(() => {
    process.env.PATH = PATH;
  });
}

describe('a node without the programs that copy volumes', () => {
  for (const [installed, missing] of [
    [['tar'], 'rsync'],
    [[], 'rsync and tar'],
  ] as const) {
    it(`is told to install ${missing}`, async (test) => {
      installOnly(test, ...installed);
      const message = new RegExp(`: install ${missing} on h2$`);
      await assert.rejects(requireCopyPrograms('h2'), { code: 'FAILED_PRECONDITION', message });
    });
  }

  it('is accepted once it has both', async (test) => {
    installOnly(test, 'rsync', 'tar');
    await requireCopyPrograms('h2');
  });

  for (const [program, copy] of [
    ['rsync', copyChanges],
    ['tar', copyEverything],
  ] as const) {
    it(`fails a copy without ${program}, and leaves no rejection unhandled`, async (test) => {
      const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
      test.after(() => server.close());
      await once(server, 'listening');
      installOnly(test);
      const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
      const tls = { rootCertificatePem: '', certificatePem: '', keyPem: '' };
      const copying = copy({
        source: { nodeId: 'h1', address, clusterId: 'cluster', tls },
        path: '/v1/volumes/data?move=1',
        folder: makeFolder(test),
        signal: new AbortController().signal,
        onBytes: () => undefined,
      });
      await assert.rejects(copying, { code: 'FAILED_PRECONDITION', message: `cannot start ${program}` });
    });
  }
});

it('an interrupted copy ends with all its processes', { timeout: 60_000 }, async (test) => {
  const authority = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
  const tls = await identityOf(authority, 'h1', 'cluster');
  const end = new AbortController();
  const server = createTlsServer({ cert: tls.certificatePem, key: tls.keyPem }).listen(0, '127.0.0.1');
  test.after(() => server.close());
  server.on('upgrade', (_request, socket) => {
    test.after(() => socket.destroy());
    socket.write('HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\nupgrade: skep-volume\r\n\r\n');
    socket.on('error', () => undefined).once('data', () => end.abort());
  });
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  // It only settles when no process has the outputs of rsync any more.
  const copying = copyChanges({
    source: { nodeId: 'h1', address, clusterId: 'cluster', tls },
    path: '/v1/volumes/data?move=1',
    folder: makeFolder(test),
    signal: end.signal,
    onBytes: () => undefined,
  });
  await assert.rejects(copying, /interrupted/);
});

describe('a copy on one node', () => {
  function rounds(from: string, disk: string) {
    const to = join(disk, 'copy');
    mkdirSync(to);
    const copy = async (isFinal: boolean) => {
      const sinceMs = Date.now();
      await copyLocally(from, to);
      if (!isFinal) await markRecentFilesStale(to, sinceMs);
    };
    return { from, to: () => to, copy };
  }

  it('has every byte of files that are edited meanwhile', (test) =>
    checkEditedFiles(rounds(makeFolder(test), makeFolder(test))));

  it('follows files that are rewritten or exchanged with fixed dates', (test) =>
    checkFixedDates(rounds(makeFolder(test), makeFolder(test))));

  it('keeps the holes of a renamed file that is larger than the disk', { skip: reasonToSkip() }, (test) =>
    checkRenamedSparseFile(rounds(makeFolder(test), makeSmallDisk(test))),
  );

  it('updates a file that does not fit twice', { skip: reasonToSkip() }, (test) =>
    checkLargeFile(rounds(makeFolder(test), makeSmallDisk(test))),
  );
});
