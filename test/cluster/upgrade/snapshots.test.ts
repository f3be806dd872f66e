import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { awaitUp, eventually, serviceOf, skip } from '../test-cluster.ts';
import { bringUpRelease } from './mixed-cluster.ts';
import {
  buildRelease,
  FIRST_RELEASE,
  FOURTH_RELEASE,
  isInHistory,
  PRESENT,
  SECOND_RELEASE,
  THIRD_RELEASE,
} from './release.ts';

for (const commit of [FIRST_RELEASE, SECOND_RELEASE, THIRD_RELEASE, FOURTH_RELEASE]) {
  const unreachable = (await isInHistory(commit))
    ? false
    : `${commit} is not in the history of this checkout`;

  describe(`a snapshot of release ${commit}`, { skip: skip || unreachable }, () => {
    it('is restored by this version, with the services and their secrets', async () => {
      const cluster = await bringUpRelease(
        'snapshot',
        { managers: 1, workers: 0 },
        await buildRelease(commit),
      );
      const run = (...words: string[]) => cluster.run('h1', ...words);
      try {
        const hasSecrets = commit !== FIRST_RELEASE;
        if (hasSecrets) await run('secret', 'create', 'word', '/etc/debian_version');
        await run('network', 'create', '--driver', 'overlay', 'back');
        const flags = ['--network', 'back', '--publish', '8080:8080', '--env', 'A=b', '--replicas', '2'];
        const secrets = hasSecrets ? ['--secret', 'word'] : [];
        await run('service', 'create', '--name', 'web', ...flags, ...secrets, 'hello-web:1');
        const before = await serviceOf(cluster, 'web');
        const oldIds = (await awaitUp(cluster, 'web', 2)).map(({ id }) => id);
        const file = join(cluster.folder, 'swarm.backup');
        await run('swarm', 'snapshot', 'save', file);
        await cluster.install('h1', PRESENT);
        await run('swarm', 'leave', '--force');
        const address = cluster.state.hosts.find(({ host }) => host === 'h1')?.address ?? '';
        await run('swarm', 'snapshot', 'restore', file, '--advertise-addr', address);
        let taskId = '';
        await eventually('the service has new tasks', async () => {
          const ids = (await awaitUp(cluster, 'web', 2)).map(({ id }) => id);
          taskId = ids[0] ?? '';
          return ids.filter((id) => oldIds.includes(id)).join();
        });
        const after = await serviceOf(cluster, 'web');
        assert.deepEqual([after.id, after.spec, after.endpoint], [before.id, before.spec, before.endpoint]);
        if (hasSecrets)
          assert.equal(
            await run('exec', taskId, 'cat', '/run/secrets/word'),
            await readFile('/etc/debian_version', 'utf8'),
          );
      } finally {
        await cluster.close();
      }
    });
  });
}
