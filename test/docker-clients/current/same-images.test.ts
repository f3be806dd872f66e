// Repeats the successful builds of the builder's tests with `skep build` and with buildx.

import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { projectRoot } from '../../../platform/project.ts';
import type { BuildHeader } from '../../../proto/messages.ts';
import { type BuildNode, startBuildNode } from '../../agent/builder/build-node.ts';
import { currentClients, whyNoCurrentClients } from '../docker-cli.ts';

const run = promisify(execFile);
const TESTS = ['build', 'build-mounts', 'build-cache', 'additions'];

interface Recorded extends Omit<BuildHeader, 'secrets'> {
  readonly secrets: readonly (readonly [id: string, value: string])[];
  /** A tar archive in base64. */
  readonly context: string;
}

async function recordBuilds(file: string): Promise<readonly Recorded[]> {
  const { NODE_TEST_CONTEXT: _, ...environment } = process.env;
  for (const name of TESTS) {
    const test = join(projectRoot(), 'dist/test/agent/builder', `${name}.test.js`);
    await run(process.execPath, [test], { env: { ...environment, SKEP_RECORD_BUILDS: file } });
  }
  const lines = new Set(readFileSync(file, 'utf8').trim().split('\n'));
  return [...lines].map((line) => JSON.parse(line) as Recorded);
}

/** Writes the files of a build, and returns the arguments that both commands take. */
function prepare(build: Recorded, folder: string): readonly string[] {
  const context = join(folder, 'context');
  mkdirSync(context, { recursive: true });
  const archive = Buffer.from(build.context, 'base64');
  writeFileSync(join(folder, 'archive'), archive);
  // Some builds need no files, and get an archive that is empty or damaged.
  spawnSync('tar', ['-C', context, '-xpf', join(folder, 'archive')]);
  writeFileSync(join(folder, 'Dockerfile'), build.dockerfile);
  for (const [id, value] of build.secrets) writeFileSync(join(folder, `secret-${id}`), value);
  const pairs = (flag: string, values: object) =>
    Object.entries(values).map(([k, v]) => `--${flag}=${k}=${v}`);
  return [
    ...build.references.map((name) => `--tag=${name}`),
    ...pairs('build-arg', { ...build.buildArgs, SOURCE_DATE_EPOCH: 1_700_000_000 }),
    ...pairs('label', build.labels),
    ...build.secrets.map(([id]) => `--secret=id=${id},src=${join(folder, `secret-${id}`)}`),
    ...build.addHosts.map((host) => `--add-host=${host}`),
    ...build.allow.map((right) => `--allow=${right}`),
    ...(build.target === '' ? [] : [`--target=${build.target}`]),
    `--network=${build.network || 'default'}`,
    `--file=${join(folder, 'Dockerfile')}`,
    context,
  ];
}

describe("the Dockerfiles of the builder's tests", { skip: whyNoCurrentClients() }, () => {
  let builder: BuildNode;
  before(async () => {
    builder = await startBuildNode();
  });
  after(() => builder?.close());

  it('give the same image through buildx as through skep build', async (test) => {
    const { folder, dockerSocket } = builder.node;
    const { client, environment } = await currentClients({ folder }, 'newest');
    const env = {
      ...process.env,
      ...environment,
      DOCKER_HOST: `unix://${dockerSocket}`,
      SKEP_HOST: `unix://${join(folder, 'run/skep.sock')}`,
    };
    const idFrom = async (program: string, args: readonly string[]) =>
      (await run(program, ['build', '--quiet', ...args], { env })).stdout.trim();
    const skep = (...args: string[]) => idFrom(join(projectRoot(), 'bin/skep'), args);
    const docker = (...args: string[]) => idFrom(join(client?.folder ?? '', 'docker'), args);
    const counts = { same: 0, sameFromCache: 0, skipped: 0 };
    for (const [number, build] of (await recordBuilds(join(folder, 'builds'))).entries()) {
      // Their servers have ended with their tests, or their Dockerfile is in the archive.
      if (build.dockerfile === '' || build.dockerfile.includes('://')) {
        counts.skipped++;
        continue;
      }
      const args = prepare(build, join(folder, `build-${number}`));
      const expected = await skep('--no-cache', ...args);
      if ((await docker('--no-cache', ...args)) === expected) {
        counts.same++;
        continue;
      }
      // A program in the build writes something else each time, so only the inputs of the steps can be compared.
      const again = await skep('--no-cache', ...args);
      assert.notEqual(again, expected, build.dockerfile);
      assert.equal(await docker(...args), again, build.dockerfile);
      counts.sameFromCache++;
    }
    test.diagnostic(JSON.stringify(counts));
    assert.ok(counts.same > counts.sameFromCache + counts.skipped);
  });
});
