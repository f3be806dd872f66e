import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Service, ServiceEndpoint } from '../../../lib/domain/objects.ts';
import { imageWithoutDigest } from '../../../lib/images/image-reference.ts';
import { counted } from '../../../lib/text/units.ts';
import type { ServiceRow } from '../../protocol.ts';
import { useAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { UsageCurves } from '../parts/curves.tsx';
import { CallDialog } from '../parts/dialog.tsx';
import { DomainLinks } from '../parts/domain-links.tsx';
import { Logs } from '../parts/logs.tsx';
import { Command, Empty, Refused } from '../parts/notices.tsx';
import { Differences, PlannedChange } from '../parts/plan.tsx';
import { ScheduleOf } from '../parts/schedule.tsx';
import { Facts, Lines } from '../parts/tables.tsx';
import { Tabs } from '../parts/tabs.tsx';
import { Count } from '../parts/task-signs.tsx';
import { TaskTable } from '../parts/task-table.tsx';
import { mayWithService } from '../state/abilities.ts';
import { isUpdating, replacedTasks, updateWord } from '../state/attention.ts';
import { findRow } from '../state/cluster.ts';
import { hrefOf } from '../state/route.ts';
import { SECTIONS } from '../state/service-fields.ts';
import { currentTasks, hasContainer, isDesired, slotsOf } from '../state/task-view.ts';
import {
  commandLine,
  readReplicas,
  replicasOf,
  restarted,
  scaled,
  serviceDifferences,
} from '../state/wanted.ts';
import { Configuration, EditService } from './configuration.tsx';

/** Reports whether a service has a VIP or a published port. Only connections to these are counted. */
function takesConnections(endpoint: ServiceEndpoint | undefined): boolean {
  return endpoint !== undefined && endpoint.vips.length + endpoint.ports.length > 0;
}

/** The maximum number of tasks whose usage is shown, because each task needs its own stream. */
const MAX_WITH_USAGE = 12;

function Tasks({ service, endpoint }: { service: ServiceRow; endpoint: ServiceEndpoint | undefined }) {
  const { groups } = useLive();
  const [withFormer, setFormer] = useState(false);
  const tasks = groups.byService.get(service.id) ?? [];
  const running = tasks.filter((task) => hasContainer(task) && isDesired(task)).map(({ id }) => id);
  const former = tasks.length - slotsOf(tasks).flatMap(currentTasks).length;
  return (
    <>
      <UsageCurves
        taskIds={running.slice(0, MAX_WITH_USAGE)}
        serviceId={takesConnections(endpoint) ? service.id : undefined}
      />
      {running.length > MAX_WITH_USAGE && (
        <p class="faint">Usage of the first {MAX_WITH_USAGE} tasks. Connections are counted for all tasks.</p>
      )}
      {tasks.length === 0 ? (
        <Empty
          command={
            service.schedule === undefined
              ? `skep service scale ${service.name}=1`
              : `skep service run-now ${service.name}`
          }
        >
          This service has no tasks.
        </Empty>
      ) : (
        <>
          {former > 0 && (
            <label class="option">
              <input type="checkbox" checked={withFormer} onChange={() => setFormer(!withFormer)} /> Show{' '}
              {counted(former, 'former task')}
            </label>
          )}
          <TaskTable tasks={tasks} withFormer={withFormer} />
        </>
      )}
    </>
  );
}

function RevisionChanges({ service, from, to }: { service: ServiceRow; from: number; to: number }) {
  const { networks } = useLive().cluster;
  const { answer, refusal } = useAnswer(async (connection) => {
    const read = (number: number) => connection.call('getRevision', { reference: service.id, number });
    const [before, after] = await Promise.all([read(from), read(to)]);
    if (before.spec === undefined || after.spec === undefined) return [];
    return serviceDifferences(before.spec, after.spec, networks);
  }, `${service.id} ${from} ${to}`);
  if (refusal !== undefined) return <Refused refusal={refusal} />;
  if (answer === undefined) return <p class="faint">Comparing …</p>;
  return answer.length === 0 ? <p>Nothing changed.</p> : <Differences differences={answer} />;
}

function Revisions({ row, service }: { readonly row: ServiceRow; readonly service: Service | undefined }) {
  const { visitor } = useLive();
  const [opened, setOpened] = useState(0);
  const [target, setTarget] = useState(0);
  const { answer, refusal } = useAnswer(
    (connection) => connection.call('listRevisions', { reference: row.id }),
    row.id,
    [row.version],
  );
  if (refusal !== undefined) return <Refused refusal={refusal} />;
  const revisions = answer?.revisions ?? [];
  return (
    <>
      <ol class="revisions" reversed>
        {revisions
          .map((revision, index) => ({ ...revision, former: revisions[index - 1]?.number }))
          .reverse()
          .map(({ number, current, askedAtMs, author, outcome, image, former }) => (
            <li key={number} class={current ? 'current' : ''}>
              <div class="bar">
                <b>Revision {number}</b>
                {current && <span class="badge">current</span>}
                <span class="faint">{outcome}</span>
                <span>{imageWithoutDigest(image)}</span>
                <span class="faint">
                  <Ago ms={askedAtMs} /> {author !== '' && `by ${author}`}
                </span>
                {former !== undefined && (
                  <button
                    type="button"
                    aria-expanded={opened === number}
                    onClick={() => setOpened(opened === number ? 0 : number)}
                  >
                    Show changes
                  </button>
                )}
                {mayWithService(visitor, 'deploy', row) && !current && service !== undefined && (
                  <button type="button" onClick={() => setTarget(number)}>
                    Roll back …
                  </button>
                )}
              </div>
              {opened === number && former !== undefined && (
                <RevisionChanges service={row} from={former} to={number} />
              )}
            </li>
          ))}
      </ol>
      {target > 0 && service !== undefined && (
        <RollBack service={service} number={target} onClose={() => setTarget(0)} />
      )}
    </>
  );
}

function UpdateLine({ service }: { readonly service: ServiceRow }): ComponentChildren {
  const { update } = service;
  if (update === undefined) return null;
  const sentence = update.message || updateWord(update.state);
  const isPaused = update.state.endsWith('paused');
  return (
    <div class={isPaused ? 'warning' : 'update'}>
      <p>
        {sentence.charAt(0).toUpperCase() + sentence.slice(1)} (started <Ago ms={update.startedAtMs} />
        {isUpdating(service) && `; ${replacedTasks(service)}`})
      </p>
      {update.state === 'paused' && (
        <>
          <p>Return to the previous version, or fix the cause and update again:</p>
          <Command line={commandLine('skep', 'service', 'rollback', service.name)} />
        </>
      )}
    </div>
  );
}

/** The buttons that promote or abort a canary or blue-green update. */
function ReleaseActions({ service }: { readonly service: Service }): ComponentChildren {
  const [chosen, choose] = useState<'promote' | 'abort'>();
  const state = service.release?.state;
  if (state !== 'starting' && state !== 'watching' && state !== 'keeping') return null;
  const { name } = service.spec;
  const close = () => choose(undefined);
  return (
    <p class="bar">
      {state !== 'starting' && (
        <button type="button" onClick={() => choose('promote')}>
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
          act={(connection) => connection.call('promoteService', { reference: service.id, full: false })}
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
    </p>
  );
}

/** Shows a service: its tasks, resource usage, configuration, logs and revisions. */
export function ServiceView({ reference, part }: { readonly reference: string; readonly part: string }) {
  const { cluster, isLoaded, visitor } = useLive();
  const row = findRow(cluster.services, reference);
  const { answer: service, refusal } = useAnswer(
    (connection) =>
      row === undefined
        ? Promise.resolve(undefined)
        : (connection.call('getService', { reference: row.id }) as Promise<Service>),
    row?.id ?? '',
    [row?.version],
  );
  if (row === undefined) {
    return isLoaded ? <Empty command="skep service ls">There is no service {reference}.</Empty> : null;
  }
  const mayDeploy = mayWithService(visitor, 'deploy', row);
  const sidecars = (service?.spec.task.sidecars?.items ?? []).map(
    ({ name, container }) => `${name}: ${imageWithoutDigest(container.image)}`,
  );
  return (
    <>
      <header class="head">
        <h1>{row.name}</h1>
        <Count running={row.running} desired={row.desired} />
        {service !== undefined && mayDeploy && <ServiceActions service={service} />}
      </header>
      <UpdateLine service={row} />
      {service !== undefined && mayDeploy && <ReleaseActions service={service} />}
      {row.scaling !== undefined && (
        <p class="update">
          Scaled <Ago ms={row.scaling.changedAtMs} /> from {row.scaling.text}
        </p>
      )}
      {refusal !== undefined && <Refused refusal={refusal} />}
      <Facts
        of={[
          ['Image', row.image],
          ['Sidecars', sidecars.length > 0 && <Lines of={sidecars} />],
          ['Mode', row.mode],
          ['Ports', row.ports.join(', ')],
          ['Domains', row.domains.length > 0 && <DomainLinks of={row.domains} />],
          ['Stack', row.stack !== '' && <a href={hrefOf('stacks', row.stack)}>{row.stack}</a>],
        ]}
      />
      <ScheduleOf row={row} service={service} />
      <Tabs
        base={['services', row.name]}
        current={part}
        parts={[
          ['', 'Tasks'],
          ['configuration', 'Configuration'],
          ['logs', 'Logs'],
          ['revisions', 'Revisions'],
        ]}
      />
      {part === '' && <Tasks service={row} endpoint={service?.endpoint} />}
      {part === 'configuration' && service !== undefined && <Configuration service={service} />}
      {part === 'logs' && <Logs serviceId={row.id} />}
      {part === 'revisions' && <Revisions row={row} service={service} />}
    </>
  );
}

interface ActionProps {
  readonly service: Service;
  readonly onClose: () => void;
}

function Scale({ service, onClose }: ActionProps) {
  const current = replicasOf(service.spec) ?? 0;
  const [text, setText] = useState(String(current));
  const replicas = readReplicas(text);
  return (
    <PlannedChange
      title={`Scale ${service.spec.name}`}
      verb="Scale"
      change={
        replicas === undefined ? undefined : { kind: 'update', service, spec: scaled(service.spec, replicas) }
      }
      command={commandLine('skep', 'service', 'scale', `${service.spec.name}=${text}`)}
      onClose={onClose}
    >
      <div class="fields">
        <label>
          Tasks
          <input
            type="number"
            min={0}
            required
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
        </label>
      </div>
    </PlannedChange>
  );
}

/** The fields that are changed most often. */
const UPDATE_FIELDS = ['image', 'env'];

function Update({ service, onClose }: ActionProps) {
  const { name } = service.spec;
  return (
    <EditService
      service={service}
      title={`Update ${name}`}
      fields={SECTIONS.flatMap(({ fields }) => fields).filter(({ flag }) => UPDATE_FIELDS.includes(flag))}
      onClose={onClose}
    >
      <p class="faint">
        Ports, mounts, limits and all other fields are on the tab{' '}
        <a href={hrefOf('services', name, 'configuration')} onClick={onClose}>
          Configuration
        </a>
        .
      </p>
    </EditService>
  );
}

function Restart({ service, onClose }: ActionProps) {
  return (
    <PlannedChange
      title={`Restart ${service.spec.name}`}
      verb="Restart"
      change={{ kind: 'update', service, spec: restarted(service.spec) }}
      command={commandLine('skep', 'service', 'update', '--force', service.spec.name)}
      onClose={onClose}
    />
  );
}

function Rebalance({ service, onClose }: ActionProps) {
  const { name } = service.spec;
  return (
    <CallDialog
      title={`Rebalance ${name}`}
      verb="Rebalance"
      command={commandLine('skep', 'service', 'rebalance', name)}
      act={(connection) => connection.call('rebalanceService', { reference: service.id })}
      onClose={onClose}
    >
      <p>
        Running tasks stay on their node, also when another node joins or comes back. This moves tasks of{' '}
        {name} to the nodes where they would be placed today, as the update policy allows. Volumes do not move
        with them.
      </p>
    </CallDialog>
  );
}

function RollBack({ service, number, onClose }: ActionProps & { readonly number: number }) {
  return (
    <PlannedChange
      title={`Roll ${service.spec.name} back to revision ${number}`}
      verb="Roll back"
      change={{ kind: 'rollBack', service, number }}
      command={commandLine('skep', 'service', 'rollback', '--to', String(number), service.spec.name)}
      onClose={onClose}
    />
  );
}

function Remove({ service, onClose }: ActionProps) {
  const { name } = service.spec;
  const running = useLive().cluster.services.get(service.id)?.running ?? 0;
  const removeService = { reference: service.id };
  const plan = useAnswer((connection) => connection.call('planChange', { removeService }), service.id);
  return (
    <CallDialog
      title={`Remove ${name}`}
      verb="Remove"
      isDangerous
      command={commandLine('skep', 'service', 'rm', name)}
      act={async (connection) => {
        await connection.call('removeService', removeService);
        location.hash = hrefOf('services');
      }}
      onClose={onClose}
    >
      <p>
        {running > 0 && `${counted(running, 'running task')} will stop. `}The service and all its revisions
        are deleted. Volumes are kept.
      </p>
      {plan.answer?.warnings.map((warning) => (
        <p key={warning} class="warning">
          {warning}
        </p>
      ))}
    </CallDialog>
  );
}

const ACTIONS = { Scale, Update, Restart, Rebalance, Remove };

function ServiceActions({ service }: { readonly service: Service }) {
  const [opened, setOpened] = useState<{ name: keyof typeof ACTIONS; service: Service }>();
  const names = Object.keys(ACTIONS) as (keyof typeof ACTIONS)[];
  const Action = opened === undefined ? undefined : ACTIONS[opened.name];
  return (
    <div class="actions">
      <a class="button" href={hrefOf('services', service.spec.name, 'revisions')}>
        Roll back …
      </a>
      {names
        .filter((name) => name !== 'Scale' || replicasOf(service.spec) !== undefined)
        .map((name) => (
          <button key={name} type="button" onClick={() => setOpened({ name, service })}>
            {name} …
          </button>
        ))}
      {opened !== undefined && Action !== undefined && (
        // Pass the service as it was when the dialog opened, so that someone else's later change is not overwritten.
        <Action service={opened.service} onClose={() => setOpened(undefined)} />
      )}
    </div>
  );
}
