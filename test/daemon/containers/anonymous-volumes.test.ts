import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, it } from 'node:test';
import type { LocalContainerSpec } from '../../../lib/domain/local-container.ts';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { runSkep } from '../../cli/daemon-double.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { boxOf, startLocalNode } from '../local-node.ts';

const FILE = `name: shop
services:
  db:
    build: .
    command: [sleep, "100000"]
    volumes: [/cache]
    stop_grace_period: 0s
`;

describe('anonymous volumes of standalone containers', { skip: skipReason }, () => {
  const node = duringSuite(startLocalNode);

  const inspect = (reference: string) => node.containers().inspect({ reference, size: false });
  const remove = (reference: string, volumes: boolean) =>
    node.containers().remove({ reference, force: true, volumes });
  const containers = async () => (await node.containers().list({ all: true, size: false })).containers;
  const volumeNames = async () => (await node.local().listVolumes({})).volumes.map(({ name }) => name);
  const skep = (...words: string[]) =>
    runSkep(['-H', `unix://${join(node.folder, 'run', 'skep.sock')}`, ...words], { input: '' });

  afterEach(async () => {
    for (const { id } of await containers()) await remove(id, false);
    await skep('volume', 'prune', '--force');
    assert.deepEqual(await volumeNames(), []);
  });

  /** Runs a command with a volume at /data, and checks that it succeeds. */
  async function runWith(source: string, command: string, changes: Partial<LocalContainerSpec> = {}) {
    const mounts = [{ kind: 'volume' as const, source, target: '/data', readOnly: false }];
    const { id } = await node.containers().create({ spec: boxOf(command, changes, { mounts }) });
    const ended = node
      .containers()
      .wait({ reference: id, condition: changes.autoRemove ? 'removed' : 'next-exit' });
    await node.containers().start({ reference: id });
    assert.equal((await ended).exitCode, 0, command);
    return id;
  }

  it('can be mounted by name, and outlive the containers that do so', async () => {
    const first = await runWith('', 'touch /data/file');
    const [name = ''] = await volumeNames();
    const second = await runWith(name, 'test -f /data/file', { name: 'second' });
    await remove(first, true);
    const third = await node.containers().create({ spec: boxOf('true', { volumesFrom: ['second'] }) });
    await node.crash();
    await node.restart();
    await remove(second, true);
    await remove(third.id, true);
    await runWith(name, 'test -f /data/file', { autoRemove: true });
    assert.deepEqual(await volumeNames(), [name]);
  });

  it('are listed for a stopped container after a restart of the daemon', async () => {
    const id = await runWith('', 'true');
    const { volumeFolders } = await inspect(id);
    await node.crash();
    await node.restart();
    assert.deepEqual((await inspect(id)).volumeFolders, volumeFolders);
  });

  describe('with skep compose', () => {
    const file = () => join(node.folder, 'shop', 'compose.yaml');
    async function compose(...words: string[]): Promise<string> {
      const { exitCode, stderr, bytes } = await skep('compose', '-f', file(), ...words);
      assert.equal(exitCode, 0, stderr);
      return bytes.toString();
    }
    const files = () => compose('exec', 'db', 'find', '/cache', '/data', '-type', 'f');
    const BOTH = '/cache/file\n/data/file\n';
    async function upWithFiles(): Promise<void> {
      mkdirSync(join(node.folder, 'shop'), { recursive: true });
      writeFileSync(file(), FILE);
      writeFileSync(join(node.folder, 'shop', 'Dockerfile'), 'FROM box\nVOLUME /data\n');
      await compose('up', '-d');
      await compose('exec', 'db', 'touch', '/cache/file', '/data/file');
    }

    it('pass from each container to the next, except with -V', async () => {
      await upWithFiles();
      for (const line of ['environment: {V: two}', 'container_name: other']) {
        const before = (await containers())[0]?.id;
        writeFileSync(file(), `${FILE}    ${line}\n`);
        await compose('up', '-d');
        assert.notEqual((await containers())[0]?.id, before);
        assert.equal(await files(), BOTH);
      }
      assert.equal((await volumeNames()).length, 2);
      await compose('up', '-d', '-V');
      assert.equal(await files(), '');
      await compose('down', '-v');
      assert.equal((await volumeNames()).length, 2);
    });

    it('stay with the old container if the new one cannot be created', async () => {
      await upWithFiles();
      writeFileSync(file(), `${FILE}    network_mode: container:missing\n`);
      assert.notEqual((await skep('compose', '-f', file(), 'up', '-d')).exitCode, 0);
      assert.equal(await files(), BOTH);
    });

    for (const isOldRemoved of [false, true]) {
      it(`survive an interruption ${isOldRemoved ? 'after' : 'before'} the old container is removed`, async () => {
        await upWithFiles();
        const { id, spec } = await inspect('shop-db-1');
        const mounts = (await volumeNames()).map((source) => {
          const target = source.includes('image') ? '/data' : '/cache';
          return { kind: 'volume' as const, source, target, readOnly: false };
        });
        const name = `${id.slice(0, 12)}_shop-db-1`;
        await node.containers().create({ spec: { ...spec, name, container: { ...spec.container, mounts } } });
        if (isOldRemoved) await remove(id, false);
        writeFileSync(file(), `${FILE}    environment: {V: two}\n`);
        await compose('up', '-d');
        assert.deepEqual(
          (await containers()).map((container) => container.name),
          ['shop-db-1'],
        );
        assert.equal(await files(), BOTH);
      });
    }
  });
});
