import { useEffect, useMemo, useState } from 'preact/hooks';
import type { FileRow } from '../../protocol.ts';
import { useAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { CallDialog, TextField } from '../parts/dialog.tsx';
import { Empty } from '../parts/notices.tsx';
import { useStackChoice } from '../parts/stack-choice.tsx';
import { type Column, RowAction, ServiceLinks, Table } from '../parts/tables.tsx';
import { mayChange, mayCreate } from '../state/abilities.ts';
import { byName } from '../state/cluster.ts';
import { base64Of, bytesOf, editableText } from '../state/log-text.ts';
import { hrefOf } from '../state/route.ts';
import { commandLine } from '../state/wanted.ts';

/** Two fields for the content: a text, or a file, whose content is passed on in base64. */
function ContentField({
  text,
  onText,
  onFile,
}: {
  readonly text: string;
  readonly onText: (text: string) => void;
  readonly onFile: (data: string) => void;
}) {
  const read = async (file: File | undefined) => {
    if (file !== undefined) onFile(base64Of(new Uint8Array(await file.arrayBuffer())));
  };
  return (
    <div class="fields">
      <label class="whole">
        Content
        <textarea
          rows={6}
          spellcheck={false}
          value={text}
          onInput={(event) => onText(event.currentTarget.value)}
        />
      </label>
      <label class="whole">
        … or a file
        <input type="file" onChange={(event) => void read(event.currentTarget.files?.[0])} />
      </label>
    </div>
  );
}

const inBase64 = (text: string): string => base64Of(new TextEncoder().encode(text));

function CreateFile({ onClose }: { readonly onClose: () => void }) {
  const [kind, setKind] = useState<FileRow['kind']>('secret');
  const [name, setName] = useState('');
  const [text, setText] = useState('');
  const [file, setFile] = useState('');
  const stack = useStackChoice();
  const spec = { name: stack.fullName(name), labels: stack.labels };
  const data = file === '' ? inBase64(text) : file;
  return (
    <CallDialog
      title="Create a secret or config"
      verb="Create"
      isReady={name !== '' && data !== ''}
      command={commandLine('skep', kind, 'create', ...stack.flags, spec.name, 'FILE')}
      act={(connection) => connection.call('createFile', { kind, spec, data })}
      onClose={onClose}
    >
      <div class="fields">
        <label>
          Kind
          <select value={kind} onInput={(event) => setKind(event.currentTarget.value as FileRow['kind'])}>
            <option>secret</option>
            <option>config</option>
          </select>
        </label>
        {stack.field}
        <TextField label="Name" isRequired value={name} onText={setName} />
      </div>
      <ContentField text={text} onText={setText} onFile={setFile} />
    </CallDialog>
  );
}

/** A dialog that replaces the content of a secret or config. The current content is shown only for a config. */
function ChangeFile({
  file: { id, kind, name },
  onClose,
}: {
  readonly file: FileRow;
  readonly onClose: () => void;
}) {
  const { cluster } = useLive();
  const [text, setText] = useState('');
  const [file, setFile] = useState('');
  const { answer } = useAnswer(
    (connection) =>
      kind === 'config' ? connection.call('getFile', { kind, reference: id }) : Promise.resolve(undefined),
    id,
  );
  const current = editableText(bytesOf(answer?.data ?? ''));
  useEffect(() => setText(current ?? ''), [current]);
  const data = file === '' ? inBase64(text) : file;
  const users = byName(cluster.services).filter(({ files }) => files.includes(id));
  return (
    <CallDialog
      title={`Change ${name}`}
      verb="Change"
      isReady={data !== ''}
      command={commandLine('skep', kind, 'update', name, 'FILE')}
      act={(connection) =>
        connection.call('updateFile', { kind, reference: id, data, addLabels: {}, removeLabels: [] })
      }
      onClose={onClose}
    >
      <ContentField text={text} onText={setText} onFile={setFile} />
      {current === undefined && (
        <p class="faint">The current content is not shown, because it is not UTF-8 text.</p>
      )}
      <p class="faint">
        {users.length === 0 ? (
          'No service uses it.'
        ) : (
          <>
            These services get the new content, and replace their tasks unless they are set up otherwise:{' '}
            <ServiceLinks of={users} />
          </>
        )}
      </p>
    </CallDialog>
  );
}

export function FileTable({ files }: { readonly files: readonly FileRow[] }) {
  const { cluster, visitor } = useLive();
  const hasActions = files.some((file) => mayChange(visitor, file));
  const [opened, setOpened] = useState<{ readonly file: FileRow; readonly isRemoval: boolean }>();
  const usersOf = ({ id }: FileRow) =>
    byName(cluster.services).filter((service) => service.files.includes(id));
  const columns: readonly Column<FileRow>[] = [
    ['Name', ({ name }) => name],
    ['Kind', ({ kind }) => kind],
    ['Used by', (file) => usersOf(file).length],
    ['Version', ({ number }) => number],
    ['Changed', ({ updatedAtMs }) => updatedAtMs],
    ['Stack', ({ stack }) => stack],
    ...(hasActions ? ([['Actions']] as const) : []),
  ];
  const close = () => setOpened(undefined);
  return (
    <>
      <Table label="Secrets and configs" columns={columns} rows={files}>
        {(file) => (
          <tr key={file.id}>
            <th scope="row">{file.name}</th>
            <td>{file.kind}</td>
            <td class="long">
              <ServiceLinks of={usersOf(file)} />
            </td>
            <td>{file.number}</td>
            <td>
              <Ago ms={file.updatedAtMs} />
            </td>
            <td>{file.stack !== '' && <a href={hrefOf('stacks', file.stack)}>{file.stack}</a>}</td>
            {hasActions && !mayChange(visitor, file) && <td />}
            {mayChange(visitor, file) && (
              <td>
                <RowAction
                  verb="Change"
                  of={file.name}
                  onClick={() => setOpened({ file, isRemoval: false })}
                />
                <RowAction
                  verb="Remove"
                  of={file.name}
                  onClick={() => setOpened({ file, isRemoval: true })}
                />
              </td>
            )}
          </tr>
        )}
      </Table>
      {opened?.isRemoval === false && <ChangeFile file={opened.file} onClose={close} />}
      {opened?.isRemoval === true && (
        <CallDialog
          title={`Remove ${opened.file.name}`}
          verb="Remove"
          isDangerous
          command={commandLine('skep', opened.file.kind, 'rm', opened.file.name)}
          act={(connection) =>
            connection.call('removeFile', { kind: opened.file.kind, reference: opened.file.id })
          }
          onClose={close}
        >
          <p>
            The {opened.file.kind} and all its versions are deleted. It cannot be removed while a service uses
            it.
          </p>
        </CallDialog>
      )}
    </>
  );
}

export function FilesView() {
  const { cluster, isLoaded, visitor } = useLive();
  const [isCreating, setCreating] = useState(false);
  const files = useMemo(() => byName(cluster.files), [cluster.files]);
  return (
    <>
      <header class="head">
        <h1>Secrets and configs</h1>
        {mayCreate(visitor) && (
          <button type="button" class="main" onClick={() => setCreating(true)}>
            Create a secret or config
          </button>
        )}
      </header>
      {isCreating && <CreateFile onClose={() => setCreating(false)} />}
      {isLoaded && files.length === 0 && (
        <Empty command="skep secret create database-password password.txt">
          There are no secrets or configs yet.
        </Empty>
      )}
      {files.length > 0 && <FileTable files={files} />}
    </>
  );
}
