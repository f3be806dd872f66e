import type { FileReference } from '../../stack/desired/objects.ts';

type Fields = Readonly<Record<string, unknown>>;

const SECOND = 1e9;
const POLICY = {
  ...{ Parallelism: 1, Delay: 0, FailureAction: 'pause', Monitor: 5 * SECOND },
  ...{ MaxFailureRatio: 0, Order: 'stop-first' },
};
const RESTART = { Condition: 'any', Delay: 5 * SECOND, MaxAttempts: 0, Window: 0 };
const HEALTH = {
  Interval: 30 * SECOND,
  Timeout: 30 * SECOND,
  Retries: 3,
  StartPeriod: 0,
  StartInterval: 5 * SECOND,
};

function fieldsOf(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {};
}

function listOf(value: unknown): readonly Fields[] {
  return Array.isArray(value) ? value : [];
}

function sortedBy(list: readonly Fields[], ...keys: readonly string[]): readonly Fields[] {
  const textOf = (item: Fields) => keys.map((key) => String(item[key]).padStart(8)).join(' ');
  return [...list].sort((left, right) => (textOf(left) < textOf(right) ? -1 : 1));
}

function present(fields: Fields): Fields {
  const isEmpty = (value: unknown): boolean =>
    value === undefined || (typeof value === 'object' && value !== null && Object.keys(value).length === 0);
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !isEmpty(value)));
}

/** Removes labels and drivers, which volumes of Skep do not have. */
function mountOf(mount: Fields): Fields {
  const { Labels: _labels, DriverConfig: _driver, ...options } = fieldsOf(mount.VolumeOptions);
  return present({ ...mount, VolumeOptions: options });
}

function containerOf(container: Fields): Fields {
  const { Secrets: _secrets, Configs: _configs, Healthcheck: health, ...others } = container;
  const [test] = listOf(fieldsOf(health).Test) as readonly unknown[];
  return present({
    ...{ StopGracePeriod: 10 * SECOND, ...others },
    Env: [...listOf(others.Env)].sort(),
    CapabilityAdd: [...listOf(others.CapabilityAdd)].sort(),
    Mounts: listOf(others.Mounts).map(mountOf),
    Healthcheck:
      test === undefined ? {} : test === 'NONE' ? { Test: ['NONE'] } : { ...HEALTH, ...fieldsOf(health) },
  });
}

function referenceOf({ name, target, uid, gid, mode }: FileReference): Fields {
  return { Name: name, File: { Name: target, UID: uid, GID: gid, Mode: mode } };
}

/**
 * Adds a swarm's defaults to the body of a request for a service, sorts lists, and replaces the IDs of secrets and configs
 * with names. `given` contains secrets and configs that are not in the body.
 */
export function completeService(
  body: Fields,
  given?: { readonly secrets: readonly FileReference[]; readonly configs: readonly FileReference[] },
): Fields {
  const task = fieldsOf(body.TaskTemplate);
  const container = fieldsOf(task.ContainerSpec);
  const replicated = fieldsOf(body.Mode).Replicated;
  const endpoint = fieldsOf(body.EndpointSpec);
  const log = fieldsOf(task.LogDriver);
  const named = (list: unknown, key: string) =>
    listOf(list).map((item) => ({ Name: item[key], File: item.File }));
  return {
    ...body,
    UpdateConfig: { ...POLICY, ...fieldsOf(body.UpdateConfig) },
    RollbackConfig: { ...POLICY, ...fieldsOf(body.RollbackConfig) },
    Mode: replicated === undefined ? body.Mode : { Replicated: { Replicas: 1, ...fieldsOf(replicated) } },
    EndpointSpec: {
      Mode: 'vip',
      ...endpoint,
      Ports: sortedBy(listOf(endpoint.Ports), 'TargetPort', 'Protocol'),
    },
    TaskTemplate: {
      ...task,
      ContainerSpec: containerOf(container),
      RestartPolicy: { ...RESTART, ...fieldsOf(task.RestartPolicy) },
      LogDriver: Object.keys(log).length === 0 ? undefined : { Name: 'json-file', ...log },
      Networks: sortedBy(listOf(task.Networks), 'Target').map((network) => ({
        ...network,
        Aliases: [...listOf(network.Aliases)].sort(),
      })),
    },
    secrets: sortedBy(given?.secrets.map(referenceOf) ?? named(container.Secrets, 'SecretName'), 'Name'),
    configs: sortedBy(given?.configs.map(referenceOf) ?? named(container.Configs, 'ConfigName'), 'Name'),
  };
}

/** Returns the fields of a network, secret or config that can be compared. */
export function withoutContent(body: Fields): Fields {
  const { Name, Driver, Labels, Attachable, Internal, Data } = body;
  return present({ Name, Driver, Labels, Attachable, Internal, Data });
}
