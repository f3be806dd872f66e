import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_UPDATE_POLICY } from '../../../../lib/defaults.ts';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { LOG_FORMAT } from '../../../../proto/log-format.ts';
import { assertRefused, CLUSTER, openApi } from '../../api/api-store.ts';
import { node, service, serviceSpec } from '../../api/cluster-samples.ts';

const [base, ...others] = CLUSTER.filter(({ id }) => id !== 'm1');
const MANAGER = node('m1', { spec: { role: 'manager' }, description: { logFormat: LOG_FORMAT } });
const openCurrent = () => openApi(...(base === undefined ? [] : [base]), ...others, MANAGER);

const START_FIRST = { ...DEFAULT_UPDATE_POLICY, order: 'start-first' } as const;

describe('a service with a disruption budget', () => {
  const warned: readonly [string, Partial<ServiceSpec>, RegExp | undefined][] = [
    ['that allows one task to stop', { minAvailable: '1' }, undefined],
    [
      'that allows no task to stop',
      { minAvailable: '100%' },
      /requires all 2 tasks to be ready .* updates and drains wait: add --update-order start-first --rollback-order/,
    ],
    [
      'that does not allow the only task to stop',
      { minAvailable: '1', mode: { kind: 'replicated', replicas: 1 } },
      /the only task/,
    ],
    [
      'that only blocks a rollback',
      { minAvailable: '9', update: START_FIRST },
      /a rollback waits: add --rollback-order start-first/,
    ],
    [
      'that start-first updates can keep',
      { minAvailable: '2', update: START_FIRST, rollback: START_FIRST },
      undefined,
    ],
  ];
  for (const [what, spec, warning] of warned) {
    it(`${what} is accepted ${warning === undefined ? 'without a warning' : 'with a warning and a solution'}`, async () => {
      const { api } = await openCurrent();
      const { warnings } = await api.createService(serviceSpec(spec));
      if (warning === undefined) assert.deepEqual(warnings, []);
      else assert.match(warnings.join(), warning);
    });
  }

  const refused: readonly [string, Partial<ServiceSpec>, RegExp][] = [
    ['an invalid number', { minAvailable: 'most' }, /invalid min-available "most"/],
    [
      'a job',
      { minAvailable: '1', mode: { kind: 'replicated-job', replicas: 1 } },
      /min-available cannot be used with jobs/,
    ],
    [
      'rebalancing of a global service',
      { rebalance: 'auto', mode: { kind: 'global' } },
      /rebalance can only be used with replicated services: a global service/,
    ],
    [
      'a partition policy without its duration',
      { onPartition: { action: 'wait' } },
      /duration of on-partition wait is missing/,
    ],
  ];
  for (const [what, spec, reason] of refused) {
    it(`is refused with ${what}`, async () => {
      const { api, store } = await openCurrent();
      await assertRefused(store, () => api.createService(serviceSpec(spec)), 'INVALID_ARGUMENT', reason);
    });
  }

  it('is refused while a manager does not support its settings', async () => {
    const { api, store } = await openApi(...CLUSTER);
    for (const [spec, flag] of [
      [{ minAvailable: '1' }, 'min-available'],
      [{ rebalance: 'auto' }, 'rebalance'],
      [{ onPartition: { action: 'keep' } }, 'on-partition'],
    ] as const) {
      const reason = new RegExp(`manager "m1" runs an earlier version of Skep without support for ${flag}`);
      await assertRefused(store, () => api.createService(serviceSpec(spec)), 'FAILED_PRECONDITION', reason);
    }
  });
});

describe('a request to rebalance a service', () => {
  it('is refused for a global service, and while an update is paused', async () => {
    const updateStatus = { state: 'paused', startedAtMs: 0, message: '' } as const;
    const { api, store } = await openApi(
      ...(base === undefined ? [] : [base]),
      MANAGER,
      service('all', { mode: { kind: 'global' } }),
      service('halted', {}, { updateStatus }),
    );
    for (const [name, reason] of [
      ['all', /only a replicated service can be rebalanced/],
      ['halted', /its update is paused/],
    ] as const) {
      await assertRefused(
        store,
        () => api.rebalanceService({ reference: name }),
        'FAILED_PRECONDITION',
        reason,
      );
    }
  });
});
