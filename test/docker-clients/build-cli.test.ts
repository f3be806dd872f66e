import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { bringUp, type TestCluster } from '../cluster/test-cluster.ts';
import {
  reasonToSkip as noRegistry,
  PASSWORD,
  startRegistry,
  type TestRegistry,
  USERNAME,
} from '../registry/programs.ts';
import { runLine, whyNoDocker } from './docker-cli.ts';

const DOCKERFILE = `FROM hello-web:1 AS maker
ARG WORD=wax
RUN echo "made of $WORD" | tee /word
FROM hello-web:1
COPY --from=maker /word /word
COPY . /files/
CMD ["cat", "/word"]
`;

type Line = readonly [line: string, output: RegExp, code?: number];

/** Each line can use the results of earlier lines. */
const BUILDS: readonly Line[] = [
  [
    'docker build -t made:1 --build-arg WORD=honey --label a=b comb',
    /^Step 1\/\d : FROM hello-web:1\n[\s\S]*^made of honey\n[\s\S]*^Successfully built \w{12}\nSuccessfully tagged made:1$/m,
  ],
  [
    "docker run --rm made:1 && docker image inspect -f '{{.Config.Labels}}' made:1",
    /^made of honey\nmap\[a:b\]$/,
  ],
  // Excludes the files in .dockerignore, which also lists the Dockerfile.
  ['docker run --rm made:1 ls -A /files', /^kept$/],
  [
    'docker build -t made:1 --build-arg WORD=honey --label a=b comb',
    /^Step \d\/7 : CMD .*\n ---> Using cache\n ---> \w{12}$/m,
  ],
  ['docker build -q --iidfile id comb && cat id', /^(sha256:\w{64})\n?\1$/m],
  // This client adds the Dockerfile at the end of the context, and omits the end of the archive.
  ['printf "FROM hello-web:1\\nCOPY kept /\\n" | docker build -f - comb', /^Successfully built/m],
  ['tar -C comb -cz . | docker build --no-cache --target MAKER -', /^made of wax$/m],
  [
    'printf "FROM hello-web:1\\nRUN echo why; exit 7\\n" | docker build -',
    /^why\n[\s\S]*The command '\/bin\/sh -c echo why; exit 7' returned a non-zero code: 7/m,
    7,
  ],
  [
    'printf "FROM hello-web:1\\nBREW tea\\n" | docker build -',
    /Dockerfile:2:1: unknown instruction "BREW"/,
    1,
  ],
  ['docker build --cache-from made:1 comb', /^\[Warning\] cachefrom has no effect/m],
  ['docker build --memory 64m --shm-size 32m comb', /^Successfully built/m],
  ["docker system df --format '{{.Type}} {{.TotalCount}}'", /^Build Cache [1-9]/m],
  ['docker builder prune -af', /^Total reclaimed space: [1-9]/m],
  ["docker system df --format '{{.Type}} {{.TotalCount}}'", /^Build Cache 0/m],
];

/** `$REGISTRY` requires a login. */
const TRANSFERS: readonly Line[] = [
  ['docker tag made:1 $REGISTRY/made:1 && docker push $REGISTRY/made:1', /docker login/, 1],
  ['echo wrong | docker login -u $LOGIN --password-stdin $REGISTRY', /cannot log in to .* as bob/, 1],
  ['printf "$PASSWORD" | docker login -u $LOGIN --password-stdin $REGISTRY', /^Login Succeeded$/m],
  [
    'docker push $REGISTRY/made:1',
    /^The push refers to repository \[.*\/made\]\n[\s\S]*^1: digest: sha256:\w{64} size: \d+$/m,
  ],
  ['docker rmi $REGISTRY/made:1 made:1', /^Untagged: made:1$/m],
  ['docker push $REGISTRY/none:1', /An image does not exist locally with the tag: .*\/none$/m, 1],
  [
    'docker pull $REGISTRY/made:1',
    /^1: Pulling from made\n[\s\S]*^Status: Downloaded newer image for .*\/made:1$/m,
  ],
  // The login of the client is used for images in FROM.
  [
    'docker rmi $REGISTRY/made:1 && echo "FROM $REGISTRY/made:1" | docker build -t made:1 -',
    /^Successfully tagged made:1$/m,
  ],
  ["docker history --format '{{.CreatedBy}}' made:1", /COPY \. \/files\//],
  [
    'docker save made:1 -o made.tar && docker rmi made:1 && docker load -i made.tar',
    /^Loaded image: made:1$/m,
  ],
  [
    'docker create --name cell made:1 && docker export cell | docker import -c "CMD cat /word" - made:2',
    /sha256:\w{64}$/,
  ],
  ['docker run --rm made:2', /^made of honey$/],
  ['docker commit -m why -c "ENV A=b" cell made:3 && docker run --rm made:3 env', /^A=b$/m],
  ['docker rm cell && docker logout $REGISTRY', /^Removing login credentials/m],
];

describe("builds and transfers with docker's command line", { skip: whyNoDocker() }, () => {
  let cluster: TestCluster;
  let registry: TestRegistry | undefined;
  let environment = '';

  before(async () => {
    cluster = await bringUp('dockerbuild', {
      managers: 1,
      workers: 0,
      daemonOptions: ['--insecure-registry', '172.30.0.0/16'],
    });
    const comb = join(cluster.folder, 'comb');
    await mkdir(comb);
    await writeFile(join(comb, 'Dockerfile'), DOCKERFILE);
    await writeFile(join(comb, '.dockerignore'), 'left\nDockerfile\n.dockerignore\n');
    for (const name of ['left', 'kept']) await writeFile(join(comb, name), name);
    if (noRegistry() === false) registry = await startRegistry('password', cluster.state);
    // Selects the classic builder, and a separate folder for logins.
    environment =
      `export DOCKER_BUILDKIT=0 DOCKER_CONFIG=${join(cluster.folder, 'config')} ` +
      `REGISTRY=${registry?.host} LOGIN=${USERNAME} PASSWORD='${PASSWORD}'; `;
  });
  after(async () => {
    await registry?.close();
    await cluster?.close();
  });

  async function check([line, output, code = 0]: Line): Promise<void> {
    const ended = await runLine(cluster, 'h1', `${environment}${line}`);
    assert.equal(ended.code, code, ended.output);
    assert.match(ended.output, output);
  }

  for (const line of BUILDS) it(line[0], () => check(line));

  describe('with a registry that requires a login', { skip: noRegistry() }, () => {
    for (const line of TRANSFERS) it(line[0], () => check(line));
  });
});
