import assert from 'node:assert/strict';
import { it } from 'node:test';
import { specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import { requireRealPasswords } from '../../../lib/services/hidden-passwords.ts';
import { withoutPasswords } from '../../../lib/services/masked-passwords.ts';

function specOf(password: string) {
  const mount = [
    `type=volume,src=cv,dst=/c,volume-opt=type=cifs,"volume-opt=o=username=u,password=${password}"`,
  ];
  const flags = { mount, domain: ['a.example'], domainAuth: ['ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g='] };
  return specOfCreate('web:1', [], flags, { environment: {}, files: {} });
}

it('a mask from the output is refused as a password, unless the service already has it', () => {
  const masked = specOf('********');
  assert.throws(() => requireRealPasswords(masked, specOf('real')), /hides a password/);
  requireRealPasswords(masked, masked);
  requireRealPasswords(specOf('real'), undefined);
});

it('viewers of the dashboard do not get the hashes of domain users', () => {
  const shown = (hidesHashes: boolean) =>
    JSON.stringify(withoutPasswords({ specs: [specOf('real')] }, hidesHashes));
  assert.doesNotMatch(shown(true), /SHA|real/);
  assert.match(shown(false), /SHA/);
});
