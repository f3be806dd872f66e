import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  loadedProfiles,
  ownProfileText,
  profileOfLabel,
  profileStep,
  wantedProfile,
} from '../../../lib/containers/security-modules.ts';
import { refusal } from '../../harness/refusal.ts';

describe('the AppArmor profile of a container', () => {
  it('is that of Skep by default, none for a privileged container, or the specified one', () => {
    assert.equal(wantedProfile({}), 'skep-default');
    assert.equal(wantedProfile({ privileged: true }), 'unconfined');
    assert.equal(wantedProfile({ privileged: true, apparmorProfile: 'strict' }), 'strict');
    assert.equal(wantedProfile({ apparmorProfile: 'unconfined' }), 'unconfined');
  });

  it('is searched in the list of the kernel', () => {
    const listing = 'skep-default (enforce)\nmy own (with words) (complain)\n/usr/sbin/ntpd//child (kill)\n';
    assert.deepEqual(
      [...loadedProfiles(listing)],
      ['skep-default', 'my own (with words)', '/usr/sbin/ntpd//child'],
    );
    assert.deepEqual([...loadedProfiles('')], []);
  });

  it('is loaded if it is the default profile, and must already exist otherwise', () => {
    const loaded = new Set(['strict']);
    const table = [
      ['strict', true, 'enter'],
      ['unconfined', false, 'enter'],
      ['skep-default', true, 'load'],
      ['skep-default', false, 'go-without'],
    ] as const;
    for (const [wanted, canLoad, step] of table) assert.equal(profileStep(wanted, loaded, canLoad), step);
    assert.throws(
      () => profileStep('other', loaded, true),
      refusal('FAILED_PRECONDITION', /"other" is not loaded on this node/),
    );
  });

  it('allows signals from a daemon that has a profile itself', () => {
    assert.equal(profileOfLabel('my skepd (enforce)\n'), 'my skepd');
    assert.equal(profileOfLabel('unconfined\n'), 'unconfined');
    assert.match(ownProfileText('my skepd'), /signal \(receive\) peer="my skepd",/);
    assert.doesNotMatch(ownProfileText('unconfined'), /peer="/);
  });
});
