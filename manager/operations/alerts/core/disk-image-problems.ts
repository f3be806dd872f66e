import { nodeName } from '../../../../lib/cluster/nodes.ts';
import type { Node } from '../../../../lib/domain/objects.ts';
import { shortList } from '../../../../lib/lists.ts';
import { DAY_MS } from '../../../../lib/text/units.ts';
import type { StoreView } from '../../../store/store.ts';
import type { Condition } from './service-problems.ts';

const OUTDATED_STATE_MS = 7 * DAY_MS;

function copyConditions(node: Node): readonly Condition[] {
  const copies = node.copies?.items ?? [];
  if (copies.length === 0) return [];
  const addresses = shortList([...new Set(copies.map(({ address }) => address))]);
  return [
    {
      key: `copy/${node.id}`,
      object: `node/${nodeName(node)}`,
      stack: '',
      kind: 'node-copied',
      severity: 'warning',
      summary: `node ${nodeName(node)} at ${node.status.address} has a copy at ${addresses}`,
      cause: 'another machine was started from an image of its disk, and gets no tasks',
      help: `on ${addresses}: skep swarm leave --force`,
      sinceMs: Math.min(...copies.map(({ sinceMs }) => sinceMs)),
    },
  ];
}

function outdatedConditions({ cluster, nodes }: StoreView): readonly Condition[] {
  const sinceMs = cluster?.wentBackAtMs;
  if (sinceMs === undefined) return [];
  const managers = [...nodes.values()].filter(({ spec }) => spec.role === 'manager');
  const end =
    managers.length === 1 && cluster?.storeAddress === ''
      ? 'accept this state with skep swarm init --force-new-cluster'
      : 'the problem ends after a week';
  return [
    {
      key: 'state',
      object: 'swarm',
      stack: '',
      kind: 'state-outdated',
      severity: 'critical',
      summary: 'the swarm has gone back to an older state, as from a disk image of its manager',
      cause:
        'a node has seen later changes; volumes that were moved or restored since may point at older folders, and removed nodes, users and tokens are back',
      help: `check skep volume ls, skep service ls, skep node ls and skep grant ls; then ${end}`,
      sinceMs,
      untilMs: sinceMs + OUTDATED_STATE_MS,
    },
  ];
}

/** A worker never learns the unlock key, so it cannot lock what it has set aside. */
function keptStateConditions({ cluster, nodes }: StoreView): readonly Condition[] {
  if (cluster?.spec.autolockManagers !== true) return [];
  return [...nodes.values()].flatMap((node): Condition | [] => {
    const kept = node.description?.keptState;
    if (kept === undefined) return [];
    return {
      key: `kept-state/${node.id}`,
      object: `node/${nodeName(node)}`,
      stack: '',
      kind: 'state-exposed',
      severity: kept.isLocked ? 'hint' : 'warning',
      summary: `node ${nodeName(node)} has keys and secrets of the swarm that ${kept.isLocked ? 'a new unlock key' : 'autolock'} does not protect`,
      cause: 'it has set aside the state that it had as a manager',
      help: `if the swarm lacks nothing, on ${nodeName(node)}: rm -r /var/lib/skep/manager.outdated (or below its --data-root)`,
      sinceMs: node.updatedAtMs,
    };
  });
}

export function diskImageConditions(view: StoreView): readonly Condition[] {
  return [
    ...[...view.nodes.values()].flatMap(copyConditions),
    ...outdatedConditions(view),
    ...keptStateConditions(view),
  ];
}
