import { useMemo, useState } from 'preact/hooks';
import { seesEverything } from '../../../lib/access/rights.ts';
import type { Volume } from '../../../lib/domain/objects.ts';
import { shortList } from '../../../lib/lists.ts';
import { formatByteSize } from '../../../lib/text/units.ts';
import type { HeldVolume } from '../../../proto/generated/skep.js';
import type { NodeRow } from '../../protocol.ts';
import type { Connection } from '../live/connection.ts';
import { askEach, refusalOf, useAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { CallDialog, TextField } from '../parts/dialog.tsx';
import { Empty } from '../parts/notices.tsx';
import { type Column, RowAction, ServiceLinks, Table } from '../parts/tables.tsx';
import { byName } from '../state/cluster.ts';
import { hrefOf } from '../state/route.ts';
import { knownVolumes } from '../state/task-groups.ts';
import { userLabel } from '../state/task-view.ts';
import { commandLine } from '../state/wanted.ts';
import { Copies, LostVolume, StackVolumes } from './stack-volumes.tsx';

/** A volume on one node. Its size and users are unknown when the node does not answer. */
interface VolumeOnNode {
  readonly node: NodeRow;
  readonly name: string;
  readonly held: HeldVolume | undefined;
}

interface NodeAnswer {
  readonly node: NodeRow;
  readonly volumes: readonly HeldVolume[];
  readonly total: number;
  /** Why the node did not answer; otherwise empty. */
  readonly problem: string;
}

async function askNode(connection: Connection, node: NodeRow): Promise<NodeAnswer> {
  try {
    const { volumes, total } = await connection.call('nodeVolumes', { reference: node.id });
    return { node, volumes, total, problem: '' };
  } catch (thrown) {
    return { node, volumes: [], total: 0, problem: refusalOf(thrown).message };
  }
}

function CreateVolume({ onClose, onDone }: { readonly onClose: () => void; readonly onDone: () => void }) {
  const { cluster } = useLive();
  const nodes = byName(cluster.nodes).filter(({ state }) => state === 'ready');
  const [name, setName] = useState('');
  const [nodeId, setNodeId] = useState(nodes[0]?.id ?? '');
  const nodeNameOf = (id: string): string => cluster.nodes.get(id)?.name ?? id;
  return (
    <CallDialog
      title="Create a volume"
      verb="Create"
      isReady={name !== '' && nodeId !== ''}
      command={commandLine('skep', 'volume', 'create', '--node', nodeNameOf(nodeId), name)}
      act={async (connection) => {
        const spec = { name, labels: {}, scope: 'one-node' } as const;
        await connection.call('createClusterVolume', { spec, node: nodeId });
        onDone();
      }}
      onClose={onClose}
    >
      <div class="fields">
        <TextField label="Name" isRequired value={name} onText={setName} />
        <label>
          Node
          <select value={nodeId} onInput={(event) => setNodeId(event.currentTarget.value)}>
            {nodes.map((node) => (
              <option key={node.id} value={node.id}>
                {node.name}
              </option>
            ))}
          </select>
        </label>
      </div>
      <p class="faint">The data is on this node, and tasks that mount the volume run there.</p>
    </CallDialog>
  );
}

interface VolumeDialog {
  readonly volume: VolumeOnNode;
  readonly onClose: () => void;
  readonly onDone: () => void;
}

function MoveVolume({ volume: { name, node }, onClose, onDone }: VolumeDialog) {
  const { cluster } = useLive();
  const others = byName(cluster.nodes).filter(({ state, id }) => state === 'ready' && id !== node.id);
  const [toNode, setToNode] = useState(others[0]?.name ?? '');
  return (
    <CallDialog
      title={`Move ${name} to another node`}
      verb="Move"
      isReady={toNode !== ''}
      command={commandLine('skep', 'volume', 'move', name, '--to', toNode)}
      act={async (connection) => {
        await connection.call('moveVolume', { name, toNode, fromNode: node.name });
        onDone();
      }}
      onClose={onClose}
    >
      <div class="fields">
        <label>
          New node
          <select value={toNode} onInput={(event) => setToNode(event.currentTarget.value)}>
            {others.map((other) => (
              <option key={other.id} value={other.name}>
                {other.name}
              </option>
            ))}
          </select>
        </label>
      </div>
      <p class="faint">
        Tasks that mount the volume move with it. They stop only while the last changes are copied. The old
        copy stays on {node.name}.
      </p>
    </CallDialog>
  );
}

function RemoveVolume({ volume: { name, node }, onClose, onDone }: VolumeDialog) {
  const users = byName(useLive().cluster.services).filter(({ volumes }) => volumes.includes(name));
  return (
    <CallDialog
      title={`Remove ${name} from ${node.name}`}
      verb="Remove"
      isDangerous
      command={commandLine('skep', 'volume', 'rm', name)}
      act={async (connection) => {
        await connection.call('removeNodeVolume', { reference: node.id, name });
        onDone();
      }}
      onClose={onClose}
    >
      <p>
        The data of this volume on {node.name} is deleted and cannot be restored. A volume that a container
        uses cannot be removed. Run the command on {node.name}.
      </p>
      {users.length > 0 && (
        <p class="warning">
          {name} is mounted by {shortList(users.map((service) => service.name))}. If this is its data, the
          next task starts with an empty volume.
        </p>
      )}
    </CallDialog>
  );
}

/** Returns the state of a move, or why the last one failed. */
function moveText(volume: Volume | undefined, nodeNameOf: (id: string) => string): string {
  if (volume?.move !== undefined) return `Moving to ${nodeNameOf(volume.move.toNodeId)}`;
  const { problem, toNodeId = '' } = volume?.lastMove ?? {};
  return problem === undefined ? '' : `Not moved to ${nodeNameOf(toNodeId)}: ${problem}`;
}

export function VolumesView() {
  if (seesEverything(useLive().visitor)) return <AllVolumes />;
  return (
    <>
      <header class="head">
        <h1>Volumes</h1>
      </header>
      <StackVolumes />
    </>
  );
}

/** Shows the volumes of all nodes that answer. */
function AllVolumes() {
  const { cluster, groups, mayOperate } = useLive();
  const [refreshes, setRefreshes] = useState(0);
  const [isCreating, setCreating] = useState(false);
  const [opened, setOpened] = useState<{ Dialog: typeof MoveVolume; volume: VolumeOnNode }>();
  const refresh = () => setRefreshes((count) => count + 1);
  const nodes = useMemo(() => byName(cluster.nodes), [cluster.nodes]);
  const result = useAnswer((connection) => askEach(nodes, (node) => askNode(connection, node)), 'volumes', [
    refreshes,
    nodes.map(({ id, state }) => id + state).join(),
  ]);
  const known = useAnswer((connection) => connection.call('listClusterVolumes', {}), 'cluster volumes', [
    refreshes,
  ]);
  const clusterVolumes = new Map(
    (known.answer?.volumes ?? []).flatMap(({ name, nodeId, volume }) =>
      volume?.nodeId === nodeId ? [[`${nodeId} ${name}`, volume] as const] : [],
    ),
  );
  const nodeNameOf = (id: string): string => cluster.nodes.get(id)?.name ?? id;
  const answers = result.answer ?? [];
  const services = byName(cluster.services);
  const reported = known.answer?.volumes;
  const namesOn = ({ id }: NodeRow): readonly string[] =>
    reported?.flatMap(({ name, nodeId }) => (nodeId === id ? [name] : [])) ??
    knownVolumes(id, services, groups);
  const replicated = new Map(
    reported?.flatMap(({ name, replication }) => (replication ? [[name, replication]] : [])),
  );
  const copiesOf = (name: string, node: NodeRow) =>
    [replicated.get(name)].find((one) => one?.nodeNames.includes(node.name));
  const isStandby = (name: string, node: NodeRow) => copiesOf(name, node)?.nodeNames[1] === node.name;
  const listed = answers.flatMap(({ node, volumes, problem }): readonly VolumeOnNode[] =>
    problem === ''
      ? volumes
          .filter(({ anonymous, name }) => !anonymous && !isStandby(name, node))
          .map((held) => ({ node, name: held.name, held }))
      : namesOn(node).map((name) => ({ node, name, held: undefined })),
  );
  const usersOf = ({ name }: VolumeOnNode) => services.filter(({ volumes }) => volumes.includes(name));
  const columns: readonly Column<VolumeOnNode>[] = [
    ['Volume', ({ name }) => name],
    ['Node', ({ node }) => node.name],
    ['Services', (volume) => usersOf(volume).length],
    ['In use by', ({ held }) => held?.users.length],
    ['Size', ({ held }) => held?.usedBytes],
    ['Created', ({ held }) => held?.createdAtMs],
    ...(mayOperate ? ([['Actions']] as const) : []),
  ];
  return (
    <>
      <header class="head">
        <h1>Volumes</h1>
        <div class="actions">
          <button type="button" onClick={refresh}>
            Refresh
          </button>
          {mayOperate && (
            <button type="button" class="main" onClick={() => setCreating(true)}>
              Create a volume
            </button>
          )}
        </div>
      </header>
      {isCreating && <CreateVolume onClose={() => setCreating(false)} onDone={refresh} />}
      {result.answer === undefined && <p class="faint">Asking the nodes …</p>}
      {answers.map(({ node, problem, volumes, total }) => {
        if (problem === '' && total === volumes.length) return null;
        return (
          <p key={node.id} class={problem === '' ? 'faint' : 'warning'}>
            {problem === ''
              ? `${node.name} has ${total} volumes, of which ${volumes.length} are listed.`
              : `${problem}. Its last known volumes are listed without their size.`}
          </p>
        );
      })}
      {reported?.map(({ name, lostBecause }) =>
        lostBecause === undefined ? null : <LostVolume key={name} name={name} reason={lostBecause} />,
      )}
      {result.answer !== undefined && listed.length === 0 && (
        <Empty command="skep volume create data">There are no named volumes yet.</Empty>
      )}
      {listed.length > 0 && (
        <Table label="Volumes" columns={columns} rows={listed}>
          {(volume) => {
            const { node, name, held } = volume;
            return (
              <tr key={`${node.id} ${name}`}>
                <th scope="row">
                  {name}
                  <div class="faint">{moveText(clusterVolumes.get(`${node.id} ${name}`), nodeNameOf)}</div>
                </th>
                <td class={copiesOf(name, node) && 'long'}>
                  <a href={hrefOf('nodes', node.name, 'volumes')}>{node.name}</a>
                  <Copies of={copiesOf(name, node)} />
                </td>
                <td class="long">
                  <ServiceLinks of={usersOf(volume)} />
                </td>
                <td class="long">{shortList((held?.users ?? []).map((user) => userLabel(user, node)))}</td>
                <td>{held?.usedBytes === undefined ? '' : formatByteSize(held.usedBytes)}</td>
                <td>{held !== undefined && <Ago ms={held.createdAtMs} />}</td>
                {mayOperate && (
                  <td>
                    {held !== undefined && nodes.length > 1 && (
                      <RowAction
                        verb="Move"
                        of={`${name} from ${node.name}`}
                        onClick={() => setOpened({ Dialog: MoveVolume, volume })}
                      />
                    )}
                    {held !== undefined && (
                      <RowAction
                        verb="Remove"
                        of={`${name} from ${node.name}`}
                        onClick={() => setOpened({ Dialog: RemoveVolume, volume })}
                      />
                    )}
                  </td>
                )}
              </tr>
            );
          }}
        </Table>
      )}
      {opened !== undefined && (
        <opened.Dialog volume={opened.volume} onClose={() => setOpened(undefined)} onDone={refresh} />
      )}
    </>
  );
}
