// The start of the command line, compared with `node -e 0`.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { measuredProgram } from './measured-programs.ts';
import { inOwnNetwork } from './own-network.ts';
import { startSkepDaemon } from './skep-daemon.ts';
import { median, summarize } from './statistics.ts';

const ROUNDS = 51;
const SERVICES = ['one', 'two', 'three'];
const SKEP = measuredProgram('bin/skep');
const run = promisify(execFile);

/** Measures the processor time of a command, which does not depend on the load of the machine. */
async function processorMs(argv: readonly string[], env: NodeJS.ProcessEnv): Promise<number> {
  const script = 'TIMEFORMAT="%U %S"; time "$0" "$@" > /dev/null';
  const { stderr } = await run('bash', ['-c', script, ...argv], { env });
  const [user = Number.NaN, system = Number.NaN] = stderr.trim().split(' ').map(Number);
  return (user + system) * 1_000;
}

/** Prints processor times and their ratios. */
export async function benchCommandLine(): Promise<void> {
  await inOwnNetwork('command-line', async (folder) => {
    const daemon = await startSkepDaemon(join(folder, 'skep'), false);
    try {
      await daemon.skep('swarm', 'init', '--advertise-addr', '127.0.0.1');
      for (const name of SERVICES) {
        await daemon.skep(
          'service',
          'create',
          '--detach',
          '--no-resolve-image',
          '--replicas',
          '0',
          '--name',
          name,
          'none:1',
        );
      }
      await compare(daemon.address.replace(/^unix:/, 'unix://'));
    } finally {
      await daemon.close();
    }
  });
}

async function compare(host: string): Promise<void> {
  // With this variable, Node.js would also read certificates.
  const { NODE_EXTRA_CA_CERTS: _, ...inherited } = process.env;
  const env = { ...inherited, SKEP_HOST: host };
  const socket = JSON.stringify(host.replace('unix://', ''));
  const connectOnly = `const socket = require('node:net').connect(${socket}, () => socket.destroy())`;
  const commands = [
    ['node -e 0', [process.execPath, '-e', '0']],
    ['only a socket', [process.execPath, '-e', connectOnly]],
    ['skep --version', [SKEP, '--version']],
    ['skep service ls', [SKEP, 'service', 'ls']],
    ['skep ps', [SKEP, 'ps']],
    ['skep node ls', [SKEP, 'node', 'ls']],
  ] as const;
  const figures = commands.map((): number[] => []);
  for (let round = -1; round < ROUNDS; round++) {
    for (const [index, [, argv]] of commands.entries()) {
      const spentMs = await processorMs(argv, env);
      if (round >= 0) figures[index]?.push(spentMs);
    }
  }
  const baseline = median(figures[0] ?? []);
  console.log(`processor time of a command, ${ROUNDS} alternating rounds, milliseconds, median (least–most)`);
  for (const [index, [name]] of commands.entries()) {
    const spent = figures[index] ?? [];
    const ratio = (median(spent) / baseline).toFixed(2);
    console.log(
      `  ${name.padEnd(16)} ${summarize(spent, 0)}   ratio ${ratio}${name.startsWith('skep') ? '   goal: 1.6' : ''}`,
    );
  }
}
