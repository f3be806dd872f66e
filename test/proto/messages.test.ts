import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { AssignmentMessage } from '../../lib/domain/assignment.ts';
import type { Change } from '../../lib/domain/objects.ts';
import { assignmentMessageCodec, transactionCodec } from '../../proto/messages.ts';
import { sampleTask } from '../agent/swarm/worker/sample-task.ts';

describe('messages and log entries', () => {
  it('contain a transaction without a change, including absent fields', () => {
    const changes: readonly Change[] = [
      {
        kind: 'put',
        object: sampleTask({
          runningSinceMs: 5,
          status: {
            state: 'FAILED',
            timestampMs: 1.5e12,
            message: 'm',
            error: 'e',
            container: { containerId: 'c', exitCode: 0 },
          },
        }),
      },
      { kind: 'remove', objectKind: 'service', id: 's' },
    ];
    const value = { changes, proposedAtMs: 1_700_000_000_123 };
    assert.deepEqual(transactionCodec.decode(transactionCodec.encode(value)), value);
  });

  it('support numbers with more than 32 bits', () => {
    const task = sampleTask();
    const object = {
      ...task,
      spec: { ...task.spec, limits: { memoryBytes: 68_719_476_736, nanoCpus: 2_500_000_000 } },
    };
    const decoded = transactionCodec.decode(
      transactionCodec.encode({ changes: [{ kind: 'put', object }], proposedAtMs: 0 }),
    );
    assert.deepEqual(decoded.changes[0], { kind: 'put', object });
  });

  it('support every kind of assignment', () => {
    const message: AssignmentMessage = {
      kind: 'incremental',
      appliesTo: '1',
      resultsIn: '2',
      updates: [
        { kind: 'task', id: 'task1', task: sampleTask() },
        { kind: 'peer', id: 'n1', hostname: 'h1', dataPathAddress: '192.0.2.1', routerAddress: '10.255.0.1' },
        { kind: 'network', id: 'net', name: 'back', subnet: '10.1.0.0/24', internal: false, ingress: true },
        {
          kind: 'balancer',
          id: 's',
          name: 'web',
          stack: 'shop',
          names: ['web'],
          mode: 'vip',
          vips: [{ networkId: 'net', address: '10.1.0.2' }],
          ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' }],
        },
        {
          kind: 'backend',
          id: 't',
          serviceId: 's',
          nodeId: 'n1',
          taskName: 'web.1.t',
          hostname: 'web-1',
          attachments: [],
          ready: false,
          ownPorts: [{ protocol: 'tcp', publishedPort: 81, targetPort: 80, publishMode: 'ingress' }],
          ownTargets: [{ port: 443, protocol: 'https', ownPort: 80, ownProtocol: 'http' }],
        },
      ],
      removals: [{ kind: 'backend', id: 'old' }],
    };
    assert.deepEqual(assignmentMessageCodec.decode(assignmentMessageCodec.encode(message)), message);
  });
});
