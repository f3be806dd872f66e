// A rebuild with all steps cached, including the start of the command line, compared with `docker build` or `node -e 0`.
import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { startDockerDaemon } from './image/docker-daemon.ts';
import { inOwnNetwork } from './own-network.ts';
import { isInstalled } from './peer-programs.ts';
import { makeRootfs, packRootfs } from './rootfs.ts';
import { startSkepDaemon } from './skep-daemon.ts';
import { median, summarize, timed } from './statistics.ts';

const ROUNDS = 9;
const FILES = 200;
const FILE_BYTES = 20_000;
const DOCKERFILE = `FROM base:1 AS made
WORKDIR /made
COPY source/ ./
RUN for f in *; do echo "$f" >> list; done
FROM base:1
ENV NAME=bench
COPY --from=made /made/list /list
COPY source/ /source/
RUN sleep 0
CMD ["/bin/sleep", "1000000"]
`;

/** Prints the duration of a build with all steps cached. */
export async function benchBuild(): Promise<void> {
  await inOwnNetwork('build', async (folder) => {
    const context = join(folder, 'context');
    await mkdir(join(context, 'source'), { recursive: true });
    for (let index = 0; index < FILES; index++) {
      await writeFile(join(context, 'source', `file-${index}`), `${index}`.repeat(FILE_BYTES / 3));
    }
    await writeFile(join(context, 'Dockerfile'), DOCKERFILE);
    const rootfs = join(folder, 'rootfs.tar');
    await writeFile(rootfs, packRootfs(await makeRootfs(folder)));
    await compareBuilds(folder, context, rootfs);
  });
}

async function compareBuilds(folder: string, context: string, rootfs: string): Promise<void> {
  const node = await startSkepDaemon(join(folder, 'skep'), false);
  const docker = isInstalled('dockerd') ? await startDockerDaemon(join(folder, 'docker'), '127.0.0.1') : null;
  const [ours, theirs]: [number[], number[]] = [[], []];
  const buildOurs = () => node.skep('build', '--quiet', '--tag', 'made:1', context);
  const buildTheirs = () =>
    docker?.docker('build', '--network', 'none', '--quiet', '--tag', 'made:1', context) ??
    Promise.resolve('');
  // Without Docker, the start of Node.js is the minimum for comparison.
  const startNode = () => promisify(execFile)(process.execPath, ['-e', '0']);
  const nodeStarts: number[] = [];
  let firstMs = 0;
  let theirFirstMs = 0;
  try {
    await node.skep('image', 'import', rootfs, 'base:1');
    firstMs = await timed(buildOurs);
    if (docker !== null) {
      await docker.docker('import', rootfs, 'base:1');
      theirFirstMs = await timed(buildTheirs);
    }
    for (let round = 0; round < ROUNDS; round++) {
      ours.push(await timed(buildOurs));
      if (docker !== null) theirs.push(await timed(buildTheirs));
      else nodeStarts.push(await timed(startNode));
    }
  } finally {
    await node.close();
    await docker?.close();
  }
  console.log('rebuild of two stages with everything cached, 4 MB of context, ms');
  console.log(
    `  skep build            ${summarize(ours, 0)}   goal: 300   (first build: ${firstMs.toFixed(0)})`,
  );
  if (docker === null) {
    console.log(`  node -e 0             ${summarize(nodeStarts, 0)}   (docker.io is not installed)`);
    return console.log(`  ratio of medians      ${(median(ours) / median(nodeStarts)).toFixed(2)}`);
  }
  console.log(`  docker build          ${summarize(theirs, 0)}   (first build: ${theirFirstMs.toFixed(0)})`);
  console.log(`  ratio of medians      ${(median(ours) / median(theirs)).toFixed(2)}`);
}
