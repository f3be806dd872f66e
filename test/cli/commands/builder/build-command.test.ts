import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { SkepError } from '../../../../lib/errors.ts';
import { readTar } from '../../../../platform/archive/tar-reader.ts';
import type { BuildHeader, BuildInput, BuildMessage, BuildStepState } from '../../../../proto/messages.ts';
import { withDaemon } from '../../daemon-double.ts';

const IMAGE_ID = `sha256:${'ab'.repeat(32)}`;
const exec = promisify(execFile);

/** What the daemon received of a build. */
interface ReceivedBuild {
  header?: BuildHeader | undefined;
  names: string[];
  isWhole: boolean;
}

function step(number: number, name: string, state: BuildStepState): BuildMessage {
  const times = { startedAtMs: 1_000, endedAtMs: state === 'started' ? 0 : 2_200 };
  return { totalSteps: 2, step: { number, name, state, ...times }, progress: [], warnings: [] };
}

function output(number: number, text: string): BuildMessage {
  const bytes = { step: number, stream: 'stdout', data: Buffer.from(text) };
  return { totalSteps: 2, output: bytes, progress: [], warnings: [] };
}

/** The daemon asks for a context that has changed since the last build. */
const CONTEXT_WANTED: BuildMessage = { totalSteps: 0, progress: [], warnings: [], contextWanted: true };

async function takeInput(inputs: AsyncIterable<BuildInput>, received: ReceivedBuild): Promise<void> {
  const archive = async function* () {
    for await (const { header, data, end } of inputs) {
      if (header !== undefined) received.header = header;
      if (end) received.isWhole = true;
      if (data.length > 0) yield data;
    }
  };
  for await (const { member, data } of readTar(archive())) {
    received.names.push(member.name);
    for await (const _ of data);
  }
}

function builder(received: ReceivedBuild) {
  return async function* (inputs: AsyncIterable<BuildInput>): AsyncGenerator<BuildMessage> {
    yield CONTEXT_WANTED;
    await takeInput(inputs, received);
    yield step(1, '[1/2] FROM base', 'started');
    yield step(1, '[1/2] FROM base', 'cached');
    yield step(2, '[2/2] RUN make', 'started');
    yield output(2, 'cc a.c\n');
    yield step(2, '[2/2] RUN make', 'done');
    const references = received.header?.references ?? [];
    yield { totalSteps: 2, progress: [], warnings: [], result: { imageId: IMAGE_ID, references } };
  };
}

async function fillContext(folder: string): Promise<string> {
  const context = join(folder, 'context');
  await mkdir(join(context, 'src'), { recursive: true });
  await writeFile(join(context, 'Dockerfile'), 'FROM base\nRUN make\n');
  await writeFile(join(context, 'src/a.c'), 'int a;');
  await writeFile(join(context, 'secret.txt'), 'hidden');
  await writeFile(join(context, '.dockerignore'), 'secret.txt\n');
  return context;
}

interface BuildTest {
  readonly received: ReceivedBuild;
  readonly context: string;
  readonly folder: string;
  readonly run: (
    line: readonly string[],
    options?: Parameters<Parameters<Parameters<typeof withDaemon>[1]>[0]['run']>[1],
  ) => ReturnType<Parameters<Parameters<typeof withDaemon>[1]>[0]['run']>;
}

async function withBuildTest(use: (place: BuildTest) => Promise<void>): Promise<void> {
  const received: ReceivedBuild = { names: [], isWhole: false };
  await withDaemon({ images: { build: builder(received) } }, async ({ run, folder }) => {
    const context = await fillContext(folder);
    const environment = { DOCKER_CONFIG: folder };
    await use({
      received,
      context,
      folder,
      run: (line, options) =>
        run(['build', ...line], { ...options, environment: { ...environment, ...options?.environment } }),
    });
  });
}

describe('skep build', () => {
  it('sends the context without ignored files, and prints the steps', async () => {
    await withBuildTest(async ({ received, context, run }) => {
      const { exitCode, stdout, stderr } = await run(['-t', 'web', '-t', 'web:2', context]);
      assert.deepEqual([exitCode, stdout], [0, '']);
      assert.deepEqual(received.names, ['.dockerignore', 'Dockerfile', 'src/', 'src/a.c']);
      assert.ok(received.isWhole);
      assert.equal(received.header?.dockerfile, 'FROM base\nRUN make\n');
      assert.deepEqual(received.header?.references, ['web:latest', 'web:2']);
      const log = stderr
        .replace(/#2 0\.\d{3} /, '#2 0.000 ')
        .trimEnd()
        .split('\n');
      assert.deepEqual(log, [
        '#1 [1/2] FROM base',
        '#1 CACHED',
        '',
        '#2 [2/2] RUN make',
        '#2 0.000 cc a.c',
        '#2 DONE 1.2s',
        'Successfully built abababababab',
        'Successfully tagged web:latest',
        'Successfully tagged web:2',
      ]);
    });
  });

  it('draws the progress on a terminal, and prints only the ID with -q', async () => {
    await withBuildTest(async ({ context, folder, run }) => {
      const drawn = await run([context], { errorIsInteractive: true });
      assert.match(drawn.stderr, /\[\+\] Building \d+\.\ds \(2\/2\) FINISHED/);
      const idFile = join(folder, 'id');
      const quiet = await run(['-q', '--iidfile', idFile, context]);
      assert.deepEqual([quiet.stdout, quiet.stderr], [`${IMAGE_ID}\n`, '']);
      assert.equal(await readFile(idFile, 'utf8'), IMAGE_ID);
    });
  });

  it('reads arguments, secrets and the source date from flags and environment', async () => {
    await withBuildTest(async ({ received, context, folder, run }) => {
      await writeFile(join(folder, 'token'), 'open sesame');
      const flags = [
        '--build-arg',
        'A=1',
        '--build-arg',
        'B',
        '--build-arg',
        'GONE',
        '--label',
        'k=v',
        '--no-cache',
      ];
      const secrets = ['--secret', `id=t,src=${join(folder, 'token')}`, '--secret', 'id=e,env=TOKEN'];
      const rest = [
        '--target',
        'Final',
        '--network',
        'none',
        '--add-host',
        'h:10.0.0.1',
        '--allow',
        'security.insecure',
        '--allow',
        'network.host',
        '--pull',
        '--platform',
        'linux/arm64',
      ];
      const environment = { B: 'two', TOKEN: 'shh', SOURCE_DATE_EPOCH: '1700000000' };
      const outcome = await run([...flags, ...secrets, ...rest, context], { environment });
      assert.equal(outcome.exitCode, 0, outcome.stderr);
      const { header } = received;
      assert.deepEqual(header?.buildArgs, { A: '1', B: 'two', SOURCE_DATE_EPOCH: '1700000000' });
      assert.equal(header?.sourceDateEpoch, 1_700_000_000);
      assert.deepEqual(
        header?.secrets.map(({ id, value }) => [id, Buffer.from(value).toString()]),
        [
          ['t', 'open sesame'],
          ['e', 'shh'],
        ],
      );
      assert.deepEqual(
        [header?.target, header?.network, header?.noCache, header?.pull],
        ['final', 'none', true, true],
      );
      assert.deepEqual([header?.labels, header?.addHosts], [{ k: 'v' }, ['h:10.0.0.1']]);
      assert.equal(header?.platform?.architecture, 'arm64');
      assert.deepEqual(header?.allow, ['security.insecure', 'network.host']);
    });
  });

  it('reads the Dockerfile from --file, outside the context or standard input', async () => {
    await withBuildTest(async ({ received, context, folder, run }) => {
      const other = join(folder, 'Other');
      await writeFile(other, 'FROM other');
      await writeFile(`${other}.dockerignore`, 'src\n');
      await run(['-f', other, context]);
      assert.deepEqual([received.header?.dockerfile, received.header?.dockerfileName], ['FROM other', other]);
      // An ignore file next to the Dockerfile has priority over .dockerignore.
      assert.deepEqual(received.names, ['.dockerignore', 'Dockerfile', 'secret.txt']);
      await run(['-f', '-', context], { input: 'FROM input' });
      assert.equal(received.header?.dockerfile, 'FROM input');
    });
  });

  it('finds a file dockerfile if there is no Dockerfile, with its ignore file', async () => {
    await withBuildTest(async ({ received, context, folder, run }) => {
      await writeFile(join(context, 'dockerfile'), 'FROM lower');
      await writeFile(join(context, 'dockerfile.dockerignore'), 'src\n*ockerfile*\n');
      await run([context]);
      assert.equal(received.header?.dockerfile, 'FROM base\nRUN make\n');
      await rm(join(context, 'Dockerfile'));
      const archive = join(folder, 'context.tar');
      await exec('tar', ['-C', context, '-cf', archive, '.']);
      for (const line of [[context], ['-f', 'Dockerfile', context], [archive]]) {
        received.names.length = 0;
        assert.equal((await run(line)).exitCode, 0, line.join(' '));
        assert.equal(received.header?.dockerfile, 'FROM lower');
        assert.deepEqual(received.names, ['.dockerignore', 'secret.txt']);
      }
      assert.equal(received.header?.dockerfileName, 'dockerfile');
      await rename(join(context, 'dockerfile.dockerignore'), join(context, 'Dockerfile.dockerignore'));
      received.names.length = 0;
      await run([context]);
      assert.deepEqual(received.names, ['.dockerignore', 'secret.txt']);
    });
  });

  it('reads files with other encodings and line endings, and reports invalid ones', async () => {
    await withBuildTest(async ({ received, context, folder, run }) => {
      await rename(join(context, 'Dockerfile'), join(context, 'dockerfile'));
      const dockerfile = 'FROM base\r\n# käse\r\n';
      await writeFile(join(context, 'dockerfile'), `\uFEFF${dockerfile}`, 'utf16le');
      await writeFile(join(context, '.dockerignore'), '\uFEFF# käse\rsecret.txt\rsrc', 'utf16le');
      await run([context]);
      assert.deepEqual(
        [received.header?.dockerfile, received.names],
        [dockerfile, ['.dockerignore', 'dockerfile']],
      );
      await run(['-f', '-', context], { input: 'FROM base\rRUN make\r' });
      assert.equal(received.header?.dockerfile, 'FROM base\nRUN make\n');
      await writeFile(join(folder, 'Latin'), 'FROM base\n# käse\n', 'latin1');
      const refused: readonly (readonly [flags: readonly string[], reason: RegExp])[] = [
        [['-f', join(folder, 'Latin')], /line 2 of .*Latin is not valid UTF-8/],
        [['-f', '/dev/zero'], /\/dev\/zero is larger than 4194304 bytes/],
        [['--secret', 'id=a,src=/dev/zero'], /the secret a is larger than 512000 bytes/],
        [['--secret', 'id=a,src=/no/file'], /cannot read the secret a from \/no\/file/],
      ];
      for (const [flags, reason] of refused) {
        const { exitCode, stderr } = await run([...flags, context]);
        assert.equal(exitCode, 1);
        assert.match(stderr, reason);
      }
    });
  });

  it('accepts a tar archive from a file or standard input, or only a Dockerfile', async () => {
    await withBuildTest(async ({ received, context, folder, run }) => {
      const archive = join(folder, 'context.tar.gz');
      const temporary = join(folder, 'temporary');
      await mkdir(temporary);
      process.env.TMPDIR = temporary;
      after(() => delete process.env.TMPDIR);
      await exec('tar', ['-C', context, '-czf', archive, '.']);
      await run([archive]);
      assert.deepEqual(received.names, ['.dockerignore', 'Dockerfile', 'src/', 'src/a.c']);
      received.names.length = 0;
      await run(['-'], { input: await readFile(archive) });
      assert.deepEqual(received.names, ['.dockerignore', 'Dockerfile', 'src/', 'src/a.c']);
      for (const flag of ['--xz', '--bzip2']) {
        received.names.length = 0;
        await exec('tar', ['-C', context, flag, '-cf', archive, '.']);
        await run([archive]);
        assert.deepEqual(received.names, ['.dockerignore', 'Dockerfile', 'src/', 'src/a.c'], flag);
      }
      await writeFile(archive, (await readFile(archive)).subarray(0, 60));
      assert.match((await run([archive])).stderr, /the build context is corrupt: .*bzip2 data is truncated/);
      received.names.length = 0;
      await run(['-'], { input: 'FROM scratch\n' });
      assert.deepEqual([received.names, received.header?.dockerfile], [[], 'FROM scratch\n']);
      assert.equal(tmpdir(), temporary);
      assert.deepEqual(await readdir(temporary), []);
    });
  });

  it('sends the logins of the default registry and of those in the Dockerfile', async () => {
    await withBuildTest(async ({ received, context, folder, run }) => {
      const auth = Buffer.from('ann:secret').toString('base64');
      const auths = {
        'r.example': { auth },
        'other.example': { auth },
        'https://index.docker.io/v1/': { auth },
      };
      await writeFile(join(folder, 'config.json'), JSON.stringify({ auths }));
      await writeFile(join(context, 'Dockerfile'), 'FROM r.example/base\n');
      await run([context]);
      assert.deepEqual(
        received.header?.logins.map(({ server }) => server),
        ['docker.io', 'r.example'],
      );
    });
  });

  it('exits with 1, and prints the output of the failed step and its line in the Dockerfile', async () => {
    const build = async function* (inputs: AsyncIterable<BuildInput>): AsyncGenerator<BuildMessage> {
      yield CONTEXT_WANTED;
      await takeInput(inputs, { names: [], isWhole: false });
      yield step(1, '[1/1] RUN make', 'started');
      yield output(1, 'a.c:1: ouch\n');
      yield step(1, '[1/1] RUN make', 'failed');
      const excerpt = 'Dockerfile:2:1\n   1 | FROM base\n>> 2 | RUN make';
      throw new SkepError('FAILED_PRECONDITION', `RUN make exited with code 2\n${excerpt}`);
    };
    await withDaemon({ images: { build } }, async ({ run, folder }) => {
      const context = await fillContext(folder);
      for (const progress of ['plain', 'quiet']) {
        const environment = { DOCKER_CONFIG: folder };
        const outcome = await run(['build', '--progress', progress, context], { environment });
        assert.deepEqual([outcome.exitCode, outcome.stdout], [1, '']);
        const end = [
          '------',
          ' > [1/1] RUN make:',
          'a.c:1: ouch',
          '------',
          'Dockerfile:2:1',
          '   1 | FROM base',
          '>> 2 | RUN make',
          'Error: RUN make exited with code 2',
          '',
        ];
        assert.ok(outcome.stderr.endsWith(end.join('\n')), outcome.stderr);
      }
    });
  });

  it('cancels the build in the daemon after Ctrl-C', async () => {
    let isGivenUp: () => void = () => undefined;
    const givenUp = new Promise<void>((resolve) => {
      isGivenUp = resolve;
    });
    let press: () => void = () => undefined;
    const build = async function* (_: AsyncIterable<BuildInput>, call: { signal: AbortSignal }) {
      call.signal.addEventListener('abort', () => isGivenUp());
      yield step(1, 'RUN make', 'started');
      press();
      await givenUp;
    };
    await withDaemon({ images: { build } }, async ({ run, folder }) => {
      const context = await fillContext(folder);
      const onListen = (interrupt: () => void) => {
        press = interrupt;
      };
      const outcome = await run(['build', context], { environment: { DOCKER_CONFIG: folder }, onListen });
      await givenUp;
      assert.equal(outcome.exitCode, 130);
      assert.doesNotMatch(outcome.stderr, /Error/);
    });
  });

  const refused: readonly (readonly [line: string, exitCode: number, pattern: RegExp])[] = [
    ['https://host.example/repository.git', 2, /the build context must be a directory, a tar archive or -/],
    ['git@host.example:a/b', 2, /the build context must be a directory, a tar archive or -/],
    ['github.com/a/b', 2, /the build context must be a directory, a tar archive or -/],
    ['/nowhere/at/all', 1, /cannot find the build context \/nowhere\/at\/all/],
    ['-f - -', 2, /cannot use stdin for both build context and dockerfile/],
    ['-f nothing CONTEXT', 1, /cannot find a Dockerfile at/],
    ['-t Web CONTEXT', 1, /repository name must be lowercase/],
    ['--secret id=t,src=/nowhere CONTEXT', 1, /cannot read the secret t/],
    ['--secret id=t,env=UNSET CONTEXT', 2, /the environment variable UNSET is not set/],
    ['--secret what=t CONTEXT', 2, /unknown key "what" in --secret/],
    ['--network web CONTEXT', 2, /invalid value "web" for --network/],
    ['--allow device CONTEXT', 2, /invalid value "device" for --allow.*security.insecure/s],
    ['--progress loud CONTEXT', 2, /invalid value "loud" for --progress/],
    ['--build-arg SOURCE_DATE_EPOCH=soon CONTEXT', 2, /SOURCE_DATE_EPOCH/],
    ['--cache-from x CONTEXT', 2, /--cache-from is not supported/],
    ['', 2, /missing required argument/],
  ];
  for (const [line, exitCode, pattern] of refused) {
    it(`refuses with a reason: ${line}`, async () => {
      await withBuildTest(async ({ received, context, run }) => {
        const words = line.split(' ').filter((word) => word !== '');
        const outcome = await run(words.map((word) => (word === 'CONTEXT' ? context : word)));
        assert.equal(outcome.exitCode, exitCode, outcome.stderr);
        assert.match(outcome.stderr, pattern);
        assert.equal(received.header, undefined);
      });
    });
  }
});
