import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { EMPTY_IMAGE_CONFIG } from '../../../agent/images/store/image-config.ts';
import type { Image, ImageStore } from '../../../agent/images/store/image-store.ts';
import { commitContainer, configOfContainer } from '../../../agent/standalone/commit.ts';
import type { ContainerOnNode } from '../../../agent/standalone/container-on-node.ts';
import { blankTaskSpec } from '../../../lib/services/blank-service.ts';
import { makeFolder } from '../../harness/folder.ts';

const folder = makeFolder();
const CONTAINER: ContainerOnNode = {
  id: 'c1',
  name: 'box',
  isTask: false,
  state: 'running',
  pid: 7,
  imageId: 'sha256:base',
  spec: { ...blankTaskSpec('box').container, args: ['serve'], env: ['A=2'], labels: { own: 'yes' } },
  layers: ['/layer'],
  writableFolder: folder,
  stateFolder: folder,
  cgroupPath: '/skep/c1',
  logPath: '',
  processSettings: { env: ['PATH=/bin', 'HOSTNAME=node', 'A=2', 'B=1'], workdir: '/', user: '' },
  volumeFolders: new Map(),
};
const CONFIG = {
  ...EMPTY_IMAGE_CONFIG,
  entrypoint: ['/run'],
  cmd: ['old'],
  env: ['A=1', 'B=1'],
  labels: { base: 'yes' },
};

describe('a commit of a container', () => {
  /** Returns the actions of a commit in order. With `failure`, the image store fails. */
  async function commit(
    container: ContainerOnNode,
    pause: boolean,
    failure?: Error,
  ): Promise<readonly string[]> {
    const actions: string[] = [];
    const image = { id: 'sha256:new', config: CONFIG } as unknown as Image;
    const images = {
      inspect: () => image,
      derive: async (tar: AsyncIterable<Uint8Array>) => {
        for await (const _ of tar) if (failure !== undefined) throw failure;
        actions.push('store');
        return image;
      },
    } as unknown as ImageStore;
    async function* read() {
      actions.push('read');
      yield Buffer.alloc(1);
    }
    const executor = {
      pause: async () => void actions.push('pause'),
      unpause: async () => void actions.push('unpause'),
    };
    const fileHelper = { read, write: () => Promise.reject(new Error('nothing is written')) };
    const request = { reference: 'box', image: '', message: '', author: '', changes: [], pause };
    const done = commitContainer({ fileHelper, images, executor }, container, request);
    if (failure === undefined) assert.equal(await done, 'sha256:new');
    else await assert.rejects(done, failure);
    return actions;
  }

  it('pauses the container only while its files are read', async () => {
    assert.deepEqual(await commit(CONTAINER, true), ['pause', 'read', 'unpause', 'store']);
    assert.deepEqual(await commit(CONTAINER, true, new Error('disk full')), ['pause', 'read', 'unpause']);
  });

  it('does not pause the container with --pause=false, or if it is already paused or not running', async () => {
    assert.deepEqual(await commit(CONTAINER, false), ['read', 'store']);
    assert.deepEqual(await commit({ ...CONTAINER, state: 'paused' }, true), ['read', 'store']);
    assert.deepEqual(await commit({ ...CONTAINER, state: 'exited', pid: 0 }, true), ['read', 'store']);
  });

  it('uses the settings of the user, and none that the node added', () => {
    const { entrypoint, cmd, env, labels } = configOfContainer(CONFIG, CONTAINER);
    assert.deepEqual([entrypoint, cmd], [['/run'], ['serve']]);
    assert.deepEqual([env, labels], [['A=2', 'B=1'], { base: 'yes', own: 'yes' }]);
    const replaced = { ...CONTAINER, spec: { ...CONTAINER.spec, command: ['other'], args: [] } };
    const config = configOfContainer(CONFIG, replaced);
    assert.deepEqual([config.entrypoint, config.cmd], [['other'], []]);
  });
});
