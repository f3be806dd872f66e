import { useLive } from '../live/live.ts';
import { CallDialog, Opener, PasswordField, useTexts } from '../parts/dialog.tsx';
import { Facts } from '../parts/tables.tsx';
import { isAdmin, rightsText } from '../state/abilities.ts';
import { commandLine } from '../state/wanted.ts';

export function ChangePassword({ name, onClose }: { readonly name: string; readonly onClose: () => void }) {
  const needsCurrent = !isAdmin(useLive().visitor);
  const [{ current, password, repeated }, field] = useTexts({ current: '', password: '', repeated: '' });
  const request = { name, password, ...(needsCurrent && { currentPassword: current }) };
  return (
    <CallDialog
      title={`New password for ${name}`}
      verb="Change"
      isReady={password !== '' && password === repeated}
      command={commandLine('skep', 'user', 'password', name)}
      act={(connection) => connection.call('updateUser', request)}
      onClose={onClose}
    >
      {needsCurrent && (
        <div class="fields">
          <PasswordField label="Current password" {...field('current')} />
        </div>
      )}
      <div class="fields">
        <PasswordField label="Password" {...field('password')} />
        <PasswordField label="Password again" {...field('repeated')} />
      </div>
      {repeated !== '' && repeated !== password && <p class="faint">The passwords differ.</p>}
      <p>The user keeps its grants, and has to log in again.</p>
    </CallDialog>
  );
}

export function AccountView() {
  const { visitor, hello, status } = useLive();
  return (
    <>
      <header class="head">
        <h1>My account</h1>
        {hello?.hasPassword && status.kind === 'live' && (
          <div class="actions">
            <Opener verb="New password">
              {(close) => <ChangePassword name={visitor.name} onClose={close} />}
            </Opener>
          </div>
        )}
      </header>
      <Facts
        of={[
          ['Name', visitor.name],
          ['Grants', rightsText(visitor)],
        ]}
      />
    </>
  );
}
