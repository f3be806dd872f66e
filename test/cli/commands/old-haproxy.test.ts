import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { it } from 'node:test';
import { HAPROXY_SCRIPT, oldHaproxyWarning } from '../../../cli/commands/cluster/core/recommended.ts';

function warningFor(banner: string): string | undefined {
  const script = `haproxy() { echo '${banner}'; }\n${HAPROXY_SCRIPT}`;
  return oldHaproxyWarning(execFileSync('sh', ['-c', script], { encoding: 'utf8' }));
}

it('cluster up reports an HAProxy that is too old for domains', () => {
  assert.match(
    warningFor('HAProxy version 2.4.24-0ubuntu0.22.04.1 2023/10/31') ?? '',
    /HAProxy 2\.4\.24 .* 2\.6/,
  );
  assert.equal(warningFor('HAProxy version 2.6.12-1+deb12u1 2023/12/16'), undefined);
  assert.equal(warningFor(''), undefined);
});
