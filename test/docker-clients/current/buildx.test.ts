import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { bringUp, type TestCluster } from '../../cluster/test-cluster.ts';
import { PASSWORD, startRegistry, type TestRegistry, USERNAME } from '../../registry/programs.ts';
import { currentClients, runLine, whyNoCurrentClients } from '../docker-cli.ts';

const FILES: Readonly<Record<string, string | Buffer>> = {
  'comb/Dockerfile': `FROM hello-web:1 AS maker
ARG WORD=wax
RUN echo "made of $WORD" | tee /word
FROM hello-web:1
COPY --from=maker /word /word
COPY . /files/
CMD ["cat", "/word"]
`,
  // As Windows saves it.
  'comb/.dockerignore': Buffer.from('\uFEFF/left/\r\nDockerfile\r\n.*\r\nbée*\r\n!bée2\r\n', 'utf16le'),
  'comb/left/a': '',
  'comb/kept': 'kept',
  'comb/bée1': '',
  'comb/bée2': 'é',
  'own/Dockerfile': 'FROM hello-web:1\nCOPY . /files/\nRUN ls /files',
  'own/Dockerfile.dockerignore': 'kept',
  'bake/v': 'v',
  'bake/Dockerfile': 'FROM hello-web:1\nCOPY v /\nRUN head -c 9 /dev/urandom >/random',
  'bake/docker-bake.json': JSON.stringify({
    group: { default: { targets: ['one', 'two', 'child'] } },
    target: {
      one: { tags: ['one'] },
      two: { tags: ['two'] },
      child: {
        'dockerfile-inline': 'FROM base\nRUN cat /v',
        contexts: { base: 'target:one' },
        tags: ['child'],
      },
    },
  }),
};

const build = (steps: string, flags = '', context = 'comb') =>
  `printf 'FROM hello-web:1\\n${steps}\\n' | docker build ${flags} -f - ${context}`;

type Line = readonly [line: string, output: RegExp, code?: number];

/** Each line can use the results of earlier lines. */
const LINES: readonly Line[] = [
  [
    'docker build -t made:1 -t made:2 --build-arg WORD=honey --label a=b comb',
    /\[maker 2\/2\] RUN echo .*\n#\d+ \S+ made of honey\n[\s\S]*naming to made:1[\s\S]*naming to made:2/,
  ],
  [
    "docker run --rm made:2 && docker image inspect -f '{{.Config.Labels}}' made:1",
    /^made of honey\nmap\[a:b\]$/,
  ],
  ['docker run --rm made:1 sh -c "echo /files/*"', /^\/files\/bée2 \/files\/kept$/],
  ['docker build -f own/Dockerfile comb 2>&1 | grep -c "^#.* kept$"', /^0$/, 1],
  ['docker build --build-arg WORD=honey comb', /COPY \. \/files\/\n#\d+ CACHED/],
  ['docker build -q --iidfile id comb && cat id', /^(sha256:\w{64})\n\1$/],
  ['tar -C comb -cz . | docker build --no-cache --target MAKER -', / made of wax$/m],
  ['printf "FROM hello-web:1\\nRUN echo alone" | docker build --no-cache -', / alone$/m],
  [build('RUN echo why; exit 7'), / > \[2\/2\] RUN echo why; exit 7:\n\S+ why\n[\s\S]*exit code 7/, 1],
  [build('BREW tea'), /Dockerfile:2:1: unknown instruction "BREW"/, 1],
  [build('COPY left /'), /"left" does not exist in the context/, 1],
  [
    `S=sweet; export S; ${build('RUN --mount=type=secret,id=s cat /run/secrets/s', '--no-cache --secret id=s,env=S')}`,
    / sweet$/m,
  ],
  [
    build(
      'COPY --from=dir v /\\nCOPY --from=img /word /\\nRUN cat /v /word',
      '--no-cache --build-context dir=bake --build-context img=docker-image://made:1',
    ),
    / vmade of honey$/m,
  ],
  [
    build('RUN grep db /etc/hosts; ulimit -n', '--no-cache --add-host db:host-gateway --ulimit nofile=99'),
    / 169\.254\.1\.2 db\n.* 99$/m,
  ],
  // Links, a hard link, a pipe, and a file that is larger than what is requested ahead.
  [
    'rm -rf odd && mkdir -p odd/d && cd odd && head -c 20000000 /dev/urandom >d/big && ln d/big hard && ' +
      `ln -s d link && mkfifo pipe && sha256sum hard >sum && ${build('COPY link/big /hard\\nCOPY . /all\\nRUN sha256sum -c /all/sum && cmp /hard /all/hard', '', '.')}`,
    /hard: OK[\s\S]*skipped pipe/,
  ],
  // The same size and time, as from two checkouts or archives.
  [
    `mkdir -p same && for n in 1 2; do echo $n >same/n; touch -d @1000.5 same/n; ${build('COPY n /', '-q -t n', 'same')}; done; docker run --rm n cat /n`,
    /\n2$/,
  ],
  [
    "cd bake && docker buildx bake --progress quiet && docker image inspect -f '{{.Id}}' one two && docker run --rm child cat /v",
    /^(sha256:\w{64})\n\1\nv$/,
  ],
  [
    `mkdir -p linked && ln -sf ../own/Dockerfile.dockerignore linked/.dockerignore && ${build('COPY . /', '', 'linked')}`,
    /\.dockerignore is not a file, or is a link that leads out/,
    1,
  ],
  [
    `mkdir -p via/real && (cd via && ln -sfn real link && touch real/a real/b real/c.json) && ${build('COPY link/a link/b link/*.json /o/\\nRUN echo /o/*', '--no-cache', 'via')}`,
    / \/o\/a \/o\/b \/o\/c\.json$/m,
  ],
  [build('', '--cache-from made:1'), /--cache-from has no effect/],
  ['docker build --check comb', /does not support --check/, 1],
  [build('', '--load --annotation a=b'), /does not support --annotation/, 1],
  ['docker build -o out comb', /does not support --output type=local/, 1],
  // Ctrl-C ends the step.
  [
    `printf 'FROM hello-web:1\\nRUN echo begun; exec sleep 4646' >slow; : >log; env --default-signal=INT setsid docker build -f slow comb 2>log & ` +
      'until grep -q "[0-9] begun" log; do sleep 0.1; done; kill -INT -$!; wait $!; echo ended $?; ' +
      'while pgrep -fx "sleep 4646" >/dev/null; do sleep 0.1; done',
    /^ended 130$/,
  ],
  [
    'printf "$PASSWORD" | docker login -u $LOGIN --password-stdin $REGISTRY && docker build --push -t $REGISTRY/made:1 comb',
    /pushing .*made:1 with docker/,
  ],
  ['docker rmi $REGISTRY/made:1 && echo "FROM $REGISTRY/made:1" | docker build -q -', /sha256:\w{64}$/],
  ['docker logout $REGISTRY && echo "FROM $REGISTRY/made:1" | docker build --pull -', /docker login/, 1],
  ['docker buildx du', /^Total:\s+[1-9]/m],
  ['docker builder prune -af', /^Total:\s+[1-9]/m],
  ["docker system df --format '{{.Type}} {{.TotalCount}}'", /^Build Cache 0/m],
];

describe('builds with buildx', { skip: whyNoCurrentClients() }, () => {
  let cluster: TestCluster;
  let registry: TestRegistry;

  before(async () => {
    const daemonOptions = ['--insecure-registry', '172.30.0.0/16'];
    cluster = await bringUp('buildx', { managers: 1, workers: 0, daemonOptions });
    registry = await startRegistry('password', cluster.state);
    for (const [name, content] of Object.entries(FILES)) {
      await mkdir(dirname(join(cluster.folder, name)), { recursive: true });
      await writeFile(join(cluster.folder, name), content);
    }
  });
  after(async () => {
    await registry?.close();
    await cluster?.close();
  });

  for (const buildx of ['newest', 'for-compose'] as const) {
    for (const [line, output, code = 0] of LINES) {
      it(`${buildx}: ${line}`, async () => {
        const options = await currentClients(cluster, buildx);
        const environment = { ...options.environment, REGISTRY: registry.host, LOGIN: USERNAME, PASSWORD };
        const ended = await runLine(cluster, 'h1', `{ ${line}; }`, { ...options, environment });
        assert.equal(ended.code, code, ended.output);
        assert.match(ended.output, output);
      });
    }
  }
});
