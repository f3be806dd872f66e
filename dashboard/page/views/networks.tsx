import { useMemo, useState } from 'preact/hooks';
import type { NetworkRow } from '../../protocol.ts';
import { useLive } from '../live/live.ts';
import { CallDialog, TextField } from '../parts/dialog.tsx';
import { Empty } from '../parts/notices.tsx';
import { useStackChoice } from '../parts/stack-choice.tsx';
import { type Column, Lines, RowAction, ServiceLinks, Table } from '../parts/tables.tsx';
import { mayChange, mayCreate } from '../state/abilities.ts';
import { byName } from '../state/cluster.ts';
import { hrefOf } from '../state/route.ts';
import { commandLine } from '../state/wanted.ts';

export function NetworkTable({ networks }: { readonly networks: readonly NetworkRow[] }) {
  const { cluster, visitor } = useLive();
  const hasActions = networks.some((network) => mayChange(visitor, network));
  const [removed, setRemoved] = useState<NetworkRow>();
  const usersOf = ({ id }: NetworkRow) =>
    byName(cluster.services).filter((service) => service.networks.includes(id));
  const columns: readonly Column<NetworkRow>[] = [
    ['Network', ({ name }) => name],
    ['Used by', (network) => usersOf(network).length],
    ['Driver', ({ driver }) => driver],
    ['Subnets', ({ subnets }) => subnets[0]],
    ['Stack', ({ stack }) => stack],
    ['Problem', ({ problem }) => problem],
    ...(hasActions ? ([['Actions']] as const) : []),
  ];
  return (
    <>
      <Table label="Networks" columns={columns} rows={networks}>
        {(network) => (
          <tr key={network.id}>
            <th scope="row">{network.name}</th>
            <td class="long">
              <ServiceLinks of={usersOf(network)} />
            </td>
            <td>{network.driver}</td>
            <td>
              <Lines of={network.subnets} />
            </td>
            <td>{network.stack !== '' && <a href={hrefOf('stacks', network.stack)}>{network.stack}</a>}</td>
            <td class="long">{network.problem}</td>
            {hasActions && (
              <td>
                {mayChange(visitor, network) && (
                  <RowAction verb="Remove" of={network.name} onClick={() => setRemoved(network)} />
                )}
              </td>
            )}
          </tr>
        )}
      </Table>
      {removed !== undefined && (
        <CallDialog
          title={`Remove ${removed.name}`}
          verb="Remove"
          isDangerous
          command={commandLine('skep', 'network', 'rm', removed.name)}
          act={(connection) => connection.call('removeNetwork', { reference: removed.id })}
          onClose={() => setRemoved(undefined)}
        >
          <p>A network that a service uses cannot be removed.</p>
        </CallDialog>
      )}
    </>
  );
}

function CreateNetwork({ onClose }: { readonly onClose: () => void }) {
  const { mayOperate } = useLive();
  const [name, setName] = useState('');
  const [subnet, setSubnet] = useState('');
  const [isEncrypted, setEncrypted] = useState(false);
  const stack = useStackChoice();
  const spec = {
    name: stack.fullName(name),
    labels: stack.labels,
    ...({ driver: 'overlay', internal: false, attachable: false, ingress: false } as const),
    ...(subnet === '' ? {} : { subnet }),
    ...(isEncrypted ? { encrypted: true } : {}),
  };
  const flags = [
    ...stack.flags,
    ...(subnet === '' ? [] : ['--subnet', subnet]),
    ...(isEncrypted ? ['--opt', 'encrypted'] : []),
  ];
  return (
    <CallDialog
      title="Create a network"
      verb="Create"
      isReady={name !== ''}
      command={commandLine('skep', 'network', 'create', '--driver', 'overlay', ...flags, spec.name)}
      act={(connection) => connection.call('createNetwork', { spec })}
      onClose={onClose}
    >
      <div class="fields">
        {stack.field}
        <TextField label="Name" isRequired value={name} onText={setName} />
        {mayOperate && (
          <TextField label="Subnet" placeholder="the next free one" value={subnet} onText={setSubnet} />
        )}
      </div>
      <label class="option">
        <input type="checkbox" checked={isEncrypted} onChange={() => setEncrypted(!isEncrypted)} /> Encrypt
        traffic between nodes
      </label>
    </CallDialog>
  );
}

export function NetworksView() {
  const { cluster, isLoaded, visitor } = useLive();
  const [isCreating, setCreating] = useState(false);
  const networks = useMemo(() => byName(cluster.networks), [cluster.networks]);
  return (
    <>
      <header class="head">
        <h1>Networks</h1>
        {mayCreate(visitor) && (
          <button type="button" class="main" onClick={() => setCreating(true)}>
            Create a network
          </button>
        )}
      </header>
      {isCreating && <CreateNetwork onClose={() => setCreating(false)} />}
      {isLoaded && networks.length === 0 && (
        <Empty command="skep network create --driver overlay backend">There are no networks yet.</Empty>
      )}
      {networks.length > 0 && <NetworkTable networks={networks} />}
    </>
  );
}
