import type { ContainerSpec } from '../domain/container-spec.ts';
import type {
  EndpointSpec,
  GenericResource,
  GenericResources,
  NetworkAttachmentSpec,
  Placement,
  PlacementPreferences,
  PortConfig,
  Resources,
  RestartPolicy,
  ServiceSpec,
  SpreadBound,
  TaskSpec,
  UpdatePolicy,
} from '../domain/objects.ts';
import { UsageError } from '../errors.ts';
import { ownEntry } from '../same-data.ts';
import { parseGenericResource } from '../services/generic-resource.ts';
import { findOneNamed } from '../text/same-name.ts';
import {
  type Field,
  inside,
  type Lens,
  type ListField,
  labelsField,
  lensesOf,
  listField,
  parseCount,
  parseFields,
  type Refuse,
  readBoolean,
  readBytes,
  readCount,
  readCpus,
  readDuration,
  readLabel,
  readRatio,
  readWord,
  unchangedByZero,
  valueField,
  withoutEmpty,
  wordsField,
} from './field.ts';
import type { NetworkIds } from './inputs.ts';
import { joinHostAddresses, parsePublish, parsePublishRemoval } from './service-port.ts';

/** Fields of `--network` with a single value, and their names in the specification. */
const FIXED_ADDRESSES: Readonly<Record<string, 'address' | 'address6' | 'vip' | 'vip6'>> = {
  ip: 'address',
  ip6: 'address6',
  vip: 'vip',
  vip6: 'vip6',
};

function refuseNetwork(text: string, why: string): UsageError {
  return new UsageError(
    `invalid network "${text}": ${why}`,
    'use NAME, or name=NAME with alias=ALIAS, ip=ADDRESS, ip6=ADDRESS, vip=ADDRESS or vip6=ADDRESS',
  );
}

/** Parses `NAME`, or `name=NAME,alias=A,alias=B,ip=…,ip6=…,vip=…,vip6=…`. */
export function parseNetwork(text: string): NetworkAttachmentSpec {
  if (!text.includes('=')) return { target: text, aliases: [] };
  const aliases: string[] = [];
  const fixed: { [Field in (typeof FIXED_ADDRESSES)[string]]?: string } = {};
  let target = '';
  for (const { name, value = '' } of parseFields('network', text)) {
    if (name === 'name') target = value;
    else if (name === 'alias') aliases.push(value);
    else {
      const field = ownEntry(FIXED_ADDRESSES, name);
      if (field === undefined) throw refuseNetwork(text, `unknown field "${name}"`);
      if (value === '' || fixed[field] !== undefined)
        throw refuseNetwork(text, `the field "${name}" takes one address`);
      fixed[field] = value;
    }
  }
  if (target === '') throw refuseNetwork(text, 'the field "name" is missing');
  return { target, aliases, ...fixed };
}

/** Formats an attachment for {@link parseNetwork}; `name` is that of its network. */
export function formatNetwork(network: NetworkAttachmentSpec, name = network.target): string {
  const fixed = Object.entries(FIXED_ADDRESSES).flatMap(([word, field]) =>
    network[field] === undefined ? [] : [`${word}=${network[field]}`],
  );
  const words = [...network.aliases.map((alias) => `alias=${alias}`), ...fixed];
  return words.length === 0 ? name : [`name=${name}`, ...words].join(',');
}

/** Returns the ID of a network; the text itself when it is already an ID. */
function networkIdOf(text: string, ids: NetworkIds = {}): string {
  const [, id = text] = findOneNamed(Object.entries(ids), ([name]) => name, text) ?? [];
  return id;
}

/** Returns the field for the networks of a service, without duplicates by name or ID. */
function networksField<Spec>(
  lens: Lens<Spec, readonly NetworkAttachmentSpec[]>,
): ListField<Spec, NetworkAttachmentSpec> {
  const without = (spec: Spec, names: readonly string[], ids: NetworkIds | undefined) => {
    const removed = names.map((name) => networkIdOf(name, ids));
    return (lens.get(spec) ?? []).filter(({ target }) => !removed.includes(networkIdOf(target, ids)));
  };
  return {
    read: (text) => [parseNetwork(text)],
    add: (spec, networks, { networkIds }) => {
      const names = networks.map(({ target }) => target);
      return lens.put(spec, [...without(spec, names, networkIds), ...networks]);
    },
    remove: (spec, names, { networkIds }) => lens.put(spec, without(spec, names, networkIds)),
  };
}

const ofPlacement = lensesOf<Placement>();
const ofPreferences = lensesOf<PlacementPreferences>();

export function inPlacement<Value>(inner: Lens<Placement, Value>): Lens<ServiceSpec, Value> {
  return inside(inside(lensesOf<ServiceSpec>()('task'), lensesOf<TaskSpec>()('placement')), inner);
}

/** A property to spread tasks over, with an optional limit on the imbalance (`max-skew`), which Docker lacks. */
export type Preference = Pick<SpreadBound, 'property'> & Partial<SpreadBound>;

const EXAMPLE = 'for example spread=node.labels.zone or spread=node.labels.zone,max-skew=1';

function readPreference(text: string, refuse: Refuse): Preference {
  const [property = '', ...parts] = (/^\s*spread\s*=(.+)$/i.exec(text)?.[1] ?? '').split(',');
  if (property.trim() === '') throw refuse(`use spread=PROPERTY, ${EXAMPLE}`);
  let preference: Preference = { property: property.trim() };
  for (const part of parts.map((each) => each.trim().toLowerCase())) {
    const maxSkew = parseCount(/^max-skew\s*=\s*(.*)$/.exec(part)?.[1] ?? '');
    if (part === 'soft') preference = { ...preference, soft: true };
    else if (maxSkew !== undefined) preference = { ...preference, maxSkew };
    else throw refuse(`unknown option "${part}": use "max-skew=COUNT" or "soft", ${EXAMPLE}`);
  }
  if (preference.soft === true && preference.maxSkew === undefined) {
    throw refuse('soft works only together with max-skew');
  }
  return preference;
}

function hasLimit(preference: Preference): preference is SpreadBound {
  return preference.maxSkew !== undefined;
}

/** Presents all preferences as one list. Those with a limit are stored in `bounds`, the others in `spread`. */
export const allPreferences: Lens<PlacementPreferences, readonly Preference[]> = {
  get: ({ spread, bounds }) => [...spread.map((property) => ({ property })), ...(bounds?.items ?? [])],
  put: (before, preferences = []) => {
    const withLimit = preferences.filter(hasLimit);
    const withoutLimit = preferences.filter((preference) => !hasLimit(preference));
    const spread = withoutLimit.map(({ property }) => property);
    const bounds = withLimit.length === 0 ? undefined : { items: withLimit };
    return ofPreferences('bounds').put({ ...before, spread }, bounds);
  },
};

const storedPreferences = withoutEmpty(
  inPlacement(ofPlacement('preferences')),
  ({ spread, bounds }: PlacementPreferences) => spread.length === 0 && bounds === undefined,
);

const placementPreferences: ListField<ServiceSpec, Preference> = listField(
  inside(storedPreferences, allPreferences, { spread: [] }),
  (text, refuse) => [readPreference(text, refuse)],
  {
    keyOf: ({ property }) => property,
    named: (name) => {
      const [wanted = ''] = name.replace(/^\s*spread\s*=\s*/i, '').split(',');
      return ({ property }) => property === wanted.trim();
    },
  },
);

const placementFields = {
  constraints: wordsField(inPlacement(ofPlacement('constraints'))),
  placementPreferences,
  maxReplicasPerNode: valueField(inPlacement(ofPlacement('maxReplicasPerNode')), readCount),
};

const lens = lensesOf<ServiceSpec>();
const ofTask = lensesOf<TaskSpec>();
const ofRestart = lensesOf<RestartPolicy>();
const ofPolicy = lensesOf<UpdatePolicy>();
const ofEndpoint = lensesOf<EndpointSpec>();
const ofResources = lensesOf<Resources>();

export function inTask<Value>(inner: Lens<TaskSpec, Value>): Lens<ServiceSpec, Value> {
  return inside(lens('task'), inner);
}

export const CONTAINER_OF_SERVICE: Lens<ServiceSpec, ContainerSpec> = inTask(ofTask('container'));

const replicas: Field<ServiceSpec, number> = {
  read: readCount,
  set: (spec, count) => {
    const { mode } = spec;
    if (mode.kind === 'replicated' || mode.kind === 'replicated-job') {
      return { ...spec, mode: { ...mode, replicas: count } };
    }
    throw new UsageError('--replicas cannot be used with a global service');
  },
};

const maxConcurrent: Field<ServiceSpec, number> = {
  read: readCount,
  set: ({ mode, ...spec }, count) => {
    if (mode.kind !== 'replicated-job') {
      throw new UsageError('--max-concurrent can only be used with --mode replicated-job');
    }
    const { maxConcurrent: _before, ...unlimited } = mode;
    return { ...spec, mode: count === 0 ? unlimited : { ...unlimited, maxConcurrent: count } };
  },
};

const force: Field<ServiceSpec, boolean> = {
  read: readBoolean,
  set: (spec, isForced) =>
    isForced ? { ...spec, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } } : spec,
};

const generic = withoutEmpty(
  inTask(inside(ofTask('reservations'), ofResources('generic'))),
  ({ items }: GenericResources) => items.length === 0,
);

const genericResources = listField(
  inside(generic, lensesOf<GenericResources>()('items'), { items: [] }),
  (text): readonly GenericResource[] => text.split(',').map(parseGenericResource),
  {
    keyOf: ({ kind, name }) => `${kind}=${name ?? ''}`,
    named: (text) => {
      const [wanted] = text.split('=', 1);
      return ({ kind }) => kind === wanted;
    },
  },
);

const portList = listField(
  inside(lens('endpoint'), ofEndpoint('ports')),
  (text): readonly PortConfig[] => parsePublish(text),
  {
    keyOf: ({ targetPort, publishedPort, protocol }) => `${publishedPort}:${targetPort}/${protocol}`,
    named: parsePublishRemoval,
    newLast: true,
  },
);
const ports: typeof portList = {
  ...portList,
  add: (spec, added, inputs) => portList.add(spec, joinHostAddresses(added), inputs),
};

function resource(side: 'limits' | 'reservations', key: 'nanoCpus' | 'memoryBytes' | 'pids') {
  return inTask(inside(ofTask(side), ofResources(key)));
}

function restart<Value>(inner: Lens<RestartPolicy, Value>): Lens<ServiceSpec, Value> {
  return inTask(inside(ofTask('restart'), inner));
}

function policyFields(side: 'update' | 'rollback') {
  const setting = <Value>(inner: Lens<UpdatePolicy, Value>) => inside(lens(side), inner);
  const actions =
    side === 'update' ? (['pause', 'continue', 'rollback'] as const) : (['pause', 'continue'] as const);
  return {
    parallelism: valueField(setting(ofPolicy('parallelism')), readCount),
    delay: valueField(setting(ofPolicy('delayMs')), readDuration),
    failureAction: valueField(setting(ofPolicy('failureAction')), readWord(actions)),
    /** Zero means the default, as in Docker. */
    monitor: unchangedByZero(valueField(setting(ofPolicy('monitorMs')), readDuration)),
    deadline: valueField(setting(ofPolicy('deadlineMs')), readDuration),
    maxFailureRatio: valueField(setting(ofPolicy('maxFailureRatio')), readRatio),
    order: valueField(setting(ofPolicy('order')), readWord(['stop-first', 'start-first'])),
  };
}

/** Docker's fields of a service, other than those of its container. A limit of zero means no limit. */
export const serviceFields = {
  labels: labelsField(lens('labels'), readLabel),
  replicas,
  maxConcurrent,
  force,
  limitCpu: valueField(resource('limits', 'nanoCpus'), readCpus, 0),
  limitMemory: valueField(resource('limits', 'memoryBytes'), readBytes, 0),
  limitPids: valueField(resource('limits', 'pids'), readCount, 0),
  reserveCpu: valueField(resource('reservations', 'nanoCpus'), readCpus, 0),
  reserveMemory: valueField(resource('reservations', 'memoryBytes'), readBytes, 0),
  genericResources,
  restartCondition: valueField(restart(ofRestart('condition')), readWord(['none', 'on-failure', 'any'])),
  restartDelay: valueField(restart(ofRestart('delayMs')), readDuration),
  restartMaxAttempts: valueField(restart(ofRestart('maxAttempts')), readCount),
  restartWindow: valueField(restart(ofRestart('windowMs')), readDuration),
  ...placementFields,
  networks: networksField(inTask(ofTask('networks'))),
  update: policyFields('update'),
  rollback: policyFields('rollback'),
  endpointMode: valueField(inside(lens('endpoint'), ofEndpoint('mode')), readWord(['vip', 'dnsrr'])),
  ports,
};
