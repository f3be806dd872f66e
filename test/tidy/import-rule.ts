import { importsOf } from './imports.ts';
import { isUnder, PRODUCT_FOLDERS, problem, type Rule, typescriptOf } from './rule.ts';

/** Folders in manager/ that can import other files than their own, the rules and the store. */
const MANAGER_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  // Files directly in manager/ connect all parts.
  '': ['manager/'],
  // The store and its replication know no rules.
  store: ['manager/store/'],
  etcd: ['manager/etcd/', 'manager/store/'],
  raft: ['manager/raft/', 'manager/store/'],
  // Both send requests to nodes over streams that the nodes opened.
  logbroker: ['manager/logbroker/', 'manager/node-streams/', 'manager/store/'],
  tunnel: ['manager/tunnel/', 'manager/node-streams/', 'manager/store/'],
  // Accounts need the roots of certificates, and the hashes of passwords.
  access: ['manager/access/', 'manager/rules/', 'manager/store/', 'manager/ca/'],
  // Runs the controllers of the leader on a copy of the state.
  plan: ['manager/'],
  // The handlers of all calls, and their way to the leader.
  calls: ['manager/', 'registry/core/'],
  // The leader's work with side effects, which needs rules, controllers and connections to nodes.
  operations: ['manager/', 'registry/'],
};

/** The folders of daemon/. Each may only import those before it, and the files directly in daemon/ import all. */
const DAEMON_ROOMS = ['options', 'identity', 'engine', 'audit', 'cluster', 'calls', 'entrances'];

function daemonRoomsFor(room: string): readonly string[] {
  if (room === '') return ['daemon/'];
  return DAEMON_ROOMS.slice(0, DAEMON_ROOMS.indexOf(room) + 1).map((name) => `daemon/${name}/`);
}

/** The same for agent/. The files directly in it connect these folders, and only the handlers may import them. */
const AGENT_ROOMS = 'containers images volumes network launch swarm standalone history builder'.split(' ');

function agentRoomsFor(room: string): readonly string[] {
  if (room === '' || room === 'handlers') return ['agent/'];
  return AGENT_ROOMS.slice(0, AGENT_ROOMS.indexOf(room) + 1).map((name) => `agent/${name}/`);
}

const SHARED = ['lib/', 'platform/', 'proto/'];

/** Returns undefined for folders without restrictions, such as test/ and bench/. */
function allowedImports(filePath: string): readonly string[] | undefined {
  const [top = '', second = '', ...rest] = filePath.split('/');
  switch (top) {
    case 'lib':
      return ['lib/'];
    case 'platform':
      return ['lib/', 'platform/'];
    case 'proto':
      return ['lib/', 'proto/'];
    case 'metrics':
      return ['lib/', 'metrics/'];
    case 'stack':
      return ['lib/', 'stack/'];
    case 'dashboard':
      if (second === 'server')
        return [
          ...SHARED,
          'manager/store/',
          'manager/rules/',
          'manager/access/core/',
          'manager/operations/alerts/core/',
          'manager/ca/',
          'dashboard/protocol.ts',
          'dashboard/server/',
        ];
      return ['lib/', 'proto/', 'stack/', 'dashboard/protocol.ts', 'dashboard/page/'];
    case 'docker-api':
      return [...SHARED, 'docker-api/'];
    case 'agent':
      return [...SHARED, 'registry/', ...agentRoomsFor(rest.length === 0 ? '' : second)];
    case 'registry':
      return ['lib/', 'platform/', 'registry/'];
    case 'runtime':
      return ['lib/', 'platform/', 'agent/containers/executor/', 'runtime/'];
    case 'cli':
      return [...SHARED, 'stack/', 'docker-api/', 'metrics/', 'playground/', 'cli/'];
    case 'playground':
      return [...SHARED, 'playground/'];
    case 'demo':
      return [...SHARED, 'playground/', 'cli/usage.ts', 'demo/'];
    case 'daemon':
      return [
        ...SHARED,
        'registry/',
        'docker-api/',
        'metrics/',
        'agent/',
        'manager/',
        ...daemonRoomsFor(rest.length === 0 ? '' : second),
        'dashboard/protocol.ts',
        'dashboard/server/',
      ];
    case 'manager': {
      const part = rest.length === 0 ? '' : second;
      return [
        ...SHARED,
        ...(MANAGER_IMPORTS[part] ?? [`manager/${part}/`, 'manager/rules/', 'manager/store/']),
      ];
    }
    default:
      return undefined;
  }
}

/** Finds imports that the architecture does not allow, and those from outside the repository. */
export const importRule: Rule = (files) =>
  typescriptOf(files).flatMap((file) => {
    const allowed = allowedImports(file.path);
    return importsOf(file).flatMap(({ target, line, specifier }) => {
      if (target === undefined) return [];
      if (target.startsWith('../'))
        return [problem(file, line, `imports ${specifier} outside the repository`)];
      // An import would run the program.
      if (target.endsWith('/main.ts')) return [problem(file, line, `imports the program ${target}`)];
      if (allowed === undefined || allowed.some((prefix) => target.startsWith(prefix))) return [];
      return [problem(file, line, `may not import ${target}`)];
    });
  });

/** Finds import cycles, also of types. */
export const cycleRule: Rule = (files) => {
  const sources = typescriptOf(files);
  const targets = new Map(
    sources.map((file) => [
      file.path,
      importsOf(file).flatMap(({ target }) => (target === undefined ? [] : [target])),
    ]),
  );
  const problems: string[] = [];
  const finished = new Set<string>();
  const visit = (filePath: string, trail: readonly string[]): void => {
    const start = trail.indexOf(filePath);
    if (start >= 0) {
      problems.push(`${filePath}:1: imports itself: ${[...trail.slice(start), filePath].join(' → ')}`);
      return;
    }
    if (finished.has(filePath)) return;
    for (const target of targets.get(filePath) ?? []) visit(target, [...trail, filePath]);
    finished.add(filePath);
  };
  for (const file of sources) visit(file.path, []);
  return problems;
};

/** The code that reads and writes formats, or translates for earlier releases. */
const KNOWS_FORMATS = ['proto/', 'manager/store/', 'manager/rules/earlier-releases/'];

/** Finds code that asks for the format of a release instead of an ability. */
export const abilityRule: Rule = (files) =>
  typescriptOf(files)
    .filter(({ path }) => isUnder(path, PRODUCT_FOLDERS) && !isUnder(path, KNOWS_FORMATS))
    .flatMap((file) =>
      file.code
        .filter(({ text }) => /^(?:(?:SECOND|THIRD|[A-Z]+TH)_FORMAT|requireFormat)$/.test(text))
        .map(({ text, line }) => problem(file, line, `uses ${text} instead of lib/domain/abilities.ts`)),
    );
