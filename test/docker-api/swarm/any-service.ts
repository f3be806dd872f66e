import * as fc from 'fast-check';
import type { ContainerSpec, Mount } from '../../../lib/domain/container-spec.ts';
import type {
  FileReferences,
  ServiceMode,
  ServiceSpec,
  TaskSpec,
  UpdatePolicy,
} from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';

const word = fc.stringMatching(/^[a-z][a-z0-9]{0,7}$/);
const text = fc.string({ minLength: 1, maxLength: 8 });
const count = fc.nat(100_000);
/** Durations in Docker's JSON are whole nanoseconds. */
const durationMs = fc.oneof(
  fc.nat(86_400_000),
  fc.nat(1_000_000_000).map((nanoseconds) => nanoseconds / 1e6),
);
const labels = fc.dictionary(word, text, { noNullPrototype: true, maxKeys: 3 });
const list = <Item>(item: fc.Arbitrary<Item>) => fc.array(item, { maxLength: 3 });

/** Generates objects in which each field is optional. */
function optional<Fields>(
  fields: { [Key in keyof Fields]: fc.Arbitrary<Fields[Key]> },
): fc.Arbitrary<Partial<Fields>> {
  return fc.record(fields, { requiredKeys: [], noNullPrototype: true }) as fc.Arbitrary<Partial<Fields>>;
}

const mount: fc.Arbitrary<Mount> = fc
  .tuple(
    fc.record({ target: text, readOnly: fc.boolean() }, { noNullPrototype: true }),
    fc.oneof(
      fc.tuple(
        fc.record({ kind: fc.constant('bind'), source: text }),
        optional({
          propagation: fc.constantFrom('private', 'rprivate', 'rshared'),
          recursive: fc.constantFrom('disabled', 'writable', 'readonly'),
        }),
      ),
      fc.tuple(
        fc.record({ kind: fc.constant('volume'), source: word }),
        optional({ noCopy: fc.constant(true), subpath: word }),
      ),
      fc.tuple(
        fc.record({ kind: fc.constant('tmpfs') }),
        optional({
          sizeBytes: count,
          mode: fc.nat(0o7777),
          options: fc.constantFrom('exec', 'exec,uid=1000'),
        }),
      ),
    ),
  )
  .map(([common, [own, options]]) => ({ ...common, ...own, ...options }) as Mount);

const files: fc.Arbitrary<FileReferences> = fc
  .array(
    fc.record(
      {
        name: word,
        target: text,
        uid: count.map(String),
        gid: count.map(String),
        mode: fc.nat(0o777),
      },
      { noNullPrototype: true },
    ),
    { minLength: 1, maxLength: 2 },
  )
  .map((items) => ({ items }));

const healthTest = fc.constantFrom(['NONE'], ['CMD', 'true'], ['CMD-SHELL', 'curl -f localhost']);
const positive = count.map((number) => number + 1);

const container: fc.Arbitrary<Partial<ContainerSpec>> = optional<ContainerSpec>({
  image: text,
  command: list(text),
  args: list(text),
  env: list(fc.tuple(word, text).map(([name, value]) => `${name}=${value}`)),
  labels,
  workdir: text,
  user: word,
  hostname: word,
  mounts: list(mount),
  hosts: list(text),
  dns: list(text),
  dnsSearch: list(text),
  dnsOptions: list(text),
  stopSignal: word,
  stopGracePeriodMs: durationMs,
  health: fc.record(
    {
      test: healthTest,
      intervalMs: positive,
      timeoutMs: positive,
      retries: positive,
      startPeriodMs: durationMs,
      startIntervalMs: positive,
    },
    { noNullPrototype: true },
  ),
  readOnlyRoot: fc.boolean(),
  init: fc.boolean(),
  tty: fc.boolean(),
  openStdin: fc.constant(true),
  capabilityAdd: list(fc.constantFrom('CAP_NET_ADMIN', 'ALL')),
  capabilityDrop: list(fc.constantFrom('CAP_NET_RAW', 'CAP_CHOWN')),
  groups: list(word),
  ulimits: list(
    fc.record(
      { name: word, soft: fc.integer({ min: -1 }), hard: fc.integer({ min: -1 }) },
      { noNullPrototype: true },
    ),
  ),
  sysctls: labels,
  oomScoreAdj: fc.integer({ min: 1, max: 1000 }),
  noNewPrivileges: fc.constant(true),
  seccompProfile: fc.constantFrom('unconfined', '{"defaultAction":"SCMP_ACT_ALLOW"}'),
  apparmorProfile: fc.constant('unconfined'),
  selinux: fc.constantFrom({ disabled: true }, { user: 'bee_u', type: 'bee_t', level: 's0:c1,c2' }),
  logDriver: fc.constantFrom(
    { name: 'json-file', options: { 'max-size': '1m' } },
    { name: 'none', options: {} },
  ),
  secrets: files,
  configs: files,
} as { [Key in keyof ContainerSpec]: fc.Arbitrary<ContainerSpec[Key]> });

const policy: fc.Arbitrary<UpdatePolicy> = fc.record(
  {
    parallelism: count,
    delayMs: durationMs,
    failureAction: fc.constantFrom('pause', 'continue', 'rollback'),
    monitorMs: positive,
    maxFailureRatio: fc.constantFrom(0, 0.25, 1),
    order: fc.constantFrom('stop-first', 'start-first'),
  },
  { noNullPrototype: true },
);

const amounts = optional({ nanoCpus: positive, memoryBytes: fc.integer({ min: 1, max: 2 ** 53 - 1 }) });

type OwnParts = Omit<TaskSpec, 'container' | 'drainMs'>;

const task: fc.Arbitrary<Partial<OwnParts>> = optional<OwnParts>({
  limits: fc.tuple(amounts, optional({ pids: positive })).map(([common, own]) => ({ ...common, ...own })),
  reservations: fc
    .tuple(amounts, optional({ generic: fc.constant({ items: [{ kind: 'GPU', count: 2 }] }) }))
    .map(([common, own]) => ({ ...common, ...own })),
  restart: fc.record(
    {
      condition: fc.constantFrom('none', 'on-failure', 'any'),
      delayMs: durationMs,
      maxAttempts: count,
      windowMs: durationMs,
    },
    { noNullPrototype: true },
  ),
  placement: fc
    .tuple(
      fc.record({ constraints: list(text), maxReplicasPerNode: count }, { noNullPrototype: true }),
      optional({ preferences: fc.constant({ spread: ['node.labels.zone'] }) }),
    )
    .map(([common, own]) => ({ ...common, ...own })),
  networks: list(fc.record({ target: word, aliases: list(word) }, { noNullPrototype: true })),
  forceUpdate: count,
} as { [Key in keyof OwnParts]: fc.Arbitrary<OwnParts[Key]> });

const mode: fc.Arbitrary<ServiceMode> = fc.oneof(
  count.map((replicas) => ({ kind: 'replicated', replicas }) as const),
  fc.constant({ kind: 'global' } as const),
  fc.constant({ kind: 'global-job' } as const),
  count.map((replicas) => ({ kind: 'replicated-job', replicas }) as const),
  count.map((replicas) => ({ kind: 'replicated-job', replicas, maxConcurrent: replicas + 1 }) as const),
);

const port = fc.record(
  {
    protocol: fc.constantFrom('tcp', 'udp', 'sctp'),
    targetPort: fc.nat(65_535),
    publishedPort: fc.nat(65_535),
    publishMode: fc.constantFrom('ingress', 'host'),
  },
  { noNullPrototype: true },
);

/** Generates specifications that Docker's API can represent. */
export const anyDockerService: fc.Arbitrary<ServiceSpec> = fc
  .tuple(
    word,
    mode,
    container,
    task,
    fc.record(
      {
        labels,
        update: policy,
        rollback: policy,
        endpoint: fc.record(
          { mode: fc.constantFrom('vip', 'dnsrr'), ports: list(port) },
          { noNullPrototype: true },
        ),
      },
      { noNullPrototype: true },
    ),
  )
  .map(([name, kind, ownContainer, ownTask, rest]) => {
    const blank = blankServiceSpec(name, kind, 'web');
    const container = { ...blank.task.container, ...ownContainer };
    return { ...blank, ...rest, task: { ...blank.task, ...ownTask, container } } as ServiceSpec;
  });

function withVersions(container: ContainerSpec): ContainerSpec {
  const { secrets } = container;
  if (secrets === undefined) return container;
  const items = secrets.items.map((item) => ({
    ...item,
    id: 'x1.2',
    version: 2,
    onChange: 'signal' as const,
  }));
  return { ...container, secrets: { items } };
}

/** Generates specifications that also have the features of Skep. */
export const anyService: fc.Arbitrary<ServiceSpec> = fc
  .tuple(
    anyDockerService,
    optional({ priority: count, minAvailable: fc.constant('50%'), dependsOn: fc.constant({ items: [] }) }),
    optional({ privileged: fc.boolean(), imageId: word, shmSizeBytes: count, openStdin: fc.constant(false) }),
    fc.nat(60_000),
  )
  .map(([spec, own, ownContainer, drainMs]) => ({
    ...spec,
    ...own,
    task: {
      ...spec.task,
      drainMs,
      container: { ...withVersions(spec.task.container), ...ownContainer },
    },
    endpoint: {
      ...spec.endpoint,
      ports: spec.endpoint.ports.map((each) => ({ ...each, policy: 'source-hash' as const })),
    },
  }));
