import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { encryptionWarnings } from '../../../../manager/rules/networks/network-checks.ts';
import { createNetworkRule } from '../../../../manager/rules/networks/network-rules.ts';
import { decideScheduling } from '../../../../manager/scheduler/scheduling.ts';
import { network, node, service, serviceSpec, settle, task, taskSpec } from '../../api/cluster-samples.ts';

const secure = (id: string) =>
  node(id, { description: { encryptionKeys: [{ publicKey: 'k', port: 4790 }] } });
const insecure = (id: string) => node(id);
const nothing = () => ({ changes: [] });
const SECRET = network('secret', { encrypted: true }, '10.1.0.0/24');
const onSecret = taskSpec({ networks: [{ target: 'secret', aliases: [] }] });
const context = { nowMs: 1, newId: () => 'new' };

describe('an encrypted network', () => {
  const create = (objects: Parameters<typeof settle>[1], changes: Parameters<typeof network>[1] = {}) =>
    createNetworkRule(settle(nothing, objects).view, context, {
      ...network('other', { encrypted: true, ...changes }).spec,
    });

  it('is created if a node has WireGuard, and otherwise refused with the names of the nodes', () => {
    assert.equal(create([secure('n1'), insecure('n2')]).result.spec.encrypted, true);
    assert.throws(() => create([insecure('n1'), insecure('n2')]), {
      code: 'FAILED_PRECONDITION',
      message: /no node supports encryption: "\S*n1\S*", "\S*n2\S*" have no WireGuard/,
    });
    assert.throws(() => create([insecure('n1')]), { message: /: "\S*n1\S*" has no WireGuard/ });
    create([insecure('n1')], { encrypted: false });
  });

  it('cannot be an ingress or bridge network', () => {
    assert.throws(() => create([secure('n1')], { ingress: true }), { code: 'INVALID_ARGUMENT' });
    assert.throws(() => create([secure('n1')], { driver: 'bridge' }), { code: 'INVALID_ARGUMENT' });
  });

  it('causes a warning that lists the nodes without WireGuard', () => {
    const spec = serviceSpec({ task: onSecret });
    const warnings = (...objects: Parameters<typeof settle>[1]) =>
      encryptionWarnings(settle(nothing, [SECRET, ...objects]).view, spec);
    assert.deepEqual(warnings(secure('n1')), []);
    assert.match(
      warnings(secure('n1'), insecure('n2'))[0] ?? '',
      /1 node without WireGuard gets no tasks: "\S*n2/,
    );
    assert.match(
      warnings(insecure('n1'), insecure('n2'))[0] ?? '',
      /2 nodes without WireGuard get no tasks: /,
    );
    const plain = encryptionWarnings(settle(nothing, [SECRET, insecure('n1')]).view, serviceSpec());
    assert.deepEqual(plain, []);
  });

  it('only has tasks on nodes with WireGuard, and waiting tasks show the reason', () => {
    const pending = task('t1', 'web', 'PENDING', { spec: onSecret });
    const place = (...objects: Parameters<typeof settle>[1]) =>
      settle(decideScheduling, [SECRET, service('web'), pending, ...objects]).view.tasks.get('t1');
    assert.equal(place(insecure('n1'), secure('n2'))?.nodeId, 'n2');
    assert.equal(
      place(insecure('n1'), insecure('n2'))?.status.message,
      'no suitable node (2 nodes without WireGuard)',
    );
    const elsewhere = settle(decideScheduling, [
      SECRET,
      service('web'),
      task('t1', 'web', 'PENDING'),
      insecure('n1'),
    ]);
    assert.equal(elsewhere.view.tasks.get('t1')?.nodeId, 'n1');
  });
});
