import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../../platform/project.ts';
import { makeFolder } from '../../harness/folder.ts';
import {
  backendOf,
  balancerOf,
  createOverlay,
  inside,
  networkStateOf,
  skipReason,
  type TestOverlay,
  type TestTask,
} from './overlay-hosts.ts';

const TARGET_PORT = 3868;
const PUBLISHED_PORT = 13868;
const VIP = '10.77.1.100';

const PORT = { protocol: 'sctp', targetPort: TARGET_PORT, publishedPort: PUBLISHED_PORT } as const;
const DIAMETER = balancerOf('diameter', VIP, [PORT]);

const skip =
  skipReason() ||
  (existsSync('/proc/net/sctp') ? false : 'needs a kernel with SCTP; the test machine has it');

describe('SCTP through the mesh', { skip }, () => {
  let overlay: TestOverlay;
  let folder: string;
  let program: string;
  let published: TestTask;
  let internal: TestTask;
  let caller: TestTask;

  const ask = (namespace: string, address: string, port: number): Promise<string> =>
    inside(namespace, program, 'ask', address, String(port));

  before(async () => {
    folder = makeFolder();
    program = join(folder, 'sctp-client');
    const source = join(projectRoot(), 'test/agent/network/sctp-client.c');
    execFileSync('gcc', ['-O1', '-o', program, source]);
    overlay = createOverlay();
    const applyTasks = async (tasks: readonly TestTask[]): Promise<void> => {
      const backends = tasks.map((task) => backendOf(task, task === caller ? 'caller' : 'diameter'));
      for (const { network } of overlay.hosts) network.apply(networkStateOf(overlay, [DIAMETER], backends));
      for (const { network } of overlay.hosts) await network.applied();
    };
    await applyTasks([]);
    const [, two, three] = overlay.hosts;
    // Each task has one address, because SCTP sends all addresses of a host to the peer.
    published = await overlay.addTask(two, 'published', { ingress: '10.77.0.11' });
    internal = await overlay.addTask(two, 'internal', { front: '10.77.1.12' });
    caller = await overlay.addTask(three, 'caller', { front: '10.77.1.13' });
    await applyTasks([published, internal, caller]);
    for (const task of [published, internal]) {
      const server = overlay.start(task.namespace, [program, 'serve', String(TARGET_PORT), task.id]);
      if (server.stdout !== null) await once(server.stdout, 'data');
    }
  });
  after(() => {
    overlay?.remove();
  });

  it('connects to a task through the published port of any node, and the task receives the client address', async () => {
    for (const host of overlay.hosts) {
      const answer = await ask(overlay.client, host.address, PUBLISHED_PORT);
      assert.equal(answer, `published ${overlay.clientAddress}`);
    }
  });

  it('connects to a task on another node by VIP', async () => {
    assert.equal(await ask(caller.namespace, VIP, TARGET_PORT), 'internal 10.77.1.13');
  });
});
