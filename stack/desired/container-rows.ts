import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../lib/domain/objects.ts';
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
import { LOG_DRIVER_NAMES, logDriverNamed, logOptionNames } from '../../lib/validation/log-driver.ts';
import { listOr, quote } from '../../lib/validation/rule.ts';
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
  listInContainer,
  listRow,
  type Row,
  type RowContext,
  valueRow,
} from './rows.ts';
import { sharedWith } from './scope.ts';
import { applySteps } from './steps.ts';

export function command(field: Field<ServiceSpec, readonly string[]>): Row {
  return (value) => {
    const words = itemsOf(value).map((item) => textOf(item) ?? '');
    return [change(value.place, (spec) => field.set(spec, words))];
  };
}

/** Returns a row that gets the list that `write` makes of the value. */
function listFrom(write: (value: Value) => List, row: Row): Row {
  return (value, context) => row(write(value), context);
}

const variables = listRow(listInContainer(environment));

/** Sorted by name, so that the order in the file does not cause a change. */
const environmentRow: Row = listFrom((value) => {
  const pairs = entriesOf(value).filter(([, item]) => textOf(item) !== undefined);
  const sorted = pairs.sort(([left], [right]) => (left < right ? -1 : 1));
  return list(
    sorted.map(([name, item]) => scalar(`${name}=${textOf(item)}`, item.place)),
    value.place,
  );
}, variables);

const ulimits: Row = listFrom(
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
  listRow(listInContainer(processFields.ulimits)),
);

const hosts = listRow(listInContainer(containerFields.hosts), (text) => text.replace(/^([^:=]+)=/, '$1:'));

/** The conditions of the swarm for Docker's restart policies; the others mean `any`. */
const RESTART_CONDITIONS: Readonly<Record<string, 'none' | 'on-failure'>> = {
  no: 'none',
  'on-failure': 'on-failure',
};

/** Converts `no`, `always`, `unless-stopped`, `on-failure[:TIMES]` to the swarm's restart policy. */
const restart: Row = (value, context) => {
  const { scope, path } = context;
  if (valueAt(scope.content, 'services', path.split('.')[1] ?? '', 'deploy', 'restart_policy') !== undefined)
    return [];
  const read = valueRow({ read: runFields.restart.read, set: (spec: ServiceSpec) => spec })(value, context);
  if (read.length === 0) return [];
  const [name, times = '0'] = (textOf(value) ?? '').split(':');
  const condition = RESTART_CONDITIONS[name ?? ''] ?? 'any';
  return [
    change(value.place, (spec) => {
      const changed = serviceFields.restartCondition.set(spec, condition);
      return times === '0' ? changed : serviceFields.restartMaxAttempts.set(changed, Number(times));
    }),
  ];
};

const HEALTH_TIMES = {
  interval: valueRow(inContainer(healthFields.interval)),
  timeout: valueRow(inContainer(healthFields.timeout)),
  retries: valueRow(inContainer(healthFields.retries)),
  start_period: valueRow(inContainer(healthFields.startPeriod)),
  start_interval: valueRow(inContainer(healthFields.startInterval)),
};

const healthcheck: Row = (value, context) => {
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
  const times = Object.entries(HEALTH_TIMES).flatMap(([key, row]) => {
    const item = valueAt(value, key);
    return item === undefined ? [] : row(item, { ...context, path: `${context.path}.${key}` });
  });
  const isNone = textOf(itemsOf(test)[0])?.toUpperCase() === 'NONE';
  if (isNone)
    return [change(test.place, (spec) => inContainer(healthFields.test).set(spec, NO_HEALTH_CHECK.test))];
  return [...command(inContainer(healthFields.test))(test, context), ...times];
};

/** Returns the supported options of a log driver; Docker's have more. */
function knownOptions(options: Value, names: readonly string[], context: RowContext): Value {
  const kept = entriesOf(options).filter(([key, value]) => {
    const isKnown = names.includes(key);
    const help = `use ${listOr(names)}`;
    if (!isKnown)
      context.scope.findings.warn(
        value.place,
        `${context.path}: the option ${quote(key)} has no effect`,
        help,
      );
    return isKnown;
  });
  return mapping(kept, options.place);
}

const logging: Row = (value, context) => {
  const driver = valueAt(value, 'driver');
  const options = valueAt(value, 'options');
  const name = logDriverNamed(textOf(driver) ?? 'json-file');
  const names = logOptionNames(name);
  if (names === undefined) {
    const help = `use ${listOr(LOG_DRIVER_NAMES)}; the node stores the logs`;
    context.scope.findings.warn(value.place, `${context.path}: unknown log driver ${quote(name)}`, help);
    return [];
  }
  const steps = [
    ...(driver === undefined ? [] : valueRow(inContainer(logDriver))(driver, context)),
    ...(options === undefined
      ? []
      : listRow(listInContainer(logOptions))(knownOptions(options, names, context), context)),
  ];
  // Some drivers require options.
  return [change(value.place, (spec) => applySteps(spec, steps))];
};

function rates(key: string, row: Row): readonly [string, Row] {
  const write = (value: Value) =>
    list(
      itemsOf(value).map((item) =>
        scalar(`${textOf(valueAt(item, 'path'))}:${textOf(valueAt(item, 'rate'))}`, item.place),
      ),
      value.place,
    );
  return [key, listFrom(write, row)];
}

const BLOCK_DEVICES: ReadonlyMap<string, Row> = new Map([
  ['weight', valueRow(inContainer(controlGroupFields.blockWeight))],
  rates('device_read_bps', listRow(listInContainer(controlGroupFields.readBytesPerSecond))),
  rates('device_write_bps', listRow(listInContainer(controlGroupFields.writeBytesPerSecond))),
  rates('device_read_iops', listRow(listInContainer(controlGroupFields.readOperationsPerSecond))),
  rates('device_write_iops', listRow(listInContainer(controlGroupFields.writeOperationsPerSecond))),
]);

const blockDevices: Row = (value, context) =>
  entriesOf(value).flatMap(([key, item]) => {
    const row = BLOCK_DEVICES.get(key);
    const path = `${context.path}.${key}`;
    if (row !== undefined) return row(item, { ...context, path });
    context.scope.findings.warn(item.place, `${path} is not supported: the weight applies to all devices`);
    return [];
  });

const POLICIES: Readonly<Record<string, string>> = {
  always: 'always',
  missing: 'pinned',
  if_not_present: 'pinned',
};

const pullPolicy: Row = (value, context) => {
  const policy = POLICIES[textOf(value) ?? ''];
  if (policy !== undefined)
    return valueRow(inContainer(containerFields.imagePolicy), () => policy)(value, context);
  const help = 'use always, missing or if_not_present';
  context.scope.findings.warn(
    value.place,
    `${context.path}: "${textOf(value)}" is not supported in a swarm`,
    help,
  );
  return [];
};

/** Tasks run on any node, so they cannot share namespaces with another service. */
function namespace(field: Field<ContainerSpec, string>): Row {
  const row = valueRow(inContainer(field));
  return (value, context) => {
    if (context.scope.isOneNode === true)
      return row(scalar(sharedWith(context.scope, textOf(value) ?? ''), value.place), context);
    if (!/^(?:service|container):/.test(textOf(value) ?? '')) return row(value, context);
    const help = 'the other container is only on one node, and a task may run on any';
    context.scope.findings.warn(
      value.place,
      `${context.path}: "${textOf(value)}" is not supported in a swarm`,
      help,
    );
    return [];
  };
}

const namespaces = namespaceFields(true);

export const CONTAINER_ROWS: Readonly<Record<string, Row>> = {
  entrypoint: command(inContainer(containerFields.command)),
  command: command(inContainer(containerFields.args)),
  environment: environmentRow,
  labels: listRow(listInContainer(containerFields.labels)),
  working_dir: valueRow(inContainer(containerFields.workdir)),
  user: valueRow(inContainer(containerFields.user)),
  hostname: valueRow(inContainer(containerFields.hostname)),
  extra_hosts: hosts,
  dns: listRow(listInContainer(containerFields.dns)),
  dns_search: listRow(listInContainer(containerFields.dnsSearch)),
  dns_opt: listRow(listInContainer(containerFields.dnsOptions)),
  stop_signal: valueRow(inContainer(containerFields.stopSignal)),
  stop_grace_period: valueRow(inContainer(containerFields.stopGracePeriod)),
  healthcheck,
  read_only: valueRow(inContainer(containerFields.readOnlyRoot)),
  init: valueRow(inContainer(containerFields.init)),
  tty: valueRow(inContainer(containerFields.tty)),
  stdin_open: valueRow(inContainer(containerFields.openStdin)),
  cap_drop: listRow(listInContainer(containerFields.capabilityDrop)),
  cap_add: listRow(listInContainer(containerFields.capabilityAdd)),
  group_add: listRow(listInContainer(processFields.groups)),
  ulimits,
  sysctls: listRow(listInContainer(processFields.sysctls)),
  oom_score_adj: valueRow(inContainer(processFields.oomScoreAdj)),
  shm_size: valueRow(inContainer(processFields.shmSize)),
  security_opt: listRow(listInContainer(securityOptions)),
  privileged: valueRow(inContainer(controlGroupFields.privileged)),
  devices: listRow(listInContainer(controlGroupFields.devices)),
  device_cgroup_rules: listRow(listInContainer(controlGroupFields.deviceRules)),
  cpu_shares: valueRow(inContainer(controlGroupFields.cpuShares)),
  cpu_period: valueRow(inContainer(controlGroupFields.cpuPeriod)),
  cpu_quota: valueRow(inContainer(controlGroupFields.cpuQuota)),
  cpuset: valueRow(inContainer(controlGroupFields.cpusetCpus)),
  memswap_limit: valueRow(inContainer(controlGroupFields.memorySwap)),
  mem_swappiness: valueRow(inContainer(controlGroupFields.memorySwappiness)),
  oom_kill_disable: valueRow(inContainer(controlGroupFields.oomKillDisable)),
  blkio_config: blockDevices,
  pid: namespace(namespaces.pid),
  ipc: namespace(namespaces.ipc),
  uts: namespace(namespaces.uts),
  userns_mode: namespace(namespaces.userns),
  logging,
  pull_policy: pullPolicy,
  restart,
};
