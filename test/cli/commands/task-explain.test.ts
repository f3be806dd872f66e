import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { TaskExplanation } from '../../../proto/messages.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleNode } from '../sample-objects.ts';

const node = sampleNode('node3', 'n3');
const explanation: TaskExplanation = {
  id: 't1',
  name: 'web.2.t1',
  state: 'PENDING',
  nodeId: '',
  reasons: ['waiting for a node: no suitable node (insufficient memory on 1 node)'],
  nodes: 1,
  fitting: 0,
  filters: [
    { filter: 'availability', refused: 0, exampleNodeId: '', reason: '', remedy: '' },
    {
      ...{ filter: 'memory', refused: 1, exampleNodeId: node.id, reason: 'insufficient memory on this node' },
      remedy: 'needs 2GiB',
    },
  ],
};
const control = {
  listNodes: async () => ({ nodes: [node] }),
  explainTask: async () => explanation,
};

describe('skep task explain', () => {
  it('prints the reasons, and a line with an example node for each filter', async () => {
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stdout } = await run(['task', 'explain', 'web.2']);
      assert.equal(exitCode, 0);
      assert.match(
        stdout,
        /^web\.2\.t1 \(pending\)\n {2}waiting for a node: .*\n\n0 of 1 nodes can run this task\.\n/,
      );
      assert.match(stdout, new RegExp(`^memory +1 +${node.description?.hostname} +needs 2GiB$`, 'm'));
    });
  });

  it('prints the same content as JSON', async () => {
    await withDaemon({ control }, async ({ run }) => {
      const { stdout } = await run(['task', 'explain', '--format', 'json', 'web.2']);
      const { reasons, filters } = JSON.parse(stdout);
      assert.deepEqual(reasons, explanation.reasons);
      assert.equal(filters[1].example, node.description?.hostname);
    });
  });
});
