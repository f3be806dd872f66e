import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseClusterSpec, parseNodeSpec } from '../../../docker-api/endpoints/swarm-routes.ts';
import { fieldsOf } from '../../../docker-api/json/fields.ts';
import { nodeJson } from '../../../docker-api/swarm/node-json.ts';
import { swarmJson } from '../../../docker-api/swarm/swarm-json.ts';
import { keptSettings } from '../../../docker-api/swarm/written-form.ts';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { ClusterSpec } from '../../../lib/domain/objects.ts';
import { node } from '../../manager/api/cluster-samples.ts';

function shownSpec(spec: ClusterSpec) {
  const about = { id: 'c', version: 1, createdAtMs: 0, updatedAtMs: 0, rootCertificatePem: '' };
  const { Spec } = swarmJson({ ...about, spec, joinTokens: { worker: '', manager: '' } }, false);
  return JSON.parse(JSON.stringify(Spec));
}

describe("the swarm settings in Docker's API", () => {
  it('are returned as they were set, even those without an effect', () => {
    const settings = {
      Labels: { team: 'bees' },
      Raft: { SnapshotInterval: 5000, LogEntriesForSlowFollowers: 1200 },
      CAConfig: { ForceRotate: 2, NodeCertExpiry: 7_776_000_000_000_000 },
    };
    const shown = shownSpec(parseClusterSpec(fieldsOf(settings), DEFAULT_CLUSTER_SPEC));
    assert.deepEqual(shown.Labels, settings.Labels);
    assert.deepEqual(shown.CAConfig, settings.CAConfig);
    assert.deepEqual(shown.Raft, {
      SnapshotInterval: 5000,
      KeepOldSnapshots: 0,
      LogEntriesForSlowFollowers: 1200,
      ElectionTick: 10,
      HeartbeatTick: 1,
    });
  });

  it('are unchanged when they are sent back, which rotates the root only once', () => {
    const first = parseClusterSpec(fieldsOf({ CAConfig: { ForceRotate: 1 } }), DEFAULT_CLUSTER_SPEC);
    const again = parseClusterSpec(fieldsOf(shownSpec(first)), first);
    assert.equal(keptSettings(again).forceRotate, 1);
    assert.deepEqual(shownSpec(again), shownSpec(first));
    assert.deepEqual(shownSpec(parseClusterSpec(fieldsOf({}), first)), shownSpec(first));
  });

  it('do not support a log driver for all tasks', () => {
    const settings = fieldsOf({ TaskDefaults: { LogDriver: { Name: 'syslog' } } });
    assert.throws(() => parseClusterSpec(settings, DEFAULT_CLUSTER_SPEC), /TaskDefaults\.LogDriver/);
    parseClusterSpec(fieldsOf({ TaskDefaults: {} }), DEFAULT_CLUSTER_SPEC);
  });
});

it("a node keeps the name set with Docker's API", () => {
  const worker = node('w1');
  const spec = parseNodeSpec(fieldsOf({ Name: 'left', Role: 'worker', Availability: 'active' }), worker.spec);
  assert.equal((nodeJson({ ...worker, spec }, '').Spec as { Name?: string }).Name, 'left');
});
