import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Node, NodeImage } from '../../../lib/domain/objects.ts';
import { shortList } from '../../../lib/lists.ts';
import { formatPorts } from '../../../lib/network/ports.ts';
import { mountsOf } from '../../../lib/services/sidecars.ts';
import { counted, formatByteSize } from '../../../lib/text/units.ts';
import type { HeldContainer, HeldNetwork, HeldVolume } from '../../../proto/generated/skep.js';
import type { NodeRow } from '../../protocol.ts';
import { askEach, useAnswer, useFreshAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { Empty, Waiting } from '../parts/notices.tsx';
import { type Column, Lines, Table } from '../parts/tables.tsx';
import { Sign } from '../parts/task-signs.tsx';
import { TaskTable } from '../parts/task-table.tsx';
import { containerStateText, sinceMs, toneOfContainer } from '../state/container-view.ts';
import { hrefOf } from '../state/route.ts';
import { hasEnded, userLabel } from '../state/task-view.ts';

interface NodeProps {
  readonly node: NodeRow;
}

const CONTAINER_COLUMNS: readonly Column<HeldContainer>[] = [
  ['Container', ({ name }) => name],
  ['State', containerStateText],
  ['Since', sinceMs],
  ['Image', ({ image }) => image],
  ['Ports'],
];
const IMAGE_COLUMNS: readonly Column<NodeImage>[] = [
  ['Name', ({ references }) => references[0]],
  ['Size', ({ sizeBytes }) => sizeBytes],
  ['ID'],
];
const VOLUME_COLUMNS: readonly Column<HeldVolume>[] = [
  ['Volume', ({ name }) => name],
  ['Size', ({ usedBytes }) => usedBytes],
  ['Used by', ({ users }) => users.length],
  ['Driver', ({ driver }) => driver],
  ['Created', ({ createdAtMs }) => createdAtMs],
];
const NETWORK_COLUMNS: readonly Column<HeldNetwork>[] = [
  ['Network', ({ name }) => name],
  ['Scope', ({ ofCluster }) => (ofCluster ? 'cluster' : 'this node')],
  ['Containers here', ({ totalMembers }) => totalMembers],
  ['Subnets', ({ subnets }) => subnets[0]],
  ['Driver', ({ driver }) => driver],
];

/** Shows how many items the node has if the list is incomplete. */
function Unlisted({ shown, total, command }: { shown: number; total: number; command: string }) {
  if (total <= shown) return null;
  return (
    <p class="faint">
      The first {shown} of {total}. On the node, <code>{command}</code> shows all.
    </p>
  );
}

function Part({ title, about, children }: { title: string; about: string; children: ComponentChildren }) {
  return (
    <section class="part" aria-label={title}>
      <h2>{title}</h2>
      <p class="faint">{about}</p>
      {children}
    </section>
  );
}

function StandaloneContainers({ node }: NodeProps) {
  const result = useFreshAnswer(
    (connection) => connection.call('nodeContainers', { reference: node.id }),
    node.id,
    [node.state],
  );
  const { containers = [], total = 0 } = result.answer ?? {};
  return (
    <>
      <Waiting result={result} />
      {result.answer !== undefined && total === 0 && (
        <Empty command="skep run --detach --name db postgres">No other containers run on this node.</Empty>
      )}
      {containers.length > 0 && (
        <Table label="Containers of this node alone" columns={CONTAINER_COLUMNS} rows={containers}>
          {(container) => (
            <tr key={container.id}>
              <th scope="row">{container.name}</th>
              <td class="long">
                <span class="state">
                  <Sign tone={toneOfContainer(container)} /> {containerStateText(container)}
                </span>
                {container.error !== '' && <small class="reason">{container.error}</small>}
              </td>
              <td>
                <Ago ms={sinceMs(container)} />
              </td>
              <td class="long">{container.image}</td>
              <td class="long">
                <Lines of={formatPorts(container.ports).split(', ').filter(Boolean)} />
              </td>
            </tr>
          )}
        </Table>
      )}
      <Unlisted shown={containers.length} total={total} command="skep ps --all" />
    </>
  );
}

export function Containers({ node }: NodeProps) {
  const { groups } = useLive();
  const tasks = groups.byNode.get(node.id) ?? [];
  return (
    <>
      <Part
        title="Tasks of services"
        about="Placed here by the managers, and replaced on another node if this one fails."
      >
        {tasks.length === 0 ? (
          <Empty>No tasks run on this node.</Empty>
        ) : (
          <TaskTable tasks={tasks} withFormer={false} withNode={false} />
        )}
      </Part>
      <Part
        title="Containers of this node alone"
        about="Started here with skep run or through Docker’s API. They stay on this node."
      >
        <StandaloneContainers node={node} />
      </Part>
    </>
  );
}

/** Shows the images of a node, as known to the managers. */
export function Images({ node }: { readonly node: Node | undefined }) {
  const images = [...(node?.description?.images ?? [])].sort(
    (left, right) => right.sizeBytes - left.sizeBytes,
  );
  if (images.length === 0) return <Empty>This node has no images.</Empty>;
  const total = images.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  return (
    <>
      <p class="faint">
        {counted(images.length, 'image')}, {formatByteSize(total)}, counting shared layers once for each
        image.
      </p>
      <Table label="Images" columns={IMAGE_COLUMNS} rows={images}>
        {({ imageId, references, sizeBytes }) => (
          <tr key={imageId}>
            <th scope="row" class="long">
              {references.join(', ') || 'untagged'}
            </th>
            <td>{formatByteSize(sizeBytes)}</td>
            <td>
              <code title={imageId}>{imageId.replace('sha256:', '').slice(0, 12)}</code>
            </td>
          </tr>
        )}
      </Table>
    </>
  );
}

/**
 * Shows the volumes and folders that the tasks of a node use. This comes from the managers, so it also works for a lost
 * node.
 */
function Mounts({ node }: NodeProps) {
  const { groups } = useLive();
  const tasks = (groups.byNode.get(node.id) ?? []).filter((task) => !hasEnded(task));
  const ids = tasks.map(({ id }) => id);
  const result = useAnswer(
    (connection) => askEach(ids, (reference) => connection.call('getTask', { reference })),
    `${node.id} ${ids.join()}`,
  );
  const mounts = (result.answer ?? []).flatMap((task) =>
    mountsOf(task.spec).map((mount, index) => ({ task, mount, key: `${task.id} ${index}` })),
  );
  return (
    <>
      <Waiting result={result} />
      {result.answer !== undefined && mounts.length === 0 && <Empty>No task on this node has a mount.</Empty>}
      {mounts.length > 0 && (
        <Table
          label="Mounts of tasks"
          columns={[
            ['Volume or folder', ({ mount }) => ('source' in mount ? mount.source : '')],
            ['Kind', ({ mount }) => mount.kind],
            ['Path in the container', ({ mount }) => mount.target],
            ['Task', ({ task }) => task.serviceName],
          ]}
          rows={mounts}
        >
          {({ task, mount, key }) => (
            <tr key={key}>
              <th scope="row">{('source' in mount && mount.source) || 'anonymous'}</th>
              <td>{mount.kind}</td>
              <td class="long">{mount.target}</td>
              <td>
                <a href={hrefOf('tasks', task.id)}>{`${task.serviceName}.${task.slot || node.name}`}</a>
              </td>
            </tr>
          )}
        </Table>
      )}
    </>
  );
}

function HeldVolumes({ node }: NodeProps) {
  const [refreshes, setRefreshes] = useState(0);
  const result = useAnswer((connection) => connection.call('nodeVolumes', { reference: node.id }), node.id, [
    node.state,
    refreshes,
  ]);
  const { volumes = [], total = 0 } = result.answer ?? {};
  const bytes = volumes.reduce((sum, { usedBytes = 0 }) => sum + usedBytes, 0);
  const isComplete = volumes.length === total && volumes.every(({ usedBytes }) => usedBytes !== undefined);
  return (
    <>
      <Waiting result={result} />
      {result.answer !== undefined && (
        <div class="bar">
          {total > 0 && (
            <p>
              {counted(total, 'volume')}, {isComplete ? '' : 'at least '}
              {formatByteSize(bytes)}
            </p>
          )}
          <button type="button" onClick={() => setRefreshes(refreshes + 1)}>
            Refresh
          </button>
        </div>
      )}
      {result.answer !== undefined && total === 0 && (
        <Empty command="skep volume create data">There are no volumes on this node.</Empty>
      )}
      {volumes.length > 0 && (
        <Table label="Volumes" columns={VOLUME_COLUMNS} rows={volumes}>
          {({ name, anonymous, usedBytes, users, driver, createdAtMs }) => (
            <tr key={name}>
              <th scope="row" title={name}>
                {anonymous ? `${name.slice(0, 12)} …` : name}
                {anonymous && <small>removed with its container</small>}
              </th>
              <td>
                {usedBytes === undefined ? (
                  <span class="faint">takes too long to measure</span>
                ) : (
                  formatByteSize(usedBytes)
                )}
              </td>
              <td class="long">
                {shortList(users.map((user) => userLabel(user, node))) || <span class="faint">unused</span>}
              </td>
              <td>{driver}</td>
              <td>
                <Ago ms={createdAtMs} />
              </td>
            </tr>
          )}
        </Table>
      )}
      <Unlisted shown={volumes.length} total={total} command="skep volume ls" />
    </>
  );
}

export function Volumes({ node }: NodeProps) {
  return (
    <>
      <Part title="Volumes" about="Data that outlives containers. It exists on this node only.">
        <HeldVolumes node={node} />
      </Part>
      <Part title="Mounts of tasks" about="Volumes and folders of this node that tasks use.">
        <Mounts node={node} />
      </Part>
    </>
  );
}

/** Shows the networks of a node that does not answer, as known to the managers. */
function KnownNetworks({ node }: NodeProps) {
  const { cluster } = useLive();
  const ids = [...cluster.networks.keys()];
  const { answer = [] } = useAnswer(
    (connection) => askEach(ids, (reference) => connection.call('networkUse', { reference })),
    `${node.id} ${ids.join()}`,
  );
  const used = answer.flatMap(({ network, users }) => {
    const here = users.filter(({ nodeId }) => nodeId === node.id);
    return here.length === 0 ? [] : [{ network, here }];
  });
  if (used.length === 0) return null;
  return (
    <>
      <p class="faint">From the managers:</p>
      <Table
        label="Networks"
        columns={[
          ['Network', ({ network }) => network.spec.name],
          ['Subnet', ({ network }) => network.subnet],
          ['Containers here', ({ here }) => here.length],
        ]}
        rows={used}
      >
        {({ network, here }) => (
          <tr key={network.id}>
            <th scope="row">{network.spec.name}</th>
            <td>{network.subnet}</td>
            <td>
              <Lines of={here.map(({ name, address }) => `${userLabel(name, node)} ${address}`)} />
            </td>
          </tr>
        )}
      </Table>
    </>
  );
}

export function Networks({ node }: NodeProps) {
  const result = useFreshAnswer(
    (connection) => connection.call('nodeNetworks', { reference: node.id }),
    node.id,
    [node.state],
  );
  const { networks = [], total = 0 } = result.answer ?? {};
  // The networks `host` and `none` are only shown when they have members.
  const shown = networks
    .filter(({ driver, totalMembers }) => totalMembers > 0 || (driver !== 'host' && driver !== 'none'))
    .sort((left, right) => Number(right.ofCluster) - Number(left.ofCluster));
  return (
    <>
      <Waiting result={result} />
      {result.refusal !== undefined && <KnownNetworks node={node} />}
      {shown.length > 0 && (
        <Table label="Networks" columns={NETWORK_COLUMNS} rows={shown}>
          {({ id, name, ofCluster, problem, members, totalMembers, subnets, driver }) => (
            <tr key={id}>
              <th scope="row">{name}</th>
              <td>{ofCluster ? 'cluster' : 'this node'}</td>
              <td class="long">
                {members.map((member) => (
                  <div key={member.containerId}>
                    {userLabel(member.name, node)} <span class="faint">{member.address}</span>
                  </div>
                ))}
                {totalMembers > members.length && <small>and {totalMembers - members.length} more</small>}
                {problem !== '' && <small class="reason">{problem}</small>}
              </td>
              <td>
                <Lines of={subnets} />
              </td>
              <td>{driver}</td>
            </tr>
          )}
        </Table>
      )}
      <Unlisted shown={networks.length} total={total} command="skep network ls" />
    </>
  );
}
