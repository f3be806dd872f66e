import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { ContainerRequest } from '../../../../../agent/containers/executor/executor.ts';
import { duringSuite } from '../../../../harness/during-suite.ts';
import { eventually } from '../../../../harness/eventually.ts';
import { plainExec, readAll } from '../stream-reader.ts';
import { startTestNode } from '../test-node.ts';
import { attackSkipReason, keeperPid } from './hostile-image.ts';

const STARTS = Number(process.env.SKEP_LEAK_STARTS ?? 300);
/** The first measurement is after these starts, when the caches of the allocator and the kernel are full. */
const WARM_UP_STARTS = 100;
const AT_ONCE = 8;
/**
 * The memory of parallel starts remains allocated: 112 KiB after 2,000 starts and 264 KiB after 20,000. Any leak per
 * container exceeds this limit within 10,000 starts.
 */
const ALLOWED_GROWTH_BYTES = 512 * 1024;

interface Resources {
  readonly descriptors: number;
  readonly mounts: number;
  readonly groups: number;
  readonly folders: number;
  readonly privateBytes: number;
}

const range = [{ inside: 0, outside: 100_000, count: 65_536 }];
const donor = { kind: 'container', id: 'donor' } as const;

function kindOf(number: number): Partial<ContainerRequest> {
  if (number % 20 === 0) return { idMap: { users: range, groups: range } };
  if (number % 20 === 1) return { pidNamespace: { kind: 'host' } };
  if (number % 20 === 3) return { tty: true };
  if (number % 20 === 4) return { openStdin: true, stdinOnce: true };
  if (number % 20 === 5) return { tty: true, openStdin: true, idMap: { users: range, groups: range } };
  return number % 20 === 2 ? { network: donor, pidNamespace: donor, ipcNamespace: donor } : {};
}

describe('the keeper after many containers', { skip: attackSkipReason }, () => {
  const node = duringSuite(startTestNode);

  function resourcesOf(pid: number): Resources {
    const memory = readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8');
    const dirtyKilobytes = Number(/Private_Dirty:\s+(\d+) kB/.exec(memory)?.[1]);
    assert.ok(dirtyKilobytes > 0);
    return {
      descriptors: readdirSync(`/proc/${pid}/fd`).length,
      mounts: readFileSync(`/proc/${pid}/mountinfo`, 'utf8').split(node.folder).length,
      groups: Array.from({ length: AT_ONCE }, (_, index) => node.cgroups(`leak-${index}`)).flat().length,
      folders: readdirSync(node.stateFolder).length,
      privateBytes: dirtyKilobytes * 1024,
    };
  }

  /** Streams a program during the starts. Every second client disconnects before it reads. */
  async function stream(number: number): Promise<void> {
    const options = { ...plainExec, tty: number % 3 === 0, stdin: number % 4 === 0 };
    const program = await node.executor.execStream('donor', ['echo', 'streamed'], options);
    if (number % 2 === 0) program.close();
    else assert.match((await readAll(program)).stdout, /streamed/);
  }

  async function startMany(count: number): Promise<void> {
    let left = count;
    const logPath = join(node.folder, 'leak.json');
    const lane = async (index: number): Promise<void> => {
      while (left-- > 0) {
        // The containers use mapped users, terminals, input and shared namespaces. Some fail to start, or have an init
        // process, exec and streams.
        const id = `leak-${index}`;
        const argv = left % 10 === 0 ? ['no-such-program'] : ['true'];
        const request = node.request(id, argv, {
          logPath,
          init: left % 7 === 0,
          pids: 100,
          ...kindOf(left),
        });
        const ended = new Promise<void>((resolve) => {
          const stop = node.executor.onExit((state) => {
            if (state.id !== id) return;
            stop();
            resolve();
          });
        });
        try {
          await node.executor.start(request);
        } catch (error) {
          assert.match(String(error), /no-such-program/);
          continue;
        }
        if (left % 7 === 0)
          await node.executor
            .exec(id, ['true'], { env: [], workdir: '/', user: '', timeoutMs: 30_000 })
            .catch(() => {});
        if (left % 11 === 0) await stream(left);
        await ended;
        await node.executor.remove(id);
      }
    };
    await Promise.all(Array.from({ length: AT_ONCE }, (_, index) => lane(index)));
  }

  it(`uses no additional resources after ${STARTS} starts`, async (context) => {
    const pid = await keeperPid(node);
    await node.executor.start(node.request('donor', ['sleep', '10000'], { ipcSharing: 'shareable' }));
    await startMany(WARM_UP_STARTS);
    await node.executor.list();
    const first = resourcesOf(pid);
    await startMany(STARTS);
    await node.executor.list();
    await eventually('the end of all streams', () => resourcesOf(pid).descriptors === first.descriptors);
    let last = resourcesOf(pid);
    let growth = last.privateBytes - first.privateBytes;
    if (growth >= ALLOWED_GROWTH_BYTES) {
      // The C library allocates memory in steps, while a leak grows continuously.
      await startMany(STARTS);
      await eventually('the end of all streams', () => resourcesOf(pid).descriptors === first.descriptors);
      growth = resourcesOf(pid).privateBytes - last.privateBytes;
      last = resourcesOf(pid);
    }
    context.diagnostic(`before ${JSON.stringify(first)}, after ${JSON.stringify(last)}`);
    assert.deepEqual({ ...last, privateBytes: 0 }, { ...first, privateBytes: 0 });
    assert.equal(last.groups, 0);
    assert.equal(last.folders, 1);
    assert.ok(growth < ALLOWED_GROWTH_BYTES, `it grew by ${growth} bytes`);
    assert.deepEqual(
      (await node.executor.list()).map(({ id }) => id),
      ['donor'],
    );
  });
});
