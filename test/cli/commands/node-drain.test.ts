import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyNodeFlags, drainLine } from '../../../cli/commands/node/manage.ts';
import type { NodeSpec, Task } from '../../../lib/domain/objects.ts';
import { budgetReason } from '../../../lib/services/disruption-budget.ts';
import { usageError } from '../../harness/refusal.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleNode, sampleService, sampleTask, THEN_MS } from '../sample-objects.ts';

const WEB = sampleService({ minAvailable: '2' });
const ACTIVE: NodeSpec = { role: 'worker', availability: 'active', labels: {} };
const DRAINED: NodeSpec = { ...ACTIVE, availability: 'drain', drainDeadlineMs: 60_000 };

/** Returns a node whose tasks change with each request, up to the last list. */
function nodeWithTasks(...looks: readonly (readonly Task[])[]) {
  let spec = ACTIVE;
  let look = 0;
  const node = () => ({ ...sampleNode('node1', 'h1'), spec });
  const control = {
    getNode: async () => node(),
    listNodes: async () => ({ nodes: [node()] }),
    listClusterVolumes: async () => ({ volumes: [] }),
    updateNode: async (request: { spec: NodeSpec }) => {
      spec = request.spec;
      return node();
    },
    listTasks: async ({ nodeReferences }: { nodeReferences: readonly string[] }) => ({
      tasks: nodeReferences.length === 0 ? [] : (looks[look++] ?? looks.at(-1) ?? []),
    }),
  };
  return { control, setSpec: (next: NodeSpec) => (spec = next) };
}

describe('the flags for draining a node', () => {
  it('set a deadline that remains until the availability is set again', () => {
    const drained = applyNodeFlags(ACTIVE, { availability: 'drain', deadline: '1m' });
    assert.deepEqual(drained, DRAINED);
    assert.equal(applyNodeFlags(DRAINED, { labelAdd: ['disk=ssd'] }).drainDeadlineMs, 60_000);
    for (const availability of ['drain', 'active']) {
      assert.equal(applyNodeFlags(DRAINED, { availability }).drainDeadlineMs, undefined);
    }
  });

  it('are refused for a node that is not drained', async () => {
    assert.throws(
      () => applyNodeFlags(ACTIVE, { deadline: '1m' }),
      usageError(/--deadline needs a drained node/),
    );
    await withDaemon(nodeWithTasks([]), async ({ run }) => {
      const { exitCode, stderr } = await run(['node', 'update', '--wait', 'h1']);
      assert.equal(exitCode, 2);
      assert.match(stderr, /--wait needs a drained node/);
    });
  });
});

describe('skep node update --wait', () => {
  const drain = ['node', 'update', '--availability', 'drain', '--wait', 'h1'];

  it('prints the remaining tasks, and returns when the node is empty', async () => {
    const running = sampleTask(WEB, 1);
    const ended = sampleTask(WEB, 1, { desiredState: 'SHUTDOWN', status: { state: 'SHUTDOWN' } });
    await withDaemon(nodeWithTasks([running], [ended]), async ({ run }) => {
      const { exitCode, stdout } = await run(drain);
      assert.equal(exitCode, 0);
      assert.equal(
        stdout,
        'h1\nh1 still has 1 task: web.1 (waiting for other tasks)\nverify: the node is empty\n',
      );
    });
  });

  it('exits with 130 after Ctrl-C, and with 1 if the node becomes active again', async () => {
    const daemon = nodeWithTasks([sampleTask(WEB, 1)]);
    await withDaemon(daemon, async ({ run }) => {
      const onOutput = (stdout: string, interrupt: () => void) => {
        if (stdout.includes('still has')) interrupt();
      };
      const { exitCode, stdout } = await run(drain, { onOutput });
      assert.equal(exitCode, 130);
      assert.match(stdout, /The drain continues in the background\.\n$/);
    });
    await withDaemon(daemon, async ({ run }) => {
      const onOutput = (stdout: string) => {
        if (stdout.includes('still has')) daemon.setSpec(ACTIVE);
      };
      const { exitCode, stderr } = await run(drain, { onOutput });
      assert.deepEqual([exitCode, stderr], [1, 'Error: the availability of node h1 changed to active\n']);
    });
  });
});

describe('the remaining tasks of a drained node', () => {
  const old = sampleTask(WEB, 3);
  const next = (fields: Parameters<typeof sampleTask>[2]): Task =>
    sampleTask(WEB, 3, { id: 'next', createdAtMs: THEN_MS + 1, nodeId: 'node2', ...fields });
  const reason = budgetReason(WEB);
  const rows: readonly (readonly [string, Task, readonly Task[]])[] = [
    ['stopping', { ...old, desiredState: 'SHUTDOWN' }, []],
    ['waiting for other tasks', old, [old]],
    ['its replacement is preparing', old, [old, next({ status: { state: 'PREPARING' } })]],
    ['no suitable node', old, [next({ status: { state: 'PENDING', error: 'no suitable node' } })]],
    [reason, old, [next({ status: { state: 'READY', message: reason, waitsFor: 'budget' } })]],
    [reason, { ...old, status: { ...old.status, message: reason, waitsFor: 'budget' } }, [next({})]],
  ];
  for (const [expected, task, all] of rows) {
    it(`have the reason "${expected}"`, () => {
      assert.equal(drainLine('h1', [task], all), `h1 still has 1 task: web.3 (${expected})`);
    });
  }

  it('are abbreviated after five tasks', () => {
    const many = Array.from({ length: 7 }, (_, index) => sampleTask(WEB, index + 1));
    assert.match(drainLine('h1', many, []), /^h1 still has 7 tasks: web\.1 .*web\.5 \([^)]*\), and 2 more$/);
  });
});
