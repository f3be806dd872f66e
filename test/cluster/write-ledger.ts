import type { Service, ServiceSpec } from '../../lib/domain/objects.ts';

/** The requested and acknowledged writes of one service. */
interface Entry {
  /** The last acknowledged specification. Undefined before that, and null after an acknowledged removal. */
  acknowledged: ServiceSpec | null | undefined;
  /** Later requests without a response, which may or may not have had an effect. */
  open: (ServiceSpec | null)[];
}

/** Records all writes of a test, to compare them with the managers' state after a fault. */
export interface WriteLedger {
  /** Records a write before it is sent. `null` means a removal. */
  asked(name: string, spec: ServiceSpec | null): void;
  acknowledged(name: string, spec: ServiceSpec | null): void;
  /** Returns the differences to the expected state, and accepts the result of unacknowledged writes. */
  compare(services: readonly Service[]): readonly string[];
  /** Returns the existing services and their specifications, as far as known. */
  present(): ReadonlyMap<string, ServiceSpec>;
  /** Returns whether the result of a write to this service is unknown. */
  isOpen(name: string): boolean;
  acknowledgedCount(): number;
}

/** Formats the parts of a specification that the test changes. */
function formatSpec(spec: ServiceSpec | null | undefined): string {
  if (spec === undefined) return 'missing';
  if (spec === null) return 'removed';
  const replicas = spec.mode.kind === 'replicated' ? spec.mode.replicas : 0;
  return `${replicas} replicas, labels ${JSON.stringify(spec.labels)}, env ${spec.task.container.env.join()}`;
}

function compareEntry(name: string, entry: Entry, found: ServiceSpec | undefined): string | undefined {
  const possible = [entry.acknowledged, ...entry.open].map((spec) => formatSpec(spec ?? undefined));
  const seen = formatSpec(found);
  if (!possible.includes(seen)) return `${name} is ${seen}; expected ${possible.join(' or ')}`;
  entry.acknowledged = found ?? (entry.acknowledged === undefined ? undefined : null);
  entry.open = [];
  return undefined;
}

export function createWriteLedger(): WriteLedger {
  const entries = new Map<string, Entry>();
  let count = 0;
  function entryOf(name: string): Entry {
    const entry = entries.get(name) ?? { acknowledged: undefined, open: [] };
    entries.set(name, entry);
    return entry;
  }
  return {
    asked: (name, spec) => void entryOf(name).open.push(spec),
    acknowledged(name, spec) {
      const entry = entryOf(name);
      entry.acknowledged = spec;
      entry.open = [];
      count++;
    },
    compare(services) {
      const found = new Map(services.map(({ spec }) => [spec.name, spec]));
      return [...entries].flatMap(([name, entry]) => compareEntry(name, entry, found.get(name)) ?? []);
    },
    present: () =>
      new Map(
        [...entries].flatMap(([name, { acknowledged: spec }]) => (spec ? [[name, spec] as const] : [])),
      ),
    isOpen: (name) => entryOf(name).open.length > 0,
    acknowledgedCount: () => count,
  };
}
