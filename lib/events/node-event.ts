import type { Event, Labels } from '../domain/objects.ts';

export interface NodeObject {
  readonly type: 'container' | 'image' | 'volume' | 'network';
  readonly id: string;
  readonly attributes: Labels;
  /** A container's state: `created`, `running`, `paused`, `exited`; empty for other objects. */
  readonly state: string;
  /** A container's health; empty = no health check, or unknown. */
  readonly health: string;
  readonly exitCode?: number;
  /** The networks and volumes of a running container; absent = none. */
  readonly uses?: readonly Use[];
}

/** A network that a container joined, or a volume mounted in it. */
export interface Use {
  readonly type: 'network' | 'volume';
  readonly id: string;
  readonly attributes: Labels;
  /** The attributes of the `disconnect` or `unmount` event. */
  readonly attributesAfter: Labels;
}

const CREATE_ACTIONS: Readonly<Record<NodeObject['type'], string>> = {
  container: 'create',
  image: 'tag',
  volume: 'create',
  network: 'create',
};
const REMOVE_ACTIONS: Readonly<Record<NodeObject['type'], string>> = {
  container: 'destroy',
  image: 'untag',
  volume: 'destroy',
  network: 'destroy',
};

/** Returns the actions between two states of a container, in Docker's words. */
function actionsBetween(before: string, after: string): readonly string[] {
  if (before === after) return [];
  if (before === 'paused' && after === 'running') return ['unpause'];
  if (after === 'paused') return before === 'running' ? ['pause'] : ['start', 'pause'];
  if (after === 'running') return ['start'];
  // A paused container is resumed before a signal can stop it.
  if (before === 'paused') return ['unpause', 'die'];
  return before === 'running' ? ['die'] : [];
}

const STATES_IN_USE: ReadonlySet<string> = new Set(['running', 'paused']);

function usesOf(object: NodeObject | undefined): readonly Use[] {
  return object !== undefined && STATES_IN_USE.has(object.state) ? (object.uses ?? []) : [];
}

function usesOnlyIn(uses: readonly Use[], excluded: readonly Use[]): readonly Use[] {
  return uses.filter(({ type, id }) => !excluded.some((use) => use.type === type && use.id === id));
}

/**
 * Returns the events between two observations of an object, in Docker's order; undefined = the object does not exist.
 */
export function nodeEvents(
  before: NodeObject | undefined,
  after: NodeObject | undefined,
  nowMs: number,
): readonly Event[] {
  const object = after ?? before;
  if (object === undefined) return [];
  const { type, id, attributes } = object;
  const common = { scope: 'local' as const, timeMs: nowMs };
  const event = (action: string, extraAttributes: Labels = {}): Event => ({
    type,
    action,
    id,
    attributes: { ...attributes, ...extraAttributes },
    ...common,
  });
  const [usesBefore, usesAfter] = [usesOf(before), usesOf(after)];
  const useEvent = (use: Use, action: string, useAttributes: Labels): Event => ({
    type: use.type,
    action,
    id: use.id,
    attributes: { container: id, ...useAttributes },
    ...common,
  });
  const begun = usesOnlyIn(usesAfter, usesBefore).map((use) =>
    useEvent(use, use.type === 'network' ? 'connect' : 'mount', use.attributes),
  );
  const ended = usesOnlyIn(usesBefore, usesAfter).map((use) =>
    useEvent(use, use.type === 'network' ? 'disconnect' : 'unmount', use.attributesAfter),
  );
  const actions = actionsBetween(before?.state ?? 'created', after?.state ?? 'exited');
  // As in Docker, `die` comes before `disconnect` and `unmount`, and `start` comes after `connect` and `mount`.
  const [actionsBefore, actionsAfter] = actions.includes('die') ? [actions, []] : [[], actions];
  const oldName = before?.attributes.name;
  const isRenamed = before !== undefined && oldName !== attributes.name;
  const hasNewHealth = after !== undefined && !['', 'starting', before?.health].includes(after.health);
  return [
    ...(before === undefined ? [event(CREATE_ACTIONS[type])] : []),
    ...(isRenamed ? [event('rename', type === 'container' ? { oldName: `/${oldName}` } : {})] : []),
    ...actionsBefore.map((action) =>
      event(action, action === 'die' ? { exitCode: String(object.exitCode ?? 0) } : {}),
    ),
    ...ended,
    ...begun,
    ...actionsAfter.map((action) => event(action)),
    ...(hasNewHealth ? [event(`health_status: ${after.health}`)] : []),
    ...(after === undefined ? [event(REMOVE_ACTIONS[type])] : []),
  ];
}
