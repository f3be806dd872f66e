import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Repository, RepositorySpec, RepositoryStatus } from '../../../../lib/domain/objects.ts';
import {
  afterDeploy,
  type Comparison,
  type Finding,
  nextCheckMs,
  nextStep,
} from '../../../../manager/operations/repositories/core/sync-step.ts';
import { newStatus } from '../../../../manager/rules/stacks/repository-rules.ts';

const [OLD, NEW] = ['a'.repeat(40), 'b'.repeat(40)];
const NOW_MS = 1_000_000;

interface Given {
  readonly spec?: Partial<RepositorySpec>;
  readonly status?: Partial<RepositoryStatus>;
  readonly syncRequests?: number;
}

function repository({ spec, status, syncRequests = 0 }: Given = {}): Repository {
  const place = { name: 'shop', url: 'https://example.com/shop.git', branch: '', path: '', secret: '' };
  const flags = { selfHeal: false, prune: false, suspended: false };
  return {
    ...{ kind: 'repository', id: 'r1', version: 1, createdAtMs: 0, updatedAtMs: 0, syncRequests },
    spec: { ...place, ...flags, intervalMs: 60_000, ...spec },
    status: { ...newStatus(0), ...status },
  };
}

const SYNCED = { state: 'synced', commit: OLD, fingerprint: 'f1' } as const;
const SAME: Comparison = {
  commit: OLD,
  fingerprint: 'f1',
  serviceCount: 2,
  builtServices: [],
  differences: '',
  orphans: [],
  warnings: [],
};

const FAILED_ATTEMPT = {
  ...{ commit: OLD, fingerprint: 'f1', syncRequests: 0, updating: [] },
  failure: { service: 'shop_web', reason: 'update paused' },
};

describe('the next step for a repository', () => {
  const failure = { commit: NEW, message: 'build failed', attempts: 1, retryAtMs: NOW_MS + 1 };
  const cases: readonly (readonly [title: string, given: Given, finding: Finding, step: string])[] = [
    ['deploys the first commit', {}, SAME, 'deploy: commit'],
    [
      'deploys a commit with different content',
      { status: SYNCED },
      { ...SAME, commit: NEW, fingerprint: 'f2' },
      'deploy: commit',
    ],
    [
      'ignores a commit that changes other files',
      { status: SYNCED },
      { ...SAME, commit: NEW, differences: 'x' },
      'out-of-sync',
    ],
    [
      'changes nothing after an upgrade of Skep',
      { status: SYNCED },
      { ...SAME, fingerprint: 'f9' },
      'synced',
    ],
    ['reports manual changes', { status: SYNCED }, { ...SAME, differences: 'x' }, 'out-of-sync'],
    [
      'reverts manual changes on request',
      { status: SYNCED, syncRequests: 1 },
      { ...SAME, differences: 'x' },
      'deploy: request',
    ],
    [
      'reverts manual changes with --self-heal',
      { status: SYNCED, spec: { selfHeal: true } },
      { ...SAME, differences: 'x' },
      'deploy: drift',
    ],
    [
      'keeps services that were removed from the files',
      { status: SYNCED, spec: { selfHeal: true } },
      { ...SAME, orphans: ['service shop_old'] },
      'synced: not in the files any more: service shop_old (skep gitops add --prune removes them)',
    ],
    [
      'removes such services with --prune and --self-heal',
      { status: SYNCED, spec: { selfHeal: true, prune: true } },
      { ...SAME, orphans: ['service shop_old'] },
      'deploy: drift',
    ],
    [
      'changes nothing without a repository',
      { status: SYNCED, syncRequests: 1 },
      { problem: 'no route to host' },
      'failed: no route to host',
    ],
    [
      'changes nothing without services',
      { status: SYNCED, spec: { prune: true }, syncRequests: 1 },
      { ...SAME, commit: NEW, fingerprint: 'f2', serviceCount: 0 },
      'failed: the files of commit bbbbbbb have no services; nothing was changed',
    ],
    [
      'waits after a failed deployment',
      { status: { ...SYNCED, failure } },
      { ...SAME, commit: NEW, fingerprint: 'f2' },
      'failed: build failed',
    ],
    [
      'repeats a failed deployment',
      { status: { ...SYNCED, failure: { ...failure, retryAtMs: NOW_MS } } },
      { ...SAME, commit: NEW, fingerprint: 'f2' },
      'deploy: commit',
    ],
    [
      'does not heal a commit whose update failed',
      { status: { ...SYNCED, attempt: FAILED_ATTEMPT }, spec: { selfHeal: true } },
      { ...SAME, commit: NEW, differences: 'x' },
      'failed: commit aaaaaaa failed: service shop_web: update paused (push a fix, or try again with skep gitops sync shop)',
    ],
    [
      'tries such a commit again on request',
      { status: { ...SYNCED, attempt: FAILED_ATTEMPT }, syncRequests: 1 },
      SAME,
      'deploy: request',
    ],
    [
      'leaves out failed versions when an earlier leader had begun the deploy',
      { status: { ...SYNCED, attempt: { commit: NEW, fingerprint: 'f2', syncRequests: 0, updating: [] } } },
      { ...SAME, commit: NEW, fingerprint: 'f2' },
      'deploy: retry',
    ],
    [
      'deploys the next commit after a failed one',
      { status: { ...SYNCED, failure } },
      { ...SAME, commit: 'c'.repeat(40), fingerprint: 'f3' },
      'deploy: commit',
    ],
  ];
  for (const [title, given, finding, expected] of cases) {
    it(title, () => {
      const step = nextStep(repository(given), finding, NOW_MS);
      const { state, message } = step.kind === 'report' ? step.status : { state: '', message: '' };
      const text = message === '' ? state : `${state}: ${message}`;
      assert.equal(step.kind === 'deploy' ? `deploy: ${step.because}` : text, expected);
    });
  }

  const anyRepository = fc
    .record({
      spec: fc.record({ selfHeal: fc.boolean(), prune: fc.boolean() }),
      status: fc.record({
        state: fc.constantFrom('new', 'synced', 'out-of-sync', 'failed'),
        commit: fc.constantFrom('', OLD, NEW),
        fingerprint: fc.constantFrom('', 'f1', 'f2'),
        differences: fc.constantFrom('', 'x'),
        syncAnswers: fc.nat(2),
      }),
      syncRequests: fc.integer({ min: 2, max: 3 }),
    })
    .map((given) => repository(given as Given));
  const anyComparison = fc.record({
    commit: fc.constantFrom(OLD, NEW),
    fingerprint: fc.constantFrom('f1', 'f2'),
    serviceCount: fc.nat(2),
    builtServices: fc.constant([]),
    differences: fc.constantFrom('', 'x'),
    orphans: fc.constantFrom([], ['service shop_old']),
    warnings: fc.constantFrom([], ['DB_PASSWORD is not set']),
  });

  it('is never a deployment of an empty or unreadable repository', async () => {
    await fc.assert(
      fc.property(anyRepository, anyComparison, (given, comparison) => {
        for (const finding of [{ problem: 'gone' }, { ...comparison, serviceCount: 0 }]) {
          const step = nextStep(given, finding, NOW_MS);
          assert.equal(step.kind, 'report');
          if (step.kind !== 'report') return;
          assert.equal(step.status.commit, given.status.commit);
          assert.equal(step.status.syncAnswers, given.syncRequests);
        }
      }),
    );
  });

  it('is nothing after a deployment', async () => {
    await fc.assert(
      fc.property(anyRepository, anyComparison, (given, comparison) => {
        const finding = { ...comparison, serviceCount: 1, differences: '', orphans: [] };
        const result = { problem: undefined, syncAnswers: given.syncRequests, nowMs: NOW_MS };
        const status = afterDeploy(given, finding, result);
        const step = nextStep({ ...given, status }, finding, NOW_MS + 1);
        assert.deepEqual(step, { kind: 'report', status });
      }),
    );
  });

  it('is delayed longer after each failure', () => {
    let current = repository({ status: SYNCED });
    const pauses = [1, 2, 3, 4, 5, 6, 7, 8].map(() => {
      const result = { problem: 'exit code 3', syncAnswers: 0, nowMs: NOW_MS };
      current = { ...current, status: afterDeploy(current, { ...SAME, commit: NEW }, result) };
      return ((current.status.failure?.retryAtMs ?? 0) - NOW_MS) / 60_000;
    });
    assert.deepEqual(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
    assert.equal(current.status.commit, OLD);
  });
});

describe('the time of the next check', () => {
  const cases: readonly (readonly [given: Given, last: number | undefined, next: number | undefined])[] = [
    [{}, undefined, 0],
    [{}, 500, 0],
    [{ status: SYNCED }, 500, 60_500],
    [{ status: SYNCED, syncRequests: 1 }, 500, 0],
    [{ spec: { suspended: true } }, undefined, undefined],
    [{ spec: { suspended: true }, syncRequests: 1 }, 500, undefined],
  ];
  for (const [given, last, next] of cases) {
    it(`is ${next} after ${last} with ${JSON.stringify(given)}`, () => {
      assert.equal(nextCheckMs(repository(given), last), next);
    });
  }
});
