import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseBuildRequest } from '../../../docker-api/images/build-request.ts';
import { createBuildLines } from '../../../docker-api/images/progress-json.ts';
import { queryOf } from '../../../docker-api/query.ts';
import type { BuildMessage } from '../../../proto/messages.ts';
import { refusal } from '../../harness/refusal.ts';

/** The query of Docker 28 for a build without options except for a name. */
const DEFAULT_QUERY =
  'buildargs=%7B%7D&cachefrom=%5B%5D&cgroupparent=&cpuperiod=0&cpuquota=0&cpusetcpus=&cpusetmems=&cpushares=0&' +
  'dockerfile=Dockerfile&labels=%7B%7D&memory=0&memswap=0&networkmode=default&rm=1&shmsize=0&t=made&target=&' +
  'ulimits=null&version=1';

function parseQuery(search: string, logins: unknown = {}) {
  const header = Buffer.from(JSON.stringify(logins)).toString('base64url');
  return parseBuildRequest(queryOf(search), header, undefined);
}

describe('a build request of a Docker client', () => {
  it('contains the context, names and arguments', () => {
    const header = parseQuery(
      `${DEFAULT_QUERY}&t=hive/wax:2&buildargs=&extrahosts=a:1.2.3.4&nocache=1&pull=true`.replace(
        'buildargs=%7B%7D',
        `buildargs=${encodeURIComponent('{"A":"b","UNSET":null}')}`,
      ),
      { 'https://index.docker.io/v1/': { username: 'bee', password: 'wax' }, 'empty:5000': {} },
    );
    assert.deepEqual(header.references, ['made:latest', 'hive/wax:2']);
    assert.deepEqual(header.buildArgs, { A: 'b' });
    assert.deepEqual(
      [header.dockerfilePath, header.contextKey, header.network],
      ['Dockerfile', '', 'default'],
    );
    assert.deepEqual([header.noCache, header.pull, header.addHosts], [true, true, ['a:1.2.3.4']]);
    assert.deepEqual(
      header.logins.map(({ server, username }) => [server, username]),
      [['docker.io', 'bee']],
    );
  });

  it('can have the same limits as a container', () => {
    const ulimits = encodeURIComponent('[{"Name":"nofile","Soft":64,"Hard":128}]');
    const search = `memory=64000000&memswap=-1&shmsize=128000000&cpuquota=50000&ulimits=${ulimits}`;
    const { limits } = parseQuery(search);
    assert.deepEqual(limits?.ulimits, [{ name: 'nofile', soft: 64, hard: 128 }]);
    assert.deepEqual([limits?.memoryBytes, limits?.shmSizeBytes], [64_000_000, 128_000_000]);
    assert.deepEqual([limits?.controlGroup?.memorySwapBytes, limits?.controlGroup?.cpuQuotaUs], [-1, 50_000]);
    assert.equal(parseQuery(DEFAULT_QUERY).limits, undefined);
  });

  it('is refused with the name of an unsupported option', () => {
    for (const [search, sentence] of [
      ['squash=1', /^squash: /],
      ['shmsize=wax', /^ShmSize: "wax"/],
      ['remote=https://example.org/a.git', /^remote: /],
      ['labels=%5B%5D', /^labels must be an object/],
      ['buildargs=%7B%22A%22%3A1%7D', /^buildargs\.A must be a string/],
      [`t=a@sha256:${'0'.repeat(64)}`, /digest/],
    ] as const) {
      assert.throws(() => parseQuery(search), refusal('INVALID_ARGUMENT', sentence), search);
    }
    for (const search of ['version=2', 'session=abc'])
      assert.throws(() => parseQuery(search), refusal('UNIMPLEMENTED', /Skep does not support BuildKit/));
  });
});

const NOTHING: BuildMessage = { totalSteps: 0, progress: [], warnings: [] };

function step(
  number: number,
  name: string,
  state: 'started' | 'cached' | 'done',
  imageId?: string,
): BuildMessage {
  const image = imageId === undefined ? {} : { imageId };
  return { ...NOTHING, step: { number, name, state, startedAtMs: 1, endedAtMs: 2, ...image } };
}

function output(number: number, data: Uint8Array): BuildMessage {
  return { ...NOTHING, output: { step: number, stream: 'stdout', data } };
}

describe('the output stream of a build', () => {
  it('has the format of the classic builder', () => {
    const lines = createBuildLines(['made:latest']);
    const bee = Buffer.from('bée\n');
    const actual = [
      { ...NOTHING, warnings: ['odd'] },
      step(1, '[1/2] FROM box', 'started'),
      step(1, '[1/2] FROM box', 'done', `sha256:${'cd'.repeat(32)}`),
      step(2, '[2/2] RUN [ -e /x ]', 'started'),
      output(2, bee.subarray(0, 2)),
      output(2, bee.subarray(2)),
      { ...NOTHING, output: { step: 2, stream: 'stderr', data: Buffer.from('oh\n') } },
      {
        ...NOTHING,
        result: { imageId: `sha256:${'ab'.repeat(32)}`, references: ['older:1', 'made:latest'] },
      },
    ].flatMap((message) => lines(message));
    assert.deepEqual(actual, [
      { stream: '[Warning] odd\n' },
      { stream: 'Step 1/2 : FROM box\n' },
      { stream: ' ---> cdcdcdcdcdcd\n' },
      { stream: 'Step 2/2 : RUN [ -e /x ]\n' },
      { stream: 'b' },
      { stream: 'ée\n' },
      { stream: '\u001b[91moh\n\u001b[0m' },
      { aux: { ID: `sha256:${'ab'.repeat(32)}` } },
      { stream: 'Successfully built abababababab\n' },
      { stream: 'Successfully tagged made:latest\n' },
    ]);
  });

  it('names the step if the output alternates between parallel steps', () => {
    const lines = createBuildLines([]);
    const actual = [
      step(1, '[one 1/1] RUN a', 'started'),
      step(2, '[two 1/1] RUN b', 'started'),
      output(1, Buffer.from('a\n')),
      step(2, '[two 1/1] RUN b', 'cached'),
    ].flatMap((message) => lines(message));
    assert.deepEqual(actual, [
      { stream: 'Step 1/1 : RUN a\n' },
      { stream: 'Step 2/2 : RUN b\n' },
      { stream: ' ---> Step 1\n' },
      { stream: 'a\n' },
      { stream: ' ---> Using cache\n' },
    ]);
  });
});
