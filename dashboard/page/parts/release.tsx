import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Release, Service, VersionNumbers } from '../../../lib/domain/objects.ts';
import { imageWithoutDigest } from '../../../lib/images/image-reference.ts';
import { isReleasing, judgeNumbers, MIN_REQUESTS, minSuccessRate } from '../../../lib/services/release.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import type { ServiceRow } from '../../protocol.ts';
import { errorsText, numbersText, stepsOf } from '../state/deploy-view.ts';
import type { Standing } from '../state/service-state.ts';
import { commandLine } from '../state/wanted.ts';
import { Ago } from './ago.tsx';
import { CallDialog } from './dialog.tsx';
import { Facts } from './tables.tsx';
import { State } from './task-signs.tsx';

export function Steps({
  release,
  ending,
}: {
  readonly release: Release;
  readonly ending?: Standing | undefined;
}) {
  return (
    <ol class="steps" aria-label="Steps">
      {stepsOf(release, ending).map((step) => (
        <li key={step.share} class={step.tone}>
          <b>{step.share} %</b>
          <State of={step} />
          {step.numbers !== undefined && <small>{numbersText(step.numbers)}</small>}
        </li>
      ))}
    </ol>
  );
}

interface VersionProps {
  readonly age: 'old' | 'new';
  readonly image: string;
  readonly share: number;
  readonly tasks: number;
  readonly numbers: VersionNumbers | undefined;
}

function Version({ age, image, share, tasks, numbers }: VersionProps) {
  const title = age === 'old' ? 'Old version' : 'New version';
  const measured = numbers !== undefined && numbers.requests > 0 ? numbers : undefined;
  return (
    <section class={`version ${age}`} aria-label={title}>
      <h3>
        {title} <small>{image}</small>
      </h3>
      <Facts
        of={[
          ['Traffic', `${share} %`],
          ['Tasks', String(tasks)],
          ['Requests', measured?.requests ?? '–'],
          [
            'Errors',
            measured ? <span class={measured.errors > 0 ? 'bad' : ''}>{errorsText(measured)}</span> : '–',
          ],
          ['95 % within', measured ? formatDuration(measured.latencyMs) : '–'],
        ]}
      />
    </section>
  );
}

function limitsText({ policy, numbers, share }: Release): string {
  const limits = [
    ...(minSuccessRate(policy) > 0 ? [`less than ${minSuccessRate(policy)} % of its requests succeed`] : []),
    ...(policy.latencyMs === undefined
      ? []
      : [`more than 5 % take longer than ${formatDuration(policy.latencyMs)}`]),
  ];
  if (numbers === undefined)
    return share > 0 ? 'No numbers yet. Only requests to a domain are measured.' : '';
  if (limits.length === 0) return 'The numbers are those of this step.';
  const few =
    judgeNumbers(policy, numbers).verdict === 'few' ? ` It needs ${MIN_REQUESTS} requests to pass.` : '';
  return `The numbers are those of this step. The new version is withdrawn if ${limits.join(', or ')}.${few}`;
}

/** Shows a canary or blue-green update that is in progress. */
export function CurrentRelease({
  row,
  service,
  mayDeploy,
}: {
  readonly row: ServiceRow;
  readonly service: Service;
  readonly mayDeploy: boolean;
}) {
  const { release, previousSpec = service.spec } = service;
  // While a release is withdrawn, the service already has its old specification again.
  if (release === undefined || !isReleasing(service) || release.state === 'withdrawing') return null;
  const { share, numbers, policy, startedAtMs } = release;
  const { running, outdated = 0 } = row;
  const title = policy.kind === 'canary' ? 'Canary' : 'Blue-green update';
  const oldImage =
    row.outdatedVersions?.[0]?.image ?? imageWithoutDigest(mainContainerOf(previousSpec.task).image);
  return (
    <section class="release" aria-label={title}>
      <h2>
        {title}{' '}
        <small>
          started <Ago ms={startedAtMs} />
        </small>
      </h2>
      <div class="shares" role="img" aria-label={`The new version gets ${share} % of the traffic`}>
        <span class="old" style={{ flexGrow: 100 - share }} />
        <span class="new" style={{ flexGrow: share }} />
      </div>
      <div class="versions">
        <Version age="old" image={oldImage} share={100 - share} tasks={outdated} numbers={numbers?.old} />
        <Version age="new" image={row.image} share={share} tasks={running - outdated} numbers={numbers} />
      </div>
      <Steps release={release} />
      <p class="faint">{limitsText(release)}</p>
      {mayDeploy && <ReleaseActions service={service} />}
    </section>
  );
}

/** The buttons that promote or abort a canary or blue-green update. */
function ReleaseActions({ service }: { readonly service: Service }): ComponentChildren {
  const [chosen, choose] = useState<'promote' | 'abort'>();
  // The version that the user saw when the dialog opened.
  const [specVersion, setSpecVersion] = useState(service.specVersion);
  const state = service.release?.state;
  if (state !== 'starting' && state !== 'watching' && state !== 'keeping') return null;
  const { name } = service.spec;
  const close = () => choose(undefined);
  const askToPromote = () => {
    setSpecVersion(service.specVersion);
    choose('promote');
  };
  return (
    <div class="bar">
      {state !== 'starting' && (
        <button type="button" onClick={askToPromote}>
          Promote …
        </button>
      )}
      <button type="button" onClick={() => choose('abort')}>
        Abort …
      </button>
      {chosen === 'promote' && (
        <CallDialog
          title={`Promote the new version of ${name}`}
          verb="Promote"
          command={commandLine('skep', 'service', 'promote', name)}
          act={(connection) =>
            connection.call('promoteService', { reference: service.id, full: false, specVersion })
          }
          onClose={close}
        >
          <p>
            {state === 'keeping'
              ? 'The old tasks stop now.'
              : 'The new version gets its next share of the traffic when its tasks are ready.'}
          </p>
        </CallDialog>
      )}
      {chosen === 'abort' && (
        <CallDialog
          title={`Abort the update of ${name}`}
          verb="Abort"
          command={commandLine('skep', 'service', 'abort', name)}
          act={(connection) => connection.call('abortService', { reference: service.id })}
          onClose={close}
        >
          <p>
            The old version gets all the traffic at once, and the new tasks stop. If the update only brings
            new content of a secret, the old content returns.
          </p>
        </CallDialog>
      )}
    </div>
  );
}
