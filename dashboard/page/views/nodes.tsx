import { useMemo, useState } from 'preact/hooks';
import { seesEverything } from '../../../lib/access/rights.ts';
import { managerCountWarning, nodeName } from '../../../lib/cluster/nodes.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { formatByteSize, formatMemory, NANO_PER_CPU } from '../../../lib/text/units.ts';
import type { NodeRow } from '../../protocol.ts';
import { askEach, useAnswer, useFreshAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { CallDialog } from '../parts/dialog.tsx';
import { Empty, Refused, Waiting } from '../parts/notices.tsx';
import { PlannedChange } from '../parts/plan.tsx';
import { Problems } from '../parts/problems.tsx';
import { type Column, Facts, Table } from '../parts/tables.tsx';
import { Tabs } from '../parts/tabs.tsx';
import { Sign } from '../parts/task-signs.tsx';
import { TaskTable } from '../parts/task-table.tsx';
import { byName, findRow } from '../state/cluster.ts';
import { type DiskPart, fullPercent, partsOfDisk } from '../state/disk-view.ts';
import { trafficText } from '../state/encryption-view.ts';
import { problemsOfNode } from '../state/problem-view.ts';
import { hrefOf } from '../state/route.ts';
import { hasEnded, isDesired } from '../state/task-view.ts';
import { commandLine, labelsOf, linesOf } from '../state/wanted.ts';
import { Containers, Images, Networks, Volumes } from './node-holdings.tsx';

function NodeState({ node }: { readonly node: NodeRow }) {
  const [first] = problemsOfNode(useLive().problems, node.name);
  const isReady = node.state === 'ready';
  return (
    <span class="state">
      <Sign tone={isReady ? (first === undefined ? 'running' : 'sick') : 'failed'} /> {node.state}{' '}
      {isReady && first !== undefined && <span class="badge">{first.problem.kind}</span>}
      {node.availability !== 'active' && <span class="badge">{node.availability}</span>}
    </span>
  );
}

function roleOf({ isLeader, role }: NodeRow): string {
  return isLeader ? 'manager (leader)' : role;
}

/** Asks the nodes that are ready. One that does not answer has no numbers. */
function useLoads(nodes: readonly NodeRow[]) {
  const ids = seesEverything(useLive().visitor)
    ? nodes.flatMap(({ id, state }) => (state === 'ready' ? id : []))
    : [];
  return useFreshAnswer(
    async (connection) => {
      const ask = (reference: string) => connection.call('nodeLoad', { reference }).catch(() => undefined);
      return new Map(await askEach(ids, async (id) => [id, await ask(id)] as const));
    },
    'loads',
    [ids.join()],
  ).answer;
}

function usedText(
  usedBytes: number | undefined,
  allBytes: number | undefined,
  format: (bytes: number) => string,
): string {
  if (!allBytes) return '';
  return usedBytes === undefined
    ? format(allBytes)
    : `${Math.round((usedBytes / allBytes) * 100)} % of ${format(allBytes)}`;
}

export function NodesView() {
  const { cluster, groups } = useLive();
  const nodes = useMemo(() => byName(cluster.nodes), [cluster.nodes]);
  const loads = useLoads(nodes);
  const tasksOf = ({ id }: NodeRow) =>
    (groups.byNode.get(id) ?? []).filter((task) => !hasEnded(task) && isDesired(task)).length;
  const columns: readonly Column<NodeRow>[] = [
    ['Name', ({ name }) => name],
    ['State', ({ state, availability }) => `${state} ${availability}`],
    ['Role', roleOf],
    ['Tasks', tasksOf],
    ['CPU', ({ nanoCpus }) => nanoCpus],
    ['Memory', ({ id, memoryBytes }) => loads?.get(id)?.usedMemoryBytes ?? memoryBytes],
    ['Disk', ({ id }) => loads?.get(id)?.usedDiskBytes],
    ['Address', ({ address }) => address],
    ['Version', ({ version }) => version],
  ];
  return (
    <>
      <header class="head">
        <h1>Nodes</h1>
      </header>
      <Table label="Nodes" columns={columns} rows={nodes}>
        {(node) => (
          <tr key={node.id}>
            <th scope="row">
              <a href={hrefOf('nodes', node.name)}>{node.name}</a>
            </th>
            <td>
              <NodeState node={node} />
            </td>
            <td>{roleOf(node)}</td>
            <td>{tasksOf(node)}</td>
            <td>{node.nanoCpus / NANO_PER_CPU}</td>
            <td>{usedText(loads?.get(node.id)?.usedMemoryBytes, node.memoryBytes, formatMemory)}</td>
            <td>
              {usedText(loads?.get(node.id)?.usedDiskBytes, loads?.get(node.id)?.diskBytes, formatByteSize)}
            </td>
            <td>{node.address}</td>
            <td>{node.version}</td>
          </tr>
        )}
      </Table>
    </>
  );
}

const AVAILABILITIES = {
  active: 'Resume scheduling',
  pause: 'Pause scheduling',
  drain: 'Drain',
} as const;
type Availability = keyof typeof AVAILABILITIES;

interface ActionProps {
  /** The node as it was when the dialog was opened. */
  readonly node: Node;
  readonly onClose: () => void;
}

/** Names the volumes whose data is only on this node. */
function OnlyCopies({ node, effect }: { readonly node: Node; readonly effect: string }) {
  const { answer } = useAnswer(
    (connection) => connection.call('listClusterVolumes', {}),
    'cluster volumes',
    [],
  );
  const names = (answer?.volumes ?? []).flatMap(({ name, nodeId, isOnlyCopy }) =>
    nodeId === node.id && isOnlyCopy === true ? [name] : [],
  );
  if (names.length === 0) return null;
  return (
    <p class="warning">
      {nodeName(node)} has the only copy of these volumes: {names.join(', ')}. {effect}
    </p>
  );
}

function ChangeAvailability({
  node,
  availability,
  onClose,
}: ActionProps & { readonly availability: Availability }) {
  const name = nodeName(node);
  const verb = AVAILABILITIES[availability];
  return (
    <PlannedChange
      title={availability === 'drain' ? `Drain ${name}` : `${verb} on ${name}`}
      verb={verb}
      change={{ kind: 'node', node, spec: { ...node.spec, availability } }}
      command={commandLine('skep', 'node', 'update', '--availability', availability, name)}
      onClose={onClose}
    >
      {availability === 'drain' && (
        <OnlyCopies
          node={node}
          effect="Tasks that are bound to a volume stay here and cannot restart, until it is moved."
        />
      )}
    </PlannedChange>
  );
}

function ChangeRole({ node, onClose }: ActionProps) {
  const { nodes } = useLive().cluster;
  const name = nodeName(node);
  const isPromotion = node.spec.role === 'worker';
  const managers = [...nodes.values()].filter(({ role }) => role === 'manager').length;
  const warning = managerCountWarning(managers + (isPromotion ? 1 : -1));
  return (
    <PlannedChange
      title={`${isPromotion ? 'Promote' : 'Demote'} ${name}`}
      verb={isPromotion ? 'Promote' : 'Demote'}
      change={{ kind: 'node', node, spec: { ...node.spec, role: isPromotion ? 'manager' : 'worker' } }}
      command={commandLine('skep', 'node', isPromotion ? 'promote' : 'demote', name)}
      onClose={onClose}
    >
      {warning !== undefined && <p class="warning">{warning.charAt(0).toUpperCase() + warning.slice(1)}.</p>}
    </PlannedChange>
  );
}

function ChangeLabels({ node, onClose }: ActionProps) {
  const before = labelLines(node.spec.labels);
  const [text, setText] = useState(before.join('\n'));
  const labels = labelsOf(linesOf(text));
  const isChanged = !isSameData(labels, node.spec.labels);
  const flags = [
    ...Object.keys(node.spec.labels).flatMap((key) => (key in labels ? [] : ['--label-rm', key])),
    ...labelLines(labels).flatMap((line) => (before.includes(line) ? [] : ['--label-add', line])),
  ];
  return (
    <PlannedChange
      title={`Labels of ${nodeName(node)}`}
      verb="Change"
      change={isChanged ? { kind: 'node', node, spec: { ...node.spec, labels } } : undefined}
      missing="Add, change or remove a label."
      command={commandLine('skep', 'node', 'update', ...flags, nodeName(node))}
      onClose={onClose}
    >
      <div class="fields">
        <label class="whole">
          Labels, one per line
          <textarea
            rows={4}
            placeholder="disk=ssd"
            spellcheck={false}
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
        </label>
      </div>
      <p class="faint">
        A service selects nodes by their labels with a constraint such as <code>node.labels.disk==ssd</code>.
      </p>
    </PlannedChange>
  );
}

function RemoveNode({ node, onClose }: ActionProps) {
  const name = nodeName(node);
  return (
    <CallDialog
      title={`Remove ${name}`}
      verb="Remove"
      isDangerous
      command={commandLine('skep', 'node', 'rm', name)}
      act={async (connection) => {
        await connection.call('removeNode', { reference: node.id, force: false });
        location.hash = hrefOf('nodes');
      }}
      onClose={onClose}
    >
      <p>
        The node is deleted from the cluster. Only a node that is down can be removed: run{' '}
        <code>skep swarm leave</code> on it first, or switch it off.
      </p>
      <OnlyCopies node={node} effect="Move or restore them first; only skep node rm --force gives them up." />
    </CallDialog>
  );
}

type Action = Availability | 'labels' | 'role' | 'remove';

function NodeActions({ node }: { readonly node: Node }) {
  const { mayOperate } = useLive();
  const [opened, setOpened] = useState<{ readonly action: Action; readonly node: Node }>();
  if (!mayOperate) return null;
  const { availability, role } = node.spec;
  const actions: readonly (readonly [Action, string])[] = [
    ...(Object.entries(AVAILABILITIES) as [Availability, string][]).filter(([to]) => to !== availability),
    ['labels', 'Labels'],
    ['role', role === 'worker' ? 'Promote' : 'Demote'],
    ['remove', 'Remove'],
  ];
  const props = opened && { node: opened.node, onClose: () => setOpened(undefined) };
  return (
    <div class="actions">
      {actions.map(([action, title]) => (
        <button key={action} type="button" onClick={() => setOpened({ action, node })}>
          {title} …
        </button>
      ))}
      {props !== undefined && opened?.action === 'labels' && <ChangeLabels {...props} />}
      {props !== undefined && opened?.action === 'role' && <ChangeRole {...props} />}
      {props !== undefined && opened?.action === 'remove' && <RemoveNode {...props} />}
      {props !== undefined && opened !== undefined && opened.action in AVAILABILITIES && (
        <ChangeAvailability {...props} availability={opened.action as Availability} />
      )}
    </div>
  );
}

function labelLines(labels: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(labels).map(([name, value]) => `${name}=${value}`);
}

/** Shows the load average of the whole machine, including programs outside Skep. */
function Load({ node }: { readonly node: NodeRow }) {
  const { answer } = useFreshAnswer(
    (connection) => connection.call('nodeLoad', { reference: node.id }),
    node.id,
  );
  return answer === undefined ? '–' : answer.loadAverage.toFixed(2);
}

function factsOf(row: NodeRow, node: Node | undefined, withLoad: boolean) {
  return [
    ['State', <NodeState node={row} />],
    ['Reason', row.message],
    ['Down for', row.downSinceMs !== undefined && <Ago ms={row.downSinceMs} isAge />],
    ['Role', roleOf(row)],
    ['Address', row.address],
    ['Traffic to other nodes', trafficText(row)],
    ['CPU', String(row.nanoCpus / NANO_PER_CPU)],
    ['Load (1 minute)', withLoad && row.state === 'ready' && <Load node={row} />],
    ['Memory', formatMemory(row.memoryBytes)],
    ['Platform', row.platform],
    ['Version', row.version],
    ['Labels', labelLines(row.labels).join(', ')],
    ['Devices', node?.description?.generic?.items.map(({ kind, count }) => `${count} ${kind}`).join(', ')],
  ] as const;
}

/** Shows a node: its containers, images, volumes and networks, and its availability. */
export function NodeView({ reference, part }: { readonly reference: string; readonly part: string }) {
  const { cluster, groups, isLoaded, visitor, problems } = useLive();
  const row = findRow(cluster.nodes, reference);
  const { answer, refusal } = useAnswer(
    (connection) =>
      row === undefined
        ? Promise.resolve(undefined)
        : (connection.call('getNode', { reference: row.id }) as Promise<Node>),
    row?.id ?? '',
    [row],
  );
  if (row === undefined) {
    return isLoaded ? <Empty command="skep node ls">There is no node {reference}.</Empty> : null;
  }
  return (
    <>
      <header class="head">
        <h1>{row.name}</h1>
        {answer !== undefined && <NodeActions node={answer} />}
      </header>
      {refusal !== undefined && <Refused refusal={refusal} />}
      <Problems of={problemsOfNode(problems, row.name)} />
      <Facts of={factsOf(row, answer, seesEverything(visitor))} />
      {seesEverything(visitor) ? (
        <Holdings row={row} node={answer} part={part} />
      ) : (
        <TaskTable tasks={groups.byNode.get(row.id) ?? []} withFormer={false} withNode={false} />
      )}
    </>
  );
}

/** What a node holds belongs to all stacks, so it needs a role for the whole swarm. */
function Holdings({ row, node, part }: { row: NodeRow; node: Node | undefined; part: string }) {
  return (
    <>
      <Tabs
        base={['nodes', row.name]}
        current={part}
        parts={[
          ['', 'Containers'],
          ['images', 'Images'],
          ['volumes', 'Volumes'],
          ['networks', 'Networks'],
          ['disk', 'Disk'],
        ]}
      />
      {part === '' && <Containers node={row} />}
      {part === 'images' && <Images node={node} />}
      {part === 'volumes' && <Volumes node={row} />}
      {part === 'networks' && <Networks node={row} />}
      {part === 'disk' && <Disk node={row} />}
    </>
  );
}

const BAR_WIDTH = 1_000;

/** A bar for the whole disk. The table below has the same numbers. */
function DiskBar({ parts }: { readonly parts: readonly DiskPart[] }) {
  const total = Math.max(
    1,
    parts.reduce((sum, { bytes = 0 }) => sum + bytes, 0),
  );
  let at = 0;
  return (
    <svg class="disk" viewBox={`0 0 ${BAR_WIDTH} 1`} preserveAspectRatio="none" aria-hidden="true">
      {parts.map(({ kind, bytes = 0 }) => {
        const width = (bytes / total) * BAR_WIDTH;
        at += width;
        return <rect key={kind} class={`share of-${kind}`} x={at - width} width={width} height={1} />;
      })}
    </svg>
  );
}

function Disk({ node }: { readonly node: NodeRow }) {
  const [refreshes, setRefreshes] = useState(0);
  const result = useAnswer((connection) => connection.call('nodeDisk', { reference: node.id }), node.id, [
    node.state,
    refreshes,
  ]);
  const disk = result.answer;
  if (disk === undefined) return <Waiting result={result} />;
  const parts = partsOfDisk(disk);
  return (
    <>
      <div class="bar">
        <p>
          <b>{fullPercent(disk)} % full</b>: {formatByteSize(disk.freeBytes)} of{' '}
          {formatByteSize(disk.sizeBytes)} are free on the disk that holds <code>{disk.folder}</code>.
        </p>
        <button type="button" onClick={() => setRefreshes(refreshes + 1)}>
          Refresh
        </button>
      </div>
      <DiskBar parts={parts} />
      <Table
        label="Disk usage"
        columns={[
          ['Used for', ({ title }) => title],
          ['Size', ({ bytes }) => bytes],
          ['Reclaimable', ({ reclaimableBytes }) => reclaimableBytes],
          ['Command to free it'],
        ]}
        rows={parts}
      >
        {({ kind, title, bytes, reclaimableBytes, command }) => (
          <tr key={kind}>
            <th scope="row">
              <span class={`swatch of-${kind}`} aria-hidden="true" /> {title}
            </th>
            <td>{bytes === undefined ? 'takes too long to measure' : formatByteSize(bytes)}</td>
            <td>{reclaimableBytes === undefined ? '' : formatByteSize(reclaimableBytes)}</td>
            <td>{command !== '' && reclaimableBytes !== 0 && <code>{command}</code>}</td>
          </tr>
        )}
      </Table>
      <p class="faint">Run the commands on this node. They ask before they remove anything.</p>
    </>
  );
}
