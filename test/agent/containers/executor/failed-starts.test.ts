import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import {
  additionalCgroupFolders,
  cgroupFolders,
  readCgroupLayout,
} from '../../../../agent/containers/executor/core/cgroup-plan.ts';
import type { ContainerState } from '../../../../agent/containers/executor/executor.ts';
import type { NodeExecutor } from '../../../../agent/containers/executor/executor-factory.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { eventually } from '../../../harness/eventually.ts';
import { skipReason, startTestNode, type TestNode } from './test-node.ts';

/** The file that freezes a group, and its values, in both versions of control groups. */
const FREEZERS = [
  { name: 'freezer.state', frozen: 'FROZEN', thawed: 'THAWED' },
  { name: 'cgroup.freeze', frozen: '1', thawed: '0' },
];

/** Freezes the parent group, so that starts stop when they join it. Returns a function to continue. */
function freezeStarts({ cgroupParent }: TestNode): () => void {
  const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'));
  const parents = [...cgroupFolders(layout, cgroupParent), ...additionalCgroupFolders(layout, cgroupParent)];
  for (const { name, frozen, thawed } of FREEZERS) {
    const path = parents.map((parent) => join(parent, name)).find((file) => existsSync(file));
    if (path === undefined) continue;
    writeFileSync(path, frozen);
    return () => writeFileSync(path, thawed);
  }
  throw new Error(`no group can be frozen: ${parents.join(', ')}`);
}

interface Client {
  readonly executor: NodeExecutor;
  readonly exits: ContainerState[];
}

describe('a failed start whose container clients have listed', { skip: skipReason }, () => {
  // The first container creates the parent group.
  const node = duringSuite(startTestNode, (started) => started.run('first', 'true'));

  /** Starts a container, waits until both clients have listed it, and lets the start continue. */
  const failWhileListed = async (
    id: string,
    argv: readonly string[],
    meanwhile: (executor: NodeExecutor) => Promise<void> = async () => {},
  ): Promise<readonly Client[]> => {
    const clients = await Promise.all(
      [1, 2].map(async () => {
        const executor = await node.connect();
        const exits: ContainerState[] = [];
        executor.onExit((state) => exits.push(state));
        return { executor, exits };
      }),
    );
    const thaw = freezeStarts(node);
    try {
      const failure = assert.rejects(clients[0]?.executor.start(node.request(id, argv)) ?? assert.fail());
      for (const { executor } of clients) {
        const listed = await eventually(`${id} in the list`, async () =>
          (await executor.list()).find((state) => state.id === id),
        );
        assert.equal(listed.exit, null);
      }
      await meanwhile(node.executor);
      thaw();
      await failure;
      await eventually('the exit event', () => clients[1]?.exits.length === 1);
      // Events and responses of the keeper are in order.
      await clients[0]?.executor.list();
      return clients;
    } finally {
      thaw();
      for (const { executor } of clients) executor.close();
    }
  };

  for (const { what, argv, exitCode } of [
    { what: 'program is missing', argv: ['no-such-program'], exitCode: 127 },
    { what: 'program is not executable', argv: ['/etc/passwd'], exitCode: 126 },
  ]) {
    it(`returns an error to the client that started it, and an exit event to others, when the ${what}`, async () => {
      const [starter, observer] = await failWhileListed(`failed-${exitCode}`, argv);
      assert.equal(observer?.exits[0]?.exit?.exitCode, exitCode);
      assert.deepEqual(starter?.exits, []);
      assert.equal((await node.executor.list()).length, 1);
    });
  }

  it('sends an exit event to other clients when the container is killed', async () => {
    const [, observer] = await failWhileListed('killed', ['true'], (executor) => executor.kill('killed'));
    assert.equal(observer?.exits[0]?.exit?.exitCode, 125);
  });
});
