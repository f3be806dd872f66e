import { serviceFields } from '../../lib/specification/service-fields.ts';
import { itemsOf, list, scalar, textListOf, textOf, type Value, valueAt } from '../text/tree.ts';
import { listRow, type Row, valueRow } from './rows.ts';

const UNLIMITED = '-1';
const GPU = 'GPU';

/** `-1` and 0 both mean unlimited. */
function withoutLimit(text: string): string {
  return text === UNLIMITED ? '0' : text;
}

function updatePolicy(side: 'update' | 'rollback'): Readonly<Record<string, Row>> {
  const fields = serviceFields[side];
  return {
    parallelism: valueRow(fields.parallelism),
    delay: valueRow(fields.delay),
    failure_action: valueRow(fields.failureAction),
    monitor: valueRow(fields.monitor),
    max_failure_ratio: valueRow(fields.maxFailureRatio),
    order: valueRow(fields.order),
  };
}

function promotion(kind: 'canary' | 'blueGreen'): Readonly<Record<string, Row>> {
  const fields = serviceFields[kind];
  return {
    promote: valueRow(fields.promote),
    'success-rate': valueRow(fields.successRate),
    latency: valueRow(fields.latency),
  };
}

const genericTexts = listRow(serviceFields.genericResources);

const genericResources: Row = (value, context) => {
  const texts = itemsOf(value).flatMap((item) => {
    const spec = valueAt(item, 'discrete_resource_spec') ?? valueAt(item, 'named_resource_spec');
    if (spec === undefined) return [];
    return [
      scalar(`${textOf(valueAt(spec, 'kind')) ?? ''}=${textOf(valueAt(spec, 'value')) ?? ''}`, item.place),
    ];
  });
  return genericTexts(list(texts, value.place), context);
};

function gpuTexts(
  request: Value,
  path: string,
  warn: (place: Value['place'], text: string, help: string) => void,
) {
  const deviceIds = textListOf(valueAt(request, 'device_ids'));
  const count =
    textOf(valueAt(request, 'count')) ?? (deviceIds.length > 0 ? String(deviceIds.length) : 'all');
  const hasNames = deviceIds.length > 0 && deviceIds.every((id) => !/^\d+$/.test(id));
  if (hasNames) return deviceIds.map((id) => scalar(`${GPU}=${id}`, request.place));
  if (/^\d+$/.test(count)) return [scalar(`${GPU}=${count}`, request.place)];
  warn(
    request.place,
    `${path}: "all" differs from node to node: reserving one ${GPU}`,
    'use count: 1 or more',
  );
  return [scalar(`${GPU}=1`, request.place)];
}

/** GPUs are generic resources of nodes: `skepd --node-generic-resource GPU=1`. */
export const gpus: Row = (value, context) => {
  const { scope, path } = context;
  const requests = value.kind === 'list' ? value.items : [value];
  const mayListOtherDevices = value.kind === 'list' && path.endsWith('devices');
  const texts = requests.flatMap((request) => {
    const kinds = textListOf(valueAt(request, 'capabilities'));
    if (mayListOtherDevices && !kinds.includes('gpu')) {
      scope.findings.warn(request.place, `${path}: only devices with the capability gpu can be reserved`);
      return [];
    }
    return gpuTexts(request, path, scope.findings.warn);
  });
  return genericTexts(list(texts, value.place), context);
};

const preferences: Row = (value, context) => {
  const items = itemsOf(value).flatMap((item) => {
    const spread = valueAt(item, 'spread');
    return spread === undefined ? [] : [scalar(`spread=${textOf(spread)}`, spread.place)];
  });
  return listRow(serviceFields.placementPreferences)(list(items, value.place), context);
};

/** The keys below `deploy`, except for the mode, which is read first. */
export const DEPLOY_ROWS = {
  // These keys are read before `update_config`, because its order may conflict with them.
  'x-canary': {
    steps: valueRow(serviceFields.canary.steps),
    pause: valueRow(serviceFields.canary.pause),
    ...promotion('canary'),
  },
  'x-blue-green': {
    on: valueRow(serviceFields.blueGreen.isOn),
    keep: valueRow(serviceFields.blueGreen.keep),
    ...promotion('blueGreen'),
  },
  replicas: valueRow(serviceFields.replicas),
  endpoint_mode: valueRow(serviceFields.endpointMode),
  labels: listRow(serviceFields.labels),
  update_config: updatePolicy('update'),
  rollback_config: updatePolicy('rollback'),
  resources: {
    limits: {
      cpus: valueRow(serviceFields.limitCpu),
      memory: valueRow(serviceFields.limitMemory),
      pids: valueRow(serviceFields.limitPids, withoutLimit),
    },
    reservations: {
      cpus: valueRow(serviceFields.reserveCpu),
      memory: valueRow(serviceFields.reserveMemory),
      generic_resources: genericResources,
      devices: gpus,
    },
  },
  restart_policy: {
    condition: valueRow(serviceFields.restartCondition),
    delay: valueRow(serviceFields.restartDelay),
    max_attempts: valueRow(serviceFields.restartMaxAttempts),
    window: valueRow(serviceFields.restartWindow),
  },
  placement: {
    constraints: listRow(serviceFields.constraints),
    preferences,
    max_replicas_per_node: valueRow(serviceFields.maxReplicasPerNode),
  },
};

/** Older keys for the limits, used when `deploy` has none. */
export const OLDER_LIMITS: Readonly<Record<string, readonly [row: Row, instead: readonly string[]]>> = {
  cpus: [valueRow(serviceFields.limitCpu), ['limits', 'cpus']],
  mem_limit: [valueRow(serviceFields.limitMemory), ['limits', 'memory']],
  pids_limit: [valueRow(serviceFields.limitPids, withoutLimit), ['limits', 'pids']],
  mem_reservation: [valueRow(serviceFields.reserveMemory), ['reservations', 'memory']],
};

const { autoscale } = serviceFields;

/** The keys below `deploy.x-autoscale`. `max` is read first, because the other keys need it. */
export const AUTOSCALE_ROWS = {
  max: valueRow(autoscale.maxReplicas),
  min: valueRow(autoscale.minReplicas),
  cpu: valueRow(autoscale.cpu),
  memory: valueRow(autoscale.memory),
  requests: valueRow(autoscale.requests),
  connections: valueRow(autoscale.connections),
};
