import { useState } from 'preact/hooks';
import { describeRight, ROLES, type Role } from '../../../lib/access/rights.ts';
import type { Grantee, Right } from '../../../lib/domain/objects.ts';
import { commandLine } from '../state/wanted.ts';
import { CallDialog, SelectField, TextField } from './dialog.tsx';

const PLACES = ['a stack', 'a service', 'the whole swarm'] as const;

/** Returns the flags of `skep grant` for a right, which leave out its role. */
export function placeFlags({ stack, service, terminal }: Right): readonly string[] {
  return [
    ...(stack === undefined ? [] : ['--stack', stack]),
    ...(service === undefined ? [] : ['--service', service]),
    ...(terminal === true ? ['--terminal'] : []),
  ];
}

/** Returns the fields for a right. An empty name never means the whole swarm: that has to be chosen. */
export function useRightFields() {
  const [role, setRole] = useState<Role>('viewer');
  const [chosen, setPlace] = useState<(typeof PLACES)[number]>('a stack');
  const [name, setName] = useState('');
  const [hasTerminal, setTerminal] = useState(false);
  const place = role === 'admin' ? 'the whole swarm' : chosen;
  const isForSwarm = place === 'the whole swarm';
  const isHigh = role === 'operator' || role === 'admin';
  const right: Right = {
    role,
    ...(place === 'a stack' && { stack: name }),
    ...(place === 'a service' && { service: name }),
    ...(hasTerminal && !isHigh && { terminal: true }),
  };
  const fields = (
    <>
      <div class="fields">
        <SelectField label="Role" options={ROLES} value={role} onChoice={setRole} />
        <SelectField
          label="For"
          options={role === 'admin' ? [place] : PLACES}
          value={place}
          onChoice={setPlace}
        />
        {!isForSwarm && (
          <TextField
            label={place === 'a stack' ? 'Stack' : 'Service'}
            isRequired
            value={name}
            onText={setName}
          />
        )}
      </div>
      {!isHigh && (
        <label class="option">
          <input type="checkbox" checked={hasTerminal} onChange={() => setTerminal(!hasTerminal)} /> Also
          allow terminals
        </label>
      )}
      {isHigh && isForSwarm && <p class="warning">An {role} of the swarm can become root on every node.</p>}
    </>
  );
  return { right, fields, isComplete: isForSwarm || name !== '' };
}

interface GrantDialog {
  readonly grantee: Grantee;
  readonly onDone: () => void;
  readonly onClose: () => void;
}

function grantCommand(verb: string, { kind, name }: Grantee, right: Right): string {
  return commandLine(
    'skep',
    'grant',
    verb,
    kind === 'user' ? name : `${kind}:${name}`,
    right.role,
    ...placeFlags(right),
  );
}

function AddGrant({ grantee, onDone, onClose }: GrantDialog) {
  const { right, fields, isComplete } = useRightFields();
  return (
    <CallDialog
      title={`Add a grant for ${grantee.name}`}
      verb="Add"
      isReady={isComplete}
      command={grantCommand('add', grantee, right)}
      act={(connection) => connection.call('addGrant', { grantee, right }).then(onDone)}
      onClose={onClose}
    >
      {fields}
      <p class="faint">It replaces an earlier role for the same place.</p>
    </CallDialog>
  );
}

function RemoveGrant({ grantee, right, onDone, onClose }: GrantDialog & { readonly right: Right }) {
  return (
    <CallDialog
      title={`Remove a grant of ${grantee.name}`}
      verb="Remove"
      isDangerous
      command={grantCommand('rm', grantee, { ...right, terminal: false })}
      act={(connection) => connection.call('removeGrant', { grantee, right }).then(onDone)}
      onClose={onClose}
    >
      <p>
        {grantee.name} is no longer {describeRight(right)}, and loses open terminals and logs.
      </p>
    </CallDialog>
  );
}

/** Lists the rights of a grantee, with buttons to change them. */
export function Grants({
  grantee,
  rights,
  onDone,
}: Omit<GrantDialog, 'onClose'> & { readonly rights: readonly Right[] }) {
  const [opened, setOpened] = useState<Right | 'new'>();
  const props = { grantee, onDone, onClose: () => setOpened(undefined) };
  return (
    <div>
      {rights.map((right) => (
        <span key={describeRight(right)} class="grant">
          {describeRight(right)}
          <button
            type="button"
            class="quiet"
            aria-label={`Remove from ${grantee.name}: ${describeRight(right)}`}
            onClick={() => setOpened(right)}
          >
            ✕
          </button>
        </span>
      ))}
      <button
        type="button"
        class="quiet"
        aria-label={`Add a grant for ${grantee.name}`}
        onClick={() => setOpened('new')}
      >
        Add …
      </button>
      {opened === 'new' && <AddGrant {...props} />}
      {typeof opened === 'object' && <RemoveGrant {...props} right={opened} />}
    </div>
  );
}
