import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { ULIMIT_RESOURCES } from '../../../lib/containers/ulimit.ts';
import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import { SkepError } from '../../../lib/errors.ts';
import { blankTaskSpec } from '../../../lib/services/blank-service.ts';
import { validateContainerSpec } from '../../../lib/validation/container-spec.ts';
import { MAX_ADDITIONAL_GROUPS, MAX_SYSCTLS } from '../../../lib/validation/process-options.ts';

const { container } = blankTaskSpec('web:1');
const check = (changes: Partial<ContainerSpec>): void =>
  validateContainerSpec('service "web"', { ...container, ...changes });
const nofile = (soft: number, hard: number): Partial<ContainerSpec> => ({
  ulimits: [{ name: 'nofile', soft, hard }],
});
const sysctl = (name: string, value = '1'): Partial<ContainerSpec> => ({ sysctls: { [name]: value } });
const numbered = (count: number) => Array.from({ length: count }, (_, index) => String(index));

function isRefusal(error: unknown, reason: RegExp): boolean {
  assert.ok(error instanceof SkepError, String(error));
  assert.equal(error.code, 'INVALID_ARGUMENT');
  assert.match(error.message, /^service "web": /);
  assert.doesNotMatch(error.message, /\n/);
  assert.match(error.message, reason);
  return true;
}

const REFUSED: readonly (readonly [title: string, changes: Partial<ContainerSpec>, reason: RegExp])[] = [
  ['a group with a space', { groups: ['a b'] }, /group "a b" is neither/],
  ['an empty group', { groups: [''] }, /group "" is neither/],
  ['a group with its user', { groups: ['bee:bees'] }, /group "bee:bees"/],
  ['a group id above 32 bits', { groups: ['4294967295'] }, /group "4294967295"/],
  ['too many groups', { groups: numbered(MAX_ADDITIONAL_GROUPS + 1) }, /65 groups, more than the 64/],
  ['an unknown ulimit', { ulimits: [{ name: 'files', soft: 1, hard: 1 }] }, /unknown ulimit "files"/],
  ['the ulimit as', { ulimits: [{ name: 'as', soft: 1, hard: 1 }] }, /unknown ulimit "as"/],
  [
    'a soft limit above the hard one',
    nofile(3, 2),
    /ulimit nofile: the soft limit 3 exceeds the hard limit 2/,
  ],
  [
    'an unlimited soft limit',
    nofile(-1, 2),
    /ulimit nofile: the soft limit unlimited exceeds the hard limit 2/,
  ],
  ['a limit below -1', nofile(-2, -2), /must be between -1 and/],
  ['half a file', nofile(1.5, 2), /the soft limit of ulimit nofile must be an integer, not 1\.5/],
  [
    'one ulimit twice',
    { ulimits: [...(nofile(1, 1).ulimits ?? []), ...(nofile(2, 2).ulimits ?? [])] },
    /ulimit nofile is given twice/,
  ],
  [
    'a sysctl of the node',
    sysctl('kernel.panic'),
    /sysctl "kernel\.panic" is not namespaced and cannot be set in a/,
  ],
  ['a memory sysctl', sysctl('vm.swappiness'), /vm\.swappiness/],
  ['a file sysctl', sysctl('fs.file-max'), /fs\.file-max/],
  ['the hostname sysctl', sysctl('kernel.hostname'), /kernel\.hostname/],
  [
    'a sysctl with a path outside',
    sysctl('net.../../vm/swappiness'),
    /" is not namespaced and cannot be set in a container/,
  ],
  ['a sysctl with ".."', sysctl('net..core'), /" is not namespaced and cannot be set in a container/],
  [
    'a sysctl with slashes',
    sysctl('net/core/somaxconn'),
    /" is not namespaced and cannot be set in a container/,
  ],
  ['a sysctl folder', sysctl('net.'), /" is not namespaced and cannot be set in a container/],
  [
    'a sysctl without a value',
    sysctl('net.core.somaxconn', ' '),
    /sysctl net\.core\.somaxconn needs a value/,
  ],
  [
    'a sysctl with two lines',
    sysctl('net.core.somaxconn', '1\n2'),
    /sysctl net\.core\.somaxconn: the value must be one line of at most 4000 characters/,
  ],
  [
    'too many sysctls',
    { sysctls: Object.fromEntries(numbered(MAX_SYSCTLS + 1).map((name) => [`net.a${name}`, '1'])) },
    /129 sysctls, more than the 128/,
  ],
  ['an OOM score above 1000', { oomScoreAdj: 1_001 }, /oom-score-adj must be between -1000 and 1000/],
  ['an OOM score below -1000', { oomScoreAdj: -1_001 }, /oom-score-adj/],
  ['half an OOM score', { oomScoreAdj: 0.5 }, /oom-score-adj must be an integer, not 0\.5/],
  ['an empty /dev/shm', { shmSizeBytes: 0 }, /shm-size must be between 1/],
  ['a negative size of /dev/shm', { shmSizeBytes: -1 }, /shm-size/],
];

describe('the kernel settings of a container', () => {
  for (const [title, changes, reason] of REFUSED) {
    it(`are refused with ${title}`, () => {
      assert.throws(
        () => check(changes),
        (error) => isRefusal(error, reason),
      );
    });
  }

  it('are accepted in the formats of Docker', () => {
    check({
      groups: ['wheel', '1000', 'domain-users$', 'a.b'],
      ulimits: [
        { name: 'nofile', soft: 1_024, hard: 2_048 },
        { name: 'core', soft: 0, hard: -1 },
        { name: 'memlock', soft: -1, hard: -1 },
      ],
      sysctls: {
        'net.ipv4.ip_local_port_range': '1024 65000',
        'net.ipv4.conf.all.rp_filter': '2',
        'kernel.shm_rmid_forced': '1',
        'fs.mqueue.msg_max': '20',
      },
      oomScoreAdj: -1_000,
      shmSizeBytes: 1,
    });
  });

  it('accept a ulimit if the soft limit does not exceed the hard limit', async () => {
    const limit = fc.oneof(fc.constant(-1), fc.nat());
    const reach = (value: number): number => (value === -1 ? Number.POSITIVE_INFINITY : value);
    await fc.assert(
      fc.property(fc.constantFrom(...ULIMIT_RESOURCES.keys()), limit, limit, (name, soft, hard) => {
        const checkLimit = () => check({ ulimits: [{ name, soft, hard }] });
        if (reach(soft) <= reach(hard)) checkLimit();
        else assert.throws(checkLimit, SkepError);
      }),
    );
  });

  it('accept no sysctl outside of the namespaces of a container', async () => {
    const part = fc.oneof(
      fc.constantFrom('net', 'kernel', 'fs', 'mqueue', '..', '', '/', 'vm', 'sem'),
      fc.string(),
    );
    await fc.assert(
      fc.property(fc.array(part, { maxLength: 5 }), fc.constantFrom('.', '/'), (parts, separator) => {
        const name = parts.join(separator);
        try {
          check(sysctl(name));
        } catch {
          return;
        }
        const path = name.replaceAll('.', '/');
        assert.match(path, /^(?:net\/|fs\/mqueue\/|kernel\/(?:msg|sem|shm))/);
        assert.doesNotMatch(path, /\/\/|\.\.|\/$|\0/);
      }),
      { numRuns: 500 },
    );
  });
});
