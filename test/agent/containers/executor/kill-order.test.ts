// A limit on the parent group stands for the memory of the node. test/vm runs this with control groups of version 2.
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { followSymptoms } from '../../../../agent/history/follow-symptoms.ts';
import { rankTasks } from '../../../../agent/history/rank-tasks.ts';
import { findMemoryGroups, readMemoryKills } from '../../../../agent/history/read-tasks.ts';
import { EMPTY_IMAGE_CONFIG } from '../../../../agent/images/store/image-config.ts';
import { containerRequest } from '../../../../agent/launch/request/container-request.ts';
import type { StoredContainer } from '../../../../agent/standalone/core/container-record.ts';
import type { TaskSpec } from '../../../../lib/domain/objects.ts';
import { blankLocalContainer } from '../../../../lib/services/blank-service.ts';
import { lowerOwnKillScore } from '../../../../platform/own-kill-score.ts';
import { systemClock } from '../../../../platform/system-clock.ts';
import { eventually } from '../../../harness/eventually.ts';
import { task as sampleTask, taskSpec } from '../../../manager/api/cluster-samples.ts';
import { sh, skipReason, startTestNode } from './test-node.ts';

const MIB = 2 ** 20;
const NODE_BYTES = 128 * MIB;
const CAP_SYS_RESOURCE = 1n << 24n;
const FACTS = {
  hostname: 'h1',
  resolverAddress: '',
  hostResolvConf: '',
  logPath: '',
  memoryBytes: totalmem(),
};

const scoreOf = (pid: number | string) => Number(readFileSync(`/proc/${pid}/oom_score_adj`, 'utf8'));
const statusOf = (pid: number, key: string) =>
  new RegExp(`^${key}:\\s*(\\w+)`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? '';
const reserved = (mebibytes: number) => ({ reservations: { memoryBytes: mebibytes * MIB } });
/** `dd` fills its buffer, and then waits for a reader that takes only the first byte. */
const hold = (mebibytes: number, name = 'pipe') =>
  `mkfifo /tmp/${name}; (read -n 1 -d '' _; echo full; exec sleep 9999) </tmp/${name} & exec dd if=/dev/zero of=/tmp/${name} bs=${mebibytes}M count=1`;

async function startSmallNode(t: TestContext) {
  const node = await startTestNode();
  t.after(() => node.close());
  await node.run('first', 'true');
  const groups = (await findMemoryGroups(node.cgroupParent)) ?? assert.fail();
  const limits = {
    'memory.limit_in_bytes': NODE_BYTES,
    'memory.memsw.limit_in_bytes': NODE_BYTES,
    'memory.max': NODE_BYTES,
    'memory.swap.max': 0,
  };
  for (const [name, bytes] of Object.entries(limits))
    if (existsSync(join(groups.parent, name))) writeFileSync(join(groups.parent, name), String(bytes));
  const exitOf = async (id: string) => (await node.executor.list()).find((one) => one.id === id)?.exit;
  const start = async (id: string, script: string, spec: Partial<TaskSpec> = {}, oomScoreAdj = 0) => {
    const container = { ...taskSpec().container, command: sh(script), oomScoreAdj };
    const task = sampleTask(id, 'web', 'RUNNING', { spec: taskSpec({ ...spec, container }) });
    const image = { layerFolders: [node.layer], image: { config: EMPTY_IMAGE_CONFIG } };
    const request = containerRequest(task, image, { kind: 'none' }, FACTS);
    const state = await node.executor.start({ ...request, logPath: node.request(id, []).logPath });
    const isFull = () => node.output(id).split('full').length === script.split('full').length;
    await eventually(`the memory of ${id}`, async () => isFull() || (await exitOf(id)) !== null);
    return { task, container: state };
  };
  return { node, groups, start, exitOf };
}

const skip = skipReason || (scoreOf('self') !== 0 && 'needs a process with the usual OOM score');

describe('a node that runs out of memory', { skip }, () => {
  it('kills small tasks without a reservation before a large one within it, and says why', async (t) => {
    const { node, start, exitOf } = await startSmallNode(t);
    await start('cache', hold(44), { ...reserved(48), limits: { memoryBytes: 48 * MIB } });
    await start('victim', hold(36), { limits: { memoryBytes: 100 * MIB } }, 1);
    for (const id of ['second', 'third']) await start(id, hold(26));
    assert.equal(await exitOf('cache'), null);
    assert.equal((await node.ended('victim')).exit?.wasNodeFull, true);
    assert.equal((await exitOf('victim'))?.wasNodeFull, true);
  });

  it('kills in a task whose small processes together exceed its reservation', async (t) => {
    const { groups, start, exitOf } = await startSmallNode(t);
    const cache = await start('cache', hold(44), reserved(48));
    const workers = ['a', 'b', 'c'].map((name) => `(${hold(20, name)}) &`).join(' ');
    const many = await start('many', `${workers} sleep 9999`, reserved(48));
    await rankTasks(groups, [cache.task, many.task]);
    await start('last', hold(28), reserved(48));
    assert.deepEqual([await exitOf('cache'), await exitOf('last')], [null, null]);
    assert.equal((await readMemoryKills(groups, 'many')).wasNodeFull, true);
  });

  it('kills a small task with a positive setting before a large one without', async (t) => {
    const { start, exitOf } = await startSmallNode(t);
    await start('db', hold(54));
    await start('batch', hold(40), {}, 1_000);
    await start('last', hold(40));
    assert.equal(await exitOf('db'), null);
  });

  it('ranks the single containers that an earlier release has started', async (t) => {
    const { node } = await startSmallNode(t);
    const { pid } = await node.executor.start(node.request('old', ['sleep', '9999']));
    const blank = blankLocalContainer('old', 'image');
    const spec = { ...blank, container: { ...blank.container, oomScoreAdj: 500 } };
    const { close } = followSymptoms({
      worker: { containers: () => [], sidecarCrashes: () => [] },
      localContainers: () => [{ id: 'old', spec, goal: 'running', restartCount: 0 } as StoredContainer],
      readRequests: async () => [],
      cgroupParent: node.cgroupParent,
      clock: systemClock,
      log: () => undefined,
    });
    t.after(close);
    await eventually('its score', async () => scoreOf(pid) === 850);
  });

  it('is not blamed for a task at its own limit', async (t) => {
    const { node, start } = await startSmallNode(t);
    await start('greedy', hold(60), { limits: { memoryBytes: 16 * MIB } });
    const { exit } = await node.ended('greedy');
    assert.deepEqual([exit?.oomKilled, exit?.wasNodeFull], [true, undefined]);
  });

  const mayLower = (BigInt(`0x${statusOf(process.pid, 'CapEff')}`) & CAP_SYS_RESOURCE) !== 0n;
  it('spares the keeper, and lets no program lower its score', {
    skip: !mayLower && 'needs CAP_SYS_RESOURCE',
  }, async (t) => {
    await lowerOwnKillScore();
    t.after(() => writeFileSync('/proc/self/oom_score_adj', '0'));
    const { start } = await startSmallNode(t);
    const { pid } = (await start('modest', `echo 0 >/proc/self/oom_score_adj; ${hold(1)}`)).container;
    assert.deepEqual([scoreOf(statusOf(pid, 'PPid')), scoreOf(pid)], [-500, 700]);
  });
});
