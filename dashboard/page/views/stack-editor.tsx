import { useState } from 'preact/hooks';
import { DEPLOY_TIMEOUT_MS, MAX_PASTED_BYTES } from '../../../lib/services/deploys.ts';
import { requireName } from '../../../lib/text/names.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import type { DeployedFile, StackFileResponse } from '../../../proto/generated/skep.js';
import { placeOfObject } from '../../../stack/deploy-request.ts';
import type { Finding } from '../../../stack/text/findings.ts';
import { PASTED_VARIABLES } from '../../../stack/text/position.ts';
import { type Connection, Refusal } from '../live/connection.ts';
import { refusalOf, useFreshAnswer, useLive } from '../live/live.ts';
import { CodeField } from '../parts/code-field.tsx';
import { CallDialog, CheckField, PasswordField, TextField } from '../parts/dialog.tsx';
import { Refused, Waiting } from '../parts/notices.tsx';
import { type ComparedPlan, compared, StackChanges } from '../parts/stack-plan.tsx';
import { deployedStacks } from '../state/abilities.ts';
import { hrefOf } from '../state/route.ts';
import { type DeployChoices, pastedRequest, USUAL_CHOICES } from '../state/stack-request.ts';
import { commandLine } from '../state/wanted.ts';

interface Draft extends DeployChoices {
  /** Of a new stack. */
  readonly name?: string;
  readonly text: string;
  readonly variables: string;
  /** The newest deploy when the editing began. Absent = the stack is meant to be new. */
  readonly newest?: number;
}

const BLANK: Draft = { ...USUAL_CHOICES, text: '', variables: '' };

/** Lets a draft outlast a look at another view. It has passwords, so the browser must not store it. */
const drafts = new Map<string, Draft | undefined>();

function useDraft(key: string) {
  const [draft, setDraft] = useState(drafts.get(key));
  const keep = (next: Draft | undefined) => {
    drafts.set(key, next);
    setDraft(next);
  };
  return [draft, keep] as const;
}

interface Planned {
  readonly request: ReturnType<typeof pastedRequest>;
  readonly plan: ComparedPlan;
}

interface Checked {
  readonly findings: readonly Finding[];
  readonly refusal?: Refusal;
  readonly planned?: Planned;
}

function overwriteWarnings(
  name: string,
  draft: Draft,
  newest: number,
  { parts }: ComparedPlan,
): readonly string[] {
  if (draft.newest === undefined)
    return parts.some(({ kind, outcome }) => kind === 'service' && outcome !== 'created')
      ? [`the stack ${name} exists already, and this file changes it`]
      : [];
  return draft.newest === newest
    ? []
    : [`the stack has got deploy ${newest} while you were editing, and this file may undo that`];
}

async function check(connection: Connection, name: string, draft: Draft): Promise<Checked> {
  requireName('stack', name);
  const { readPastedStack } = await import('../../../stack/pasted-stack.ts').catch(() => {
    throw new Refusal(
      'UNAVAILABLE',
      'a part of this page could not be loaded',
      'copy your file, and reload the page',
    );
  });
  const { findings, result } = readPastedStack(name, draft.text, draft.variables);
  if (result === undefined) return { findings };
  try {
    const { newest } = await connection.call('getStackFile', { name });
    const request = { ...pastedRequest(result.stack, result.file, draft), newest };
    const { server, password } = draft.login;
    if (
      server + password !== '' &&
      request.services.every(({ registryLogin }) => registryLogin === undefined)
    )
      throw new Refusal(
        'INVALID_ARGUMENT',
        `no image of the file is from the registry "${server}"`,
        'write it as in the name of the image, or docker.io for Docker Hub',
      );
    const plan = await compared(connection, await connection.call('planStack', request));
    const warnings = [
      ...overwriteWarnings(name, draft, newest, plan),
      ...findings.map(
        ({ place, message }) =>
          `line ${place.line}${place.file === PASTED_VARIABLES ? ' of the variables' : ''}: ${message}`,
      ),
      ...plan.warnings,
    ];
    return { findings, planned: { request, plan: { ...plan, warnings } } };
  } catch (thrown) {
    const refusal = refusalOf(thrown);
    const { message, help, subject } = refusal;
    const place = placeOfObject(result.stack, subject);
    return place === undefined
      ? { findings, refusal }
      : { findings: [{ severity: 'error', place, message, help }, ...findings] };
  }
}

function Confirmation({
  of: { request, plan },
  onDone,
  onClose,
}: {
  readonly of: Planned;
  readonly onDone: () => void;
  readonly onClose: () => void;
}) {
  const { name, prune, rollbackOnFailure } = request;
  const flags = [...(prune ? ['--prune'] : []), ...(rollbackOnFailure ? ['--rollback-on-failure'] : [])];
  const act = async (connection: Connection) => {
    await connection.call('deployStack', request);
    onDone();
    location.hash = hrefOf('stacks', name);
  };
  return (
    <CallDialog
      title={`Deploy ${name}`}
      verb="Deploy"
      command={commandLine('skep', 'stack', 'deploy', '-c', 'compose.yaml', ...flags, name)}
      act={act}
      onClose={onClose}
    >
      <StackChanges of={plan} />
    </CallDialog>
  );
}

function Choices({
  of: { prune, rollsBack, login },
  onChange,
}: {
  readonly of: DeployChoices;
  readonly onChange: (change: Partial<DeployChoices>) => void;
}) {
  const inLogin = (field: keyof typeof login) => ({
    value: login[field],
    onText: (text: string) => onChange({ login: { ...login, [field]: text } }),
  });
  return (
    <>
      <CheckField
        label="Remove what is no longer in the file"
        value={prune}
        onChoice={(value) => onChange({ prune: value })}
      />
      <CheckField
        label={`Roll back if it fails or takes over ${DEPLOY_TIMEOUT_MS / MINUTE_MS} minutes`}
        value={rollsBack}
        onChoice={(value) => onChange({ rollsBack: value })}
      />
      <details>
        <summary>Login for a private registry</summary>
        <div class="fields">
          <TextField label="Registry" placeholder="docker.io" {...inLogin('server')} />
          <TextField label="User" {...inLogin('username')} />
          <PasswordField label="Password or token" {...inLogin('password')} />
        </div>
      </details>
    </>
  );
}

function Editor({
  name,
  draft,
  onDraft,
}: {
  readonly name: string;
  readonly draft: Draft;
  readonly onDraft: (draft: Draft | undefined) => void;
}) {
  const { connection } = useLive();
  const [checked, setChecked] = useState<Checked & { readonly of: string }>();
  const [isBusy, setBusy] = useState(false);
  // An answer counts only for the input that it is about.
  const of = JSON.stringify([name, draft]);
  const { findings, refusal, planned }: Checked = checked?.of === of ? checked : { findings: [] };
  const change = (fields: Partial<Draft>) => onDraft({ ...draft, ...fields });
  const showPlan = async () => {
    setBusy(true);
    const result = await check(connection, name, draft).catch((thrown: unknown) => ({
      findings: [],
      refusal: refusalOf(thrown),
    }));
    setChecked({ ...result, of });
    setBusy(false);
  };
  const isOfVariables = ({ place }: Finding) => place.file === PASTED_VARIABLES;
  return (
    <div class="editor">
      <div>
        <h2>
          Stack file{' '}
          <small>at most {MAX_PASTED_BYTES / 1_024} KiB; all deployers of the stack can read it</small>
        </h2>
        <CodeField
          label="Stack file"
          rows={18}
          placeholder="Paste a Compose file here."
          value={draft.text}
          findings={findings.filter((one) => !isOfVariables(one))}
          onText={(text) => change({ text })}
        />
      </div>
      <div>
        <h2>
          Variables <small>as in .env; enter the values each time</small>
        </h2>
        <CodeField
          label="Variables"
          rows={5}
          placeholder="NAME=VALUE"
          value={draft.variables}
          findings={findings.filter(isOfVariables)}
          onText={(variables) => change({ variables })}
        />
        <Choices of={draft} onChange={change} />
        {refusal !== undefined && <Refused refusal={refusal} />}
        <button
          type="button"
          class="main"
          disabled={isBusy || name === '' || draft.text === ''}
          onClick={() => void showPlan()}
        >
          {isBusy ? 'Asking the managers …' : 'Show the plan …'}
        </button>
      </div>
      {planned && (
        <Confirmation
          of={planned}
          onDone={() => onDraft(undefined)}
          onClose={() => setChecked({ findings, of })}
        />
      )}
    </div>
  );
}

export function NewStackView() {
  const { visitor, cluster } = useLive();
  const isUnused = (stack: string) => [...cluster.services.values()].every((one) => one.stack !== stack);
  const [kept = BLANK, setDraft] = useDraft('');
  const { name = deployedStacks(visitor).find(isUnused) ?? '' } = kept;
  const draft = { ...kept, name };
  return (
    <>
      <header class="head">
        <h1>Deploy a stack</h1>
      </header>
      <div class="fields narrow">
        <TextField
          label="Name of the stack"
          isRequired
          value={name}
          onText={(text) => setDraft({ ...draft, name: text })}
        />
      </div>
      <Editor name={name} draft={draft} onDraft={setDraft} />
    </>
  );
}

function draftOf({ file }: DeployedFile, newest: number): Draft {
  return { ...BLANK, text: file.text, variables: file.variableNames.join('\n'), newest };
}

function Origin({ of: { found } }: { readonly of: StackFileResponse }) {
  if (found === undefined)
    return (
      <p>No file of this stack is stored, because only deploys from this page keep theirs. Paste it here.</p>
    );
  const { deploy, author, outdatedBecause } = found;
  if (outdatedBecause === undefined)
    return (
      <p>
        The stack has the file of deploy {deploy}, by {author}.
      </p>
    );
  return (
    <p class="warning">
      The file of deploy {deploy} may not describe the stack: {outdatedBecause}.
    </p>
  );
}

/** Opens the stored file by itself only if that still describes the stack. */
export function StackFile({ name }: { readonly name: string }) {
  const [draft, setDraft] = useDraft(name);
  const [deploy, choose] = useState<number>();
  const result = useFreshAnswer(
    (connection) => connection.call('getStackFile', { name, ...(deploy && { deploy }) }),
    `${name} ${deploy}`,
  );
  const { answer } = result;
  const { found, newest = 0, deploys = [] } = answer ?? {};
  const isCurrent = found !== undefined && found.outdatedBecause === undefined;
  const stored = found === undefined ? { ...BLANK, newest } : draftOf(found, newest);
  const shown = draft ?? (isCurrent ? stored : { ...stored, text: '' });
  return (
    <>
      <Waiting result={result} whom="managers" />
      <div class="bar">
        {answer && <Origin of={answer} />}
        {deploys.length > 1 && (
          <select
            aria-label="Stored file"
            value={found?.deploy}
            onInput={(event) => choose(Number(event.currentTarget.value))}
          >
            {deploys.toReversed().map((number) => (
              <option key={number} value={number}>
                deploy {number}
              </option>
            ))}
          </select>
        )}
        {found && shown.text !== found.file.text && (
          <button type="button" onClick={() => setDraft(stored)}>
            {shown.text === '' ? 'Start from that file' : 'Replace my draft by that file'}
          </button>
        )}
      </div>
      {(answer ?? draft) && <Editor name={name} draft={shown} onDraft={setDraft} />}
    </>
  );
}
