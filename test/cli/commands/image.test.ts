import assert from 'node:assert/strict';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import type { ImageProgress, LayerPhase } from '../../../lib/domain/image.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { PruneImagesRequest, PullImageRequest, PushImageRequest } from '../../../proto/messages.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleImage, THEN_MS } from '../sample-objects.ts';

const DIGEST = `sha256:${'d'.repeat(64)}`;
const IMAGE_ID = `sha256:${'ab'.repeat(32)}`;

function progressOf(digit: string, phase: LayerPhase): ImageProgress {
  return { layer: `sha256:${digit.repeat(64)}`, phase, currentBytes: 5, totalBytes: 10, message: '' };
}

function pulling(requests: PullImageRequest[], isNew = true) {
  return async function* (request: PullImageRequest) {
    requests.push(request);
    yield { progress: [progressOf('a', 'downloading'), progressOf('b', 'present')] };
    yield { progress: [progressOf('a', 'done')] };
    yield {
      progress: [],
      result: { reference: request.reference, imageId: IMAGE_ID, digest: DIGEST, isNew },
    };
  };
}

async function withLogin(folder: string): Promise<Readonly<Record<string, string>>> {
  const auth = Buffer.from('ann:secret').toString('base64');
  await writeFile(join(folder, 'config.json'), JSON.stringify({ auths: { 'r.example:5000': { auth } } }));
  return { DOCKER_CONFIG: folder };
}

describe('skep pull', () => {
  it('prints the same lines as Docker, one for each phase', async () => {
    const requests: PullImageRequest[] = [];
    await withDaemon({ images: { pull: pulling(requests) } }, async ({ run, folder }) => {
      const environment = { DOCKER_CONFIG: folder };
      const { exitCode, stdout, stderr } = await run(['pull', 'web'], { environment });
      assert.deepEqual([exitCode, stderr], [0, '']);
      assert.deepEqual(stdout.trimEnd().split('\n'), [
        'Using default tag: latest',
        'latest: Pulling from library/web',
        'aaaaaaaaaaaa: Downloading',
        'bbbbbbbbbbbb: Already exists',
        'aaaaaaaaaaaa: Pull complete',
        `Digest: ${DIGEST}`,
        'Status: Downloaded newer image for web:latest',
        'docker.io/library/web:latest',
      ]);
      assert.deepEqual(requests, [{ reference: 'web:latest', allTags: false }]);
    });
  });

  it('draws progress bars on a terminal', async () => {
    await withDaemon({ images: { pull: pulling([], false) } }, async ({ run, folder }) => {
      const options = { environment: { DOCKER_CONFIG: folder }, interactive: true };
      const { stdout } = await run(['image', 'pull', 'web:1'], options);
      assert.match(stdout, /1: Pulling from library\/web\naaaaaaaaaaaa: Downloading \[=+> +\] 5B\/10B/);
      assert.ok(
        stdout.includes('\x1b[2Aaaaaaaaaaaaa: Pull complete\x1b[K\nbbbbbbbbbbbb: Already exists\x1b[K\n'),
      );
      assert.match(stdout, /Status: Image is up to date for web:1\ndocker\.io\/library\/web:1\n$/);
    });
  });

  it('sends the login of the user and the platform', async () => {
    const requests: PullImageRequest[] = [];
    await withDaemon({ images: { pull: pulling(requests) } }, async ({ run, folder }) => {
      const environment = await withLogin(folder);
      const line = 'pull -q --platform linux/arm/v7 r.example:5000/team/web:2';
      const { stdout } = await run(line.split(' '), { environment });
      assert.equal(stdout, 'r.example:5000/team/web:2\n');
      const [request] = requests;
      assert.deepEqual(request?.platform, { os: 'linux', architecture: 'arm', variant: 'v7' });
      assert.deepEqual(request?.login, {
        server: 'r.example:5000',
        username: 'ann',
        password: 'secret',
        identityToken: '',
      });
      await run(['pull', '-a', 'r.example:5000/team/web'], { environment });
      assert.deepEqual([requests[1]?.reference, requests[1]?.allTags], ['r.example:5000/team/web', true]);
      assert.equal((await run(['pull', '-a', 'web:1'])).exitCode, 2);
      assert.equal((await run(['pull', '--platform', 'solid', 'web:1'])).exitCode, 2);
    });
  });

  it('cancels the download in the daemon after Ctrl-C', async () => {
    let isGivenUp: () => void = () => undefined;
    const givenUp = new Promise<void>((resolve) => {
      isGivenUp = resolve;
    });
    const images = {
      pull: async function* (_: PullImageRequest, call: { signal: AbortSignal }) {
        call.signal.addEventListener('abort', () => isGivenUp());
        yield { progress: [progressOf('a', 'downloading')] };
        await givenUp;
      },
    };
    await withDaemon({ images }, async ({ run, folder }) => {
      const { exitCode, stdout, stderr } = await run(['pull', 'web:1'], {
        environment: { DOCKER_CONFIG: folder },
        onOutput: (text, interrupt) => {
          if (text.includes('Downloading')) interrupt();
        },
      });
      await givenUp;
      assert.deepEqual([exitCode, stderr], [130, '']);
      assert.ok(!stdout.includes('Status'));
    });
  });
});

describe('skep push', () => {
  it('prints the state of each layer and the digest', async () => {
    const requests: PushImageRequest[] = [];
    const push = async function* (request: PushImageRequest) {
      requests.push(request);
      yield { progress: [progressOf('a', 'pushing'), progressOf('b', 'present')] };
      yield { progress: [progressOf('a', 'done')] };
      yield { progress: [], result: { reference: request.reference, digest: DIGEST, sizeBytes: 428 } };
    };
    await withDaemon({ images: { push } }, async ({ run, folder }) => {
      const environment = await withLogin(folder);
      const { exitCode, stdout } = await run(['push', 'r.example:5000/web'], { environment });
      assert.equal(exitCode, 0);
      assert.deepEqual(stdout.trimEnd().split('\n'), [
        'Using default tag: latest',
        'The push refers to repository [r.example:5000/web]',
        'aaaaaaaaaaaa: Pushing',
        'bbbbbbbbbbbb: Layer already exists',
        'aaaaaaaaaaaa: Pushed',
        `latest: digest: ${DIGEST} size: 428`,
      ]);
      assert.equal(requests[0]?.login?.username, 'ann');
      const quiet = await run(['push', '-q', 'r.example:5000/web:1'], { environment });
      assert.equal(quiet.stdout, 'r.example:5000/web:1\n');
      assert.equal((await run(['push', `web@${DIGEST}`])).exitCode, 2);
    });
  });
});

describe('skep create', () => {
  function daemon(policyCalls: string[]) {
    let isPresent = false;
    const pulls: PullImageRequest[] = [];
    const local = {
      inspectImage: async () => {
        if (isPresent) return sampleImage();
        throw new SkepError('NOT_FOUND', 'this node lacks web:1', { help: 'skep image ls shows them' });
      },
    };
    const containers = {
      create: async () => {
        policyCalls.push('create');
        await local.inspectImage();
        return { id: 'c'.repeat(64), warnings: [] };
      },
    };
    const images = {
      pull: async function* (request: PullImageRequest) {
        policyCalls.push('pull');
        isPresent = true;
        yield* pulling(pulls)(request);
      },
    };
    return { containers, images, local };
  }
  const rows = [
    [
      'create web:1',
      ['create', 'pull', 'create'],
      /^Unable to find image 'web:1' locally\n1: Pulling from library\/web\n/,
    ],
    ['create --pull always web:1', ['pull', 'create'], /^1: Pulling from library\/web\n/],
    ['create -q web:1', ['create', 'pull', 'create'], /^$/],
  ] as const;
  for (const [line, expected, pattern] of rows) {
    it(`pulls a missing image: ${line}`, async () => {
      const calls: string[] = [];
      await withDaemon(daemon(calls), async ({ run, folder }) => {
        const outcome = await run(line.split(' '), { environment: { DOCKER_CONFIG: folder } });
        assert.deepEqual([outcome.exitCode, outcome.stdout], [0, `${'c'.repeat(64)}\n`]);
        assert.deepEqual(calls, expected);
        assert.match(outcome.stderr, pattern);
      });
    });
  }

  it('does not pull if something else is missing', async () => {
    const create = async () => {
      throw new SkepError('NOT_FOUND', 'no such network: back');
    };
    const local = { inspectImage: async () => sampleImage() };
    await withDaemon({ containers: { create }, local }, async ({ run }) => {
      assert.equal((await run(['create', 'web:1'])).stderr, 'Error: no such network: back\n');
    });
  });

  it('pulls an image again if another platform is requested', async () => {
    const calls: string[] = [];
    const own = sampleImage({ architecture: 'amd64', os: 'linux', variant: '' });
    const local = { inspectImage: async () => own };
    const pulls: PullImageRequest[] = [];
    const images = {
      pull: (request: PullImageRequest) => {
        calls.push('pull');
        return pulling(pulls)(request);
      },
    };
    const create = async () => {
      calls.push('create');
      return { id: 'c'.repeat(64), warnings: [] };
    };
    await withDaemon({ containers: { create }, images, local }, async ({ run, folder }) => {
      const environment = { DOCKER_CONFIG: folder };
      for (const platform of ['x86_64', 'linux/386']) {
        const { exitCode, stderr } = await run(['create', '--platform', platform, 'web:1'], { environment });
        assert.equal(exitCode, 0, stderr);
      }
      assert.deepEqual(calls, ['create', 'pull', 'create']);
      assert.deepEqual(pulls[0]?.platform, { os: 'linux', architecture: '386', variant: '' });
      const refused = await run(['create', '--pull', 'never', '--platform', 'i386', 'web:1'], {
        environment,
      });
      assert.match(refused.stderr, /is for linux\/amd64, not for i386/);
    });
  });

  it('does not pull with --pull never, or for an image ID', async () => {
    const calls: string[] = [];
    await withDaemon(daemon(calls), async ({ run }) => {
      for (const line of ['create --pull never web:1', `create ${'a'.repeat(64)}`]) {
        const { exitCode, stderr } = await run(line.split(' '));
        assert.equal(exitCode, 1);
        assert.match(stderr, /^Error: this node lacks web:1 \(skep image ls/);
      }
      assert.deepEqual(calls, ['create', 'create']);
    });
  });
});

describe('save, load and tag', () => {
  const save = async function* ({ references }: { references: readonly string[] }) {
    yield { data: Buffer.from('archive of ') };
    yield { data: Buffer.from(references.join(' and ')) };
  };

  it('save writes to a file or pipe, but not to a terminal or device', async () => {
    await withDaemon({ images: { save } }, async ({ run, folder }) => {
      const path = join(folder, 'web.tar');
      await writeFile(path, 'old');
      assert.equal((await run(['save', '-o', path, 'web:1', 'db:2'])).exitCode, 0);
      assert.equal(await readFile(path, 'utf8'), 'archive of web:1 and db:2');
      assert.equal((await run(['save', 'web:1'])).bytes.toString(), 'archive of web:1');
      const refused = await run(['save', 'web:1'], { interactive: true });
      assert.deepEqual([refused.exitCode, refused.bytes.length], [2, 0]);
      assert.match(refused.stderr, /refusing to write an archive to a terminal/);
      assert.equal((await run(['save', '-o', '/dev/null', 'web:1'])).exitCode, 2);
    });
  });

  it('save keeps an existing file if it fails', async () => {
    const failing = async function* () {
      yield { data: Buffer.from('half') };
      throw new SkepError('DATA_LOSS', 'a layer is damaged');
    };
    await withDaemon({ images: { save: failing } }, async ({ run, folder }) => {
      const path = join(folder, 'web.tar');
      await writeFile(path, 'old');
      const { exitCode, stderr } = await run(['save', '-o', path, 'web:1']);
      assert.deepEqual([exitCode, stderr], [1, 'Error: a layer is damaged\n']);
      assert.equal(await readFile(path, 'utf8'), 'old');
    });
  });

  it('load prints the loaded images, with a progress bar on a terminal', async () => {
    let received = 0;
    const local = {
      loadImages: async (uploads: AsyncIterable<{ data: Uint8Array }>) => {
        for await (const { data } of uploads) received += data.length;
        return { images: [sampleImage(), sampleImage({ references: [] })] };
      },
    };
    await withDaemon({ local }, async ({ run, folder }) => {
      const names = `Loaded image: web:1\nLoaded image ID: ${IMAGE_ID}\n`;
      const path = join(folder, 'web.tar');
      await writeFile(path, Buffer.alloc(3_000_000));
      const plain = await run(['load', '-i', path]);
      assert.deepEqual([plain.stdout, plain.stderr, received], [names, '', 3_000_000]);
      const drawn = await run(['load', '-i', path], { errorIsInteractive: true });
      assert.match(drawn.stderr, /^Loading \[=+> *\] [\d.]+MB\/3MB/);
      assert.ok(drawn.stderr.endsWith('\x1b[1A\x1b[J'));
      assert.equal((await run(['load', '-q', '-i', path], { errorIsInteractive: true })).stderr, '');
      assert.equal((await run(['load'], { input: 'tar' })).stdout, names);
      assert.equal((await run(['load'])).exitCode, 2);
    });
  });

  it('tag adds a name', async () => {
    const tags: unknown[] = [];
    const tag = async (request: unknown) => {
      tags.push(request);
      return {};
    };
    await withDaemon({ images: { tag } }, async ({ run }) => {
      assert.equal((await run(['tag', 'web:1', 'r.example/web:2'])).stdout, '');
      assert.deepEqual(tags, [{ source: 'web:1', target: 'r.example/web:2' }]);
    });
  });
});

describe('skep image prune', () => {
  it('asks for confirmation, and sends the filters', async () => {
    const requests: PruneImagesRequest[] = [];
    const prune = async (request: PruneImagesRequest) => {
      requests.push(request);
      return { untagged: ['web:1'], deleted: [IMAGE_ID], reclaimedBytes: 5_590_000 };
    };
    await withDaemon({ images: { prune } }, async ({ run }) => {
      const declined = await run(['image', 'prune'], { input: 'n\n' });
      assert.match(declined.stdout, /^WARNING! This will remove all dangling images\.\nAre you sure/);
      assert.equal(requests.length, 0);
      const agreed = await run(['image', 'prune', '-a'], { input: 'y\n' });
      assert.match(agreed.stdout, /all images without at least one container/);
      assert.match(
        agreed.stdout,
        /Deleted Images:\nuntagged: web:1\ndeleted: sha256:(ab){32}\n\nTotal reclaimed space: 5\.59MB\n$/,
      );
      assert.deepEqual(requests[0], { all: true, untilMs: 0, labels: [], images: true, buildCache: false });
      const line = 'image prune -f --filter until=24h --filter label=a=b --filter label!=keep';
      await run(line.split(' '));
      assert.deepEqual(requests[1]?.labels, ['a=b', '!keep']);
      assert.ok(Math.abs((requests[1]?.untilMs ?? 0) - (THEN_MS - 86_400_000)) < 60_000);
      assert.equal((await run(['image', 'prune', '-f', '--filter', 'size=3'])).exitCode, 2);
      const built = await run(['builder', 'prune', '-f']);
      assert.match(built.stdout, /^Deleted build cache objects:\nsha256/);
      assert.deepEqual(requests[2], { all: false, untilMs: 0, labels: [], images: false, buildCache: true });
    });
  });
});

describe('history, verify and df', () => {
  it('history shows how an image was created', async () => {
    const entry = {
      imageId: IMAGE_ID,
      createdAtMs: THEN_MS,
      createdBy: 'CMD x',
      sizeBytes: 0,
      comment: '',
      isEmpty: true,
    };
    await withDaemon({ images: { history: async () => ({ entries: [entry] }) } }, async ({ run }) => {
      assert.match(
        (await run(['history', 'web:1'])).stdout,
        /abababababab +less than a second ago +CMD x +0B/,
      );
      assert.equal((await run(['history', '-q', '--no-trunc', 'web:1'])).stdout, `${IMAGE_ID}\n`);
      assert.equal((await run(['history', '--human=false', '--format', '{{.Size}}', 'web:1'])).stdout, '0\n');
    });
  });

  it('verify exits with 1 if a layer is damaged', async () => {
    let isOk = true;
    const verify = async function* () {
      yield { layer: { digest: DIGEST, ok: isOk, problem: '', references: ['web:1'] }, done: 1, total: 1 };
    };
    await withDaemon({ images: { verify } }, async ({ run }) => {
      assert.equal((await run(['image', 'verify'])).exitCode, 0);
      isOk = false;
      const { exitCode, stdout, stderr } = await run(['image', 'verify', 'web:1']);
      assert.deepEqual([exitCode, stderr], [1, '']);
      assert.match(stdout, /^DIGEST +STATE +IMAGES +PROBLEM\ndddddddddddd +damaged +web:1\n$/);
    });
  });

  it('df shows disk usage', async () => {
    const diskUsage = async () => ({
      images: 1,
      imagesInUse: 0,
      layersBytes: 1_000,
      reclaimableBytes: 1_000,
      buildCacheBytes: 0,
      buildCacheEntries: 0,
    });
    const answers = {
      images: { diskUsage },
      containers: { list: async () => ({ containers: [] }) },
      local: { listVolumes: async () => ({ volumes: [] }) },
    };
    await withDaemon(answers, async ({ run }) => {
      const { stdout, stderr } = await run(['system', 'df']);
      assert.equal(stderr, '');
      assert.match(stdout, /Images +1 +0 +1kB +1kB \(100%\)\n/);
    });
  });
});

describe('login and logout', () => {
  const checkLogin = async ({ login }: { login: { password: string } }) => {
    if (login.password !== 'right') throw new SkepError('UNAUTHENTICATED', 'the registry refuses the login');
    return {};
  };

  it('store a login only after the registry accepts it', async () => {
    await withDaemon({ images: { checkLogin } }, async ({ run, folder }) => {
      const environment = { DOCKER_CONFIG: folder };
      const path = join(folder, 'config.json');
      const line = ['login', '-u', 'ann', '--password-stdin', 'r.example'];
      const wrong = await run(line, { environment, input: 'wrong\n' });
      assert.deepEqual([wrong.exitCode, wrong.stderr], [1, 'Error: the registry refuses the login\n']);
      await assert.rejects(readFile(path));
      const right = await run(line, { environment, input: 'right\n' });
      assert.deepEqual([right.exitCode, right.stdout], [0, 'Login Succeeded\n']);
      assert.match(right.stderr, /^WARNING! Your password will be stored unencrypted in .*config\.json\./);
      const auth = Buffer.from('ann:right').toString('base64');
      assert.deepEqual(JSON.parse(await readFile(path, 'utf8')), { auths: { 'r.example': { auth } } });
      const again = await run(['login', 'https://r.example'], { environment });
      assert.equal(again.stderr, 'Authenticating with existing credentials...\n');
      const left = await run(['logout', 'r.example'], { environment });
      assert.equal(left.stdout, 'Removing login credentials for r.example\n');
      const none = await run(['logout'], { environment });
      assert.equal(none.stdout, 'Not logged in to https://index.docker.io/v1/\n');
    });
  });

  it('ask for missing values, and hide the password', async () => {
    await withDaemon({ images: { checkLogin } }, async ({ run, folder }) => {
      const environment = { DOCKER_CONFIG: join(folder, 'new') };
      const outcome = await run(['login'], { environment, line: 'ann', secret: 'right' });
      assert.equal(outcome.exitCode, 0, outcome.stderr);
      assert.match(outcome.stderr, /^Username: Password: WARNING!/);
      assert.ok(!`${outcome.stdout}${outcome.stderr}`.includes('right'));
    });
  });

  it('refuse contradictory flags, and missing values without a terminal', async () => {
    await withDaemon({ images: { checkLogin } }, async ({ run, folder }) => {
      const environment = { DOCKER_CONFIG: folder };
      const lines = [
        'login',
        'login --password-stdin',
        'login -u a -p b --password-stdin',
        'login -u a http://',
        'login a@b',
      ];
      for (const line of lines) {
        assert.equal((await run(line.split(' '), { environment, input: 'x' })).exitCode, 2, line);
      }
    });
  });

  it('do not overwrite an invalid configuration file', async () => {
    await withDaemon({ images: { checkLogin } }, async ({ run, folder }) => {
      await mkdir(join(folder, 'c'));
      await writeFile(join(folder, 'c/config.json'), '{broken');
      const environment = { DOCKER_CONFIG: join(folder, 'c') };
      const outcome = await run(['login', '-u', 'ann', '-p', 'right'], { environment });
      assert.equal(outcome.exitCode, 1);
      assert.equal(await readFile(join(folder, 'c/config.json'), 'utf8'), '{broken');
    });
  });
});
