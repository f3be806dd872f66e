import assert from 'node:assert/strict';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { eventually, pause } from '../test-cluster.ts';
import type { Scene } from './scene.ts';
import { commitOf } from './shop.ts';
import { filesIn } from './stored-files.ts';

/** Longer than the interval of the repository, and than the delays of alerts and orders. */
const SHORT_WATCH_MS = 11_000;
/** Includes a time of each schedule, and a heartbeat. */
const LONG_WATCH_MS = 65_000;

/** What a swarm has done to the world around it so far. */
export interface Traces {
  readonly orders: number;
  readonly alerts: number;
  readonly heartbeats: number;
  readonly scheduledRuns: number;
  readonly storedFiles: ReadonlyMap<string, number>;
}

export async function tracesIn({ authority, requestCount, bucketFolder }: Scene): Promise<Traces> {
  return {
    orders: authority.orderCount(),
    alerts: requestCount('/alerts'),
    heartbeats: requestCount('/heartbeat'),
    scheduledRuns: requestCount('/report'),
    storedFiles: await filesIn(bucketFolder),
  };
}

const VERSION = "skep service inspect blog_web --format '{{.Spec.Labels.version}}'";

/** Gives the restored swarm reasons to act, and checks that it leaves no traces beyond those of the old one. */
export async function checkRehearsal(scene: Scene, host: string, old: Traces, isThorough: boolean) {
  const { run } = scene;
  await run(CLIENT_HOST, commitOf('second'));
  await run(host, 'skep service create --detach --name news --domain news.example.com:8080 hello-web:1');
  const job = '--mode replicated-job --restart-condition none hello-web:1 false';
  await run(host, `skep service create --detach --name broken ${job}`);
  await eventually('the job is a problem', () => run(host, 'skep alert ls | grep run-failed').then(() => ''));
  await assert.rejects(run(host, 'skep swarm backup'), /skep swarm take-over/);
  await pause(isThorough ? LONG_WATCH_MS : SHORT_WATCH_MS);
  assert.deepEqual(await tracesIn(scene), old);
  assert.equal(await run(host, VERSION), 'first\n');
}

/** Ends the rehearsal, and waits for everything that it has held back. */
export async function checkTakeOver(scene: Scene, host: string, old: Traces, isThorough: boolean) {
  const { authority, run } = scene;
  const certificateCount = authority.certificateCount();
  await authority.resolveTo(host);
  await run(host, 'skep swarm take-over');
  await eventually('the swarm acts', async () => {
    const now = await tracesIn(scene);
    const isBackedUp = [...now.storedFiles.keys()].some(
      (path) => /^notes\/.*snapshots/.test(path) && !old.storedFiles.has(path),
    );
    const done = {
      certificate: authority.certificateCount() > certificateCount,
      alert: now.alerts > old.alerts,
      commit: (await run(host, VERSION)) === 'second\n',
      ...(isThorough && {
        heartbeat: now.heartbeats > old.heartbeats,
        'scheduled run': now.scheduledRuns > old.scheduledRuns,
        'scheduled backup': isBackedUp,
      }),
    };
    return Object.entries(done)
      .flatMap(([what, isDone]) => (isDone ? [] : `no ${what}`))
      .join(', ');
  });
  assert.equal(authority.orderCount(), old.orders + 1, 'only the new domain needs an order');
}
