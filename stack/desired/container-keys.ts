import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../lib/domain/objects.ts';
import { ownEntry } from '../../lib/same-data.ts';
import { NO_HEALTH_CHECK } from '../../lib/services/health-check.ts';
import {
  containerFields,
  controlGroupFields,
  logDriver,
  logOptions,
  namespaceFields,
  processFields,
  securityOptions,
} from '../../lib/specification/container-fields.ts';
import { environment } from '../../lib/specification/environment.ts';
import type { Field } from '../../lib/specification/field.ts';
import { healthFields } from '../../lib/specification/health-fields.ts';
import { runFields } from '../../lib/specification/run-fields.ts';
import { serviceFields } from '../../lib/specification/service-fields.ts';
import { listOr, quote } from '../../lib/text/requirements.ts';
import { localLogOptionNames } from '../../lib/validation/local-log-options.ts';
import { LOG_DRIVER_NAMES, logDriverNamed, logOptionNames } from '../../lib/validation/log-driver.ts';
import {
  entriesOf,
  isTrue,
  itemsOf,
  type List,
  list,
  mapping,
  scalar,
  textOf,
  type Value,
  valueAt,
} from '../text/tree.ts';
import {
  change,
  inContainer,
  type KeyContext,
  type KeyHandler,
  listHandler,
  listInContainer,
  valueHandler,
  warnAt,
} from './key-handlers.ts';
import { sharedWith } from './scope.ts';
import { applySteps } from './steps.ts';

export function command(field: Field<ServiceSpec, readonly string[]>): KeyHandler {
  return (value) => {
    const words = itemsOf(value).map((item) => textOf(item) ?? '');
    return [change(value.place, (spec) => field.set(spec, words))];
  };
}

/** Returns a handler that converts its value to a list with `toList`, then passes the list to `handler`. */
function listFrom(toList: (value: Value) => List, handler: KeyHandler): KeyHandler {
  return (value, context) => handler(toList(value), context);
}

const variables = listHandler(listInContainer(environment));

/** Sorted by name, so that the order in the file does not cause a change. */
const environmentHandler: KeyHandler = listFrom((value) => {
  const pairs = entriesOf(value).filter(([, item]) => textOf(item) !== undefined);
  const sorted = pairs.sort(([left], [right]) => (left < right ? -1 : 1));
  return list(
    sorted.map(([name, item]) => scalar(`${name}=${textOf(item)}`, item.place)),
    value.place,
  );
}, variables);

const ulimits: KeyHandler = listFrom(
  (value) => {
    const texts = entriesOf(value).map(([name, item]) => {
      const range =
        item.kind === 'mapping'
          ? `${textOf(valueAt(item, 'soft'))}:${textOf(valueAt(item, 'hard'))}`
          : textOf(item);
      return scalar(`${name}=${range}`, item.place);
    });
    return list(texts, value.place);
  },
  listHandler(listInContainer(processFields.ulimits)),
);

const hosts = listHandler(listInContainer(containerFields.hosts), (text) =>
  text.replace(/^([^:=]+)=/, '$1:'),
);

/** Maps Docker's restart policies to the restart conditions of services. All other policies map to `any`. */
const RESTART_CONDITIONS: Readonly<Record<string, 'none' | 'on-failure'>> = {
  no: 'none',
  'on-failure': 'on-failure',
};

/** Converts `no`, `always`, `unless-stopped`, `on-failure[:TIMES]` to the swarm's restart policy. */
const restart: KeyHandler = (value, context) => {
  const { scope, path } = context;
  if (valueAt(scope.content, 'services', path.split('.')[1] ?? '', 'deploy', 'restart_policy') !== undefined)
    return [];
  const read = valueHandler({ read: runFields.restart.read, set: (spec: ServiceSpec) => spec })(
    value,
    context,
  );
  if (read.length === 0) return [];
  const [name, maxAttempts = '0'] = (textOf(value) ?? '').split(':');
  const condition = RESTART_CONDITIONS[name ?? ''] ?? 'any';
  return [
    change(value.place, (spec) => {
      const changed = serviceFields.restartCondition.set(spec, condition);
      return maxAttempts === '0'
        ? changed
        : serviceFields.restartMaxAttempts.set(changed, Number(maxAttempts));
    }),
  ];
};

const HEALTH_TIMES = {
  interval: valueHandler(inContainer(healthFields.interval)),
  timeout: valueHandler(inContainer(healthFields.timeout)),
  retries: valueHandler(inContainer(healthFields.retries)),
  start_period: valueHandler(inContainer(healthFields.startPeriod)),
  start_interval: valueHandler(inContainer(healthFields.startInterval)),
};

const healthcheck: KeyHandler = (value, context) => {
  if (isTrue(valueAt(value, 'disable'))) {
    return [change(value.place, (spec) => inContainer(healthFields.enabled).set(spec, false))];
  }
  const test = valueAt(value, 'test');
  if (test === undefined || itemsOf(test).length === 0) {
    const help = "repeat the image's test: its intervals cannot be changed without it";
    if (entriesOf(value).length > 0)
      context.scope.findings.warn(value.place, `${context.path} needs a test`, help);
    return [];
  }
  const times = Object.entries(HEALTH_TIMES).flatMap(([key, handler]) => {
    const item = valueAt(value, key);
    return item === undefined ? [] : handler(item, { ...context, path: `${context.path}.${key}` });
  });
  const isNone = textOf(itemsOf(test)[0])?.toUpperCase() === 'NONE';
  if (isNone)
    return [change(test.place, (spec) => inContainer(healthFields.test).set(spec, NO_HEALTH_CHECK.test))];
  return [...command(inContainer(healthFields.test))(test, context), ...times];
};

/** Drops the log options that Skep's driver does not support, with a warning for each. */
function knownOptions(options: Value, names: readonly string[], context: KeyContext): Value {
  const supported = entriesOf(options).filter(([key, value]) => {
    const isKnown = names.includes(key);
    if (!isKnown) warnAt(value, context, `the option ${quote(key)} has no effect`, `use ${listOr(names)}`);
    return isKnown;
  });
  return mapping(supported, options.place);
}

const logging: KeyHandler = (value, context) => {
  const driver = valueAt(value, 'driver');
  const options = valueAt(value, 'options');
  const name = logDriverNamed(textOf(driver) ?? 'json-file');
  const names = (context.scope.isOneNode === true ? localLogOptionNames : logOptionNames)(name);
  if (names === undefined) {
    const help = `use ${listOr(LOG_DRIVER_NAMES)}; the node stores the logs`;
    warnAt(value, context, `unknown log driver ${quote(name)}`, help);
    return [];
  }
  const steps = [
    ...(driver === undefined ? [] : valueHandler(inContainer(logDriver))(driver, context)),
    ...(options === undefined
      ? []
      : listHandler(listInContainer(logOptions))(knownOptions(options, names, context), context)),
  ];
  // Applies the driver and its options in one step, because some drivers are invalid without options.
  return [change(value.place, (spec) => applySteps(spec, steps))];
};

function rates(key: string, handler: KeyHandler): readonly [string, KeyHandler] {
  const toList = (value: Value) =>
    list(
      itemsOf(value).map((item) =>
        scalar(`${textOf(valueAt(item, 'path'))}:${textOf(valueAt(item, 'rate'))}`, item.place),
      ),
      value.place,
    );
  return [key, listFrom(toList, handler)];
}

const BLOCK_DEVICES: ReadonlyMap<string, KeyHandler> = new Map([
  ['weight', valueHandler(inContainer(controlGroupFields.blockWeight))],
  rates('device_read_bps', listHandler(listInContainer(controlGroupFields.readBytesPerSecond))),
  rates('device_write_bps', listHandler(listInContainer(controlGroupFields.writeBytesPerSecond))),
  rates('device_read_iops', listHandler(listInContainer(controlGroupFields.readOperationsPerSecond))),
  rates('device_write_iops', listHandler(listInContainer(controlGroupFields.writeOperationsPerSecond))),
]);

const blockDevices: KeyHandler = (value, context) =>
  entriesOf(value).flatMap(([key, item]) => {
    const handler = BLOCK_DEVICES.get(key);
    const path = `${context.path}.${key}`;
    if (handler !== undefined) return handler(item, { ...context, path });
    context.scope.findings.warn(item.place, `${path} is not supported: the weight applies to all devices`);
    return [];
  });

const POLICIES: Readonly<Record<string, string>> = {
  always: 'always',
  missing: 'pinned',
  if_not_present: 'pinned',
};

const pullPolicy: KeyHandler = (value, context) => {
  const policy = ownEntry(POLICIES, textOf(value) ?? '');
  if (policy !== undefined)
    return valueHandler(inContainer(containerFields.imagePolicy), () => policy)(value, context);
  warnAt(
    value,
    context,
    `"${textOf(value)}" is not supported in a swarm`,
    'use always, missing or if_not_present',
  );
  return [];
};

/** Handles a key such as `pid`. In a swarm, `service:` and `container:` are ignored, as a task may run on any node. */
function namespace(field: Field<ContainerSpec, string>): KeyHandler {
  const handler = valueHandler(inContainer(field));
  return (value, context) => {
    if (context.scope.isOneNode === true)
      return handler(scalar(sharedWith(context.scope, textOf(value) ?? ''), value.place), context);
    if (!/^(?:service|container):/.test(textOf(value) ?? '')) return handler(value, context);
    warnAt(
      value,
      context,
      `"${textOf(value)}" is not supported in a swarm`,
      'the other container is only on one node, and a task may run on any',
    );
    return [];
  };
}

const namespaces = namespaceFields(true);

export const CONTAINER_HANDLERS: Readonly<Record<string, KeyHandler>> = {
  entrypoint: command(inContainer(containerFields.command)),
  command: command(inContainer(containerFields.args)),
  environment: environmentHandler,
  labels: listHandler(listInContainer(containerFields.labels)),
  working_dir: valueHandler(inContainer(containerFields.workdir)),
  user: valueHandler(inContainer(containerFields.user)),
  hostname: valueHandler(inContainer(containerFields.hostname)),
  extra_hosts: hosts,
  dns: listHandler(listInContainer(containerFields.dns)),
  dns_search: listHandler(listInContainer(containerFields.dnsSearch)),
  dns_opt: listHandler(listInContainer(containerFields.dnsOptions)),
  stop_signal: valueHandler(inContainer(containerFields.stopSignal)),
  stop_grace_period: valueHandler(inContainer(containerFields.stopGracePeriod)),
  healthcheck,
  read_only: valueHandler(inContainer(containerFields.readOnlyRoot)),
  init: valueHandler(inContainer(containerFields.init)),
  tty: valueHandler(inContainer(containerFields.tty)),
  stdin_open: valueHandler(inContainer(containerFields.openStdin)),
  cap_drop: listHandler(listInContainer(containerFields.capabilityDrop)),
  cap_add: listHandler(listInContainer(containerFields.capabilityAdd)),
  group_add: listHandler(listInContainer(processFields.groups)),
  ulimits,
  sysctls: listHandler(listInContainer(processFields.sysctls)),
  oom_score_adj: valueHandler(inContainer(processFields.oomScoreAdj)),
  shm_size: valueHandler(inContainer(processFields.shmSize)),
  security_opt: listHandler(listInContainer(securityOptions)),
  privileged: valueHandler(inContainer(controlGroupFields.privileged)),
  devices: listHandler(listInContainer(controlGroupFields.devices)),
  device_cgroup_rules: listHandler(listInContainer(controlGroupFields.deviceRules)),
  cpu_shares: valueHandler(inContainer(controlGroupFields.cpuShares)),
  cpu_period: valueHandler(inContainer(controlGroupFields.cpuPeriod)),
  cpu_quota: valueHandler(inContainer(controlGroupFields.cpuQuota)),
  cpuset: valueHandler(inContainer(controlGroupFields.cpusetCpus)),
  memswap_limit: valueHandler(inContainer(controlGroupFields.memorySwap)),
  mem_swappiness: valueHandler(inContainer(controlGroupFields.memorySwappiness)),
  oom_kill_disable: valueHandler(inContainer(controlGroupFields.oomKillDisable)),
  blkio_config: blockDevices,
  pid: namespace(namespaces.pid),
  ipc: namespace(namespaces.ipc),
  uts: namespace(namespaces.uts),
  userns_mode: namespace(namespaces.userns),
  logging,
  pull_policy: pullPolicy,
  restart,
};
