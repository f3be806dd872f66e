import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { PortConfig } from '../../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../../lib/placement/placement-check.ts';
import { createOutdatedCheck } from '../../../../manager/rules/versions/outdated.ts';
import { modelStore } from '../../orchestrator/model-store.ts';
import { changed, node, service, task } from '../../orchestrator/objects.ts';

const WEB = service();

describe('a task is outdated', () => {
  const old = task('a', WEB);
  const ssd = ['node.labels.disk==ssd'];
  const cases: readonly [string, Parameters<typeof changed>[1], Readonly<Record<string, string>>, boolean][] =
    [
      ['if its image differs', { image: 'web:2' }, {}, true],
      ['not if only the version number differs', {}, {}, false],
      ['if its node does not satisfy the new constraints', { constraints: ssd }, {}, true],
      ['not if its node satisfies the new constraints', { constraints: ssd }, { disk: 'ssd' }, false],
      ['if more than the constraints differ', { constraints: ssd, image: 'web:2' }, { disk: 'ssd' }, true],
    ];
  for (const [what, fields, labels, isOutdated] of cases) {
    it(what, () => {
      const after = changed(WEB, fields);
      const store = modelStore([after, node('n1', { labels }), old]);
      assert.equal(createOutdatedCheck(store.view, after, createPlacementCheck())(old), isOutdated);
    });
  }

  it('if its groups, limits, sysctls, OOM score or shared memory differ', () => {
    const { container } = WEB.spec.task;
    for (const fields of [
      { groups: ['wheel'] },
      { ulimits: [{ name: 'nofile', soft: 1, hard: 2 }] },
      { sysctls: { 'net.core.somaxconn': '1' } },
      { oomScoreAdj: 1 },
      { shmSizeBytes: 1 },
    ]) {
      const spec = { ...WEB.spec, task: { ...WEB.spec.task, container: { ...container, ...fields } } };
      const after = { ...WEB, spec, specVersion: WEB.specVersion + 1 };
      const store = modelStore([after, node('n1'), old]);
      assert(createOutdatedCheck(store.view, after, createPlacementCheck())(old), JSON.stringify(fields));
    }
  });

  it('if its ports in host mode differ, but not if only ingress ports differ', () => {
    const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'host' } as const;
    const endpointOf = (ports: readonly PortConfig[]) => ({ mode: 'vip', ports, vips: [] }) as const;
    const isOutdated = (taskPorts: readonly PortConfig[], ports: readonly PortConfig[]) => {
      const held = { ...old, ports: taskPorts };
      const after = { ...WEB, endpoint: endpointOf(ports), specVersion: WEB.specVersion + 1 };
      const store = modelStore([after, node('n1'), held]);
      return createOutdatedCheck(store.view, after, createPlacementCheck())(held);
    };
    const ingressPort = { ...port, publishedPort: 9090, publishMode: 'ingress' } as const;
    assert.equal(isOutdated([port], [port]), false);
    assert.equal(isOutdated([port], [port, ingressPort]), false);
    assert.equal(isOutdated([port], [{ ...port, publishedPort: 8081 }]), true);
    assert.equal(isOutdated([port], []), true);
    assert.equal(isOutdated([ingressPort], []), false);
    assert.equal(isOutdated([ingressPort], [{ ...ingressPort, targetPort: 81 }]), false);
    // This task has no address in the ingress network.
    assert.equal(isOutdated([], [ingressPort]), true);
  });
});
