import { useState } from 'preact/hooks';
import type { ShareRequest } from '../../../proto/generated/skep.js';
import { useFreshAnswer, useLive, useRefresh } from '../live/live.ts';
import { CallDialog, type ChangeProps, Opener, SelectField, TextField, useTexts } from '../parts/dialog.tsx';
import { Empty, Waiting } from '../parts/notices.tsx';
import { Table } from '../parts/tables.tsx';
import { isAdmin } from '../state/abilities.ts';
import { commandLine } from '../state/wanted.ts';

const KINDS = ['domain', 'port', 'network', 'image', 'volume', 'secret', 'config'] as const;

function AddShare({ onDone, onClose }: ChangeProps) {
  const [kind, setKind] = useState<ShareRequest['kind']>('domain');
  const [{ name, stack }, field] = useTexts({ name: '', stack: '' });
  return (
    <CallDialog
      title="Add a share"
      verb="Add"
      isReady={name !== '' && stack !== ''}
      command={commandLine('skep', 'share', 'add', kind, name, '--stack', stack)}
      act={(connection) => connection.call('addShare', { kind, name, stack }).then(onDone)}
      onClose={onClose}
    >
      <div class="fields">
        <SelectField label="Kind" options={KINDS} value={kind} onChoice={setKind} />
        <TextField label="Name" isRequired {...field('name')} />
        <TextField label="Stack" isRequired {...field('stack')} />
      </div>
    </CallDialog>
  );
}

export function SharesView() {
  const mayShare = isAdmin(useLive().visitor);
  const [refreshes, refresh] = useRefresh();
  const result = useFreshAnswer((connection) => connection.call('listShares', {}), 'shares', [refreshes]);
  const shares = result.answer?.shares;
  return (
    <>
      <header class="head">
        <h1>Shares</h1>
        {mayShare && (
          <div class="actions">
            <Opener verb="Add a share">{(close) => <AddShare onDone={refresh} onClose={close} />}</Opener>
          </div>
        )}
      </header>
      <Waiting result={result} whom="managers" />
      {shares?.length === 0 && (
        <Empty>
          There are no shares. With one, an admin lets the deployers of a stack use something outside it.
        </Empty>
      )}
      {shares !== undefined && shares.length > 0 && (
        <Table
          label="Shares"
          columns={[
            ['Name', ({ name }) => name],
            ['Kind', ({ kind }) => kind],
            ['Stack', ({ stack }) => stack],
            ['Actions'],
          ]}
          rows={shares}
        >
          {({ kind, name, stack }) => (
            <tr key={`${kind} ${name} ${stack}`}>
              <th scope="row">{name}</th>
              <td>{kind}</td>
              <td>{stack}</td>
              <td class="buttons">
                {mayShare && (
                  <Opener verb="Remove" of={`${name} from ${stack}`}>
                    {(close) => (
                      <CallDialog
                        title={`Remove the share of ${name}`}
                        verb="Remove"
                        isDangerous
                        command={commandLine('skep', 'share', 'rm', kind, name, '--stack', stack)}
                        act={(connection) =>
                          connection.call('removeShare', { kind, name, stack }).then(refresh)
                        }
                        onClose={close}
                      >
                        <p>
                          The deployers of {stack} can no longer use this {kind}.
                        </p>
                      </CallDialog>
                    )}
                  </Opener>
                )}
              </td>
            </tr>
          )}
        </Table>
      )}
    </>
  );
}
