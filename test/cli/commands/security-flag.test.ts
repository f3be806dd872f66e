import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import { UsageError } from '../../../cli/usage.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { securityFiles } from '../../../lib/specification/container-fields.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';

const profile = '{ "defaultAction": "SCMP_ACT_ALLOW" }\n';
const inputs = {
  environment: {},
  files: { 'mine.json': profile, 'broken.json': '{', 'bad.json': '[]' },
};

function create(...securityOpt: readonly string[]): ServiceSpec {
  return specOfCreate('web:1', [], { name: 'web', securityOpt }, inputs);
}

function update(spec: ServiceSpec, ...securityOpt: readonly string[]): ServiceSpec {
  return applyUpdateFlags(spec, { securityOpt }, inputs);
}

function flags({ task: { container } }: ServiceSpec): readonly [string | undefined, boolean | undefined] {
  return [container.seccompProfile, container.noNewPrivileges];
}

describe('--security-opt', () => {
  it('uses the default seccomp profile without a flag', () => {
    assert.deepEqual(flags(create()), [undefined, undefined]);
  });

  it('accepts no-new-privileges with and without a value', () => {
    for (const option of ['no-new-privileges', 'no-new-privileges=true', 'no-new-privileges:true']) {
      assert.deepEqual(flags(create(option)), [undefined, true], option);
    }
    assert.deepEqual(flags(create('no-new-privileges=false')), [undefined, false]);
  });

  it('accepts a compacted seccomp profile or unconfined', () => {
    assert.deepEqual(flags(create('seccomp=mine.json')), ['{"defaultAction":"SCMP_ACT_ALLOW"}', undefined]);
    assert.deepEqual(flags(create('seccomp=unconfined')), ['unconfined', undefined]);
    for (const option of ['seccomp=mine.json', 'seccomp=unconfined']) validateServiceSpec(create(option));
  });

  it('changes only the given option in an update', () => {
    const both = create('seccomp=mine.json', 'no-new-privileges');
    assert.deepEqual(flags(update(both)), flags(both));
    assert.deepEqual(flags(update(both, 'no-new-privileges=false')), [
      '{"defaultAction":"SCMP_ACT_ALLOW"}',
      false,
    ]);
    assert.deepEqual(flags(update(both, 'seccomp=builtin')), [undefined, true]);
    assert.deepEqual(flags(update(both, 'seccomp=unconfined')), ['unconfined', true]);
  });

  it('sets an AppArmor profile, or resets it with the name of the default one', () => {
    const profileOf = ({ task }: ServiceSpec) => task.container.apparmorProfile;
    const strict = create('apparmor=strict');
    validateServiceSpec(strict);
    assert.equal(profileOf(strict), 'strict');
    assert.equal(profileOf(create('apparmor:unconfined')), 'unconfined');
    for (const usual of ['skep-default', 'docker-default'])
      assert.equal(profileOf(update(strict, `apparmor=${usual}`)), undefined);
    for (const name of ['a\nb', ' a', 'a\0'])
      assert.throws(() => validateServiceSpec(create(`apparmor=${name}`)), /AppArmor profile/);
  });

  it('sets parts of an SELinux label, disables it, or resets it', () => {
    const labelOf = ({ task }: ServiceSpec) => task.container.selinux;
    const own = create('label=type:mine_t', 'label:level:s0:c1,c2');
    validateServiceSpec(own);
    assert.deepEqual(labelOf(own), { type: 'mine_t', level: 's0:c1,c2' });
    assert.deepEqual(labelOf(update(own, 'label=filetype:my_file_t')), {
      ...labelOf(own),
      fileType: 'my_file_t',
    });
    const none = update(own, 'label=disable');
    assert.deepEqual(labelOf(none), { disabled: true });
    assert.deepEqual(labelOf(update(none, 'label=user:bee_u')), { user: 'bee_u' });
    assert.equal(labelOf(update(none, 'label=default')), undefined);
    for (const bad of ['label=type:a b', 'label=level:s0 c1'])
      assert.throws(() => validateServiceSpec(create(bad)), /SELinux/, bad);
  });

  it('determines which files to read', () => {
    const options = ['seccomp=a.json', 'no-new-privileges', 'seccomp=unconfined', 'seccomp=builtin'];
    assert.deepEqual(securityFiles(options), ['a.json']);
  });

  it('refuses unknown options', () => {
    for (const option of [
      'apparmor=',
      'seccomp',
      'seccomp=',
      '',
      'no-new-privileges=maybe',
      'label=',
      'label=type',
      'label=type:',
      'label=kind:x',
      'label=constructor:x',
    ]) {
      assert.throws(() => create(option), UsageError, option);
    }
  });

  it('leads to an error that explains what is wrong with a profile', () => {
    assert.throws(() => validateServiceSpec(create('seccomp=broken.json')), /seccomp profile: invalid JSON/);
    assert.throws(
      () => validateServiceSpec(create('seccomp=bad.json')),
      /seccomp profile: the top level must be an object/,
    );
  });
});
