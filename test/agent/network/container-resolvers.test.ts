import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import {
  type ContainerResolvers,
  createContainerResolvers,
} from '../../../agent/network/container-resolvers.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import type { Clock } from '../../../lib/seams.ts';
import { sampleTask } from '../swarm/worker/sample-task.ts';

const OWN = '169.254.1.1';
const at = (...addresses: readonly string[]) => addresses.map((address) => ({ address, port: 53 }));

function task(address: string, dns: readonly string[], changes: Partial<Task> = {}): Task {
  const base = sampleTask({ attachments: [{ networkId: 'n', address, aliases: [] }], ...changes });
  return { ...base, spec: { ...base.spec, container: { ...base.spec.container, dns } } };
}

function serversOf(resolvers: ContainerResolvers, client: string) {
  const { ofClients, ofNode } = resolvers.upstreams();
  return ofClients.get(client) ?? ofNode;
}

describe('the DNS servers for containers', () => {
  let folder: string;
  let path: string;
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'skep-resolv-'));
    path = join(folder, 'resolv.conf');
    await writeFile(path, 'nameserver 192.0.2.9\n');
  });
  after(() => rm(folder, { recursive: true, force: true }));

  let tick: () => void = () => {};
  const clock: Clock = {
    nowMs: () => 0,
    schedule: (_delayMs, callback) => {
      tick = callback;
      return () => {
        tick = () => {};
      };
    },
  };
  const create = () =>
    createContainerResolvers({
      hostResolvConf: `nameserver ${OWN}\nnameserver 192.0.2.1\n`,
      path,
      ownAddress: OWN,
      clock,
    });

  it('are those of the task or container, or else of the node', () => {
    const resolvers = create();
    resolvers.setTasks([task('10.0.0.2', ['192.0.2.53', OWN]), task('10.0.0.3', [])]);
    const attachments = ['10.0.0.4', '10.0.0.5'].map((address) => ({ networkId: 'n', address, aliases: [] }));
    resolvers.setContainers([{ attachments, dns: ['127.0.0.11', '2001:db8::53'] }]);
    assert.deepEqual(serversOf(resolvers, '10.0.0.2'), at('192.0.2.53'));
    assert.deepEqual(serversOf(resolvers, '10.0.0.3'), at('192.0.2.1'));
    assert.deepEqual(serversOf(resolvers, '10.0.0.5'), at('2001:db8::53'));
    resolvers.setTasks([]);
    resolvers.setContainers([]);
    assert.deepEqual(serversOf(resolvers, '10.0.0.2'), at('192.0.2.1'));
    assert.deepEqual(serversOf(resolvers, '10.0.0.5'), at('192.0.2.1'));
    resolvers.close();
  });

  it('are not those of an ended task with the same address', () => {
    const resolvers = create();
    const ended = task('10.0.0.2', ['192.0.2.53'], { desiredState: 'SHUTDOWN' });
    const state = { ...ended, status: { ...ended.status, state: 'FAILED' as const } };
    resolvers.setTasks([task('10.0.0.2', []), state]);
    assert.deepEqual(serversOf(resolvers, '10.0.0.2'), at('192.0.2.1'));
    resolvers.close();
  });

  it("follow changes of the node's resolv.conf", async () => {
    const resolvers = create();
    const first = tick;
    first();
    while (tick === first) await new Promise((resolve) => setTimeout(resolve, 5));
    assert.deepEqual(serversOf(resolvers, '10.0.0.9'), at('192.0.2.9'));
    assert.equal(resolvers.hostResolvConf(), 'nameserver 192.0.2.9\n');
    resolvers.close();
  });
});
