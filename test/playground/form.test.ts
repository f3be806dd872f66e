import assert from 'node:assert/strict';
import { mkdir, rm, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { DEFAULT_CLUSTER_SPEC } from '../../lib/defaults.ts';
import { hostPaths, RUN_ROOT } from '../../playground/core/names.ts';
import { formSwarm } from '../../playground/form.ts';
import type { ClusterResponse, NodeInfo, SwarmState } from '../../proto/messages.ts';
import { serveDaemon } from '../cli/daemon-double.ts';
import { sampleInfo, sampleNode, THEN_MS } from '../cli/sample-objects.ts';
import { skip } from './test-playground.ts';

const CLUSTER: ClusterResponse = {
  id: 'cluster1',
  version: 1,
  createdAtMs: THEN_MS,
  updatedAtMs: THEN_MS,
  spec: DEFAULT_CLUSTER_SPEC,
  joinTokens: { worker: 'worker-token', manager: 'manager-token' },
  rootCertificatePem: '',
};

type Role = 'none' | 'manager' | 'worker' | 'locked';

/** Returns a daemon for each host with these roles, and records requests in order. */
function daemonsOf(hosts: readonly string[], roles: Readonly<Record<string, Role>>) {
  const present = new Map<string, Role>(hosts.map((host) => [host, roles[host] ?? 'none']));
  const requests: string[] = [];
  /** How often each manager was listed. A new manager gets its vote the second time. */
  const looks = new Map<string, number>();
  const membersSeen = () =>
    hosts
      .filter((host) => present.get(host) === 'manager')
      .map((host, index) => {
        const times = (looks.get(host) ?? 0) + 1;
        looks.set(host, times);
        const voter = times > 1;
        if (voter && times === 2) requests.push(`${host} got its vote`);
        return { raftId: index + 1, nodeId: host, raftAddress: '', voter };
      });
  const infoOf = (host: string): NodeInfo => {
    const role = present.get(host) ?? 'none';
    const swarmState: SwarmState = role === 'none' ? 'inactive' : role === 'locked' ? 'locked' : 'active';
    const quorum = { storeAddress: '', raftId: 1, term: 1, appliedIndex: 1, leaderId: host };
    return sampleInfo({
      nodeId: host,
      swarmState,
      role: role === 'none' ? '' : role === 'worker' ? 'worker' : 'manager',
      ...(role === 'manager' ? { quorum: { ...quorum, members: membersSeen() } } : {}),
    });
  };
  const answersOf = (host: string) => ({
    local: {
      info: async () => infoOf(host),
      swarmInit: async () => {
        requests.push(`${host} init`);
        present.set(host, 'manager');
        looks.set(host, 2);
        return { nodeId: host, workerToken: '', managerAddress: '', unlockKey: '' };
      },
      swarmJoin: async ({ token, remoteAddress }: { token: string; remoteAddress: string }) => {
        requests.push(`${host} join ${remoteAddress} ${token}`);
        present.set(host, token === 'manager-token' ? 'manager' : 'worker');
        return { nodeId: host, role: '' };
      },
    },
    control: {
      getCluster: async () => CLUSTER,
      listNodes: async () => ({
        nodes: hosts
          .filter((other) => present.get(other) !== 'none')
          .map((other) => sampleNode(other, other)),
      }),
    },
  });
  return { requests, answersOf };
}

async function form(
  label: string,
  managers: number,
  roles: Readonly<Record<string, Role>>,
): Promise<readonly string[]> {
  const name = `form-${label}-${process.pid}`;
  const hosts = ['h1', 'h2', 'h3', 'h4'];
  const { requests, answersOf } = daemonsOf(hosts, roles);
  const closing: (() => void)[] = [];
  try {
    for (const host of hosts) {
      const { socket } = hostPaths(name, host);
      await mkdir(dirname(socket), { recursive: true });
      closing.push(await serveDaemon(socket, answersOf(host)));
    }
    await formSwarm({ name, layout: { subnet: 88 }, hosts, managers });
    return requests;
  } finally {
    for (const close of closing) close();
    await rm(join(RUN_ROOT, name), { recursive: true, force: true });
    await rmdir(RUN_ROOT).catch(() => undefined);
  }
}

describe('the swarm of a playground', { skip }, () => {
  it('starts on the first host, and adds managers one by one after the previous one can vote', async () => {
    assert.deepEqual(await form('a', 3, {}), [
      'h1 init',
      'h2 join 172.30.88.11:2377 manager-token',
      'h2 got its vote',
      'h3 join 172.30.88.11:2377 manager-token',
      'h3 got its vote',
      'h4 join 172.30.88.11:2377 worker-token',
    ]);
  });

  it('adds missing hosts through any existing manager', async () => {
    const requests = await form('b', 3, { h2: 'manager', h3: 'manager' });
    assert.deepEqual(
      requests.filter((line) => line.includes(' join ') || line.includes(' init')),
      ['h1 join 172.30.88.12:2377 manager-token', 'h4 join 172.30.88.12:2377 worker-token'],
    );
  });

  it('is unchanged if it is complete', async () => {
    const whole = { h1: 'worker', h2: 'manager', h3: 'worker', h4: 'worker' } as const;
    assert.deepEqual(await form('c', 1, whole), []);
  });

  it('is not created a second time while its manager is locked', async () => {
    await assert.rejects(
      form('d', 1, { h1: 'locked' }),
      /no manager of the playground is available: h1 locked, h2 inactive, h3 inactive, h4 inactive/,
    );
  });
});
