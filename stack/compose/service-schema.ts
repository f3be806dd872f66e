import { type Entry, entriesOf, list, mapping, scalar, textOf, type Value, valueAt } from '../text/tree.ts';
import { mounts } from './mount-schema.ts';
import { ports } from './port-schema.ts';
import {
  boolean,
  bytes,
  duration,
  fileMode,
  filePath,
  integer,
  keyValues,
  number,
  readTextItem,
  sameText,
  text,
  textOrNumber,
  texts,
  word,
} from './scalars.ts';
import { anything, fields, listOf, type ReadContext, record, type Schema, schema } from './schema.ts';
import {
  afterDeploy,
  autoscale,
  beforeDeploy,
  blueGreen,
  canary,
  command,
  ingress,
  schedule,
} from './setting-schema.ts';

const updatePolicy = fields({
  parallelism: integer(),
  delay: duration,
  failure_action: word,
  monitor: duration,
  max_failure_ratio: number,
  order: word,
  'x-deadline': duration,
});

const genericResource = fields({
  discrete_resource_spec: fields({ kind: text, value: integer(1) }),
  named_resource_spec: fields({ kind: text, value: text }),
});

const device = fields({
  capabilities: texts(),
  count: textOrNumber,
  device_ids: texts(),
  driver: text,
  options: keyValues(),
});

/** Requested GPUs and other devices. */
const deviceRequests: Schema = listOf(device.read);

const preference = fields({ spread: text });

const deploy: Schema = fields(
  {
    'x-canary': canary,
    'x-blue-green': blueGreen,
    mode: word,
    endpoint_mode: word,
    replicas: integer(),
    labels: keyValues(),
    update_config: updatePolicy,
    rollback_config: updatePolicy,
    resources: fields({
      limits: fields({ cpus: textOrNumber, memory: bytes(), pids: integer(-1) }),
      reservations: fields({
        cpus: textOrNumber,
        memory: bytes(),
        generic_resources: listOf(genericResource.read),
        devices: deviceRequests,
      }),
    }),
    restart_policy: fields({ condition: word, delay: duration, max_attempts: integer(), window: duration }),
    placement: fields({
      constraints: texts(),
      preferences: listOf(preference.read),
      max_replicas_per_node: integer(),
      'x-affinity': texts(),
      'x-anti-affinity': texts(),
    }),
    'x-update-group': text,
    'x-autoscale': autoscale,
  },
  { nullable: true },
);

/** Names of services, networks and the like. */
export const NAMES = /^[a-zA-Z0-9._-]+$/;

const argumentList = texts();

/** A keyword, or a case-sensitive name of a container or service. */
const namespaceMode: Schema = schema((value, path, context) =>
  (textOf(value)?.includes(':') === true ? text : word).read(value, path, context),
);

const healthTest: Schema = schema((value, path, context) => {
  if (value.kind !== 'scalar' || typeof value.value !== 'string')
    return argumentList.read(value, path, context);
  return list([scalar('CMD-SHELL', value.place), value], value.place);
});

/** A list of names or a mapping from names to options, read as a mapping. `blank` gives a listed name its options. */
function namedOptions(of: Schema, blank: (item: Value) => Value): Schema {
  const named = record(of, { nullable: true, names: NAMES });
  return schema((value, path, context) => {
    if (value.kind !== 'list') return named.read(value, path, context);
    const items = value.items.flatMap((item, index) => readTextItem(item, `${path}.${index}`, context) ?? []);
    return mapping(
      items.map((item) => [textOf(item) ?? '', blank(item)]),
      value.place,
    );
  }, named.merge);
}

const dependsOn = namedOptions(
  fields({ condition: word, restart: boolean, required: boolean }, { required: ['condition'] }),
  (item) =>
    mapping(
      [
        ['condition', scalar('service_started', item.place)],
        ['required', scalar(true, item.place)],
      ],
      item.place,
    ),
);

const networks = namedOptions(
  fields({
    aliases: texts({ unique: true, keyOf: sameText }),
    interface_name: text,
    ipv4_address: text,
    ipv6_address: text,
    link_local_ips: texts({ unique: true, keyOf: sameText }),
    mac_address: text,
    driver_opts: keyValues(),
    priority: number,
    gw_priority: number,
  }),
  (item) => scalar(null, item.place),
);

const fileReference = fields(
  { source: text, target: text, uid: text, gid: text, mode: fileMode, 'x-on-change': anything },
  { required: ['source'] },
);

const fileReferences: Schema = listOf(
  (item, path, context) => {
    if (item.kind === 'scalar' && typeof item.value === 'string')
      return mapping([['source', item]], item.place);
    return fileReference.read(item, path, context);
  },
  { keyOf: (file) => textOf(valueAt(file, 'target')) ?? textOf(valueAt(file, 'source')) ?? '' },
);

const ulimitPair = fields({ soft: integer(-1), hard: integer(-1) }, { required: ['soft', 'hard'] });
const ulimits = record(
  schema((value, path, context) =>
    (value.kind === 'mapping' ? ulimitPair : integer(-1)).read(value, path, context),
  ),
);

function hostLines(entry: readonly [string, Entry], path: string, context: ReadContext): readonly Value[] {
  const [name, { value }] = entry;
  const addresses = value.kind === 'list' ? value.items : [value];
  return addresses.flatMap((address) => {
    const read = readTextItem(address, `${path}.${name}`, context);
    return read === undefined ? [] : [scalar(`${name}:${textOf(read)}`, address.place)];
  });
}

const hostList = texts({ unique: true, keyOf: sameText });
const extraHosts: Schema = schema((value, path, context) => {
  if (value.kind !== 'mapping') return hostList.read(value, path, context);
  return list(
    [...value.entries].flatMap((entry) => hostLines(entry, path, context)),
    value.place,
  );
}, hostList.merge);

const deviceFields = fields({ source: text, target: text, permissions: text }, { required: ['source'] });
/** Devices: `SOURCE:TARGET:PERMISSIONS`. */
const devices: Schema = listOf(
  (item, path, context) => {
    if (item.kind !== 'mapping') return readTextItem(item, path, context);
    const read = deviceFields.read(item, path, context);
    const parts = ['source', 'target', 'permissions'].flatMap((key) => textOf(valueAt(read, key)) ?? []);
    return read === undefined ? undefined : scalar(parts.join(':'), item.place);
  },
  { keyOf: (item) => sameText(item).split(':')[1] ?? sameText(item) },
);

const rate = fields({ path: text, rate: textOrNumber }, { required: ['path', 'rate'] });
const rates = listOf(rate.read, { keyOf: (item) => textOf(valueAt(item, 'path')) ?? '' });

const loggingFields = fields({ driver: text, options: keyValues() });
/** When a later file selects a different log driver, the options of the earlier driver are dropped. */
const logging: Schema = {
  ...loggingFields,
  merge: (base, over) => {
    const [before, after] = [valueAt(base, 'driver'), valueAt(over, 'driver')].map(textOf);
    return before === undefined || after === undefined || before === after
      ? loggingFields.merge(base, over)
      : over;
  },
};

/** A remote or named location instead of a directory: `https://…`, `git@…`, `service:…`. */
const REMOTE = /^(?:[a-z][a-z0-9+.-]*:|git@|github\.com\/)/i;

/** A directory relative to the file, or a remote address. */
const folderOrAddress: Schema = schema((value, path, context) => {
  const read = text.read(value, path, context);
  const written = textOf(read);
  if (read === undefined || written === undefined || REMOTE.test(written)) return read;
  return scalar(context.resolvePath(written), read.place);
});

const contextTexts = keyValues();
const namedContexts: Schema = schema((value, path, context) => {
  const read = contextTexts.read(value, path, context);
  if (read?.kind !== 'mapping') return read;
  const pairs = entriesOf(read).flatMap(([name, item]) => {
    const location = item.tag === 'reset' ? item : folderOrAddress.read(item, `${path}.${name}`, context);
    return location === undefined ? [] : [[name, location] as const];
  });
  return mapping(pairs, read.place);
}, contextTexts.merge);

const buildFields = fields({
  context: folderOrAddress,
  dockerfile: text,
  dockerfile_inline: text,
  entitlements: texts(),
  args: keyValues(null),
  ssh: anything,
  labels: keyValues(),
  cache_from: texts(),
  cache_to: texts(),
  no_cache: boolean,
  additional_contexts: namedContexts,
  network: text,
  pull: boolean,
  target: text,
  shm_size: bytes({ numbers: true }),
  extra_hosts: extraHosts,
  isolation: text,
  privileged: boolean,
  secrets: fileReferences,
  tags: texts(),
  ulimits,
  platforms: texts(),
  provenance: anything,
  sbom: anything,
});
const build: Schema = {
  ...buildFields,
  read: (value, path, context) => {
    if (value.kind !== 'scalar') return buildFields.read(value, path, context);
    const location = folderOrAddress.read(value, path, context);
    return location === undefined ? undefined : mapping([['context', location]], value.place);
  },
};

const environmentFile = fields({ path: filePath, required: boolean, format: word }, { required: ['path'] });
const environmentFiles: Schema = listOf(
  (item, path, context) => {
    if (item.kind === 'mapping') return environmentFile.read(item, path, context);
    const name = filePath.read(item, path, context);
    return name === undefined ? undefined : mapping([['path', name]], item.place);
  },
  { single: true, keyOf: (file) => textOf(valueAt(file, 'path')) ?? '' },
);

const words = texts({ unique: true, keyOf: sameText });
const textOrTexts = texts({ single: true, unique: true, keyOf: sameText });
const namesOrNumbers = listOf(textOrNumber.read, { unique: true, keyOf: sameText });
const size = bytes({ numbers: true });
const gpus = schema((value, path, context) =>
  value.kind === 'scalar' && value.value === 'all' ? value : deviceRequests.read(value, path, context),
);

/** The keys that both services and sidecars accept. */
const CONTAINER_FIELDS: Readonly<Record<string, Schema>> = {
  annotations: keyValues(),
  attach: boolean,
  build,
  cap_add: words,
  cap_drop: words,
  cgroup: word,
  cgroup_parent: text,
  command,
  configs: fileReferences,
  container_name: text,
  cpu_count: number,
  cpu_percent: number,
  cpu_period: textOrNumber,
  cpu_quota: textOrNumber,
  cpu_rt_period: textOrNumber,
  cpu_rt_runtime: textOrNumber,
  cpu_shares: number,
  cpus: textOrNumber,
  cpuset: text,
  blkio_config: fields({
    device_read_bps: rates,
    device_read_iops: rates,
    device_write_bps: rates,
    device_write_iops: rates,
    weight: integer(),
    weight_device: listOf(anything.read),
  }),
  credential_spec: fields({ config: text, file: text, registry: text }),
  depends_on: dependsOn,
  deploy,
  develop: anything,
  device_cgroup_rules: words,
  devices,
  dns: textOrTexts,
  dns_opt: words,
  dns_search: textOrTexts,
  domainname: text,
  entrypoint: command,
  env_file: environmentFiles,
  environment: keyValues(null),
  expose: namesOrNumbers,
  external_links: words,
  extra_hosts: extraHosts,
  gpus,
  group_add: namesOrNumbers,
  hostname: text,
  image: text,
  init: boolean,
  ipc: namespaceMode,
  isolation: text,
  healthcheck: fields({
    disable: boolean,
    interval: duration,
    retries: integer(),
    start_interval: duration,
    start_period: duration,
    test: healthTest,
    timeout: duration,
  }),
  label_file: listOf(filePath.read, { single: true, keyOf: sameText }),
  labels: keyValues(),
  links: words,
  logging,
  mac_address: text,
  mem_limit: size,
  mem_reservation: size,
  mem_swappiness: integer(),
  memswap_limit: bytes({ numbers: true, unlimited: true }),
  models: anything,
  network_mode: text,
  networks,
  oom_kill_disable: boolean,
  oom_score_adj: integer(-1000),
  pid: namespaceMode,
  pids_limit: integer(-1),
  platform: text,
  ports,
  post_start: anything,
  pre_stop: anything,
  privileged: boolean,
  profiles: words,
  provider: anything,
  pull_policy: word,
  pull_refresh_after: text,
  read_only: boolean,
  restart: word,
  runtime: text,
  scale: integer(),
  secrets: fileReferences,
  security_opt: words,
  shm_size: textOrNumber,
  stdin_open: boolean,
  stop_grace_period: duration,
  stop_signal: text,
  storage_opt: anything,
  sysctls: keyValues(),
  tmpfs: textOrTexts,
  tty: boolean,
  ulimits,
  use_api_socket: boolean,
  user: text,
  userns_mode: word,
  uts: namespaceMode,
  volume_driver: text,
  volumes: mounts,
  volumes_from: words,
  working_dir: text,
};

/** All keys of a service: from the Compose specification, from Compose file versions 2 and 3, and Skep's extensions. */
export const SERVICE_FIELDS: Readonly<Record<string, Schema>> = {
  ...CONTAINER_FIELDS,
  'x-ingress': ingress,
  'x-schedule': schedule,
  'x-drain': duration,
  'x-before-deploy': beforeDeploy,
  'x-after-deploy': afterDeploy,
  'x-sidecars': record(fields(CONTAINER_FIELDS), { names: NAMES }),
};

/** A service after `extends` is resolved. */
export const service: Schema = fields(SERVICE_FIELDS);
