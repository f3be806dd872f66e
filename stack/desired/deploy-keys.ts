import { serviceFields } from '../../lib/specification/service-fields.ts';
import { itemsOf, list, scalar, textListOf, textOf, type Value, valueAt } from '../text/tree.ts';
import { type KeyHandler, listHandler, valueHandler } from './key-handlers.ts';
import { extensionHandler, extensionHandlers } from './setting-keys.ts';

const UNLIMITED = '-1';
const GPU = 'GPU';

/** Converts Compose's -1 for "unlimited" to 0, which means the same in a service specification. */
function unlimitedAsZero(text: string): string {
  return text === UNLIMITED ? '0' : text;
}

function updatePolicy(side: 'update' | 'rollback'): Readonly<Record<string, KeyHandler>> {
  const fields = serviceFields[side];
  return {
    parallelism: valueHandler(fields.parallelism),
    delay: valueHandler(fields.delay),
    failure_action: valueHandler(fields.failureAction),
    monitor: valueHandler(fields.monitor),
    max_failure_ratio: valueHandler(fields.maxFailureRatio),
    order: valueHandler(fields.order),
    'x-deadline': valueHandler(fields.deadline),
  };
}

const genericTexts = listHandler(serviceFields.genericResources);

const genericResources: KeyHandler = (value, context) => {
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
    `${path}: "all" is not supported in a swarm: reserving one ${GPU}`,
    'use count: 1 or more',
  );
  return [scalar(`${GPU}=1`, request.place)];
}

/** GPUs are generic resources of nodes: `skepd --node-generic-resource GPU=1`. */
export const gpus: KeyHandler = (value, context) => {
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

const preferences: KeyHandler = (value, context) => {
  const items = itemsOf(value).flatMap((item) => {
    const spread = valueAt(item, 'spread');
    return spread === undefined ? [] : [scalar(`spread=${textOf(spread)}`, spread.place)];
  });
  return listHandler(serviceFields.placementPreferences)(list(items, value.place), context);
};

/** A rule names a service of the file by its key, and any other by its full name. */
function affinities(key: string): KeyHandler {
  const handler = extensionHandler(`deploy.placement.${key}`);
  return (value, context) => {
    const { stack, content } = context.scope;
    const inStack = (name: string) =>
      valueAt(content, 'services', name) === undefined ? name : `${stack}_${name}`;
    const rules = itemsOf(value).map((item) =>
      scalar(
        (textOf(item) ?? '').replace(
          /((?:^|,)\s*service\s*=\s*)([^,\s]+)/,
          (_all, start: string, name: string) => start + inStack(name),
        ),
        item.place,
      ),
    );
    return handler(list(rules, value.place), context);
  };
}

/** The keys below `deploy`, except for the mode, which is read first. */
export const DEPLOY_HANDLERS = {
  // These keys are read before `update_config`, because `update_config.order` may conflict with them.
  'x-canary': extensionHandlers('deploy.x-canary'),
  'x-blue-green': extensionHandlers('deploy.x-blue-green'),
  replicas: valueHandler(serviceFields.replicas),
  endpoint_mode: valueHandler(serviceFields.endpointMode),
  labels: listHandler(serviceFields.labels),
  update_config: updatePolicy('update'),
  rollback_config: updatePolicy('rollback'),
  resources: {
    limits: {
      cpus: valueHandler(serviceFields.limitCpu),
      memory: valueHandler(serviceFields.limitMemory),
      pids: valueHandler(serviceFields.limitPids, unlimitedAsZero),
    },
    reservations: {
      cpus: valueHandler(serviceFields.reserveCpu),
      memory: valueHandler(serviceFields.reserveMemory),
      generic_resources: genericResources,
      devices: gpus,
    },
  },
  restart_policy: {
    condition: valueHandler(serviceFields.restartCondition),
    delay: valueHandler(serviceFields.restartDelay),
    max_attempts: valueHandler(serviceFields.restartMaxAttempts),
    window: valueHandler(serviceFields.restartWindow),
  },
  placement: {
    constraints: listHandler(serviceFields.constraints),
    preferences,
    max_replicas_per_node: valueHandler(serviceFields.maxReplicasPerNode),
    'x-affinity': affinities('x-affinity'),
    'x-anti-affinity': affinities('x-anti-affinity'),
  },
  'x-update-group': extensionHandler('deploy.x-update-group'),
};

/** Service-level keys of Compose version 2, each with the key below `deploy.resources` that takes precedence. */
export const OLDER_LIMITS: Readonly<
  Record<string, readonly [handler: KeyHandler, instead: readonly string[]]>
> = {
  cpus: [valueHandler(serviceFields.limitCpu), ['limits', 'cpus']],
  mem_limit: [valueHandler(serviceFields.limitMemory), ['limits', 'memory']],
  pids_limit: [valueHandler(serviceFields.limitPids, unlimitedAsZero), ['limits', 'pids']],
  mem_reservation: [valueHandler(serviceFields.reserveMemory), ['reservations', 'memory']],
};
