// A swarm with a web site, a database and an application that asks it, and with visitors and an operator.
import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { spawnInHost } from '../../../playground/playground.ts';
import { eventually, pause, requireSkep, skep, type TestCluster } from '../test-cluster.ts';
import type { Attempt, Message } from './visitor.ts';

const VISITOR = fileURLToPath(new URL('./visitor.js', import.meta.url));
const CHANGE_PAUSE_MS = 2_000;
const REQUEST_TIMEOUT_MS = 4_000;
const APP = `mkdir -p /app/cgi-bin; cat > /app/cgi-bin/db << 'END'
#!/bin/busybox sh
busybox wget -qO /dev/null http://db:8080/ && code=200 || code=502
printf 'HTTP/1.0 %s Done\\r\\n\\r\\n' $code
END
busybox chmod +x /app/cgi-bin/db; exec busybox httpd -f -p 8080 -h /app`;

export interface Scene {
  readonly attempts: readonly Attempt[];
  readonly messages: readonly Message[];
  stop(): Promise<void>;
}

function addressOf({ state }: TestCluster, name: string): string {
  return state.hosts.find(({ host }) => host === name)?.address ?? assert.fail();
}

/** The last host has the database, and the one before it has the application and gets the requests. */
export async function startScene(cluster: TestCluster, timeoutMs = REQUEST_TIMEOUT_MS): Promise<Scene> {
  const [front = '', back = ''] = cluster.hosts.slice(-2);
  const run = (line: string, ...more: string[]) => requireSkep(cluster, 'h1', ...line.split(' '), ...more);
  const create = 'service create -q --update-monitor 1ms --network inner --name';
  await run('network create --driver overlay inner');
  await run(`alert channel add ops --webhook http://${addressOf(cluster, CLIENT_HOST)}:9000/`);
  await run(
    `${create} web --replicas ${cluster.hosts.length} -p 8080:8080 --domain web.test:8080 --domain-http=true hello-web:1`,
  );
  await run(
    `${create} db -p 9090:8080 --mount source=data,target=/data --constraint node.hostname==${back} hello-web:1`,
  );
  await run(
    `${create} app -p mode=host,published=7070,target=8080 --constraint node.hostname==${front} hello-web:1 busybox sh -c`,
    APP,
  );

  const attempts: Attempt[] = [];
  const messages: Message[] = [];
  const visitor = await spawnInHost(cluster.name, CLIENT_HOST, [
    process.execPath,
    VISITOR,
    addressOf(cluster, front),
    String(timeoutMs),
  ]);
  createInterface(visitor.stdout ?? assert.fail()).on('line', (line) => {
    const event: Attempt | Message = JSON.parse(line);
    if (event.kind === 'alert') messages.push(event);
    else attempts.push(event);
  });
  await eventually('all requests succeed', async () => {
    const last = attempts.slice(-20);
    return last.length === 20 && last.every(({ isGood }) => isGood) ? '' : JSON.stringify(last);
  });
  let isStopped = false;
  const operating = (async () => {
    while (!isStopped) {
      const atMs = Date.now();
      const { exitCode } = await skep(cluster, 'h2', 'node', 'update', '--label-add', `at=${atMs}`, 'h2');
      attempts.push({ kind: 'change', atMs, tookMs: Date.now() - atMs, isGood: exitCode === 0 });
      await pause(CHANGE_PAUSE_MS);
    }
  })();
  return {
    attempts,
    messages,
    stop() {
      isStopped = true;
      return operating;
    },
  };
}
