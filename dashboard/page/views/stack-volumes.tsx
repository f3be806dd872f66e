import { useState } from 'preact/hooks';
import type { ReplicationStatus } from '../../../lib/domain/objects.ts';
import { replicationLine } from '../../../lib/services/replicated-volumes.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { formatByteSize } from '../../../lib/text/units.ts';
import type { ClusterVolume } from '../../../proto/generated/skep.js';
import { type Connection, lastStep, readAll } from '../live/connection.ts';
import { askEach, useAnswer, useFreshAnswer, useLive, useRefresh } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { Opener, ReportingDialog, SelectField } from '../parts/dialog.tsx';
import { Command, Empty, Waiting } from '../parts/notices.tsx';
import { ServiceLinks, Table } from '../parts/tables.tsx';
import { mayChange } from '../state/abilities.ts';
import { byName } from '../state/cluster.ts';
import { hrefOf } from '../state/route.ts';
import { commandLine } from '../state/wanted.ts';

export function LostVolume({ name, reason }: { readonly name: string; readonly reason: string }) {
  return (
    <p class="warning">
      Volume {name} is lost, because {reason}. Restore it with{' '}
      <code>skep volume backup restore {name} --node NODE</code>, or accept an empty one with{' '}
      <code>skep volume reset {name} --node NODE</code>.
    </p>
  );
}

export function Copies({ of: status }: { readonly of: ReplicationStatus | undefined }) {
  if (status === undefined) return null;
  const isAtRisk = ['unprotected', 'stalled', 'failed'].includes(status.state);
  return <div class={isAtRisk ? 'warning' : 'faint'}>{replicationLine(status)}</div>;
}

function TakeSnapshot({
  volume,
  onDone,
  onClose,
}: {
  readonly volume: string;
  readonly onDone: () => void;
  readonly onClose: () => void;
}) {
  const [during, setDuring] = useState<'run' | 'pause' | 'stop'>('run');
  const earlier = useAnswer((connection) => connection.call('listSnapshots', { reference: volume }), volume);
  const act = async (connection: Connection) => {
    const made = lastStep(await readAll(connection, 'snapshotVolume', { volume, name: '', during })).volume;
    onDone();
    return (
      <>
        <p>The snapshot is {made}. This command returns to it:</p>
        <Command line={commandLine('skep', 'volume', 'restore', '--stop', volume, made)} />
      </>
    );
  };
  return (
    <ReportingDialog
      title={`Snapshot of ${volume}`}
      verb="Copy now"
      command={commandLine(
        'skep',
        'volume',
        'snapshot',
        ...(during === 'run' ? [] : [`--${during}`]),
        volume,
      )}
      act={act}
      onClose={onClose}
    >
      <p>A snapshot is a copy on the same node. A database should pause or stop for it.</p>
      <div class="fields">
        <SelectField
          label="Containers during the copy"
          options={['run', 'pause', 'stop']}
          value={during}
          onChoice={setDuring}
        />
      </div>
      <Waiting result={earlier} />
      <ul>
        {earlier.answer?.snapshots.map(({ name, createdAtMs }) => (
          <li key={name}>
            {name}, <Ago ms={createdAtMs} />
          </li>
        ))}
      </ul>
    </ReportingDialog>
  );
}

const keyOf = ({ nodeId, name }: Pick<ClusterVolume, 'nodeId' | 'name'>) => `${nodeId} ${name}`;

/** Measuring reads the disks, so it is only repeated for other volumes. A node that does not answer gives no sizes. */
function useSizes(volumes: readonly ClusterVolume[]) {
  return useAnswer(async (connection) => {
    const nodeIds = new Set(volumes.flatMap(({ nodeId }) => nodeId || []));
    const answers = await askEach([...nodeIds], async (nodeId) => {
      const held = await connection.call('nodeVolumes', { reference: nodeId }).catch(() => undefined);
      return held?.volumes.map(({ name, usedBytes }) => [keyOf({ nodeId, name }), usedBytes] as const) ?? [];
    });
    return new Map(answers.flat());
  }, volumes.map((one) => `${keyOf(one)} ${one.users.length > 0}`).join()).answer;
}

/** Lists the volumes that a stack owns or mounts; without `stack`, all that the visitor sees. */
export function StackVolumes({ stack }: { readonly stack?: string }) {
  const { cluster, visitor } = useLive();
  const services = byName(cluster.services);
  const [changes, refresh] = useRefresh();
  const result = useFreshAnswer((connection) => connection.call('listClusterVolumes', {}), 'volumes', [
    changes,
    services.filter(({ running }) => running > 0).length,
  ]);
  const usersOf = (volume: ClusterVolume) =>
    services.filter(({ name, volumes }) => volume.services?.includes(name) || volumes.includes(volume.name));
  const volumes = (result.answer?.volumes ?? []).filter(
    (one) =>
      stack === undefined ||
      isSameName(one.stack ?? '', stack) ||
      usersOf(one).some((user) => user.stack === stack),
  );
  const sizes = useSizes(volumes);
  if (result.answer === undefined) return <Waiting result={result} whom="managers" />;
  if (volumes.length === 0)
    return stack === undefined ? <Empty>Your services have no named volumes yet.</Empty> : null;
  return (
    <>
      {volumes.map(
        ({ name, lostBecause }) => lostBecause && <LostVolume key={name} name={name} reason={lostBecause} />,
      )}
      <Table
        label="Volumes"
        columns={[
          ['Volume', ({ name }) => name],
          ['Size', (one) => sizes?.get(keyOf(one))],
          ['Node', ({ nodeName }) => nodeName],
          ['Services'],
          ['Actions'],
        ]}
        rows={volumes}
      >
        {(volume) => {
          const bytes = sizes?.get(keyOf(volume));
          const id = volume.nodeVolume?.id ?? volume.name;
          return (
            <tr key={keyOf(volume)}>
              <th scope="row">{volume.name}</th>
              <td>
                {bytes === undefined ? (
                  <span class="faint">{sizes ? 'unknown' : 'measuring …'}</span>
                ) : (
                  formatByteSize(bytes)
                )}
              </td>
              <td class={volume.replication && 'long'}>
                {volume.nodeName}
                <Copies of={volume.replication} />
              </td>
              <td class="long">
                <ServiceLinks of={usersOf(volume)} />
              </td>
              <td class="buttons">
                {mayChange(visitor, { stack: volume.stack ?? '' }) && (
                  <div class="row-actions">
                    <Opener verb="Snapshot" of={volume.name}>
                      {(close) => <TakeSnapshot volume={id} onDone={refresh} onClose={close} />}
                    </Opener>
                    <a href={hrefOf('backups', id)}>Backups</a>
                  </div>
                )}
              </td>
            </tr>
          );
        }}
      </Table>
    </>
  );
}
