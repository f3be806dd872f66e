import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import type { CreateVolumeRequest, PruneVolumesRequest, VolumeMessage } from '../../../proto/messages.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleInfo } from '../sample-objects.ts';

function volume(name: string, changes: Partial<VolumeMessage> = {}): VolumeMessage {
  const mountpoint = `/var/lib/skep/volumes/${name}/data`;
  const base = { labels: {}, createdAtMs: 1, scope: 'local', anonymous: false, users: [], options: {} };
  return { name, driver: 'local', mountpoint, ...base, ...changes };
}

const VOLUMES = [volume('web', { users: ['web.1.x'] }), volume('db', { labels: { tier: 'gold' } })];

/** Returns a daemon with two volumes, and records requests to create and prune volumes. */
function volumeDouble(swarmState: 'active' | 'inactive' = 'inactive') {
  const created: CreateVolumeRequest[] = [];
  const pruned: PruneVolumesRequest[] = [];
  const local = {
    info: async () => sampleInfo({ swarmState, role: 'manager', hostname: 'h1', nodeId: 'n1' }),
    createVolume: async (request: CreateVolumeRequest) => {
      created.push(request);
      return volume(request.name || 'f00d');
    },
    listVolumes: async () => ({ volumes: VOLUMES }),
    inspectVolume: async ({ reference }: { reference: string }) => volume(reference),
    removeVolume: async () => ({}),
    pruneVolumes: async (request: PruneVolumesRequest) => {
      pruned.push(request);
      return { deleted: ['a', 'b'], reclaimedBytes: 1_500_000 };
    },
  };
  return { answers: { local }, created, pruned };
}

async function outputOf(line: string, input?: string): Promise<string> {
  let output = '';
  await withDaemon(volumeDouble().answers, async ({ run }) => {
    const { exitCode, stdout, stderr } = await run(line.split(' '), input === undefined ? {} : { input });
    assert.equal(exitCode, 0, stderr);
    output = stdout;
  });
  return output;
}

describe('skep volume', () => {
  it('does not report a restore as done if its result never came', async () => {
    const step = {
      doing: 'copying',
      copiedBytes: 0,
      totalBytes: 0,
      volume: 'db',
      former: '',
      backupId: '',
      fileCount: 0,
    };
    const control = {
      async *restoreBackup() {
        yield step;
      },
    };
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stderr } = await run(['volume', 'backup', 'restore', 'db']);
      assert.equal(exitCode, 1);
      assert.match(stderr, /interrupted: .*either its old or its new content.*repeat the command/);
    });
  });

  it("lists volumes by name, with Docker's columns", async () => {
    assert.equal(await outputOf('volume ls'), 'DRIVER    VOLUME NAME\nlocal     db\nlocal     web\n');
    assert.equal(await outputOf('volume ls -q'), 'db\nweb\n');
    assert.equal(await outputOf('volume ls --format {{.Driver}}/{{.Name}}'), 'local/db\nlocal/web\n');
  });

  it('lists the volumes of all nodes on a manager, but only local names with -q', async () => {
    const spec = { name: 'web', labels: {}, scope: 'one-node' } as const;
    const at = { version: 0, createdAtMs: 0, updatedAtMs: 0 };
    const known = { kind: 'volume', id: 'web', ...at, spec, nodeId: 'n1' } as const;
    const control = {
      listClusterVolumes: async () => ({
        volumes: [
          { name: 'files', nodeId: 'n2', nodeName: 'h2', nodeState: 'down' as const, users: ['shop.1.x'] },
          {
            name: 'web',
            nodeId: 'n1',
            nodeName: 'h1',
            nodeState: 'ready' as const,
            users: [],
            volume: known,
          },
        ],
      }),
    };
    await withDaemon({ ...volumeDouble('active').answers, control }, async ({ run }) => {
      const rows = (await run(['volume', 'ls'])).stdout.trimEnd().split('\n');
      assert.deepEqual(
        rows.map((row) => row.split(/ {2,}/)),
        [
          ['DRIVER', 'VOLUME NAME', 'NODE', 'USED BY', 'STATUS'],
          ['local', 'db', 'h1'],
          ['local', 'files', 'h2', 'shop.1.x', 'node is down'],
          ['local', 'web', 'h1', 'web.1.x'],
        ],
      );
      assert.equal((await run(['volume', 'ls', '-q'])).stdout, 'db\nweb\n');
    });
  });

  it('filters by use, label and name', async () => {
    assert.equal(await outputOf('volume ls -q --filter dangling=true'), 'db\n');
    assert.equal(await outputOf('volume ls -q --filter dangling=false'), 'web\n');
    assert.equal(await outputOf('volume ls -q --filter label=tier=gold'), 'db\n');
    assert.equal(await outputOf('volume ls -q --filter name=we'), 'web\n');
  });

  it('creates a volume with labels and options, and prints its name', async () => {
    const { answers, created } = volumeDouble();
    await withDaemon(answers, async ({ run }) => {
      assert.equal((await run(['volume', 'create', '--label', 'a=b', 'db'])).stdout, 'db\n');
      assert.equal((await run(['volume', 'create'])).stdout, 'f00d\n');
      await run(['volume', 'create', '--opt', 'type=nfs', '-o', 'o=addr=nas,rw', 'db']);
    });
    assert.deepEqual(created, [
      { name: 'db', driver: 'local', labels: { a: 'b' }, options: {} },
      { name: '', driver: 'local', labels: {}, options: {} },
      { name: 'db', driver: 'local', labels: {}, options: { type: 'nfs', o: 'addr=nas,rw' } },
    ]);
  });

  it('inspects and removes volumes by name', async () => {
    assert.equal(
      await outputOf('volume inspect --format {{.Mountpoint}} db'),
      '/var/lib/skep/volumes/db/data\n',
    );
    assert.equal(await outputOf('volume rm db web'), 'db\nweb\n');
  });

  it('prunes after confirmation or with --force', async () => {
    const rows = [
      ['volume prune', 'y\n', [{ all: false, labels: [] }]],
      ['volume prune', 'n\n', []],
      ['volume prune', '', []],
      ['volume prune --all --force --filter label=old', '', [{ all: true, labels: ['old'] }]],
      [
        'volume prune --force --filter label!=keep --filter label!=tier=gold',
        '',
        [{ all: false, labels: ['keep!', 'tier!=gold'] }],
      ],
    ] as const;
    for (const [line, input, expected] of rows) {
      const { answers, pruned } = volumeDouble();
      await withDaemon(answers, async ({ run }) => {
        const { stdout } = await run(line.split(' '), { input });
        assert.equal(/Are you sure/.test(stdout), !line.includes('--force'), line);
        const report = 'Deleted Volumes:\na\nb\n\nTotal reclaimed space: 1.5MB\n';
        assert.equal(stdout.endsWith(report), expected.length > 0, stdout);
      });
      assert.deepEqual(pruned, expected, `${line} ${input}`);
    }
  });
});
