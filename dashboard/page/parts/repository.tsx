import { useState } from 'preact/hooks';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import type { StackRepository } from '../../../proto/generated/skep.js';
import { useFreshAnswer, useLive } from '../live/live.ts';
import { deployedStacks, mayChange } from '../state/abilities.ts';
import { hrefOf } from '../state/route.ts';
import { shortCommit } from '../state/service-state.ts';
import { commandLine, givenFlags } from '../state/wanted.ts';
import { CallDialog, CheckField, TextField, useTexts } from './dialog.tsx';

/** Lists the stacks with their repositories. `refresh` asks again at once. */
export function useStacks() {
  const { services, networks } = useLive().cluster;
  const [changes, setChanges] = useState(0);
  const result = useFreshAnswer(
    (connection) => connection.call('listStacks', { withEmpty: true }),
    'stacks',
    [services.size, networks.size, changes],
    ({ stacks }) => stacks.some(({ removing }) => removing),
  );
  return { ...result, refresh: () => setChanges((count) => count + 1) };
}

export function sourceText({ url, branch }: StackRepository): string {
  return branch === '' ? url : `${url} (${branch})`;
}

/** Warns that changes of a service do not last if its stack follows a repository. */
export function GitNote({ stack }: { readonly stack: string }) {
  const repository = useStacks().answer?.stacks.find(({ name }) => name === stack)?.repository;
  if (repository === undefined) return null;
  const { suspended, selfHeal, commit } = repository;
  const effect = selfHeal
    ? 'Changes that you make here are reverted at the next check.'
    : 'The next commit or sync replaces changes that you make here.';
  return (
    <p class="update git">
      Git controls this service: <a href={hrefOf('stacks', stack)}>{sourceText(repository)}</a>
      {commit !== '' && `, commit ${shortCommit(commit)}`}.{' '}
      {suspended ? 'It is suspended, so no commit is deployed.' : effect}
    </p>
  );
}

const ACTIONS = {
  sync: {
    verb: 'Sync',
    effect:
      'The newest commit is deployed now, even if it has failed before. Manual changes to the stack are reverted.',
  },
  suspend: { verb: 'Suspend', effect: 'No commit is deployed until you resume. The services keep running.' },
  resume: {
    verb: 'Resume',
    effect: 'The stack follows its repository again, and gets the commits that it has missed.',
  },
};

export function RepositoryActions({
  stack,
  repository,
  onChanged,
}: {
  readonly stack: string;
  readonly repository: StackRepository;
  readonly onChanged: () => void;
}) {
  const [opened, setOpened] = useState<keyof typeof ACTIONS>();
  if (!mayChange(useLive().visitor, { stack })) return null;
  const offered = repository.suspended ? (['resume'] as const) : (['sync', 'suspend'] as const);
  return (
    <div class="actions">
      {offered.map((action) => (
        <button
          key={action}
          type="button"
          aria-label={`${ACTIONS[action].verb} ${stack}`}
          onClick={() => setOpened(action)}
        >
          {ACTIONS[action].verb} …
        </button>
      ))}
      {opened !== undefined && (
        <CallDialog
          title={`${ACTIONS[opened].verb} ${stack}`}
          verb={ACTIONS[opened].verb}
          command={commandLine('skep', 'gitops', opened, stack)}
          act={async (connection) => {
            if (opened === 'sync') await connection.call('syncRepository', { reference: stack });
            else
              await connection.call('suspendRepository', {
                reference: stack,
                suspended: opened === 'suspend',
              });
            onChanged();
          }}
          onClose={() => setOpened(undefined)}
        >
          <p>{ACTIONS[opened].effect}</p>
        </CallDialog>
      )}
    </div>
  );
}

interface DialogProps {
  readonly onChanged: () => void;
  readonly onClose: () => void;
}

export function ConnectRepository({ onChanged, onClose }: DialogProps) {
  const { visitor, mayOperate } = useLive();
  const [texts, field] = useTexts({
    name: deployedStacks(visitor)[0] ?? '',
    url: '',
    branch: '',
    path: '',
    secret: '',
  });
  const [prune, setPrune] = useState(false);
  const [isTrusted, setTrusted] = useState(false);
  const role = isTrusted ? 'admin' : 'deployer';
  const { url, ...named } = texts;
  const flags = givenFlags({ ...named, role });
  const exists = useStacks().answer?.stacks.some(({ name }) => name === texts.name);
  return (
    <CallDialog
      title="Connect a repository"
      verb="Connect"
      isReady={texts.name !== '' && url !== ''}
      command={commandLine('skep', 'gitops', 'add', ...flags, ...(prune ? ['--prune'] : []), url)}
      act={async (connection) => {
        await connection.call('followRepository', {
          ...texts,
          path: texts.path.replace(/^(?:\.\/)+|\/+$/g, ''),
          role,
          prune,
          intervalMs: MINUTE_MS,
          selfHeal: false,
          suspended: false,
        });
        onChanged();
        location.hash = hrefOf('stacks', texts.name);
      }}
      onClose={onClose}
    >
      <div class="fields">
        <TextField label="Stack" isRequired {...field('name')} />
        <TextField
          label="Address"
          isRequired
          placeholder="https://git.example.com/shop.git"
          {...field('url')}
        />
        <TextField label="Branch" placeholder="the default branch" {...field('branch')} />
        <TextField label="Stack file or its folder" placeholder="the top folder" {...field('path')} />
        <TextField label="Secret with an SSH key or a token" {...field('secret')} />
      </div>
      <div class="choices">
        <CheckField label="Remove what is no longer in the files" value={prune} onChoice={setPrune} />
        {mayOperate && (
          <CheckField
            label="Deploy commits as an admin, and not as a deployer"
            value={isTrusted}
            onChoice={setTrusted}
          />
        )}
      </div>
      {exists && (
        <p class="warning">The stack {texts.name} exists already, and gets the newest commit at once.</p>
      )}
    </CallDialog>
  );
}

export function DisconnectRepository({
  stack,
  onChanged,
  onClose,
}: DialogProps & { readonly stack: string }) {
  return (
    <CallDialog
      title={`Disconnect ${stack} from its repository`}
      verb="Disconnect"
      command={commandLine('skep', 'gitops', 'rm', stack)}
      act={(connection) => connection.call('removeRepository', { reference: stack }).then(onChanged)}
      onClose={onClose}
    >
      <p>The services keep running, and get no more commits. The stack can then be edited or removed here.</p>
    </CallDialog>
  );
}
