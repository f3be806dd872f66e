import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import type { PruneImagesRequest } from '../../../../proto/messages.ts';
import { type Answers, withDaemon } from '../../daemon-double.ts';
import { CONTAINER_ID, sampleContainer } from '../container/sample-containers.ts';

/** Returns a node with an unused object of each kind, and records the order of removals. */
function fullNode() {
  const asked: string[] = [];
  const answers: Answers = {
    containers: {
      list: async () => ({ containers: [sampleContainer({ state: 'exited', writableBytes: 1_000 })] }),
      remove: async () => {
        asked.push('container');
        return {};
      },
    },
    networks: {
      list: async () => ({ networks: [] }),
      prune: async () => {
        asked.push('networks');
        return { names: ['front'] };
      },
    },
    local: {
      info: async () => {
        throw new Error('not asked');
      },
      pruneVolumes: async ({ all, labels }) => {
        asked.push(`volumes ${all} ${labels}`);
        return { deleted: ['f00d'], reclaimedBytes: 2_000 };
      },
    },
    control: { listNetworks: async () => ({ networks: [] }) },
    images: {
      prune: async ({ all, images, keptLogs }: PruneImagesRequest) => {
        if (keptLogs) return { untagged: [], deleted: ['web t1'], reclaimedBytes: 1_000 };
        asked.push(`${images ? 'images' : 'builds'} ${all}`);
        return { untagged: images ? ['web:1'] : [], deleted: ['sha256:1'], reclaimedBytes: 3_000 };
      },
    },
  };
  return { asked, answers };
}

describe('skep system prune', () => {
  it('removes containers before the objects that they use, and prints the result', async () => {
    const { asked, answers } = fullNode();
    await withDaemon(answers, async ({ run }) => {
      const { stdout, stderr } = await run(['system', 'prune', '-a', '--volumes', '--force']);
      assert.equal(
        stdout,
        `Deleted Containers:\n${CONTAINER_ID}\n\nDeleted Networks:\nfront\n\nDeleted Volumes:\nf00d\n\n` +
          'Deleted Images:\nuntagged: web:1\ndeleted: sha256:1\n\nDeleted build cache objects:\nsha256:1\n\n' +
          'Deleted Logs:\nweb t1\n\nTotal reclaimed space: 10kB\n',
        stderr,
      );
    });
    assert.deepEqual(asked, ['container', 'networks', 'volumes false ', 'images true', 'builds true']);
  });

  it("asks for confirmation with Docker's text", async () => {
    const { asked, answers } = fullNode();
    await withDaemon(answers, async ({ run }) => {
      const { stdout } = await run(['system', 'prune', '--filter', 'label=old'], { input: 'n\n' });
      assert.equal(
        stdout,
        'WARNING! This will remove:\n  - all stopped containers\n' +
          '  - all networks not used by at least one container\n  - all dangling images\n  - unused build cache\n\n' +
          '  Items to be pruned will be filtered with:\n  - label=old\n\nAre you sure you want to continue? [y/N] ',
      );
    });
    assert.deepEqual(asked, []);
  });

  it('refuses invalid filters before it removes anything', async () => {
    const { asked, answers } = fullNode();
    await withDaemon(answers, async ({ run }) => {
      for (const words of [
        ['--filter', 'name=x'],
        ['--filter', 'until=soon'],
        ['--volumes', '--filter', 'until=1h'],
      ])
        assert.equal((await run(['system', 'prune', '-f', ...words])).exitCode, 2, words.join(' '));
    });
    assert.deepEqual(asked, []);
  });
});
