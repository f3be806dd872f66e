import type { Change, Service, StoreObject } from '../../../lib/domain/objects.ts';
import type { StoreView } from '../store.ts';
import type { ServiceLookup } from './indexes.ts';
import { createServiceIndex } from './indexes.ts';
import { withoutUnwantedPorts } from './node-use.ts';

/** A table with some objects replaced. Undefined in `changed` hides an object. */
function tableWith<Value>(
  base: ReadonlyMap<string, Value>,
  changed: ReadonlyMap<string, Value | undefined>,
): ReadonlyMap<string, Value> {
  const get = (id: string) => (changed.has(id) ? changed.get(id) : base.get(id));
  const copy = (): ReadonlyMap<string, Value> => {
    if (changed.size === 0) return base;
    const all = new Map(base);
    for (const [id, value] of changed) {
      if (value === undefined) all.delete(id);
      else all.set(id, value);
    }
    return all;
  };
  return {
    get,
    has: (id) => get(id) !== undefined,
    get size() {
      let { size } = base;
      for (const [id, value] of changed) size += Number(value !== undefined) - Number(base.has(id));
      return size;
    },
    keys: () => copy().keys(),
    values: () => copy().values(),
    entries: () => copy().entries(),
    [Symbol.iterator]: () => copy().entries(),
    forEach: (callback) => copy().forEach(callback),
  };
}

/** The state with changes that are not stored. Unlike a draft it copies nothing, until a table is read as a whole. */
export interface Overlay {
  /** Shows the changes in what services refer to and in its users; all else is as stored. */
  readonly view: StoreView;
  /** Shows another service under the ID, or none. */
  setService(id: string, service: Service | undefined): void;
}

/** Returns an overlay with the changes, except those of services. */
export function createOverlay(base: StoreView, changes: readonly Change[]): Overlay {
  const after = <Value extends StoreObject>(kind: Value['kind'], table: ReadonlyMap<string, Value>) => {
    const changed = new Map<string, Value | undefined>();
    for (const change of changes) {
      if (change.kind === 'remove' && change.objectKind === kind) changed.set(change.id, undefined);
      if (change.kind === 'put' && change.object.kind === kind)
        changed.set(change.object.id, change.object as Value);
    }
    return changed.size === 0 ? table : tableWith(table, changed);
  };
  const changed = new Map<string, Service | undefined>();
  const index = createServiceIndex(tableWith(new Map<string, Service>(), changed));
  const find = (ask: (lookup: ServiceLookup) => readonly Service[]) => [
    ...ask(base.servicesBy).filter(({ id }) => !changed.has(id)),
    ...ask(index),
  ];
  return {
    view: {
      ...base,
      services: tableWith(base.services, changed),
      networks: after('network', base.networks),
      secrets: after('secret', base.secrets),
      configs: after('config', base.configs),
      volumes: after('volume', base.volumes),
      backups: after('backup', base.backups),
      repositories: after('repository', base.repositories),
      attachments: after('attachment', base.attachments),
      tasksOfNetwork(networkId) {
        const tasks = after('task', base.tasks);
        return base.tasksOfNetwork(networkId).flatMap(({ id }) => tasks.get(id) ?? []);
      },
      servicesBy: {
        named: (name) => find((lookup) => lookup.named(name)),
        onPort: (port) => find((lookup) => lookup.onPort(port)),
        withAlias: (alias) => find((lookup) => lookup.withAlias(alias)),
        onDomain: (address) => find((lookup) => lookup.onDomain(address)),
        withDomains: () => find((lookup) => lookup.withDomains()),
        onWeb: () => find((lookup) => lookup.onWeb()),
        ownProxies: () => find((lookup) => lookup.ownProxies()),
        referringTo: (kind, key) => find((lookup) => lookup.referringTo(kind, key)),
      },
    },
    setService(id, service) {
      const isStored = service === base.services.get(id);
      const next = isStored || service === undefined ? undefined : withoutUnwantedPorts(service);
      index.update(changed.get(id), next);
      if (isStored) changed.delete(id);
      else changed.set(id, next);
    },
  };
}
