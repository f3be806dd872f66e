// Copying a volume to another node, compared with `rsync -a` over SSH on the same loopback device.
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { mkdir, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { startMovingNodes } from '../test/agent/volumes/moving-nodes.ts';
import { inOwnNetwork } from './own-network.ts';
import { median, summarize, timed } from './statistics.ts';

const ROUNDS = 5;
const LARGE_BYTES = 1e9;
const SMALL_FILES = 100_000;
const SMALL_BYTES = 1_000;
const FILES_PER_FOLDER = 1_000;
const SSH_PORT = '2222';
const SSH_START_MS = 500;

const run = promisify(execFile);

/** Prints the duration of copies with one large file, and with many small files. */
export async function benchVolumeCopy(): Promise<void> {
  await inOwnNetwork('volume-copy', async (folder) => {
    const nodes = await startMovingNodes(folder);
    const ssh = await startSsh(folder);
    try {
      for (const [name, fill] of [
        ['one file of 1 GB', writeLargeFile],
        ['100,000 files of 1 KB', writeSmallFiles],
      ] as const) {
        const { mountpoint } = await nodes.from.create({ name: 'data', driver: 'local', labels: {} });
        await fill(mountpoint);
        const [ours, theirs]: [number[], number[]] = [[], []];
        for (let round = 0; round < ROUNDS; round++) {
          ours.push(await timed(() => nodes.copy('data')));
          await nodes.to.drop('data', 'move-1');
          const copy = join(folder, 'rsync');
          theirs.push(
            await timed(() => run('rsync', ['-a', '-e', ssh.command, `${mountpoint}/`, `127.0.0.1:${copy}`])),
          );
          await rm(copy, { recursive: true });
        }
        await nodes.from.remove('data', { force: true });
        console.log(
          `copy of a volume, ${name}, ${ROUNDS} alternating rounds, milliseconds, median (least–most)`,
        );
        console.log(`  skep      ${summarize(ours, 0)}`);
        console.log(`  rsync -a  ${summarize(theirs, 0)}`);
        console.log(`  ratio     ${(median(ours) / median(theirs)).toFixed(2)}   goal: 1.0`);
      }
    } finally {
      await ssh.close();
      await nodes.close();
    }
  });
}

async function writeLargeFile(folder: string): Promise<void> {
  const file = await open(join(folder, 'large'), 'w');
  const part = randomBytes(LARGE_BYTES / 100);
  for (let count = 0; count < 100; count++) await file.write(part);
  await file.sync();
  await file.close();
}

async function writeSmallFiles(folder: string): Promise<void> {
  for (let first = 0; first < SMALL_FILES; first += FILES_PER_FOLDER) {
    const inner = join(folder, String(first));
    await mkdir(inner);
    for (let place = 0; place < FILES_PER_FOLDER; place++)
      writeFileSync(join(inner, String(place)), randomBytes(SMALL_BYTES));
  }
}

/** Starts an SSH server with new keys. */
async function startSsh(folder: string): Promise<{ readonly command: string; close(): Promise<void> }> {
  const [hostKey, userKey] = [join(folder, 'host-key'), join(folder, 'user-key')];
  for (const key of [hostKey, userKey]) await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
  await mkdir('/run/sshd', { recursive: true });
  const options = [
    ...['StrictModes=no', 'UsePAM=no', 'PidFile=none', 'PermitRootLogin=yes'],
    ...['ListenAddress=127.0.0.1', `AuthorizedKeysFile=${userKey}.pub`],
  ].flatMap((option) => ['-o', option]);
  const server = spawn(
    '/usr/sbin/sshd',
    ['-D', '-f', '/dev/null', '-h', hostKey, '-p', SSH_PORT, ...options],
    {
      stdio: ['ignore', 'inherit', 'inherit'],
    },
  );
  const command = `ssh -q -p ${SSH_PORT} -i ${userKey} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null`;
  await pause(SSH_START_MS);
  return {
    command,
    async close() {
      server.kill();
      await once(server, 'exit');
    },
  };
}
