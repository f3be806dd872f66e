import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { ClusterResponse, RootRotationStatus, RotateRootRequest } from '../../../proto/messages.ts';
import { withFolder } from '../../harness/folder.ts';
import { withDaemon } from '../daemon-double.ts';
import { THEN_MS } from '../sample-objects.ts';

const CLUSTER: ClusterResponse = {
  id: 'cluster1',
  version: 12,
  createdAtMs: THEN_MS,
  updatedAtMs: THEN_MS,
  spec: DEFAULT_CLUSTER_SPEC,
  joinTokens: { worker: 'SWMTKN-1-x-y', manager: 'SWMTKN-1-x-z' },
  rootCertificatePem: 'the root\n',
};
const DONE: RootRotationStatus = {
  isRunning: false,
  rootHash: 'h',
  nodes: 5,
  trusting: 5,
  certified: 5,
  awaited: [],
};
const awaited = [
  { nodeId: 'n1', name: 'worker-1', reason: '' },
  { nodeId: 'n2', name: 'worker-2', reason: 'it does not answer' },
];

/** Returns a daemon that reports these steps of a root rotation, and records requests. */
function rotatingDaemon(...steps: readonly RootRotationStatus[]) {
  const requests: RotateRootRequest[] = [];
  const left = [...steps];
  const control = {
    getCluster: async () => CLUSTER,
    rotateRoot: async (request: RotateRootRequest) => {
      requests.push(request);
      return left.shift() ?? DONE;
    },
    getRootRotation: async () => left.shift() ?? DONE,
  };
  return { control, requests };
}

const RUNNING = { ...DONE, isRunning: true, certified: 0, trusting: 3, awaited };

describe('skep swarm ca', () => {
  it('prints the root certificate, and the progress of a rotation on standard error', async () => {
    await withDaemon({ control: rotatingDaemon().control }, async ({ run }) => {
      assert.deepEqual((await run(['swarm', 'ca'])).stdout, 'the root\n');
    });
    await withDaemon({ control: rotatingDaemon(RUNNING).control }, async ({ run }) => {
      const { stdout, stderr } = await run(['swarm', 'ca']);
      assert.equal(stdout, 'the root\n');
      assert.match(stderr, /being replaced.\ntrusting the new root: 3 of 5 nodes\n/);
    });
  });

  it('prints the progress of a rotation and the nodes it waits for, then the new root', async () => {
    const { control, requests } = rotatingDaemon(RUNNING, {
      ...RUNNING,
      trusting: 5,
      certified: 3,
      awaited: [],
    });
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stdout } = await run(['swarm', 'ca', '--rotate', '--cert-expiry', '48h']);
      assert.equal(exitCode, 0);
      assert.deepEqual(stdout.split('\n'), [
        'trusting the new root: 3 of 5 nodes',
        'new certificates: 0 of 5 nodes',
        'waiting for worker-2: it does not answer',
        'trusting the new root: 5 of 5 nodes',
        'new certificates: 3 of 5 nodes',
        'new certificates: 5 of 5 nodes',
        'the root',
        '',
      ]);
    });
    assert.deepEqual(requests, [{ certificateExpiryMs: 48 * 3_600_000 }]);
  });

  it('returns immediately with --detach, and prints nothing with --quiet', async () => {
    for (const flag of ['--detach', '--quiet']) {
      await withDaemon({ control: rotatingDaemon(RUNNING).control }, async ({ run }) => {
        const { exitCode, stdout } = await run(['swarm', 'ca', '--rotate', flag]);
        assert.deepEqual([exitCode, stdout], [0, '']);
      });
    }
  });

  it('stops waiting after Ctrl-C, while the rotation continues', async () => {
    const steps = Array.from({ length: 100 }, () => RUNNING);
    await withDaemon({ control: rotatingDaemon(...steps).control }, async ({ run }) => {
      const onOutput = (_: string, interrupt: () => void) => interrupt();
      const { exitCode, stdout } = await run(['swarm', 'ca', '--rotate'], { onOutput });
      assert.notEqual(exitCode, 0);
      assert.match(stdout, /Operation continuing in background/);
    });
  });

  it('sends a certificate and key of the user', async () => {
    const { control, requests } = rotatingDaemon();
    await withFolder(async (folder) => {
      const [certificate, key] = [join(folder, 'ca.pem'), join(folder, 'ca.key')];
      await writeFile(certificate, 'certificate');
      await writeFile(key, 'key');
      await withDaemon({ control }, async ({ run }) => {
        const { exitCode } = await run([
          'swarm',
          'ca',
          '--rotate',
          '--ca-cert',
          certificate,
          '--ca-key',
          key,
        ]);
        assert.equal(exitCode, 0);
      });
    });
    assert.deepEqual(requests, [{ certificatePem: 'certificate', keyPem: 'key' }]);
  });

  const refused: readonly (readonly [line: string, why: RegExp])[] = [
    ['swarm ca --cert-expiry 48h', /--cert-expiry can only be used with --rotate/],
    ['swarm ca --rotate --ca-cert x', /--ca-key is missing/],
    ['swarm ca --rotate --ca-key x', /--ca-cert is missing/],
    ['swarm ca --rotate --ca-cert /nowhere/x --ca-key x', /cannot read the root certificate \/nowhere\/x/],
    ['swarm ca --rotate --external-ca protocol=cfssl,url=https://ca', /the managers sign all certificates/],
  ];
  for (const [line, why] of refused) {
    it(`refuses the line without a request: skep ${line}`, async () => {
      const { control, requests } = rotatingDaemon();
      await withDaemon({ control }, async ({ run }) => {
        const { exitCode, stderr } = await run(line.split(' '));
        assert.notEqual(exitCode, 0);
        assert.match(stderr, why);
      });
      assert.deepEqual(requests, []);
    });
  }
});
