import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  MAX_PROFILE_CONDITIONS,
  MAX_PROFILE_LENGTH,
  MAX_PROFILE_NAMES,
  parseSeccompProfile,
} from '../../../lib/containers/seccomp-profile.ts';
import { refusalOf } from '../../harness/refusal.ts';

const ALLOW = 'SCMP_ACT_ALLOW';
const ERRNO = 'SCMP_ACT_ERRNO';
const equalTo = { index: 0, op: 'SCMP_CMP_EQ', value: 1 };

function text(syscalls: unknown, more: object = {}): string {
  return JSON.stringify({ defaultAction: ERRNO, syscalls, ...more });
}

function refusal(profile: string): string {
  const refused = refusalOf(() => parseSeccompProfile(profile)) ?? assert.fail('it was accepted');
  assert.equal(refused.code, 'INVALID_ARGUMENT');
  return refused.message;
}

describe('a seccomp profile', () => {
  it('can be in the format of Docker', () => {
    const profile = parseSeccompProfile(
      text(
        [
          {
            names: ['read', 'write'],
            action: ALLOW,
            args: null,
            comment: 'free text',
            includes: { caps: ['CAP_SYS_ADMIN'], minKernel: '4.8' },
            excludes: { arches: ['s390x'] },
          },
          {
            name: 'clone',
            action: ERRNO,
            errnoRet: 38,
            args: [{ index: 1, op: 'SCMP_CMP_MASKED_EQ', value: 2114060288, valueTwo: 0 }],
          },
          {
            names: ['kill'],
            action: 'SCMP_ACT_KILL',
            args: [{ op: 'SCMP_CMP_GT', value: '0xffffffffffffffff' }],
          },
        ],
        { defaultErrnoRet: 13, archMap: [{ architecture: 'SCMP_ARCH_X86_64', subArchitectures: null }] },
      ),
    );
    const nowhere = { capabilities: [], architectures: [] };
    assert.deepEqual(profile, {
      defaultAction: { kind: 'errno', errno: 13 },
      rules: [
        {
          names: ['read', 'write'],
          action: { kind: 'allow' },
          conditions: [],
          includes: {
            capabilities: ['CAP_SYS_ADMIN'],
            architectures: [],
            minimumKernel: { major: 4, minor: 8 },
          },
          excludes: { capabilities: [], architectures: ['s390x'] },
        },
        {
          names: ['clone'],
          action: { kind: 'errno', errno: 38 },
          conditions: [{ index: 1, operator: 'masked-eq', value: 0x7e02_0000n, valueTwo: 0n }],
          includes: nowhere,
          excludes: nowhere,
        },
        {
          names: ['kill'],
          action: { kind: 'kill-thread' },
          conditions: [{ index: 0, operator: 'gt', value: 2n ** 64n - 1n, valueTwo: 0n }],
          includes: nowhere,
          excludes: nowhere,
        },
      ],
    });
  });

  it('supports the actions of Docker, and uses EPERM without an errno', () => {
    const kinds = ['ALLOW', 'LOG', 'ERRNO', 'TRAP', 'KILL', 'KILL_THREAD', 'KILL_PROCESS'].map((action) => {
      const { defaultAction } = parseSeccompProfile(JSON.stringify({ defaultAction: `SCMP_ACT_${action}` }));
      return defaultAction.kind === 'errno' ? `errno ${defaultAction.errno}` : defaultAction.kind;
    });
    assert.deepEqual(kinds, [
      'allow',
      'log',
      'errno 1',
      'trap',
      'kill-thread',
      'kill-thread',
      'kill-process',
    ]);
  });

  const faults: readonly (readonly [string, string, RegExp])[] = [
    ['invalid JSON', '{', /invalid JSON/],
    ['a list', '[]', /the top level must be an object, not \[\]/],
    ['no default action', '{}', /defaultAction has the unknown action nothing/],
    [
      'an unknown action',
      text([{ names: ['read'], action: 'ALLOW' }]),
      /syscalls\[0\]\.action has the unknown action "ALLOW"/,
    ],
    ['a tracer', text([{ names: ['read'], action: 'SCMP_ACT_TRACE' }]), /"SCMP_ACT_TRACE" needs a tracer/],
    [
      'a listener',
      text([{ names: ['read'], action: 'SCMP_ACT_NOTIFY' }]),
      /syscalls\[0\]\.action "SCMP_ACT_NOTIFY" needs a process that answers/,
    ],
    ['a listener’s path', text([], { listenerPath: '/run/x' }), /listenerPath requests notifications/],
    ['a rule without names', text([{ names: [], action: ALLOW }]), /syscalls\[0\] has no system call names/],
    [
      'an invalid name',
      text([{ names: [7], action: ALLOW }]),
      /syscalls\[0\]\.names contains 7, which is not a name/,
    ],
    ['rules that are no list', text({ read: ALLOW }), /syscalls must be a list/],
    [
      'an unknown comparison',
      text([{ names: ['read'], action: ALLOW, args: [{ ...equalTo, op: 'EQ' }] }]),
      /syscalls\[0\]\.args\[0\]\.op has the unknown operator "EQ"/,
    ],
    [
      'a seventh argument',
      text([{ names: ['read'], action: ALLOW, args: [{ ...equalTo, index: 6 }] }]),
      /args\[0\]\.index must be between 0 and 5, not 6/,
    ],
    [
      'a value above the limit of JSON',
      text([{ names: ['read'], action: ALLOW, args: [{ ...equalTo, value: 2 ** 60 }] }]),
      /syscalls\[0\]\.args\[0\]\.value must be an integer of at most 64 bits, not/,
    ],
    [
      'a negative value',
      text([{ names: ['read'], action: ALLOW, args: [{ ...equalTo, value: -1 }] }]),
      /syscalls\[0\]\.args\[0\]\.value must be an integer of at most 64 bits, not/,
    ],
    [
      'an errno out of range',
      text([{ names: ['read'], action: ERRNO, errnoRet: 4096 }]),
      /errnoRet must be between 0/,
    ],
    [
      'an invalid kernel version',
      text([{ names: ['read'], action: ALLOW, includes: { minKernel: 'new' } }]),
      /syscalls\[0\]\.includes\.minKernel must be a version such as 4\.8, not/,
    ],
    [
      'too many names',
      text([{ names: Array.from({ length: MAX_PROFILE_NAMES + 1 }, () => 'read'), action: ALLOW }]),
      /syscalls contain 4001 names, more than the 4000 allowed/,
    ],
    [
      'too many comparisons, which are counted for each name',
      text([
        {
          names: Array.from({ length: MAX_PROFILE_CONDITIONS + 1 }, () => 'read'),
          action: ALLOW,
          args: [equalTo],
        },
      ]),
      /syscalls contain 301 argument comparisons, more than the 300 allowed/,
    ],
    [
      'too many characters',
      ' '.repeat(MAX_PROFILE_LENGTH + 1),
      /the profile has 131073 characters, more than the 131072 allowed/,
    ],
  ];
  for (const [what, profile, expected] of faults) {
    it(`with ${what} is refused`, () => {
      assert.match(refusal(profile), expected);
    });
  }

  it('causes no other exception with any content', async () => {
    await fc.assert(
      fc.property(
        fc.oneof(
          fc.json(),
          fc.string(),
          fc.anything().map((value) => text(value === undefined ? null : ([value].flat()[0] ?? null))),
        ),
        (given) => {
          refusalOf(() => parseSeccompProfile(given));
        },
      ),
    );
  });
});
