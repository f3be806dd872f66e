import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { PortConfig, StoreObject } from '../../../lib/domain/objects.ts';
import { nodeDescription } from '../../samples/node.ts';
import { modelStore, setObject, settle } from './model-store.ts';
import { changed, type NodeOptions, node, service, task } from './objects.ts';

const FOR_ARM = { items: [{ image: 'web:2', platforms: ['linux/arm64'] }] };

const onNode = (publishedPort: number): readonly PortConfig[] => [
  { protocol: 'tcp', targetPort: 80, publishedPort, publishMode: 'host' },
];

/**
 * Updates services with one task each, which change their port in host mode from the first to the second number.
 * Returns the desired states of the old tasks when no node is suitable for the new ones. With `armNode`, only that
 * node can run the new image.
 */
function change(
  ports: Readonly<Record<string, readonly [number, number]>>,
  armNode?: NodeOptions,
): Readonly<Record<string, string>> {
  const services = Object.entries(ports).flatMap(([id, [held]]): readonly StoreObject[] => {
    const before = service({ id }, armNode && { imagePlatforms: FOR_ARM });
    const after = changed(before, { id, image: 'web:2', constraints: ['node.labels.use!=other'] });
    return [after, task(`old-${id}`, before, {}, { ports: onNode(held) })];
  });
  const description = nodeDescription('n2', { architecture: 'arm64' });
  const others = armNode === undefined ? [] : [{ ...node('n2', armNode), description }];
  const store = modelStore([node('n1'), ...others, ...services], 100_000);
  settle(store);
  for (const next of [...store.view.tasks.values()].filter(({ status }) => status.state === 'NEW')) {
    const wanted = ports[next.serviceId]?.[1] ?? 0;
    setObject(store, { ...next, ports: onNode(wanted), status: { ...next.status, state: 'PENDING' } });
  }
  settle(store);
  return Object.fromEntries(
    Object.keys(ports).map((id) => [id, store.view.tasks.get(`old-${id}`)?.desiredState ?? '']),
  );
}

describe('updates of services that publish ports in host mode', () => {
  it('stop the old tasks first if each service waits for the port of another one', () => {
    assert.deepEqual(change({ a: [80, 81], b: [81, 80] }), { a: 'SHUTDOWN', b: 'SHUTDOWN' });
    const three = change({ a: [80, 81], b: [81, 82], c: [82, 80] });
    assert.deepEqual(three, { a: 'SHUTDOWN', b: 'SHUTDOWN', c: 'SHUTDOWN' });
  });

  it('keep the old tasks if no node that can run the new image takes tasks', () => {
    const ports = { a: [80, 81], b: [81, 80] } as const;
    assert.deepEqual(change(ports, {}), { a: 'SHUTDOWN', b: 'SHUTDOWN' });
    for (const closed of [
      { state: 'down' },
      { availability: 'drain' },
      { labels: { use: 'other' } },
    ] as const)
      assert.deepEqual(change(ports, closed), { a: 'RUNNING', b: 'RUNNING' });
  });

  it('keep the old tasks until the new ones are ready if one service can continue', () => {
    assert.deepEqual(change({ a: [80, 81], b: [81, 82] }), { a: 'RUNNING', b: 'RUNNING' });
  });
});
