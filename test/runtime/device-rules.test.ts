import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readResources } from '../../runtime/core/bundle-reader.ts';
import { planGroups } from '../../runtime/core/groups-plan.ts';

const VERSION_2 = { version: 2, mountPoint: '/sys/fs/cgroup' } as const;

function filterOf(...devices: readonly object[]): Uint8Array {
  const resources = readResources('resources', { devices });
  const { keeperSteps } = planGroups(VERSION_2, '/g', resources, { cpus: '', mems: '' });
  const filter = keeperSteps.find(({ kind }) => kind === 'filterDevices');
  assert.ok(filter?.bytes);
  return filter.bytes;
}

const allow = (access: string) => ({ allow: true, type: 'c', major: 10, minor: 200, access });
const deny = (access: string) => ({ ...allow(access), allow: false });

describe('a rule that denies a device in cgroup v2', () => {
  it('removes only the access that it names', () => {
    assert.deepEqual(filterOf(allow('rwm'), deny('w')), filterOf(allow('rm')));
  });

  it('removes all earlier rules that have no access left', () => {
    assert.deepEqual(filterOf(allow('r'), allow('wr'), deny('rwm')), filterOf());
  });

  it('does not change other devices or later rules', () => {
    const others = [{ type: 'b' }, { major: 11 }, { minor: 201 }].map((id) => ({ ...allow('rw'), ...id }));
    assert.deepEqual(filterOf(...others, deny('w'), allow('w')), filterOf(...others, allow('w')));
  });
});
