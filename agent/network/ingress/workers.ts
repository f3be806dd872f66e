import { SkepError } from '../../../lib/errors.ts';
import { CERTIFICATE_LIST_FILE, mapFileName } from './core/configuration.ts';
import {
  emptyMaps,
  type IngressPlan,
  MAP_FILES,
  type MapContent,
  type MapFile,
} from './core/ingress-plan.ts';
import { isLoginBackendOf } from './core/login-step.ts';
import { activityOf, type StatisticsRow, type TaskActivity } from './core/silent-tasks.ts';
import { SHOW_SWITCHES_COMMAND, withSwitches } from './core/switched-protocols.ts';
import { changedBackends, removalCommands, requestTexts, workerCommands } from './core/worker-commands.ts';
import {
  parseCertificateList,
  parseMap,
  parseProcesses,
  parseServers,
  type WorkerProcesses,
  type WorkerState,
} from './core/worker-state.ts';
import { askHaproxy } from './runtime-socket.ts';

/** The worker processes of HAProxy, reached through the socket of their master. */
export interface Workers {
  /** Returns undefined when HAProxy does not run. */
  processes(): Promise<WorkerProcesses | undefined>;
  /** Returns the digest of the configuration that a worker has loaded. */
  mark(pid: number): Promise<string>;
  /** Updates the current worker to match the plan. Rejects with a RefusedCommand if it refuses a command. */
  update(pid: number, plan: IngressPlan, hasSections: boolean): Promise<void>;
  /** Deletes the disabled servers. */
  clean(pid: number): Promise<void>;
  /** Forgets the state of the workers, so that the next update reads it again. */
  forget(): void;
  openRequests(): Promise<ReadonlyMap<string, number>>;
  /** Returns the counts of all workers by the name of the task. Interim statuses are no responses here. */
  activityOfServices(services: ReadonlySet<string>): Promise<ReadonlyMap<string, TaskActivity>>;
  /** The same for the questions to login services. */
  activityOfLogins(serviceIds: readonly string[]): Promise<ReadonlyMap<string, TaskActivity>>;
  /** Returns the counts of the current worker by the name of the task, for the backends with open requests. */
  activity(): Promise<ReadonlyMap<string, TaskActivity>>;
  /** HAProxy 2.7 and later answer when they have loaded the configuration, and earlier versions at once. */
  reload(timeoutMs: number): Promise<void>;
}

export class RefusedCommand extends SkepError {}

/** If more backends than this have changed, the state of all servers is read at once. */
const MAX_CHANGED_BACKENDS = 20;

export function connectWorkers(socketPath: string): Workers {
  const cachedStates = new Map<number, WorkerState>();
  const ask = async (pid: number, ...commands: readonly string[]): Promise<string> => {
    let answers = '';
    for (const text of requestTexts(pid, commands)) answers += await askHaproxy(socketPath, text);
    return answers;
  };

  async function processes(): Promise<WorkerProcesses | undefined> {
    const answer = await askHaproxy(socketPath, 'show proc;quit\n').catch(() => undefined);
    if (answer === undefined) return undefined;
    const found = parseProcesses(answer);
    for (const pid of cachedStates.keys())
      if (pid !== found.current && !found.old.includes(pid)) cachedStates.delete(pid);
    return found;
  }

  async function read(pid: number): Promise<WorkerState> {
    const maps: Record<MapFile, MapContent> = emptyMaps();
    for (const file of MAP_FILES) maps[file] = parseMap(await ask(pid, `show map ${mapFileName(file)}`));
    return {
      servers: parseServers(await ask(pid, 'show backend'), await ask(pid, 'show servers state')),
      maps,
      certificates: parseCertificateList(await ask(pid, `show ssl crt-list ${CERTIFICATE_LIST_FILE}`)),
    };
  }

  /** Returns a worker's state after the commands. If only a few backends have changed, reads only those. */
  async function readAfter(
    pid: number,
    state: WorkerState,
    commands: readonly string[],
  ): Promise<WorkerState> {
    const changed = changedBackends(commands);
    if (changed === undefined || changed.size > MAX_CHANGED_BACKENDS) return read(pid);
    const answers = await ask(pid, ...[...changed].map((backend) => `show servers state ${backend}`));
    const servers = new Map([...state.servers, ...parseServers([...changed].join('\n'), answers)]);
    return { ...state, servers };
  }

  async function update(pid: number, plan: IngressPlan, hasSections: boolean): Promise<void> {
    const state = cachedStates.get(pid) ?? (await read(pid));
    cachedStates.delete(pid);
    const commands = workerCommands(plan, state, hasSections);
    const answers = await ask(pid, ...commands);
    const after = commands.length === 0 ? state : await readAfter(pid, state, commands);
    // HAProxy has refused a command if it is still needed afterwards.
    const [refused] = workerCommands(plan, after, hasSections);
    if (refused !== undefined) {
      throw new RefusedCommand('INTERNAL', `HAProxy refused "${refused.split('\n')[0]}": ${answers.trim()}`);
    }
    cachedStates.set(pid, after);
  }

  /** Returns the answers of all workers, one after the other. */
  async function askAll(commandsOf: (pid: number) => Promise<readonly string[]>): Promise<string> {
    const found = await processes();
    const pids = found === undefined ? [] : [found.current ?? 0, ...found.old].filter((pid) => pid > 0);
    let answers = '';
    for (const pid of pids) answers += await ask(pid, ...(await commandsOf(pid)));
    return answers;
  }

  async function activityIn(
    isWanted: (backend: string) => boolean,
  ): Promise<ReadonlyMap<string, TaskActivity>> {
    const statistics = await askAll(async (pid) => {
      const servers = cachedStates.get(pid)?.servers ?? parseServers(await ask(pid, 'show backend'), '');
      return [...servers.keys()].filter(isWanted).map(serversCommand);
    });
    return activityOf(parseStatistics(statistics).map(withoutAttempts));
  }

  return {
    processes,
    mark: async (pid) => /^Description: (.*)$/im.exec(await ask(pid, 'show info'))?.[1]?.trim() ?? '',
    update,
    async clean(pid) {
      const state = cachedStates.get(pid) ?? (await read(pid));
      const commands = removalCommands(state);
      if (commands.length > 0) cachedStates.delete(pid);
      await ask(pid, ...commands);
    },
    forget: () => cachedStates.clear(),
    async openRequests() {
      const open = new Map<string, number>();
      for (const { pxname = '', scur } of parseStatistics(await askAll(async () => [ALL_BACKENDS_COMMAND]))) {
        const [service = ''] = pxname.split(':');
        if (service !== '') open.set(service, (open.get(service) ?? 0) + Number(scur));
      }
      return open;
    },
    async activityOfServices(services) {
      const activity = await activityIn((backend) => services.has(backend.split(':')[0] ?? ''));
      return withSwitches(activity, await askAll(async () => [SHOW_SWITCHES_COMMAND]));
    },
    activityOfLogins: (ids) => activityIn((backend) => ids.some((id) => isLoginBackendOf(backend, id))),
    async activity() {
      const pid = (await processes())?.current;
      return pid === undefined ? new Map() : readActivity((...commands) => ask(pid, ...commands));
    },
    reload: async (timeoutMs) => void (await askHaproxy(socketPath, 'reload\n', timeoutMs)),
  };
}

/** The arguments are a backend or -1 for all, a type (2 = backends, 4 = servers), and -1 for all servers. */
const ALL_BACKENDS_COMMAND = 'show stat -1 2 -1';

function serversCommand(backend = ''): string {
  return `show stat ${backend} 4 -1`;
}

/** HAProxy counts each attempt to connect as a session, and each interim status as a response. */
function withoutAttempts(row: StatisticsRow): StatisticsRow {
  const requests = Math.max(0, Number(row.stot) - Number(row.wretr) - Number(row.wredis));
  return { ...row, stot: String(requests), hrsp_1xx: '0' };
}

async function readActivity(ask: (...commands: readonly string[]) => Promise<string>) {
  const busy = parseStatistics(await ask(ALL_BACKENDS_COMMAND)).filter(({ scur }) => Number(scur) > 0);
  return activityOf(parseStatistics(await ask(...busy.map(({ iid }) => serversCommand(iid)))));
}

/** Reads answers to `show stat`, whose first line names the columns. */
function parseStatistics(text: string): readonly StatisticsRow[] {
  let columns: readonly string[] = [];
  return text.split('\n').flatMap((line) => {
    if (line.startsWith('# ')) columns = line.slice(2).split(',');
    if (line === '' || line.startsWith('#')) return [];
    const values = line.split(',');
    return [Object.fromEntries(columns.map((column, index) => [column, values[index]]))];
  });
}
