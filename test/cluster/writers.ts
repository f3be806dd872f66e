import type { ServiceSpec } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { ask, eventually, pause, specOf, type TestCluster } from './test-cluster.ts';
import type { WriteLedger } from './write-ledger.ts';

/** A writer with more services removes one, so that a fast machine does not create a larger cluster. */
const SERVICES_PER_WRITER = 3;
const MAX_REPLICAS = 3;
/** The pause between writes, because the resulting tasks need processor time. */
const WRITE_PAUSE_MS = 20;

export type Random = () => number;

/** Sends a request to a manager. */
export type Ask = <Answer>(question: Parameters<typeof ask<Answer>>[1]) => Promise<Answer>;

/** Returns a random item, or undefined if there are none. */
export function pick<Item>(items: readonly Item[], random: Random): Item | undefined {
  return items[Math.floor(random() * items.length)];
}

/** Uses SIGKILL, because `sleep` ignores other signals as the first process of a container. */
export function newSpec(name: string, write: number, replicas: number): ServiceSpec {
  const flags = { name, replicas: String(replicas), stopSignal: 'SIGKILL', label: [`write=${write}`] };
  return specOf('hello-web:1', ['sleep', '100000'], { ...flags, env: [`WRITE=${write}`] });
}

/** Changes the number of replicas, the label, or the environment, which replaces the tasks. */
function changedSpec(spec: ServiceSpec, write: number, random: Random): ServiceSpec {
  const labels = { write: String(write) };
  const kind = random();
  if (kind < 0.4) {
    const replicas = Math.floor(random() * (MAX_REPLICAS + 1));
    return { ...spec, labels, mode: { kind: 'replicated', replicas } };
  }
  if (kind < 0.7) return { ...spec, labels };
  const container = { ...spec.task.container, env: [`WRITE=${write}`] };
  return { ...spec, labels, task: { ...spec.task, container } };
}

export interface Writer {
  readonly ledger: WriteLedger;
  /** Part of the names of the writer's services. */
  readonly writer: number;
  readonly random: Random;
  readonly stopped: () => boolean;
  readonly ask: Ask;
}

/** Writes until the writer is stopped. The ledger records each write before it is sent. */
export async function writeUntil(options: Writer): Promise<void> {
  while (!options.stopped()) {
    await writeOnce(options);
    await pause(WRITE_PAUSE_MS);
  }
}

/** Creates, changes or removes one service of the writer, except for services in an unknown state. */
export async function writeOnce({ ledger, writer, random, ask: send }: Writer): Promise<void> {
  const prefix = `w${writer}-`;
  const mine = [...ledger.present()].filter(([name]) => name.startsWith(prefix) && !ledger.isOpen(name));
  const [name = '', spec] = pick(mine, random) ?? [];
  const write = Math.floor(random() * 1e9);
  if (spec === undefined || random() < 0.2) {
    const fresh = newSpec(`${prefix}${write}`, write, 1 + Math.floor(random() * 2));
    ledger.asked(fresh.name, fresh);
    await send((call) => call.createService({ spec: fresh }));
    ledger.acknowledged(fresh.name, fresh);
  } else if (mine.length > SERVICES_PER_WRITER) {
    ledger.asked(name, null);
    await send((call) => call.removeService({ reference: name }));
    ledger.acknowledged(name, null);
  } else {
    const next = changedSpec(spec, write, random);
    ledger.asked(name, next);
    await send((call) => call.updateService({ reference: name, version: 0, spec: next, rollback: false }));
    ledger.acknowledged(name, next);
  }
}

/** The errors that a manager may return during faults. They do not indicate a lost write. */
const EXPECTED_ERRORS = ['NOT_LEADER', 'UNAVAILABLE', 'DEADLINE_EXCEEDED', 'RESOURCE_EXHAUSTED', 'CANCELLED'];

export interface WriteTally {
  readonly refusals: Map<string, number>;
  longestSilenceMs: number;
  lastWriteAtMs: number;
}

export function newTally(): WriteTally {
  return { refusals: new Map(), longestSilenceMs: 0, lastWriteAtMs: Date.now() };
}

/** Writes through random managers, and continues after expected errors. */
export async function keepWriting(
  cluster: TestCluster,
  managers: readonly string[],
  pauseMs: number,
  tally: WriteTally,
  options: Omit<Writer, 'ask'>,
): Promise<void> {
  while (!options.stopped()) {
    const host = pick(managers, options.random);
    try {
      await writeOnce({ ...options, ask: (question) => ask(cluster, question, host) });
      tally.longestSilenceMs = Math.max(tally.longestSilenceMs, Date.now() - tally.lastWriteAtMs);
      tally.lastWriteAtMs = Date.now();
    } catch (thrown) {
      if (!(thrown instanceof SkepError) || !EXPECTED_ERRORS.includes(thrown.code)) throw thrown;
      tally.refusals.set(thrown.code, (tally.refusals.get(thrown.code) ?? 0) + 1);
    }
    await pause(pauseMs);
  }
}

/** Waits until all managers have the acknowledged writes. */
export async function awaitAcknowledged(
  cluster: TestCluster,
  managers: readonly string[],
  ledger: WriteLedger,
): Promise<void> {
  // The first comparison determines the result of unacknowledged writes, which all managers must share.
  for (const host of managers) {
    await eventually(`every acknowledged write on ${host}`, async () => {
      const { services } = await ask(cluster, (call) => call.listServices({}), host);
      return ledger.compare(services).join('; ');
    });
  }
}
