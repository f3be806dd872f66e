// The part of a manager that serves the dashboard: its store, the connections of pages, and the web server.
import type { AddressInfo } from 'node:net';
import { addLink, noSessions } from '../../dashboard/server/core/sessions.ts';
import { createGate, newToken } from '../../dashboard/server/logins.ts';
import type { PageServices } from '../../dashboard/server/page-calls.ts';
import { createPageConnections } from '../../dashboard/server/page-connections.ts';
import { createPageServer } from '../../dashboard/server/page-server.ts';
import type { Task } from '../../lib/domain/objects.ts';
import { systemClock, systemRandom } from '../../platform/system-clock.ts';
import {
  nextId,
  puts,
  sampleCluster,
  sampleNode,
  sampleService,
} from '../control-plane/cluster-in-memory.ts';
import { createReplicaStore } from '../control-plane/store-in-memory.ts';
import { type TurnWatch, watchTurns } from '../control-plane/thread-time.ts';
import { serveQuestions } from '../raft/child.ts';

export interface ServerSettings {
  readonly services: number;
  readonly replicas: number;
  readonly nodes: number;
}

export type ServerQuestion =
  | { readonly kind: 'link' }
  /** With `watchesTurns`, the next figures include the longest event loop turn. This takes processor time. */
  | { readonly kind: 'figures'; readonly watchesTurns: boolean }
  /** Starts to change tasks at this rate. */
  | { readonly kind: 'change'; readonly perSecond: number };

/** The times are those since the last request. */
export interface ServerFigures {
  readonly processorMs: number;
  readonly longestTurnMs: number;
  readonly residentMb: number;
}

const MB = 1024 ** 2;
/** The pages of this benchmark make no calls. */
const NO_SERVICES = {} as PageServices;

async function fill({ services, replicas, nodes }: ServerSettings) {
  const store = createReplicaStore();
  const machines = Array.from({ length: nodes }, (_, place) => sampleNode(place));
  await store.update(() => puts([sampleCluster(), ...machines]));
  const tasks: Task[] = [];
  for (let number = 0; number < services; number++) {
    const service = sampleService(`service-${number}`, replicas);
    const { id: serviceId, spec, specVersion } = service;
    const own = Array.from({ length: replicas }, (_, place): Task => {
      const status = { state: 'RUNNING', timestampMs: Date.now(), message: 'started' } as const;
      return {
        ...{ kind: 'task', id: nextId(), version: 0, createdAtMs: 0, updatedAtMs: 0 },
        ...{ serviceId, serviceName: spec.name, slot: place + 1, specVersion, spec: spec.task },
        nodeId: machines[(number * replicas + place) % nodes]?.id ?? '',
        ...{ desiredState: 'RUNNING', status, statusAppliedAtMs: 0, attachments: [], ports: [] },
      };
    });
    await store.update(() => puts([service, ...own]));
    tasks.push(...own);
  }
  return { store, tasks };
}

serveQuestions(async (settings: ServerSettings) => {
  const { store, tasks } = await fill(settings);
  const sessions = noSessions();
  const seams = { clock: systemClock, random: systemRandom };
  const currentManager = () => ({ nodeId: 'bench', advertiseAddress: '', store });
  const pageConnections = createPageConnections({
    currentManager,
    services: NO_SERVICES,
    clock: systemClock,
  });
  const gate = createGate({
    ...{ sessions, pageConnections, ...seams },
    cookie: { name: () => 'skep', isSecure: false },
    hasManager: () => true,
    isKnown: () => true,
  });
  const pageAddress = { scheme: 'http', isKnownName: () => false } as const;
  const server = createPageServer({ pageAddress, gate, files: new Map(), log: () => undefined });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  let turns: TurnWatch | undefined;
  let before = process.cpuUsage();
  let changing: NodeJS.Timeout | undefined;
  let next = 0;
  const changeOne = (): void => {
    const task = tasks[next++ % tasks.length];
    if (task === undefined) return;
    const status = { ...task.status, timestampMs: Date.now(), message: `change ${next}` };
    void store.update(() => puts([{ ...task, status }]));
  };
  return async (message) => {
    const question = message as ServerQuestion;
    if (question.kind === 'link') {
      const token = newToken(systemRandom);
      addLink(sessions, token, 'viewer', Date.now());
      return `http://127.0.0.1:${port}/link/${token}`;
    }
    if (question.kind === 'change') {
      clearInterval(changing);
      if (question.perSecond > 0) changing = setInterval(changeOne, 1_000 / question.perSecond);
      return undefined;
    }
    const { user, system } = process.cpuUsage(before);
    const figures: ServerFigures = {
      processorMs: (user + system) / 1_000,
      longestTurnMs: turns?.takeLongestMs() ?? 0,
      residentMb: process.memoryUsage().rss / MB,
    };
    turns?.stop();
    turns = question.watchesTurns ? watchTurns() : undefined;
    before = process.cpuUsage();
    return figures;
  };
});
