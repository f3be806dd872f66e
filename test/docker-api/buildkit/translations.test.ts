import assert from 'node:assert/strict';
import { once } from 'node:events';
import { PassThrough, Readable } from 'node:stream';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  findFile,
  type ListedFile,
  listedFile,
  pathsToList,
} from '../../../docker-api/buildkit/core/folder-listing.ts';
import { parseSolveRequest } from '../../../docker-api/buildkit/core/solve-request.ts';
import { frame, messagesOf } from '../../../docker-api/buildkit/grpc.ts';
import { createOpenBuilds } from '../../../docker-api/buildkit/open-builds.ts';
import type { BuildkitJob } from '../../../proto/messages.ts';
import type { Call } from '../../../proto/method.ts';

const SEED = 46;
const NODE = { os: 'linux', architecture: 'amd64', variant: '' };
const JOB: BuildkitJob = {
  id: 'job',
  sessionId: 'own',
  frontend: '',
  entitlements: [],
  exporters: [{ type: 'moby', options: { name: 'a,docker.io/library/b:2' } }],
  exporterOptions: {},
  policySessionId: '',
};

function parse(options: Record<string, string>, job: Partial<BuildkitJob> = {}, frontend = 'dockerfile.v0') {
  return parseSolveRequest({ ...JOB, ...job }, { frontend, options, cacheImports: [] }, NODE);
}

describe('the request of buildx', () => {
  it('has its exporter in other fields before version 0.13', () => {
    const earlier = { exporters: [], exporter: 'moby', exporterOptions: { name: 'a,docker.io/library/b:2' } };
    assert.deepEqual(parse({}, earlier).header.references, parse({}).header.references);
    assert.throws(() => parse({}, { ...earlier, exporter: 'local' }), /--output type=local/);
  });

  it('names the images, the contexts and the sessions that offer them', () => {
    const { header, folders } = parse({
      'context:base': 'docker-image://box:1',
      'context:context': 'local:_context',
      'local-sessionid:context': 'shared',
    });
    assert.deepEqual(header.references, ['a:latest', 'b:2']);
    assert.deepEqual(header.onDemand?.namedContexts, { base: 'box:1', context: '' });
    assert.deepEqual(Object.fromEntries(folders), {
      '': { name: 'context', sessionId: 'shared' },
      context: { name: '_context', sessionId: 'own' },
    });
  });

  it('has its labels in a fixed order, so that a second build gives the same image', () => {
    assert.deepEqual(Object.keys(parse({ 'label:b': '', 'label:a': '' }).header.labels), ['a', 'b']);
  });

  it('is refused with the name of what is not supported', () => {
    for (const [attempt, name] of [
      [() => parse({ requestid: 'frontend.lint' }), /--check and --call/],
      [() => parse({ hostname: 'x' }), /the option "hostname"/],
      [() => parse({ 'attest:sbom': '' }), /--sbom/],
      [() => parse({ context: 'https://a.example/x.git' }), /a URL as the context/],
      [() => parse({ 'context:a': 'oci-layout://x' }), /an OCI layout as the context a/],
      [() => parse({ 'context:a': 'input:a' }), /LLB as the context a/],
      [() => parse({}, { exporters: [{ type: 'local', options: {} }] }), /--output type=local/],
      [() => parse({}, { exporters: [{ type: 'moby', options: { compression: 'zstd' } }] }), /"compression"/],
      [() => parse({}, { policySessionId: 'x' }), /build policies/],
      [() => parse({}, {}, 'gateway.v0'), /the frontend "gateway.v0"/],
    ] as const) {
      assert.throws(attempt, { code: 'UNIMPLEMENTED', message: name });
    }
  });
});

const LINK = 2 ** 27;

function listingOf(...files: readonly (readonly [string, number?, string?])[]) {
  const listing = new Map<string, ListedFile>();
  for (const [index, [name, mode = 0o644, link = '']] of files.entries()) {
    const file = { path: Buffer.from(name), mode, sizeBytes: 1, modifiedAtNs: 0, link: Buffer.from(link) };
    const listed = listedFile(file, index, listing);
    if (listed !== null) listing.set(name, listed);
  }
  return listing;
}

describe("the listing of a client's folder", () => {
  it('has the types and modes of tar, and no devices', () => {
    const listing = listingOf(['d', 2 ** 31 + 2 ** 20 + 0o777], ['null', 2 ** 26], ['s', 2 ** 23 + 0o755]);
    assert.deepEqual(
      [...listing.values()].map(({ index, type, mode }) => [index, type, mode]),
      [
        [0, '5', 0o1777],
        [2, '0', 0o4755],
      ],
    );
  });

  it('follows links only within the folder', () => {
    const listing = listingOf(['a/real'], ['up', LINK, '../../a'], ['b', LINK, '/up/real'], ['c', LINK, 'c']);
    assert.equal(findFile(listing, 'b')?.name, 'a/real');
    assert.equal(findFile(listing, 'c'), null);
  });

  it('covers the patterns of COPY', () => {
    assert.deepEqual(pathsToList(['./a/*.json', 'src/./b/**/c', '../d', 'e/[fg]']), [
      'a/*.json',
      'src/b',
      'd',
      'e',
    ]);
    for (const everything of ['.', '', '**/x', '!x']) assert.deepEqual(pathsToList(['a', everything]), []);
  });
});

describe('gRPC messages', () => {
  const read = async (pieces: readonly Buffer[]) =>
    (await Readable.from(messagesOf(Readable.from(pieces))).toArray()).flat();

  it('are the same however their bytes arrive', async () => {
    const property = fc.property(
      fc.array(fc.uint8Array()),
      fc.integer({ min: 1, max: 20 }),
      async (sent, size) => {
        const bytes = Buffer.concat(sent.map(frame));
        const count = Math.ceil(bytes.length / size);
        const pieces = Array.from({ length: count }, (_, at) => bytes.subarray(at * size, (at + 1) * size));
        assert.deepEqual(
          await read(pieces),
          sent.map((message) => Buffer.from(message)),
        );
      },
    );
    await fc.assert(property, { seed: SEED });
  });

  it('are refused if they are truncated or too large', async () => {
    await assert.rejects(read([frame(Buffer.from('abc')).subarray(0, 6)]), /ended within a message/);
    await assert.rejects(read([Buffer.from([0, 255, 0, 0, 0])]), /larger than/);
  });
});

describe('the session of a build', () => {
  it('is missing after a limited wait if only another caller has opened it, or if it has ended', async () => {
    const callOf = (name: string) =>
      ({ caller: { kind: 'context', name }, signal: new AbortController().signal }) as Call;
    const { holdSession, findSession } = createOpenBuilds(10);
    const input = new PassThrough();
    const output = Readable.from(holdSession(callOf('one'), 'id', input));
    await once(output, 'data');
    await findSession(callOf('one'), 'id');
    await assert.rejects(findSession(callOf('two'), 'id'), /has not opened the session id/);
    input.end();
    await once(output, 'end');
    await assert.rejects(findSession(callOf('one'), 'id'), /has not opened the session id/);
  });
});
