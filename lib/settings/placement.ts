import type {
  Dependencies,
  Dependency,
  Placement,
  PlacementPreferences,
  ServiceAffinities,
  ServiceSpec,
} from '../domain/objects.ts';
import {
  inside,
  type ListField,
  lensesOf,
  listField,
  readInteger,
  withoutEmpty,
} from '../specification/field.ts';
import {
  allPreferences,
  inPlacement,
  type Preference,
  serviceFields,
} from '../specification/service-fields.ts';
import { listOr } from '../text/requirements.ts';
import { isSameName } from '../text/same-name.ts';
import { AUTOSCALE } from './autoscale.ts';
import { count, word, wrapped } from './kinds.ts';
import { list, type Setting, settingsOf, shown, value } from './setting.ts';

const lens = lensesOf<ServiceSpec>();
const ofPlacement = lensesOf<Placement>();

/** Returns the key of an affinity rule: the rule without `soft`, so that a new rule can change that option. */
function withoutSoft(rule: string): string {
  const parts = rule.split(',');
  return parts.filter((part) => part !== 'soft').join(',');
}

function affinities(key: 'affinity' | 'antiAffinity'): ListField<ServiceSpec, string> {
  const rules = withoutEmpty(
    inPlacement(ofPlacement(key)),
    (value: ServiceAffinities) => value.rules.length === 0,
  );
  return listField(
    inside(rules, lensesOf<ServiceAffinities>()('rules'), { rules: [] }),
    (text) => [text.replaceAll(/\s*([,=])\s*/g, '$1').trim()],
    { keyOf: withoutSoft, named: (name) => (rule) => rule === name || rule.startsWith(`${name},`) },
  );
}

const CONDITIONS = ['started', 'healthy', 'completed'] as const;

/** Parses `db` or `db:healthy`. As in Compose, the default condition is `started`. */
const dependsOn = listField(
  inside(
    withoutEmpty(lens('dependsOn'), ({ items }: Dependencies) => items.length === 0),
    lensesOf<Dependencies>()('items'),
    { items: [] },
  ),
  (text, refuse): readonly Dependency[] => {
    const [service = '', word = 'started', ...more] = text.trim().split(':');
    const condition = CONDITIONS.find((known) => known === word);
    if (service === '' || condition === undefined || more.length > 0) {
      throw refuse(`expected SERVICE or SERVICE:CONDITION, with the condition ${listOr(CONDITIONS)}`);
    }
    return [{ service, condition }];
  },
  {
    keyOf: ({ service }) => service.toLowerCase(),
    named: (name) => {
      const [wanted = ''] = name.split(':', 1);
      return ({ service }) => isSameName(service, wanted);
    },
  },
);

function formatPreference({ property, maxSkew, soft }: Preference): string {
  return `spread=${property}${maxSkew === undefined ? '' : `,max-skew=${maxSkew}`}${soft ? ',soft' : ''}`;
}

const block = 'Placement';

function affinity(name: 'affinity' | 'antiAffinity', flag: string, label: string, help: string): Setting {
  return list(`task.placement.${name}`, affinities(name), {
    title: label,
    flag: `--${flag} <rule>`,
    help,
    key: `deploy.placement.x-${flag}`,
    note: `Rules as for \`--${flag}\`: \`- service=db\`. Services of the file need no name of the stack`,
    pretty: { block, label, text: ({ task }) => task.placement[name]?.rules.join(' ') },
    holds: 'rules',
    items: ({ rules }: ServiceAffinities) => rules,
    since: 6,
  });
}

export const PLACEMENT: readonly Setting[] = [
  shown('name', { title: 'Name', flag: '--name <name>', help: 'Service name', only: 'create' }),
  shown('mode.kind', {
    title: 'Mode',
    flag: '--mode <mode>',
    help: 'Service mode: replicated, global, replicated-job or global-job',
    only: 'create',
    key: 'deploy.mode',
  }),
  value('mode.replicas', serviceFields.replicas, {
    title: 'Replicas',
    flag: '--replicas <count>',
    help: 'Number of tasks',
    key: 'deploy.replicas',
    form: { example: '1' },
  }),
  ...AUTOSCALE,
  list('task.placement.constraints', serviceFields.constraints, {
    title: 'Constraints',
    flag: '--constraint <constraint>',
    help: 'placement constraint',
    key: 'deploy.placement.constraints',
    form: { example: 'node.labels.disk==ssd' },
  }),
  list('task.placement.preferences', serviceFields.placementPreferences, {
    title: 'Preferences',
    flag: '--placement-pref <preference>',
    help: 'placement preference: spread=node.labels.zone, optionally with max-skew=1 and soft',
    key: 'deploy.placement.preferences',
    note: 'Properties of nodes to spread the tasks over: `- spread: node.labels.zone`',
    form: { example: 'spread=node.labels.zone' },
    holds: 'spread bounds.items.property bounds.items.maxSkew bounds.items.soft',
    items: (stored: Partial<PlacementPreferences>) => allPreferences.get({ spread: [], ...stored }) ?? [],
    format: formatPreference,
    nameOf: ({ property }) => `spread=${property}`,
    since: 6,
    feature: null,
  }),
  shown('task.placement.preferences.bounds', { title: 'Preferences', since: 6, feature: 'max-skew' }),
  affinity(
    'affinity',
    'affinity',
    'Affinity',
    'preference for nodes with tasks of another service: service=db, optionally with per=node.labels.zone and soft',
  ),
  affinity(
    'antiAffinity',
    'anti-affinity',
    'Anti-Affinity',
    'preference against nodes with tasks of another service, in the format of --affinity',
  ),
  list('dependsOn', dependsOn, {
    title: 'Dependencies',
    flag: '--depends-on <service[:condition]>',
    help: 'service that must be started, healthy or completed before tasks start',
    key: 'depends_on',
    note: 'Services that must be started, healthy or completed before tasks start: names, or mappings with `condition`',
    holds: 'items.service items.condition',
    items: wrapped<Dependency>,
    format: ({ service, condition }) => `${service}:${condition}`,
    since: 6,
  }),
  value('mode.maxConcurrent', serviceFields.maxConcurrent, {
    title: 'Concurrent tasks',
    flag: '--max-concurrent <count>',
    help: 'Number of job tasks to run concurrently (default equal to --replicas)',
    since: 6,
    feature: null,
  }),
  value('task.placement.maxReplicasPerNode', serviceFields.maxReplicasPerNode, {
    title: 'Maximum replicas per node',
    flag: '--replicas-max-per-node <count>',
    help: 'Maximum number of tasks per node (0 = unlimited)',
    key: 'deploy.placement.max_replicas_per_node',
    form: { example: 'unlimited', none: '0' },
  }),
  settingsOf<Placement>('task.placement', inPlacement).value('strategy', {
    kind: word(['spread', 'binpack']),
    unset: 'spread',
    title: 'Placement strategy',
    flag: '--placement-strategy <word>',
    help: 'Placement strategy: spread, or binpack to fill nodes by reservations (default spread)',
    pretty: { block, label: 'Strategy' },
    since: 6,
  }),
  settingsOf<ServiceSpec>('', (inner) => inner).value('priority', {
    kind: { ...count, read: readInteger },
    unset: 0,
    title: 'Priority',
    flag: '--priority <number>',
    help: 'Scheduling priority; tasks can preempt those with a lower priority (default 0)',
    pretty: { block, label: 'Priority' },
    since: 6,
  }),
];
