import assert from 'node:assert/strict';
import { copyFile, cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { requireSkep, type TestCluster } from './test-cluster.ts';

const FETCH_TIMEOUT_MS = 240_000;

/** The examples in the folder of a cluster. Images are built on its first host with the commands of the READMEs. */
export interface ExampleImages {
  folderOf(example: string): string;
  /** Starts to download the packages of an example, while others are built and tested. */
  fetch(example: string, command: string): void;
  /** Starts to download the packages of an example with the command of its README. */
  fetchOne(example: string): Promise<void>;
  /** Builds the image that unpacks packages for other images. */
  buildUnpacker(): Promise<void>;
  build(example: string, reference: string): Promise<void>;
  /** Builds an example with the command of its README. */
  buildOne(example: string, reference: string): Promise<void>;
  /** Waits until all downloads have ended. */
  settled(): Promise<void>;
}

/** Copies the examples to the folder of the cluster. */
export async function prepareExamples(cluster: TestCluster): Promise<ExampleImages> {
  const fetching = new Map<string, Promise<unknown>>();
  const folderOf = (example: string) => join(cluster.folder, 'cluster-examples', example);
  const readmeOf = (example: string) => readFile(join(folderOf(example), 'README.md'), 'utf8');
  await cp(join(projectRoot(), 'cluster-examples'), join(cluster.folder, 'cluster-examples'), {
    recursive: true,
  });
  const fetch = (example: string, command: string) => {
    const fetched = requireCommand(['sh', '-c', `cd "$0" && ${command}`, folderOf(example)], {
      timeoutMs: FETCH_TIMEOUT_MS,
    });
    fetched.catch(() => undefined);
    fetching.set(example, fetched);
  };
  const build = async (example: string, reference: string) => {
    await fetching.get(example);
    await requireSkep(cluster, 'h1', 'build', '--quiet', '--tag', reference, folderOf(example));
  };
  return {
    folderOf,
    fetch,
    fetchOne: async (example) => {
      const command = /^ {4}\S*fetch-packages\.sh(?:.*\\\n)*.*$/m.exec(await readmeOf(example))?.[0];
      assert.ok(command !== undefined, 'the README tells how to fetch the packages');
      fetch(example, command);
    },
    buildUnpacker: async () => {
      await copyFile('/bin/busybox', join(folderOf('from-debian'), 'busybox'));
      await build('from-debian', 'unpacker:12');
    },
    build,
    buildOne: async (example, reference) => {
      const readme = await readmeOf(example);
      assert.ok(readme.includes(`skep build --tag ${reference} .`), 'the README names the image');
      await build(example, reference);
    },
    settled: async () => {
      await Promise.allSettled(fetching.values());
    },
  };
}
