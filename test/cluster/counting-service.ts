import assert from 'node:assert/strict';
import { nodeName } from '../../lib/cluster/nodes.ts';
import { execInHost } from '../../playground/playground.ts';
import { ask, awaitUp, type TestCluster } from './test-cluster.ts';

/**
 * Continues to count from the last line, slowly enough for a small disk. Lost data or a second task would cause a gap
 * or a repeated number.
 */
const COUNT =
  'i=$(tail -n 1 /data/log || echo 0); while :; do i=$((i+1)); echo $i >> /data/log; sleep 0.005; done';

/** The arguments that create a service with one task, which continuously writes to the volume `data`. */
export const COUNTING: readonly string[] = [
  ...['--mount', 'source=data,target=/data', '--stop-grace-period', '0s'],
  ...['hello-web:1', 'sh', '-c', COUNT],
];

/** Returns the host of the only task of a service. */
export async function placeOf(cluster: TestCluster, service: string): Promise<string> {
  const [task] = await awaitUp(cluster, service, 1);
  return nodeName(await ask(cluster, (control) => control.getNode({ reference: task?.nodeId ?? '' })));
}

/** Returns the last number in the volume of a host, and checks that no number is missing or repeated. */
export async function countOn(cluster: TestCluster, host: string): Promise<number> {
  const file = '/var/lib/skep/volumes/data/data/log';
  const { stdout } = await execInHost(cluster.name, host, ['cat', file], { timeoutMs: 60_000 });
  // The last line may be incomplete.
  const lines = stdout.split('\n').slice(0, -1);
  assert.ok(
    lines.every((line, place) => line === String(place + 1)),
    'no number is missing or repeated',
  );
  return lines.length;
}
