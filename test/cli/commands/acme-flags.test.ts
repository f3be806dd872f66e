import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyAcmeFlags } from '../../../cli/commands/swarm/init.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { AcmeSpec } from '../../../lib/domain/objects.ts';
import { validateClusterSpec } from '../../../lib/validation/cluster-spec.ts';
import { refusal, usageError } from '../../harness/refusal.ts';

const SERVER = 'https://authority.example/dir';
const FULL: AcmeSpec = {
  server: SERVER,
  email: 'a@b.example',
  secondServer: `${SERVER}/2`,
  dnsProvider: 'dns',
};

describe('the flags for the certificate authority', () => {
  it('accept a name or URL, and keep settings without a flag', () => {
    const cases: readonly (readonly [AcmeSpec | undefined, Flags, AcmeSpec | undefined])[] = [
      [undefined, {}, undefined],
      [undefined, { acmeServer: SERVER }, { server: SERVER, email: '' }],
      [FULL, {}, FULL],
      [FULL, { acmeEmail: 'c@d.example' }, { ...FULL, email: 'c@d.example' }],
      [FULL, { acmeSecondServer: 'none', acmeDnsProvider: 'none' }, { server: SERVER, email: FULL.email }],
      [FULL, { acmeServer: 'none' }, undefined],
    ];
    for (const [before, flags, after] of cases) assert.deepEqual(applyAcmeFlags(before, flags), after);
    assert.match(
      applyAcmeFlags(undefined, { acmeServer: 'letsencrypt-staging' })?.server ?? '',
      /staging.*letsencrypt/,
    );
    assert.throws(
      () => applyAcmeFlags(undefined, { acmeServer: 'lets' }),
      usageError(/invalid value "lets"/),
    );
    assert.throws(() => applyAcmeFlags(undefined, { acmeEmail: 'a@b.c' }), usageError(/no authority/));
  });

  it('require HTTPS addresses, and a DNS provider without a path', () => {
    const validate = (changes: Partial<AcmeSpec>) =>
      validateClusterSpec({ ...DEFAULT_CLUSTER_SPEC, acme: { ...FULL, ...changes } });
    validate({});
    const wrong: readonly Partial<AcmeSpec>[] = [
      ...[{ server: 'http://authority.example' }, { secondServer: 'x' }, { email: 'nobody' }],
      { dnsProvider: '../sh' },
    ];
    for (const changes of wrong) assert.throws(() => validate(changes), refusal('INVALID_ARGUMENT'));
  });
});
