import { useState } from 'preact/hooks';
import { describeRight } from '../../../lib/access/rights.ts';
import type { Grant } from '../../../lib/domain/objects.ts';
import { formatAge } from '../../../lib/text/units.ts';
import type { CreatedToken, TokenSummary, UserSummary } from '../../../proto/generated/skep.js';
import { managerNowMs, useFreshAnswer, useLive, useRefresh } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { CallDialog, Dialog, Opener, PasswordField, SelectField, TextField } from '../parts/dialog.tsx';
import { Grants, placeFlags, useRightFields } from '../parts/grants.tsx';
import { Command, Empty, Waiting } from '../parts/notices.tsx';
import { type Column, Lines, RowAction, Table } from '../parts/tables.tsx';
import { isAdmin } from '../state/abilities.ts';
import { commandLine } from '../state/wanted.ts';
import { ChangePassword } from './passwords.tsx';

function AddUser({ onDone, onClose }: { readonly onDone: () => void; readonly onClose: () => void }) {
  const [name, setName] = useState('');
  const [password, setPassword] = useState('');
  const [repeated, setRepeated] = useState('');
  const { right, fields, isComplete } = useRightFields();
  return (
    <CallDialog
      title="Add a user"
      verb="Add"
      isReady={name !== '' && password !== '' && password === repeated && isComplete}
      command={commandLine('skep', 'user', 'add', name, '--role', right.role, ...placeFlags(right))}
      act={(connection) => connection.call('addUser', { name, password, rights: [right] }).then(onDone)}
      onClose={onClose}
    >
      <div class="fields">
        <TextField label="Name" isRequired value={name} onText={setName} />
      </div>
      <div class="fields">
        <PasswordField label="Password" value={password} onText={setPassword} />
        <PasswordField label="Password again" value={repeated} onText={setRepeated} />
      </div>
      {repeated !== '' && repeated !== password && <p class="faint">The passwords differ.</p>}
      {fields}
    </CallDialog>
  );
}

function RemoveAccount({ kind, name, onDone }: { kind: 'user' | 'token'; name: string; onDone: () => void }) {
  const { visitor } = useLive();
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <RowAction verb="Remove" of={name} onClick={() => setOpen(true)} />
      {isOpen && (
        <CallDialog
          title={`Remove ${name}`}
          verb="Remove"
          isDangerous
          command={commandLine('skep', kind, 'rm', name)}
          act={(connection) =>
            connection.call(kind === 'user' ? 'removeUser' : 'removeToken', { reference: name }).then(onDone)
          }
          onClose={() => setOpen(false)}
        >
          <p>The {kind} and its grants are deleted, and its connections end on all managers.</p>
          {kind === 'user' && name === visitor.name && <p class="warning">You are logged in as {name}.</p>}
        </CallDialog>
      )}
    </>
  );
}

/** Shows who else has rights: the groups of the sign-on, and Docker contexts. */
function OtherGrantees({
  grants,
  onDone,
}: {
  readonly grants: readonly Grant[];
  readonly onDone: () => void;
}) {
  const keyOf = ({ grantee }: Grant) => `${grantee.kind}:${grantee.name}`;
  const others = grants.filter(({ grantee: { kind } }) => kind === 'group' || kind === 'context');
  const rows = [...new Map(others.map((grant) => [keyOf(grant), grant.grantee]))];
  if (rows.length === 0) return null;
  return (
    <>
      <h2>Groups and contexts</h2>
      <Table
        label="Groups and contexts"
        columns={[['Name', ([, { name }]) => name], ['Kind', ([key]) => key], ['Grants']]}
        rows={rows}
      >
        {([key, grantee]) => (
          <tr key={key}>
            <th scope="row">{grantee.name}</th>
            <td>{grantee.kind}</td>
            <td class="long">
              <Grants
                grantee={grantee}
                rights={others.filter((grant) => keyOf(grant) === key).map(({ right }) => right)}
                onDone={onDone}
              />
            </td>
          </tr>
        )}
      </Table>
    </>
  );
}

const USER_COLUMNS: readonly Column<UserSummary>[] = [
  ['Name', ({ name }) => name],
  ['Grants'],
  ['Created', ({ createdAtMs }) => createdAtMs],
  ['Actions'],
];

export function UsersView() {
  const { visitor } = useLive();
  const [refreshes, refresh] = useRefresh();
  const [isAdding, setAdding] = useState(false);
  const { answer, refusal } = useFreshAnswer(
    async (connection) => ({
      ...(await connection.call('listUsers', {})),
      ...(await connection.call('listGrants', {})),
    }),
    'users',
    [refreshes],
  );
  return (
    <>
      <header class="head">
        <h1>Users</h1>
        {isAdmin(visitor) && (
          <button type="button" class="main" onClick={() => setAdding(true)}>
            Add a user
          </button>
        )}
      </header>
      {isAdding && <AddUser onDone={refresh} onClose={() => setAdding(false)} />}
      <Waiting result={{ answer, refusal }} whom="managers" />
      {answer?.users.length === 0 && (
        <Empty command="skep user add ada --role admin">There are no users yet.</Empty>
      )}
      {answer !== undefined && answer.users.length > 0 && (
        <Table label="Users" columns={USER_COLUMNS} rows={answer.users}>
          {({ name, rights, createdAtMs }) => (
            <tr key={name}>
              <th scope="row">{name}</th>
              <td class="long">
                <Grants grantee={{ kind: 'user', name }} rights={rights} onDone={refresh} />
              </td>
              <td>
                <Ago ms={createdAtMs} />
              </td>
              <td>
                <Opener verb="New password" of={`for ${name}`}>
                  {(close) => <ChangePassword name={name} onClose={close} />}
                </Opener>
                <RemoveAccount kind="user" name={name} onDone={refresh} />
              </td>
            </tr>
          )}
        </Table>
      )}
      <OtherGrantees grants={answer?.grants ?? []} onDone={refresh} />
    </>
  );
}

const DAY_MS = 86_400_000;
const DAYS = { '1 day': 1, '7 days': 7, '30 days': 30, '90 days': 90, '1 year': 365, 'no limit': undefined };

function CreateToken({ onDone, onClose }: { onDone: (created: CreatedToken) => void; onClose: () => void }) {
  const [name, setName] = useState('');
  const [lifetime, setLifetime] = useState<keyof typeof DAYS>('90 days');
  const { right, fields, isComplete } = useRightFields();
  const days = DAYS[lifetime];
  const request = { name, rights: [right], ...(days === undefined ? {} : { ttlMs: days * DAY_MS }) };
  const flags = [
    '--role',
    right.role,
    ...placeFlags(right),
    '--ttl',
    days === undefined ? 'never' : `${days}d`,
  ];
  return (
    <CallDialog
      title="Create a token"
      verb="Create"
      isReady={name !== '' && isComplete}
      command={commandLine('skep', 'token', 'create', name, ...flags)}
      act={(connection) => connection.call('createToken', request).then(onDone)}
      onClose={onClose}
    >
      <div class="fields">
        <TextField label="Name" isRequired value={name} onText={setName} />
        <SelectField
          label="Valid for"
          options={Object.keys(DAYS) as (keyof typeof DAYS)[]}
          value={lifetime}
          onChoice={setLifetime}
        />
      </div>
      {fields}
    </CallDialog>
  );
}

function RotateToken({
  name,
  onDone,
  onClose,
}: {
  name: string;
  onDone: (created: CreatedToken) => void;
  onClose: () => void;
}) {
  return (
    <CallDialog
      title={`Rotate ${name}`}
      verb="Rotate"
      command={commandLine('skep', 'token', 'rotate', name)}
      act={(connection) => connection.call('rotateToken', { name }).then(onDone)}
      onClose={onClose}
    >
      <p>The token gets a new secret and keeps its grants. The old secret stops working at once.</p>
    </CallDialog>
  );
}

function NewToken({
  of: { token, secret },
  onClose,
}: {
  readonly of: CreatedToken;
  readonly onClose: () => void;
}) {
  return (
    <Dialog title={`Token ${token.name}`} onClose={onClose}>
      <p>
        Copy it now: it is not shown again. Clients read it from <code>SKEP_TOKEN</code>.
      </p>
      <Command line={secret} noun="token" />
      <footer>
        <button type="button" class="main" onClick={onClose}>
          Done
        </button>
      </footer>
    </Dialog>
  );
}

function Expiry({ ms }: { readonly ms: number | undefined }) {
  if (ms === undefined) return <>never</>;
  const leftMs = ms - managerNowMs();
  const left = leftMs < 2 * DAY_MS ? formatAge(leftMs).toLowerCase() : `${Math.round(leftMs / DAY_MS)} days`;
  if (leftMs > 0) return <span title={new Date(ms).toLocaleString()}>in {left}</span>;
  return (
    <span class="loss">
      expired <Ago ms={ms} />
    </span>
  );
}

const TOKEN_COLUMNS: readonly Column<TokenSummary>[] = [
  ['Name', ({ name }) => name],
  ['Grants'],
  ['Created', ({ createdAtMs }) => createdAtMs],
  ['Expires', ({ expiresAtMs }) => expiresAtMs],
  ['Last used', ({ lastUsedAtMs }) => lastUsedAtMs],
  ['Actions'],
];

export function TokensView() {
  const { visitor } = useLive();
  const [refreshes, refresh] = useRefresh();
  const [isCreating, setCreating] = useState(false);
  const [created, setCreated] = useState<CreatedToken>();
  const { answer, refusal } = useFreshAnswer((connection) => connection.call('listTokens', {}), 'tokens', [
    refreshes,
    created,
  ]);
  return (
    <>
      <header class="head">
        <h1>Tokens</h1>
        {isAdmin(visitor) && (
          <button type="button" class="main" onClick={() => setCreating(true)}>
            Create a token
          </button>
        )}
      </header>
      {isCreating && <CreateToken onDone={setCreated} onClose={() => setCreating(false)} />}
      {created !== undefined && !isCreating && (
        <NewToken of={created} onClose={() => setCreated(undefined)} />
      )}
      <Waiting result={{ answer, refusal }} whom="managers" />
      {answer?.tokens.length === 0 && (
        <Empty command="skep token create ci --role deployer --stack shop">There are no tokens yet.</Empty>
      )}
      {answer !== undefined && answer.tokens.length > 0 && (
        <Table label="Tokens" columns={TOKEN_COLUMNS} rows={answer.tokens}>
          {({ name, owner, rights, createdAtMs, expiresAtMs, lastUsedAtMs }) => (
            <tr key={name}>
              <th scope="row">
                {name}
                {owner !== undefined && <small>acts for {owner}</small>}
              </th>
              <td class="long">
                {owner === undefined ? (
                  <Grants grantee={{ kind: 'token', name }} rights={rights} onDone={refresh} />
                ) : (
                  <Lines of={rights.map(describeRight)} />
                )}
              </td>
              <td>
                <Ago ms={createdAtMs} />
              </td>
              <td>
                <Expiry ms={expiresAtMs} />
              </td>
              <td>{lastUsedAtMs === undefined ? 'never' : <Ago ms={lastUsedAtMs} />}</td>
              <td>
                {owner === undefined && (
                  <Opener verb="Rotate" of={name}>
                    {(close) => <RotateToken name={name} onDone={setCreated} onClose={close} />}
                  </Opener>
                )}
                <RemoveAccount kind="token" name={name} onDone={refresh} />
              </td>
            </tr>
          )}
        </Table>
      )}
    </>
  );
}
