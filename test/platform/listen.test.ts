import assert from 'node:assert/strict';
import { chmodSync, readdirSync, statSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { listenOnSocket } from '../../platform/listen.ts';
import { eventually } from '../harness/eventually.ts';
import { withFolder } from '../harness/folder.ts';
import { refusal } from '../harness/refusal.ts';
import { tryAsOtherUser } from './other-user.ts';

const PERMISSIONS = 0o777;
/** A group without members on this machine. */
const GROUP_ID = 54_321;
const skip = process.getuid?.() === 0 ? false : 'needs root';

describe('a socket of the daemon', () => {
  it('has its permissions as soon as it exists', async () => {
    await withFolder(async (folder) => {
      const path = join(folder, 'docker.sock');
      const server = createServer();
      const before = process.umask(0);
      try {
        const listening = listenOnSocket(server, path, { groupId: null });
        const first = await eventually('the socket', () => statSync(path, { throwIfNoEntry: false }));
        assert.equal(first.mode & PERMISSIONS, 0o600);
        await listening;
        assert.deepEqual(readdirSync(folder), ['docker.sock']);
      } finally {
        process.umask(before);
        server.close();
      }
    });
  });

  it('only accepts its group, and never other users', { skip }, async () => {
    await withFolder(async (folder) => {
      chmodSync(folder, 0o755);
      const path = join(folder, 'docker.sock');
      const server = createServer();
      const otherUser = tryAsOtherUser(path);
      const member = tryAsOtherUser(path, GROUP_ID);
      try {
        await eventually(
          'tries',
          () => otherUser.outcomes.includes('ENOENT') && member.outcomes.includes('ENOENT'),
        );
        await listenOnSocket(server, path, { groupId: GROUP_ID });
        await eventually(
          'an answer for each',
          () => otherUser.outcomes.length > 1 && member.outcomes.length > 1,
        );
      } finally {
        await Promise.all([otherUser.leave(), member.leave()]);
        server.close();
      }
      assert.deepEqual(otherUser.outcomes, ['ENOENT', 'EACCES']);
      // On a busy machine, the member connects faster than the server accepts, and fills its queue.
      const outcomes = member.outcomes.filter((outcome) => outcome !== 'EAGAIN');
      assert.deepEqual(outcomes, ['ENOENT', 'connected']);
    });
  });

  it('replaces an unused socket, but not an active one', async () => {
    await withFolder(async (folder) => {
      const path = join(folder, 'docker.sock');
      const [first, second] = [createServer(), createServer()];
      await listenOnSocket(first, path, { groupId: null });
      await assert.rejects(
        listenOnSocket(second, path, { groupId: null }),
        refusal('FAILED_PRECONDITION', /another daemon answers/),
      );
      await new Promise((resolve) => first.close(resolve));
      await listenOnSocket(second, path, { groupId: null });
      second.close();
    });
  });
});
