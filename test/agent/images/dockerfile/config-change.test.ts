import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { applyChanges } from '../../../../agent/images/dockerfile/config-change.ts';
import {
  EMPTY_IMAGE_CONFIG,
  encodeImageDocument,
  parseImageDocument,
} from '../../../../agent/images/store/image-config.ts';
import type { ImageConfig } from '../../../../agent/images/store/image-store.ts';
import { refusalOf } from '../../../harness/refusal.ts';

function changed(...changes: readonly string[]): ImageConfig {
  return applyChanges(EMPTY_IMAGE_CONFIG, changes);
}

describe('a configuration change of an imported image', () => {
  it('accepts commands in exec and shell form', () => {
    assert.deepEqual(changed('CMD ["/bin/web", "-p", "80"]').cmd, ['/bin/web', '-p', '80']);
    assert.deepEqual(changed('cmd  echo "a  b"').cmd, ['/bin/sh', '-c', 'echo "a  b"']);
    assert.deepEqual(changed('CMD [not json').cmd, ['/bin/sh', '-c', '[not json']);
    assert.deepEqual(changed('ENTRYPOINT ["/init"]').entrypoint, ['/init']);
  });

  it('accepts environment variables and labels in both forms, and uses the last value', () => {
    assert.deepEqual(changed('ENV A=1 B="two words" C=\'x\\y\' D=a\\ b').env, [
      'A=1',
      'B=two words',
      'C=x\\y',
      'D=a b',
    ]);
    assert.deepEqual(changed('ENV A the rest = of it').env, ['A=the rest = of it']);
    assert.deepEqual(changed('ENV A=1 B=2', 'ENV A=3').env, ['A=3', 'B=2']);
    assert.deepEqual(changed('LABEL a=1 "b c"=2').labels, { a: '1', 'b c': '2' });
  });

  it('accepts single ports and port ranges', () => {
    assert.deepEqual(changed('EXPOSE 80 53/UDP 7000-7002/tcp 80/tcp 5/sctp').exposedPorts, [
      '80/tcp',
      '53/udp',
      '7000/tcp',
      '7001/tcp',
      '7002/tcp',
      '5/sctp',
    ]);
  });

  it('ignores host ports', () => {
    assert.deepEqual(changed('EXPOSE 8080:80 127.0.0.1:1:53/udp').exposedPorts, ['80/tcp', '53/udp']);
  });

  it('accepts a shell for later commands, and ONBUILD instructions', () => {
    const config = changed(
      'SHELL ["/bin/bash", "-ec"]',
      'CMD run it',
      'ONBUILD COPY . /srv',
      'onbuild RUN make',
    );
    assert.deepEqual(config.cmd, ['/bin/bash', '-ec', 'run it']);
    assert.deepEqual(config.shell, ['/bin/bash', '-ec']);
    assert.deepEqual(config.onBuild, ['COPY . /srv', 'RUN make']);
    const layers = [`sha256:${'1'.repeat(64)}`];
    const bytes = encodeImageDocument({ architecture: 'amd64', os: 'linux', config, layers }, '');
    const read = parseImageDocument(bytes).config;
    assert.deepEqual([read.shell, read.onBuild], [config.shell, config.onBuild]);
  });

  it('accepts volumes as array or words, without duplicates', () => {
    assert.deepEqual(changed('VOLUME ["/data", "/a b"]', 'volume /logs /data').volumes, [
      '/data',
      '/a b',
      '/logs',
    ]);
    const many = Array.from({ length: 65 }, (_, index) => `/v${index}`).join(' ');
    assert.throws(() => changed(`VOLUME ${many}`), {
      code: 'RESOURCE_EXHAUSTED',
      message: /more than 64 volumes/,
    });
    const config = changed('VOLUME /data');
    const layers = [`sha256:${'1'.repeat(64)}`];
    const bytes = encodeImageDocument({ architecture: 'amd64', os: 'linux', config, layers }, '');
    assert.deepEqual(JSON.parse(new TextDecoder().decode(bytes)).config.Volumes, { '/data': {} });
    assert.deepEqual(parseImageDocument(bytes).config.volumes, ['/data']);
  });

  it('accepts a working directory, user and stop signal', () => {
    assert.equal(changed('WORKDIR /srv', 'WORKDIR app/../www').workingDir, '/srv/www');
    assert.equal(changed('WORKDIR ../../..').workingDir, '/');
    assert.equal(changed('USER 1000:1000').user, '1000:1000');
    assert.equal(changed('STOPSIGNAL SIGQUIT').stopSignal, 'SIGQUIT');
    assert.equal(changed('STOPSIGNAL 9').stopSignal, '9');
  });

  it('expands the variables of the image and of earlier changes', () => {
    const image = { ...EMPTY_IMAGE_CONFIG, env: ['HOME=/srv'] };
    const { env, workingDir } = applyChanges(image, ['ENV DATA=$HOME/data', 'WORKDIR $DATA']);
    assert.deepEqual([env, workingDir], [['HOME=/srv', 'DATA=/srv/data'], '/srv/data']);
  });

  it('removes the command of the image with a new entrypoint, unless there is a new command, too', () => {
    const image = { ...EMPTY_IMAGE_CONFIG, cmd: ['old'] };
    assert.deepEqual(applyChanges(image, ['ENTRYPOINT ["/init"]']).cmd, []);
    assert.deepEqual(applyChanges(image, ['CMD ["new"]', 'ENTRYPOINT ["/init"]']).cmd, ['new']);
  });

  it('accepts health checks with options', () => {
    assert.deepEqual(
      changed('HEALTHCHECK --interval=1m30s --timeout=1.5s --retries=2 --start-interval=200ms CMD ["true"]')
        .health,
      {
        test: ['CMD', 'true'],
        intervalMs: 90_000,
        timeoutMs: 1_500,
        retries: 2,
        startPeriodMs: 0,
        startIntervalMs: 200,
      },
    );
    assert.deepEqual(changed('HEALTHCHECK CMD wget -q localhost || exit 1').health?.test, [
      'CMD-SHELL',
      'wget -q localhost || exit 1',
    ]);
    assert.deepEqual(changed('HEALTHCHECK NONE').health?.test, ['NONE']);
  });

  const refused: readonly (readonly [string, RegExp])[] = [
    ['RUN make', /^--change:1:1: RUN is not supported here/],
    ['FROM x', /unexpected FROM/],
    ['CMD', /command is missing/],
    ['ENV', /ENV: expected/],
    ['ENV A="open', /closing/],
    ['EXPOSE 70000', /expected PORT/],
    ['WORKDIR', /WORKDIR: the folder/],
    ['SHELL /bin/bash', /expected a list/],
    ['USER a b', /USER/],
    ['STOPSIGNAL now!', /expected a signal/],
  ];
  for (const [change, reason] of refused) {
    it(`${JSON.stringify(change.slice(0, 40))} is refused`, () =>
      assert.throws(() => changed(change), { code: 'INVALID_ARGUMENT', message: reason }));
  }

  it('throws only a SkepError for any text', async () => {
    const words = 'CMD ENV EXPOSE WORKDIR USER LABEL STOPSIGNAL HEALTHCHECK'.split(' ');
    await fc.assert(
      fc.property(fc.constantFrom(...words), fc.string(), (instruction, rest) => {
        refusalOf(() => applyChanges(EMPTY_IMAGE_CONFIG, [`${instruction} ${rest}`]));
      }),
      { numRuns: 1_000 },
    );
  });

  it('is the same after the configuration is written and parsed', () => {
    const config = changed(
      'CMD ["a"]',
      'ENTRYPOINT b',
      'ENV C=d',
      'EXPOSE 80',
      'WORKDIR /w',
      'USER u',
      'LABEL l=m',
      'STOPSIGNAL SIGINT',
      'HEALTHCHECK --start-period=1s CMD true',
    );
    const document = { architecture: 'amd64', os: 'linux', config, layers: [`sha256:${'0'.repeat(64)}`] };
    assert.deepEqual(parseImageDocument(encodeImageDocument(document, 'from a test')), {
      ...document,
      createdAtMs: null,
      author: '',
      comment: '',
      variant: '',
    });
  });
});
