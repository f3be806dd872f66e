import * as fc from 'fast-check';

/** The settings of a service. All of them are visible in its tasks or from outside. */
export interface WantedService {
  readonly version: '1' | '2';
  readonly replicas: number;
  readonly env: Readonly<Record<string, string>>;
  /** Offsets in the port range of the sequence. */
  readonly ports: readonly number[];
  /** The names of secrets and configs. */
  readonly secrets: readonly string[];
  readonly configs: readonly string[];
  /** The alias of the service in each network, or an empty string. */
  readonly networks: Readonly<Record<string, string>>;
  readonly tmpfs: readonly string[];
  /** An empty string means no limit. */
  readonly memory: '' | '32M' | '64M';
  readonly hostname: string;
  readonly user: '' | 'nobody';
}

export const SECRETS = ['s1', 's2'];
export const CONFIGS = ['c1', 'c2'];
/** Names with `_` are never forwarded to external DNS servers. */
export const NETWORKS = ['net_1', 'net_2'];
export const PORT_COUNT = 4;
const TARGET_PORT = 8080;
/** Makes updates fast. All services are created with these flags. */
const FAST = ['--stop-grace-period', '1s', '--update-monitor', '100ms', '--update-parallelism', '0'];

const some = <Item>(...items: readonly Item[]) => fc.subarray([...items]);

function pairs(keys: readonly string[], values: readonly string[]) {
  return some(...keys).chain((names) =>
    fc
      .tuple(...names.map(() => fc.constantFrom(...values)))
      .map((drawn) => Object.fromEntries(names.map((name, at) => [name, drawn[at] ?? '']))),
  );
}

export const anyWantedService: fc.Arbitrary<WantedService> = fc.record({
  version: fc.constantFrom('1', '2'),
  replicas: fc.integer({ min: 1, max: 2 }),
  env: pairs(['A', 'B', 'C'], ['x', 'y', 'a b=$c']),
  ports: some(...Array.from({ length: PORT_COUNT }, (_, at) => at)),
  secrets: some(...SECRETS),
  configs: some(...CONFIGS),
  networks: pairs(NETWORKS, ['', 'first', 'second']),
  tmpfs: some('/t1', '/t2'),
  memory: fc.constantFrom('', '32M', '64M'),
  hostname: fc.constantFrom('', 'box'),
  user: fc.constantFrom('', 'nobody'),
});

/** The name of a service, and its first published port. */
export interface Site {
  readonly name: string;
  readonly firstPort: number;
}

const imageOf = ({ version }: WantedService) => `hello-web:${version}`;

/** Makes an alias, secret or config unique among concurrent sequences. */
export function nameAt({ firstPort }: Site, name: string): string {
  return `${name}-${firstPort}`;
}

/** The values of each list flag, in the syntax that `skep` and `docker` share. */
function listsOf(wanted: WantedService, site: Site) {
  const { firstPort } = site;
  const networkWords = (name: string, alias: string) =>
    alias === '' ? `name=${name}` : `name=${name},alias=${nameAt(site, alias)}`;
  return {
    env: Object.entries(wanted.env).map(([name, value]) => ({ key: name, text: `${name}=${value}` })),
    publish: wanted.ports.map((port) => ({
      key: String(TARGET_PORT),
      text: `published=${firstPort + port},target=${TARGET_PORT}`,
    })),
    secret: wanted.secrets.map((name) => ({
      key: nameAt(site, name),
      text: `source=${nameAt(site, name)},target=file-${name}`,
    })),
    config: wanted.configs.map((name) => ({
      key: nameAt(site, name),
      text: `source=${nameAt(site, name)},target=/${name}`,
    })),
    network: Object.entries(wanted.networks).map(([name, alias]) => ({
      key: name,
      text: networkWords(name, alias),
    })),
    mount: wanted.tmpfs.map((target) => ({ key: target, text: `type=tmpfs,target=${target}` })),
  };
}

/** Returns the arguments of `service create` for both programs. */
export function createWords(wanted: WantedService, site: Site): readonly string[] {
  const lists = Object.entries(listsOf(wanted, site)).flatMap(([flag, items]) =>
    items.flatMap(({ text }) => [`--${flag}`, text]),
  );
  const { memory, hostname, user } = wanted;
  return [
    ...['service', 'create', '--quiet', '--name', site.name, '--replicas', String(wanted.replicas), ...FAST],
    ...lists,
    ...(memory === '' ? [] : ['--limit-memory', memory]),
    ...(hostname === '' ? [] : ['--hostname', hostname]),
    ...(user === '' ? [] : ['--user', user]),
    imageOf(wanted),
  ];
}

/** For these lists, Docker removes an entry that the same command adds. */
const REMOVED_LAST: readonly string[] = ['env', 'mount'];

/**
 * Returns the `service update` commands that lead from one specification to the other, for both programs. Removed ports
 * need a separate command, because Docker removes ports by their target and does not restore them.
 */
export function updateLines(
  before: WantedService,
  after: WantedService,
  site: Site,
): readonly (readonly string[])[] {
  const [old, next] = [listsOf(before, site), listsOf(after, site)];
  const removesPorts = before.ports.some((port) => !after.ports.includes(port));
  const present = removesPorts ? { ...old, publish: [] } : old;
  const lists = Object.entries(next).flatMap(([flag, items]) => {
    const held = present[flag as keyof typeof present];
    const isIn = (all: typeof items, text: string) => all.some((item) => item.text === text);
    const removed = held.filter(({ text }) => !isIn(items, text)).map(({ key }) => key);
    const added = items.filter(({ text }) => !isIn(held, text));
    const isReplaced = (key: string) => REMOVED_LAST.includes(flag) && items.some((item) => item.key === key);
    return [
      ...removed.filter((key) => !isReplaced(key)).flatMap((key) => [`--${flag}-rm`, key]),
      ...added.flatMap(({ text }) => [`--${flag}-add`, text]),
    ];
  });
  const { memory, hostname, user } = after;
  const update = ['service', 'update', '--quiet'];
  const line = [
    ...[...update, ...lists],
    ...(before.version === after.version ? [] : ['--image', imageOf(after)]),
    ...(before.replicas === after.replicas ? [] : ['--replicas', String(after.replicas)]),
    ...(before.memory === memory ? [] : ['--limit-memory', memory || '0']),
    ...(before.hostname === hostname ? [] : ['--hostname', hostname]),
    ...(before.user === user ? [] : ['--user', user]),
    site.name,
  ];
  return removesPorts ? [[...update, '--publish-rm', String(TARGET_PORT), site.name], line] : [line];
}

/** Returns the equivalent stack file with the service `web`. */
export function stackFile(wanted: WantedService, site: Site): string {
  const { firstPort } = site;
  const { env, secrets, configs, networks, tmpfs, memory, hostname, user } = wanted;
  const external = (names: readonly string[]) =>
    Object.fromEntries(names.map((name) => [name, { external: true }]));
  const web = {
    image: imageOf(wanted),
    environment: Object.fromEntries(
      Object.entries(env).map(([name, value]) => [name, value.replaceAll('$', () => '$$')]),
    ),
    ports: wanted.ports.map((port) => ({ published: firstPort + port, target: TARGET_PORT })),
    secrets: secrets.map((name) => ({ source: nameAt(site, name), target: `file-${name}` })),
    configs: configs.map((name) => ({ source: nameAt(site, name), target: `/${name}` })),
    networks: Object.fromEntries(
      Object.entries(networks).map(([name, alias]) => [
        name,
        alias === '' ? {} : { aliases: [nameAt(site, alias)] },
      ]),
    ),
    volumes: tmpfs.map((target) => ({ type: 'tmpfs', target })),
    stop_grace_period: '1s',
    ...(hostname === '' ? {} : { hostname }),
    ...(user === '' ? {} : { user }),
    deploy: {
      replicas: wanted.replicas,
      update_config: { monitor: '100ms', parallelism: 0 },
      ...(memory === '' ? {} : { resources: { limits: { memory } } }),
    },
  };
  return JSON.stringify({
    version: '3.9',
    services: { web },
    secrets: external(secrets.map((name) => nameAt(site, name))),
    configs: external(configs.map((name) => nameAt(site, name))),
    networks: external(Object.keys(networks)),
  });
}
