import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { it } from 'node:test';
import { connectWorkers } from '../../../../agent/network/ingress/workers.ts';
import { withFolder } from '../../../harness/folder.ts';

it('a reload waits as long as it is told for a master that answers afterwards, as from HAProxy 2.7 on', () =>
  withFolder(async (folder) => {
    const path = join(folder, 'master');
    const master = createServer((socket) => {
      socket
        .on('error', () => undefined)
        .once('data', () => setTimeout(() => socket.end('Success=1\n'), 300));
    });
    await once(master.listen(path), 'listening');
    try {
      await assert.rejects(connectWorkers(path).reload(1), /does not answer/);
      await connectWorkers(path).reload(60_000);
    } finally {
      master.close();
    }
  }));
