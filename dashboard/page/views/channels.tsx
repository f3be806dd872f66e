import { useState } from 'preact/hooks';
import type { ChannelSummary } from '../../../proto/generated/skep.js';
import type { Connection } from '../live/connection.ts';
import { useFreshAnswer, useRefresh } from '../live/live.ts';
import {
  CallDialog,
  type ChangeProps,
  Opener,
  ReportingDialog,
  SelectField,
  TextField,
  useTexts,
} from '../parts/dialog.tsx';
import { Empty, Waiting } from '../parts/notices.tsx';
import { Table } from '../parts/tables.tsx';
import { commandLine, givenFlags } from '../state/wanted.ts';

const ADDRESSES = {
  webhook: 'URL that gets JSON',
  slack: 'URL of an incoming webhook',
  discord: 'URL of a webhook',
  telegram: 'token of a bot',
  ntfy: 'URL of a topic',
  mail: 'smtp://USER:PASSWORD@HOST:PORT',
  heartbeat: 'URL to request every minute',
};
type Kind = keyof typeof ADDRESSES;

const wordsOf = (text: string) => text.split(/[\s,]+/).filter(Boolean);

function AddChannel({ onDone, onClose }: ChangeProps) {
  const [{ name, address, ...texts }, field] = useTexts({
    name: '',
    address: '',
    to: '',
    from: '',
    stacks: '',
  });
  const [kind, setKind] = useState<Kind>('webhook');
  const [severity, setSeverity] = useState<'warning' | 'critical'>('warning');
  const hasRecipients = kind === 'mail' || kind === 'telegram';
  const recipients = hasRecipients ? wordsOf(texts.to) : [];
  const sender = kind === 'mail' ? texts.from : '';
  const stacks = wordsOf(texts.stacks);
  const isLimited = kind !== 'heartbeat' && (stacks.length > 0 || severity !== 'warning');
  const act = async (connection: Connection) => {
    const channel = { name, kind, address, recipients, sender };
    if (isLimited) await connection.call('addLimitedChannel', { ...channel, filter: { stacks, severity } });
    else await connection.call('addChannel', channel);
    onDone();
  };
  const flags = [
    { [kind]: '-', from: sender },
    ...recipients.map((to) => ({ to })),
    ...(isLimited ? [...stacks.map((stack) => ({ stack })), { severity }] : []),
  ].flatMap(givenFlags);
  return (
    <CallDialog
      title="Add a channel"
      verb="Add"
      isReady={name !== '' && address !== ''}
      command={commandLine('skep', 'alert', 'channel', 'add', name, ...flags)}
      act={act}
      onClose={onClose}
    >
      <div class="fields">
        <TextField label="Name" isRequired {...field('name')} />
        <SelectField
          label="Kind"
          options={Object.keys(ADDRESSES) as Kind[]}
          value={kind}
          onChoice={setKind}
        />
      </div>
      <div class="fields">
        <TextField label="Address" isRequired placeholder={ADDRESSES[kind]} {...field('address')} />
      </div>
      {kind !== 'heartbeat' && (
        <div class="fields">
          {kind === 'mail' && <TextField label="Sender" {...field('from')} />}
          {hasRecipients && (
            <TextField label={kind === 'mail' ? 'Recipients' : 'Chat'} hasSpaces {...field('to')} />
          )}
          <TextField label="Only these stacks" hasSpaces placeholder="the whole swarm" {...field('stacks')} />
          <SelectField
            label="Lowest severity"
            options={['warning', 'critical']}
            value={severity}
            onChoice={setSeverity}
          />
        </div>
      )}
    </CallDialog>
  );
}

function ChannelLine({
  of: { name, kind, host, filter, failure },
  onDone,
}: {
  readonly of: ChannelSummary;
  readonly onDone: () => void;
}) {
  const command = (verb: string) => commandLine('skep', 'alert', 'channel', verb, name);
  const test = async (connection: Connection) => {
    await connection.call('testChannel', { reference: name }).finally(onDone);
    return 'The channel has accepted the message.';
  };
  return (
    <tr>
      <th scope="row">{name}</th>
      <td>{kind}</td>
      <td class="long">
        {host}
        {failure && <div class="bad">{failure.message}</div>}
      </td>
      <td class="long">
        {filter?.stacks.join(', ') || 'the whole swarm'}
        {filter?.severity === 'critical' && ' (only critical)'}
      </td>
      <td class="buttons">
        <Opener verb="Test" of={name}>
          {(close) => (
            <ReportingDialog
              title={`Test ${name}`}
              verb="Send"
              command={command('test')}
              act={test}
              onClose={close}
            >
              <p>The leader sends a test message.</p>
            </ReportingDialog>
          )}
        </Opener>
        <Opener verb="Remove" of={name}>
          {(close) => (
            <CallDialog
              title={`Remove ${name}`}
              verb="Remove"
              isDangerous
              command={command('rm')}
              act={(connection) => connection.call('removeChannel', { reference: name }).then(onDone)}
              onClose={close}
            >
              <p>The channel gets no more messages.</p>
            </CallDialog>
          )}
        </Opener>
      </td>
    </tr>
  );
}

export function Channels() {
  const [refreshes, refresh] = useRefresh();
  const result = useFreshAnswer((connection) => connection.call('listChannels', {}), 'channels', [refreshes]);
  const channels = result.answer?.channels;
  return (
    <>
      <header class="head">
        <h2>Channels</h2>
        <div class="actions">
          <Opener verb="Add a channel">{(close) => <AddChannel onDone={refresh} onClose={close} />}</Opener>
        </div>
      </header>
      <Waiting result={result} whom="managers" />
      {channels?.length === 0 && <Empty>Without a channel, nobody is told about problems.</Empty>}
      {channels !== undefined && channels.length > 0 && (
        <Table
          label="Channels"
          columns={[['Name'], ['Kind'], ['Host'], ['About'], ['Actions']]}
          rows={channels}
        >
          {(channel) => <ChannelLine key={channel.name} of={channel} onDone={refresh} />}
        </Table>
      )}
    </>
  );
}
