import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { spawnInHost } from '../../playground/playground.ts';
import type { SteadyReport } from './steady-client.ts';
import type { TestCluster } from './test-cluster.ts';

/** The published port of the service. */
const PORT = 8080;

/** Returns its task ID, is unhealthy while a file for the task exists, and completes open requests after SIGTERM. */
const SERVER = `
const { existsSync } = require('node:fs');
const sick = '/signals/sick-' + process.env.TASK;
const server = require('node:http').createServer((request, response) => {
  if (request.url !== '/health') return response.end(process.env.TASK);
  response.statusCode = existsSync(sick) ? 503 : 200;
  response.end();
});
server.keepAliveTimeout = 60_000;
process.on('SIGTERM', () => server.close(() => process.exit(0)));
setTimeout(() => server.listen(8080), 300);
`;

/** Returns the flags, image and command of `service create` for a server that {@link startLoad} can use. */
export async function steadyServer(cluster: TestCluster): Promise<readonly string[]> {
  await writeFile(join(cluster.folder, 'server.cjs'), SERVER);
  const mount = (source: string, target: string) => [
    '--mount',
    `type=bind,source=${source},target=${target},readonly`,
  ];
  return [
    ...[
      '--publish',
      `${PORT}:8080`,
      '--env',
      'TASK={{.Task.ID}}',
      '--drain',
      '4s',
      '--update-monitor',
      '500ms',
    ],
    ...['--health-cmd', 'wget -q -O /dev/null http://127.0.0.1:8080/health', '--health-interval', '500ms'],
    ...['--health-retries', '2', '--health-on-unhealthy', 'drop', '--restart-delay', '0s'],
    ...mount(process.execPath, '/bin/node'),
    ...mount('/usr/lib/x86_64-linux-gnu', '/lib/x86_64-linux-gnu'),
    ...mount('/usr/lib64', '/lib64'),
    ...mount(cluster.folder, '/signals'),
    ...['hello-web:1', '/bin/node', '/signals/server.cjs'],
  ];
}

/** A client that continuously sends requests. */
export interface Load {
  /**
   * Returns the results since the last report, after all sent requests have ended. Excludes a host without power from
   * now on, because its requests would only time out.
   */
  report(withoutHost?: string): Promise<SteadyReport>;
  stop(): Promise<void>;
}

function targetsOf({ state }: TestCluster): readonly string[] {
  return state.hosts.filter(({ host }) => host !== CLIENT_HOST).map(({ address }) => `${address}:${PORT}`);
}

/** Continuously sends requests to all hosts. `ports` determines the local ports: see steady-client.ts. */
export async function startLoad(
  cluster: TestCluster,
  ports: 'any' | 'each-once' = 'any',
  { maxKept = Number.POSITIVE_INFINITY, page = '', targets = targetsOf(cluster) } = {},
): Promise<Load> {
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
  const script = fileURLToPath(new URL(`./steady-client.${extension}`, import.meta.url));
  const argv = [process.execPath, ...process.execArgv, script, targets.join(), ports, String(maxKept), page];
  const child: ChildProcess = await spawnInHost(cluster.name, CLIENT_HOST, argv);
  const { stdin, stdout } = child;
  assert.ok(stdin !== null && stdout !== null);
  stdin.on('error', () => undefined);
  const lines = createInterface({ input: stdout })[Symbol.asyncIterator]();
  return {
    report: async (withoutHost) => {
      stdin.write(withoutHost === undefined ? '\n' : `${withoutHost}:${PORT}\n`);
      const line = await lines.next();
      if (line.done === true) throw new Error('the load generator has ended');
      return JSON.parse(line.value) as SteadyReport;
    },
    stop: () =>
      new Promise((resolve) => {
        child.once('close', () => resolve());
        stdin.end();
      }),
  };
}
