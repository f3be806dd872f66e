import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { passedDescriptors, pathOfSocket } from '../../../daemon/entrances/docker-sockets.ts';
import { ask } from '../../docker-api/docker-client.ts';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { eventually } from '../../harness/eventually.ts';
import { withFolder } from '../../harness/folder.ts';

/** Listens on a socket and restarts the program after each exit, as systemd does. */
const SUPERVISOR = `
import os, socket, subprocess, sys
listener = socket.socket(socket.AF_UNIX)
listener.bind(sys.argv[1])
listener.listen()
os.dup2(listener.fileno(), 3)
while True:
    subprocess.run(['sh', '-c', 'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@"', 'sh', *sys.argv[2:]], pass_fds=[3])
`;
const PROGRAM = join(import.meta.dirname, `passed-program${import.meta.filename.slice(-3)}`);

describe('a socket passed by a supervisor', () => {
  it('is used only by the process that the variables name', () => {
    assert.deepEqual(passedDescriptors({ LISTEN_PID: '7', LISTEN_FDS: '2' }, 7), [3, 4]);
    assert.deepEqual(passedDescriptors({ LISTEN_PID: '7', LISTEN_FDS: '2' }, 8), []);
    assert.deepEqual(passedDescriptors({ LISTEN_PID: '7', LISTEN_FDS: 'x' }, 7), []);
    assert.deepEqual(passedDescriptors({}, 7), []);
  });

  it('is identified by its path', () => {
    const sockets = `Num       RefCount Protocol Flags    Type St Inode Path
00000000ebda1913: 00000003 00000000 00000000 0001 03 19996882
00000000ebda1914: 00000002 00000000 00010000 0001 01    21 /run/skep/docker.sock
`;
    assert.equal(pathOfSocket(sockets, '21'), '/run/skep/docker.sock');
    assert.equal(pathOfSocket(sockets, '19996882'), undefined);
  });

  it('remains during a restart, while new clients wait', async () => {
    await withFolder(async (folder) => {
      const path = join(folder, 'docker.sock');
      const words = ['-c', SUPERVISOR, path, process.execPath, PROGRAM];
      // Creates a process group, so that both processes can be ended together.
      const supervisor = spawn('/usr/bin/python3', words, { stdio: 'inherit', detached: true });
      const end = closeInAnyCase(async () => {
        process.kill(-(supervisor.pid ?? 0), 'SIGKILL');
        await once(supervisor, 'exit');
      });
      try {
        const inode = (await eventually('the socket', () => statSync(path, { throwIfNoEntry: false }))).ino;
        const first = Number((await ask(path, 'GET', '/')).text);
        process.kill(first, 'SIGKILL');
        const second = await eventually('another program', async () => {
          // Connections to the first process end with it.
          const answer = await ask(path, 'GET', '/').catch(() => undefined);
          return answer === undefined ? undefined : Number(answer.text);
        });
        assert.notEqual(second, first);
        assert.equal(statSync(path).ino, inode);
      } finally {
        await end();
      }
    });
  });
});
