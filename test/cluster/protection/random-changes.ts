// Random commands for a few services that compete for the same hosts and paths.

export const HOSTS = ['a.w.test', 'b.w.test'] as const;
export const TASK_PORT = 8080;
/** The service `sso` refuses everybody on this port. */
export const LOGIN_PORT = 9091;

const USER = 'admin:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=';
const GUEST = USER.replace('admin', 'guest');
const OFFICE = '192.0.2.0/24';
const LOGIN = `http://sso:${LOGIN_PORT}/verify`;
const STACK = 'st';
const PLAIN_NAMES = ['one', 'two', 'three'];
const STACK_KEYS = ['x', 'y'];
const HTTP = 'traefik.http';

export interface Command {
  readonly words: readonly string[];
  readonly input?: string;
  /** The service from which the command takes a protection by its name. */
  readonly opens?: string;
  /** The closed path that it opens. */
  readonly releases?: string;
  /** It is a rollback, or ends with one. */
  readonly isRollback?: boolean;
  readonly isNewVersion?: boolean;
}

interface Dice {
  pick<Item>(...items: readonly Item[]): Item;
  /** Returns the items with this probability, and otherwise none. */
  maybe<Item>(probability: number, ...items: readonly Item[]): readonly Item[];
}

function diceOf(random: () => number): Dice {
  return {
    pick: <Item>(...items: readonly Item[]) => items[Math.floor(random() * items.length)] as Item,
    maybe: (probability, ...items) => (random() < probability ? items : []),
  };
}

function option({ pick }: Dice): string {
  const guards = [
    `basicauth.users=${pick(USER, `${USER},${GUEST}`)}`,
    `ipallowlist.sourcerange=${OFFICE}`,
    `forwardauth.address=${LOGIN}`,
  ];
  return pick(
    ...guards,
    ...guards,
    'compress=true',
    'plugin.guard.enabled=true',
    'chain.middlewares=shared@file',
  );
}

function rule({ pick }: Dice): string {
  const named = HOSTS.map((host) => `Host(\`${host}\`)`);
  const host = pick(
    ...named,
    ...named,
    `(${named.join(' || ')})`,
    'HostRegexp(`^[^.]+\\.w\\.test$`)',
    'PathPrefix(`/`)',
  );
  const path = pick(
    '',
    '',
    '',
    'PathPrefix(`/admin`)',
    'PathPrefix(`/admin`)',
    'Path(`/admin`)',
    '!PathPrefix(`/admin`)',
    'PathRegexp(`^/adm`)',
    'Method(`GET`)',
  );
  return path === '' ? host : `${host} && ${path}`;
}

const reference = ({ pick }: Dice, service: string): string =>
  pick(`${service}-m`, `${service}-m`, 'shared@file', 'shared@file', 'shared', 'common@swarm');

function routerLabels(dice: Dice, service: string, router: string): readonly string[] {
  const { pick, maybe } = dice;
  return [
    `rule=${rule(dice)}`,
    ...pick(
      ['tls=true'],
      ['tls=true', 'entrypoints=websecure'],
      ['entrypoints=web'],
      [],
      ['entrypoints=inner'],
    ),
    ...maybe(0.65, `middlewares=${reference(dice, service)}`),
    ...maybe(0.15, `priority=${pick(1, 1_000)}`),
  ].map((label) => `${HTTP}.routers.${service}-${router}.${label}`);
}

function labelsOf(dice: Dice, service: string): readonly string[] {
  return [
    'traefik.enable=true',
    `${HTTP}.services.${service}.loadbalancer.server.port=${TASK_PORT}`,
    `${HTTP}.middlewares.${service}-m.${option(dice)}`,
    ...dice.maybe(0.3, `${HTTP}.middlewares.common.${option(dice)}`),
    ...routerLabels(dice, service, 'r'),
    ...dice.maybe(0.4, ...routerLabels(dice, service, 's')),
  ];
}

const address = ({ pick }: Dice): string =>
  `${pick(...HOSTS, ...HOSTS, '*.w.test')}${pick('', '', '/admin')}`;
const domain = (dice: Dice): string =>
  `${address(dice)}:${TASK_PORT}${dice.maybe(0.25, dice.pick(`,auth=${USER}`, `,allow=${OFFICE}`)).join()}`;
const each = (flag: string, values: readonly string[]) => values.flatMap((value) => [flag, value]);

function create(dice: Dice, name: string): Command {
  const { pick, maybe } = dice;
  const guard = pick(
    ['--domain-auth', USER, '--domain-auth', GUEST],
    ['--domain-allow', OFFICE],
    ['--domain-login', LOGIN],
    ['--domain-middleware', 'shared'],
  );
  const own = ['--domain', domain(dice), ...maybe(0.6, ...guard), ...maybe(0.3, '--domain-http')];
  const labels = each('--label', labelsOf(dice, name));
  return {
    words: [
      'service',
      'create',
      '--detach',
      '--name',
      name,
      ...pick(own, own, labels, labels, labels, [...own, ...labels]),
      'web:1',
    ],
  };
}

function update(dice: Dice, name: string, labels: readonly string[]): Command {
  const { pick } = dice;
  const router = `${HTTP}.routers.${name}-${pick('r', 'r', 's')}`;
  const opening = [
    ['--domain-auth-rm', 'admin'],
    ['--domain-auth-rm', 'guest'],
    ['--domain-allow-rm', OFFICE],
    ['--domain-login', 'none'],
    ['--domain-middleware-rm', 'shared'],
  ];
  const flags = pick<readonly string[]>(
    pick(...opening),
    pick(
      ['--domain-timeout', '5m'],
      ['--domain-sticky'],
      ['--domain-http'],
      ['--domain-compress'],
      ['--domain-header-add', 'A: 1'],
    ),
    pick(['--domain-auth-add', USER], ['--domain-allow-add', OFFICE], ['--domain-login', LOGIN]),
    ['--domain-add', domain(dice)],
    ['--domain-take', domain(dice)],
    ['--domain-rm', address(dice)],
    ['--domain-rm', address(dice), '--domain-add', domain(dice)],
    ['--domain-redirect-add', pick(...HOSTS)],
    ['--label-rm', pick('traefik.enable', ...labels)],
    ['--label-rm', pick(`${router}.middlewares`, `${router}.rule`)],
    ['--label-add', pick(...labelsOf(dice, name), 'traefik.enable=false')],
    each('--label-add', routerLabels(dice, name, pick('r', 's'))),
  );
  const version = pick([], [], ['--force'], ['--env-add', 'CRASH=1', '--update-failure-action', 'rollback']);
  return {
    words: ['service', 'update', '--detach', ...flags, ...version, name],
    isNewVersion: version.length > 0,
    isRollback: version.includes('rollback'),
    ...(opening.some((same) => same === flags) ? { opens: name } : {}),
  };
}

function deploy(dice: Dice): Command {
  const { pick, maybe } = dice;
  const services = pick(STACK_KEYS, STACK_KEYS, ['x'], ['y']).map((key) => {
    const guard = pick<object>({ auth: [USER] }, { allow: [OFFICE] }, { login: LOGIN }, {}, {});
    const own = { 'x-ingress': { domains: [domain(dice)], ...guard } };
    const labels = labelsOf(dice, `${STACK}_${key}`).map((label) => label.replaceAll('$', () => '$$'));
    return [
      key,
      { image: 'web:1', ...pick<object>(own, own, { deploy: { labels } }, { deploy: { labels } }, {}) },
    ];
  });
  const input = JSON.stringify({ services: Object.fromEntries(services) });
  return { words: ['stack', 'deploy', '--detach', ...maybe(0.5, '--prune'), '-c', '-', STACK], input };
}

function swarmChange(dice: Dice): Command {
  const { pick } = dice;
  const words = pick(
    ['ingress', 'middleware', 'add', 'shared', option(dice)],
    ['ingress', 'middleware', 'add', 'shared', 'compress=true'],
    ['ingress', 'middleware', 'add', pick('shared', 'common'), option(dice)],
    ['ingress', 'middleware', 'rm', pick('shared', 'shared', 'common')],
    [
      'swarm',
      'update',
      '--entry-point-add',
      `${pick('inner', 'inner', 'web', 'websecure')}=${pick('http', 'https', 'none')}`,
    ],
    ['swarm', 'update', '--entry-point-rm', 'inner'],
  );
  return { words };
}

/** Returns the next command. `services` has the names of the labels of each service, by its name. */
export function randomCommand(
  random: () => number,
  services: ReadonlyMap<string, readonly string[]>,
): Command {
  const dice = diceOf(random);
  const { pick } = dice;
  const free = PLAIN_NAMES.filter((name) => !services.has(name));
  const existing = [...services.keys()].filter((name) => name !== 'sso').sort();
  if (free.length > 0 && random() < 1 / (1 + existing.length ** 2)) return create(dice, pick(...free));
  const name = pick(...existing);
  const change = () => update(dice, name, services.get(name) ?? []);
  return pick<() => Command>(
    ...Array.from({ length: 6 }, () => change),
    () => deploy(dice),
    () => deploy(dice),
    () => swarmChange(dice),
    () => swarmChange(dice),
    () => swarmChange(dice),
    () => ({ words: ['service', 'rollback', '--detach', name], isRollback: true }),
    () => ({ words: ['service', 'rollback', '--detach', '--to', pick('1', '2'), name], isRollback: true }),
    () => {
      const releases = address(dice);
      return { words: ['ingress', 'release', releases], releases };
    },
    () => ({
      words:
        name.startsWith(STACK) && random() < 0.5
          ? ['stack', 'rm', '--detach', STACK]
          : ['service', 'rm', name],
    }),
  )();
}

export const FIRST_COMMANDS: readonly Command[] = [
  {
    words: ['service', 'create', '--detach', '--name', 'sso', '--domain', `sso.test:${LOGIN_PORT}`, 'web:1'],
  },
  { words: ['ingress', 'middleware', 'add', 'shared', `basicauth.users=${USER}`] },
];
