import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Placement, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { validateServiceSpec } from '../../../../lib/validation/service-spec.ts';
import { requireSupportedSettings } from '../../../../manager/rules/earlier-releases/supported-settings.ts';
import { affinityWarnings } from '../../../../manager/rules/placement/placement-warnings.ts';
import { stateFromObjects, viewOfState } from '../../../../manager/store/core/memory-state.ts';
import { LOG_FORMAT, SECOND_FORMAT } from '../../../../proto/log-format.ts';
import { refusal } from '../../../harness/refusal.ts';
import { node, service, serviceSpec, taskSpec } from '../../api/cluster-samples.ts';

function specWith(placement: Partial<Placement>, changes: Partial<ServiceSpec> = {}): ServiceSpec {
  return serviceSpec({
    task: taskSpec({ placement: { constraints: [], maxReplicasPerNode: 0, ...placement } }),
    ...changes,
  });
}

describe('affinity rules', () => {
  const inZone = (id: string, zone: string) => node(id, { spec: { labels: { zone } } });
  const onlyUs = specWith({ constraints: ['node.labels.zone==us'] });
  const view = viewOfState(
    stateFromObjects(
      [
        ...[inZone('n1', 'eu'), inZone('n2', 'us')],
        service('db', { task: onlyUs.task }),
        service('agent', { mode: { kind: 'global' } }),
      ],
      1,
    ),
  );
  const rows: readonly (readonly [Partial<Placement>, RegExp | undefined])[] = [
    [{ affinity: { rules: ['service=db'] } }, undefined],
    [{ affinity: { rules: ['service=cache'] } }, /no service matches the affinity service=cache/],
    [{ affinity: { rules: ['service=cache,soft'] } }, undefined],
    [
      { affinity: { rules: ['service=db'] }, constraints: ['node.labels.zone==eu'] },
      /no node can satisfy affinity service=db: the constraints/,
    ],
    [{ antiAffinity: { rules: ['service=db'] } }, undefined],
    [{ antiAffinity: { rules: ['service=agent'] } }, /no node can satisfy anti-affinity service=agent/],
    [{ antiAffinity: { rules: ['service=web'] } }, /only allows 2 of the 3 replicas/],
  ];
  for (const [placement, expected] of rows) {
    it(`cause ${expected === undefined ? 'no' : 'a'} warning with ${JSON.stringify(placement)}`, () => {
      const spec = specWith(placement, { mode: { kind: 'replicated', replicas: 3 } });
      const warnings = affinityWarnings(view, spec);
      if (expected === undefined) assert.deepEqual(warnings, []);
      else assert.match(warnings.join(), expected);
    });
  }

  it('are refused if they contradict each other', () => {
    const both = specWith({ affinity: { rules: ['service=db'] }, antiAffinity: { rules: ['service=db'] } });
    assert.throws(() => validateServiceSpec(both), refusal('INVALID_ARGUMENT', /exclude each other/));
  });
});

describe('settings that an earlier version does not support', () => {
  const manager = (id: string, logFormat?: number) =>
    node(id, {
      spec: { role: 'manager' },
      description: { hostname: id, ...(logFormat === undefined ? {} : { logFormat }) },
    });
  const managers = (...nodes: readonly ReturnType<typeof manager>[]) =>
    viewOfState(stateFromObjects(nodes, 1));

  it('are refused until all managers support them', () => {
    const spec = specWith({ strategy: 'binpack' });
    const mixed = managers(manager('m1', LOG_FORMAT), manager('m2'));
    assert.throws(
      () => requireSupportedSettings(mixed, spec),
      refusal(
        'FAILED_PRECONDITION',
        /manager "m2" runs an earlier version of Skep without support for placement-strategy/,
      ),
    );
    requireSupportedSettings(managers(manager('m1', LOG_FORMAT)), spec);
    requireSupportedSettings(mixed, specWith({ preferences: { spread: ['node.labels.zone'] } }));
  });

  it('include options of security modules', () => {
    const mixed = managers(manager('m1', LOG_FORMAT), manager('m2', 0));
    const bind = {
      kind: 'bind',
      source: '/srv',
      target: '/srv',
      readOnly: false,
      relabel: 'private',
    } as const;
    for (const part of [{ apparmorProfile: 'strict' }, { selinux: { disabled: true } }, { mounts: [bind] }]) {
      const spec = specWith({});
      const { task } = spec;
      const asking = { ...spec, task: { ...task, container: { ...task.container, ...part } } };
      assert.throws(
        () => requireSupportedSettings(mixed, asking),
        refusal(
          'FAILED_PRECONDITION',
          /"m2" runs an earlier version .* AppArmor profiles and SELinux labels/,
        ),
      );
      requireSupportedSettings(managers(manager('m1', SECOND_FORMAT)), asking);
    }
  });
});
