import { CERTIFICATE_LIST_FILE, mapFileName, serverOptions } from './configuration.ts';
import {
  type IngressPlan,
  MAP_FILES,
  type MapContent,
  type MapFile,
  type PlannedServer,
  type PlannedServers,
} from './ingress-plan.ts';
import { bySpecificity } from './route-lookup.ts';
import { poolOf } from './service-sections.ts';
import { CURRENT_WORKER } from './waiting.ts';
import type { ActualServer, WorkerState } from './worker-state.ts';

const ENABLE_COOKIES = 'enable dynamic-cookie backend';

/** A worker only gets routes if it `hasSections`: its configuration has all sections of the plan, and the same rules. */
export function workerCommands(
  plan: IngressPlan,
  worker: WorkerState,
  hasSections: boolean,
): readonly string[] {
  const servers = [...worker.servers].flatMap(([backend, actual]) =>
    serverCommands(backend, plan.servers.get(poolOf(backend)) ?? stillReady(plan, actual), actual),
  );
  const maps = MAP_FILES.filter((file) => hasSections || file !== 'routes').flatMap((file) =>
    mapCommands(file, plan.maps[file], worker.maps[file]),
  );
  // Certificates come before the redirects that need them.
  return [...servers, ...certificateCommands(plan, worker.certificates), ...maps];
}

/** A backend that the plan no longer has keeps its tasks, because workers use it until they have the new routes. */
function stillReady({ readyTasks }: IngressPlan, actual: ReadonlyMap<string, ActualServer>): PlannedServers {
  return new Map([...actual].filter(([name, { isOpen }]) => isOpen && readyTasks.has(name)));
}

function serverCommands(
  backend: string,
  planned: PlannedServers,
  actual: ReadonlyMap<string, ActualServer>,
): readonly string[] {
  const closed = [...actual].flatMap(([name, { isOpen }]) =>
    isOpen && !planned.has(name) && name !== CURRENT_WORKER
      ? [`set server ${backend}/${name} state maint`]
      : [],
  );
  const opened = [...planned].flatMap(([name, server]) =>
    openCommands(backend, name, server, actual.get(name)),
  );
  // New servers come first, so that the service always has a server.
  return [...opened, ...closed];
}

function openCommands(
  backend: string,
  serverName: string,
  server: PlannedServer,
  actual: ActualServer | undefined,
): readonly string[] {
  const name = `${backend}/${serverName}`;
  if (actual === undefined) {
    return [
      `add server ${name} ${serverOptions(backend, server)}`,
      // HAProxy 2.6 only computes the cookie of an added server with this command.
      ...(server.isSticky === true ? [`${ENABLE_COOKIES} ${backend}`] : []),
      `set server ${name} state ready`,
    ];
  }
  return [
    ...(actual.port === server.port ? [] : [`set server ${name} addr ${server.address} port ${server.port}`]),
    ...(actual.weight === server.weight ? [] : [`set server ${name} weight ${server.weight}`]),
    ...(actual.isOpen ? [] : [`set server ${name} state ready`]),
  ];
}

/** Returns the backends whose servers these commands change; undefined when they change something else. */
export function changedBackends(commands: readonly string[]): ReadonlySet<string> | undefined {
  const backends = new Set<string>();
  for (const command of commands) {
    if (command.startsWith(ENABLE_COOKIES)) continue;
    const backend = /^(?:add|set) server ([^/ ]+)\//.exec(command)?.[1];
    if (backend === undefined) return undefined;
    backends.add(backend);
  }
  return backends;
}

/** Returns the commands that delete disabled servers. HAProxy refuses to delete a server with open connections. */
export function removalCommands({ servers }: Pick<WorkerState, 'servers'>): readonly string[] {
  return [...servers].flatMap(([backend, actual]) =>
    [...actual].flatMap(([name, { isOpen }]) => (isOpen ? [] : [`del server ${backend}/${name}`])),
  );
}

/** Escapes the separators of commands and words. */
function escapeWord(text: string): string {
  return text.replaceAll(/[\\; ]/g, '\\$&');
}

/**
 * Narrow keys are written first and deleted last. So at any moment, a request finds the value that it had before or the
 * one that it has afterwards.
 */
function mapCommands(file: MapFile, planned: MapContent, actual: MapContent): readonly string[] {
  const name = mapFileName(file);
  const changed = [...planned].filter(([key, value]) => actual.get(key) !== value);
  const removed = [...actual.keys()].filter((key) => !planned.has(key));
  return [
    ...changed
      .sort(([one], [other]) => bySpecificity(one, other))
      .map(
        ([key, value]) =>
          `${actual.has(key) ? 'set' : 'add'} map ${name} ${escapeWord(key)} ${escapeWord(value)}`,
      ),
    ...removed
      .sort(bySpecificity)
      .reverse()
      .map((key) => `del map ${name} ${escapeWord(key)}`),
  ];
}

function certificateCommands({ certificates }: IngressPlan, actual: ReadonlySet<string>): readonly string[] {
  const planned = new Set(certificates.map(({ file }) => file));
  const added = certificates
    .filter(({ file }) => !actual.has(file))
    .flatMap(({ file, pem }) => [
      `new ssl cert ${file}`,
      `set ssl cert ${file} <<\n${pem}\n`,
      `commit ssl cert ${file}`,
      `add ssl crt-list ${CERTIFICATE_LIST_FILE} ${file}`,
    ]);
  const removed = [...actual].filter((file) => !planned.has(file));
  return [
    ...added,
    ...removed.flatMap((file) => [
      `del ssl crt-list ${CERTIFICATE_LIST_FILE} ${file}`,
      `del ssl cert ${file}`,
    ]),
  ];
}

/** Smaller than an HAProxy buffer, which must hold a whole request. */
const MAX_REQUEST_LENGTH = 12_000;

/**
 * Returns the texts that send commands to a worker through the socket of its master, one for each connection. A command
 * with a payload needs a separate connection, because a semicolon does not end it.
 */
export function requestTexts(pid: number, commands: readonly string[]): readonly string[] {
  const texts: string[] = [];
  let batch = '';
  const flush = (): void => {
    if (batch !== '') texts.push(`@!${pid}${batch};quit\n`);
    batch = '';
  };
  for (const command of commands) {
    const hasPayload = command.includes('\n');
    if (hasPayload || batch.length + command.length > MAX_REQUEST_LENGTH) flush();
    if (hasPayload) texts.push(`@!${pid} ${command}\nquit\n`);
    else batch += `;${command}`;
  }
  flush();
  return texts;
}
