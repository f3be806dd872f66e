import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { createVolumeStore } from '../../../agent/volumes/volume-store.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { makeFolder } from '../../harness/folder.ts';
import { buildLayer, skipReason, startTestNode } from '../containers/executor/test-node.ts';
import { reasonToSkip, UNPACK_BINARY } from '../images/store/workspace.ts';
import { user, wanted } from './volume-place.ts';

const skip = reasonToSkip() || skipReason;

describe('a volume in a container', { skip }, () => {
  const node = duringSuite(startTestNode);

  it('is mounted inside the container if the image has a link out of its root at the target', async (_test) => {
    const outside = makeFolder();
    writeFileSync(join(outside, 'secret'), 'of the node');
    const links = { absolute: outside, climbing: `../../../../../../../..${outside}` };
    const store = await createVolumeStore({
      folder: join(node.folder, 'volumes'),
      copyBinaryPath: UNPACK_BINARY,
      nowMs: () => 1,
      log: () => undefined,
    });
    for (const [name, link] of Object.entries(links)) {
      const layer = join(node.folder, name);
      buildLayer(layer);
      // The target of the link inside the image.
      mkdirSync(join(layer, outside), { recursive: true });
      writeFileSync(join(layer, outside, 'own'), 'of the image');
      symlinkSync(link, join(layer, 'data'));
      const mounts = await store.hold(user(name), [wanted(name)], [layer]);
      const source = mounts.get('/data') ?? '';
      const bind = { source, target: '/data', readOnly: false, propagation: 'rprivate' } as const;
      const run = await node.run(name, 'ls /data; echo written > /data/new', {
        layers: [layer],
        binds: [bind],
      });
      assert.deepEqual([run.exitCode, run.output], [0, 'own\n']);
      assert.equal(readFileSync(join(source, 'new'), 'utf8'), 'written\n');
      assert.equal(existsSync(join(outside, 'new')), false);
      await node.executor.remove(name);
    }
  });
});
