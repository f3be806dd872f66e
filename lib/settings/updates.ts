import type { PartitionPolicy, ServiceSpec } from '../domain/objects.ts';
import { parseMinAvailable } from '../services/disruption-budget.ts';
import { lensesOf, readDuration, valueField } from '../specification/field.ts';
import { serviceFields } from '../specification/service-fields.ts';
import { formatDuration } from '../text/units.ts';
import { type Kind, word } from './kinds.ts';
import { type Setting, settingsOf, value } from './setting.ts';

/** The words that differ between updates and rollbacks. */
interface Words {
  readonly tasks: string;
  readonly actions: readonly string[];
  readonly watched: string;
}

function policySettings(side: 'update' | 'rollback', { tasks, actions, watched }: Words): readonly Setting[] {
  const fields = serviceFields[side];
  const key = `deploy.${side}_config`;
  return [
    value(`${side}.parallelism`, fields.parallelism, {
      title: 'Parallelism',
      flag: `--${side}-parallelism <count>`,
      help: `Maximum number of tasks ${tasks} simultaneously (0 = all at once)`,
      key: `${key}.parallelism`,
      form: { example: 'all', none: '0' },
    }),
    value(`${side}.order`, fields.order, {
      title: 'Order',
      flag: `--${side}-order <word>`,
      help: 'Update order: start-first or stop-first',
      key: `${key}.order`,
      form: { words: ['stop-first', 'start-first'] },
    }),
    value(`${side}.delayMs`, fields.delay, {
      title: 'Delay between tasks',
      flag: `--${side}-delay <duration>`,
      help: `Delay between ${side}s`,
      key: `${key}.delay`,
      form: { example: 'none', none: '0' },
      format: formatDuration,
    }),
    value(`${side}.failureAction`, fields.failureAction, {
      title: 'On failure',
      flag: `--${side}-failure-action <word>`,
      help: `Action on failure: ${actions.join(', ')}`,
      key: `${key}.failure_action`,
      form: { words: actions },
    }),
    value(`${side}.monitorMs`, fields.monitor, {
      title: 'Monitoring period',
      flag: `--${side}-monitor <duration>`,
      help: `Duration to monitor each ${watched} for failure (default 5s)`,
      key: `${key}.monitor`,
      form: { example: '5s' },
      format: formatDuration,
    }),
    value(`${side}.deadlineMs`, fields.deadline, {
      title: 'Deadline',
      flag: `--${side}-deadline <duration>`,
      help: 'Maximum time for a new task to start (default 10m, 0 = unlimited)',
      key: `${key}.x-deadline`,
      format: formatDuration,
      since: 6,
      feature: null,
    }),
    value(`${side}.maxFailureRatio`, fields.maxFailureRatio, {
      title: 'Maximum failure ratio',
      flag: `--${side}-max-failure-ratio <share>`,
      help: 'Failure rate to tolerate, 0 to 1',
      key: `${key}.max_failure_ratio`,
      form: { example: '0, or a share such as 0.2', none: '0' },
    }),
  ];
}

export const UPDATES = policySettings('update', {
  tasks: 'updated',
  actions: ['pause', 'continue', 'rollback'],
  watched: 'new task',
});

export const ROLLBACKS = policySettings('rollback', {
  tasks: 'rolled back',
  actions: ['pause', 'continue'],
  watched: 'task',
});

/** A minimum of 0 has no effect and is not stored. */
const minimum: Kind<string> = {
  read: (text, refuse) => {
    const parsed = parseMinAvailable(text);
    if (parsed === undefined)
      throw refuse('expected a number of tasks such as 2, or a percentage such as 50%');
    return parsed.amount === 0 ? undefined : `${parsed.amount}${parsed.isShare ? '%' : ''}`;
  },
  format: String,
  yaml: 'string or number',
};

const partitionPolicy: Kind<PartitionPolicy> = {
  read: (text, refuse) => {
    if (text === 'replace') return undefined;
    if (text === 'keep') return { action: 'keep' };
    const [, duration] = /^wait=(.*)$/.exec(text) ?? [];
    if (duration === undefined) throw refuse('expected replace, keep or wait=DURATION');
    return { action: 'wait', waitMs: readDuration(duration, refuse) };
  },
  format: ({ action, waitMs = 0 }) => (action === 'keep' ? action : `wait=${formatDuration(waitMs)}`),
  yaml: 'word',
};

const service = settingsOf<ServiceSpec>('', (lens) => lens);
const block = 'Disruptions';

export const DISRUPTIONS: readonly Setting[] = [
  service.value('minAvailable', {
    kind: minimum,
    title: 'Min available',
    flag: '--min-available <count>',
    help: 'Minimum number of tasks that stay ready during drains and updates: 2 or 50% (0 = none)',
    pretty: { block, label: 'Min available' },
    since: 6,
  }),
  value(
    'updateGroup',
    valueField(lensesOf<ServiceSpec>()('updateGroup'), (name) => name, ''),
    {
      title: 'Update group',
      flag: '--update-group <name>',
      help: 'Group of services in a stack that are updated one after the other ("" = none)',
      key: 'deploy.x-update-group',
      pretty: { block, label: 'Update group', rank: 2 },
      since: 9,
    },
  ),
  service.value('rebalance', {
    kind: word(['auto', 'off']),
    unset: 'off',
    title: 'Rebalance',
    flag: '--rebalance <word>',
    help: 'Move tasks to nodes that join or come back: auto or off (default off)',
    pretty: { block, label: 'Rebalance', rank: 1 },
    since: 6,
  }),
  service.value('onPartition', {
    kind: partitionPolicy,
    title: 'On partition',
    flag: '--on-partition <action>',
    help: 'Action for tasks on an unreachable node: replace, wait=DURATION, keep (default replace)',
    pretty: { block, label: 'On partition' },
    holds: 'action waitMs',
    since: 6,
  }),
];
