import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Service, ServiceEndpoint } from '../../../lib/domain/objects.ts';
import { imageWithoutDigest } from '../../../lib/images/image-reference.ts';
import { formatAutoscale } from '../../../lib/specification/autoscale-text.ts';
import { counted } from '../../../lib/text/units.ts';
import type { ServiceRow } from '../../protocol.ts';
import { useAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { UsageCurves } from '../parts/curves.tsx';
import { CallDialog } from '../parts/dialog.tsx';
import { DomainLinks } from '../parts/domain-links.tsx';
import { ServiceCharts } from '../parts/history.tsx';
import { Logs } from '../parts/logs.tsx';
import { Command, Empty, noticeClass, Refused } from '../parts/notices.tsx';
import { PlannedChange } from '../parts/plan.tsx';
import { Problems } from '../parts/problems.tsx';
import { CurrentRelease } from '../parts/release.tsx';
import { GitNote } from '../parts/repository.tsx';
import { Runs, ScheduleOf } from '../parts/schedule.tsx';
import { Facts, Lines } from '../parts/tables.tsx';
import { Tabs } from '../parts/tabs.tsx';
import { Count, Images, ServiceNote } from '../parts/task-signs.tsx';
import { TaskTable } from '../parts/task-table.tsx';
import { mayWithService } from '../state/abilities.ts';
import { isUpdating, replacedTasks, updateWord } from '../state/attention.ts';
import { findRow } from '../state/cluster.ts';
import { isAboutUpdate, problemsOfService } from '../state/problem-view.ts';
import { hrefOf } from '../state/route.ts';
import { SECTIONS } from '../state/service-fields.ts';
import { modeText } from '../state/service-state.ts';
import { currentTasks, hasContainer, isDesired, slotsOf } from '../state/task-view.ts';
import { commandLine, readReplicas, replicasOf, restarted, scaled } from '../state/wanted.ts';
import { Configuration, EditService } from './configuration.tsx';
import { Deploys } from './deploys.tsx';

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
      <ServiceCharts key={service.id} serviceId={service.id}>
        <UsageCurves
          taskIds={running.slice(0, MAX_WITH_USAGE)}
          serviceId={takesConnections(endpoint) ? service.id : undefined}
        />
        {running.length > MAX_WITH_USAGE && (
          <p class="faint">
            Usage of the first {MAX_WITH_USAGE} tasks. Connections are counted for all tasks.
          </p>
        )}
      </ServiceCharts>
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

function UpdateLine({ service }: { readonly service: ServiceRow }): ComponentChildren {
  const { update, setback, release, awaitsCommand } = service;
  // A release has its own picture.
  if (update === undefined || (release !== undefined && setback === undefined)) return null;
  const sentence = update.message || updateWord(update.state);
  return (
    <div class={setback === undefined ? 'update' : 'warning'}>
      <p>
        {sentence.charAt(0).toUpperCase() + sentence.slice(1)} (started <Ago ms={update.startedAtMs} />
        {isUpdating(service) && !awaitsCommand && `; ${replacedTasks(service)}`}){' '}
        {(setback !== undefined || awaitsCommand) && (
          <a href={hrefOf('services', service.name, 'deploys')}>Show the deploy</a>
        )}
      </p>
      {update.state === 'paused' && !service.isFirstVersion && (
        <>
          <p>Return to the previous version, or fix the cause and update again:</p>
          <Command line={commandLine('skep', 'service', 'rollback', service.name)} />
        </>
      )}
    </div>
  );
}

function Summary({ row, service }: { readonly row: ServiceRow; readonly service: Service | undefined }) {
  const { visitor, problems } = useLive();
  const mayDeploy = mayWithService(visitor, 'deploy', row);
  // The state of the update is shown anyway.
  const own = problemsOfService(problems, row.id).filter(({ problem }) => !isAboutUpdate(problem));
  const sidecars = (service?.spec.task.sidecars?.items ?? []).map(
    ({ name, container }) => `${name}: ${imageWithoutDigest(container.image)}`,
  );
  const dependencies = (service?.spec.dependsOn?.items ?? []).map(({ service: name, condition }) => (
    <div key={name}>
      <a href={hrefOf('services', name)}>{name}</a> ({condition})
    </div>
  ));
  const autoscale = service?.spec.autoscale;
  return (
    <div class="summary">
      <header class="head">
        <h1>{row.name}</h1>
        <Count of={row} />
        <ServiceNote of={row} />
      </header>
      <Problems of={own} />
      <UpdateLine service={row} />
      {service !== undefined && <CurrentRelease row={row} service={service} mayDeploy={mayDeploy} />}
      {row.scaling !== undefined && (
        <p class="update">
          Scaled <Ago ms={row.scaling.changedAtMs} /> from {row.scaling.text}
        </p>
      )}
      <Facts
        of={[
          ['Image', <Images of={row} />],
          ['Sidecars', sidecars.length > 0 && <Lines of={sidecars} />],
          ['Depends on', dependencies.length > 0 && dependencies],
          ['Mode', autoscale === undefined ? modeText(row) : `autoscaled, ${formatAutoscale(autoscale)}`],
          ['Ports', row.ports.join(', ')],
          ['Domains', row.domains.length > 0 && <DomainLinks of={row.domains} />],
          ['Stack', row.stack !== '' && <a href={hrefOf('stacks', row.stack)}>{row.stack}</a>],
        ]}
      />
      {row.stack !== '' && <GitNote stack={row.stack} />}
      <ScheduleOf row={row} />
      {service !== undefined && mayDeploy && <ServiceActions service={service} />}
    </div>
  );
}

/** Shows a service: its tasks, resource usage, configuration, logs and deploys. */
export function ServiceView({ reference, part }: { readonly reference: string; readonly part: string }) {
  const { cluster, isLoaded } = useLive();
  const isCommandJob = reference.endsWith('.deploy');
  const row = findRow(cluster.services, isCommandJob ? reference.slice(0, -'.deploy'.length) : reference);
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
  // Earlier versions called the deploys revisions.
  const tab = part === 'revisions' || isCommandJob ? 'deploys' : part;
  return (
    <>
      <Summary row={row} service={service} />
      {refusal !== undefined && <Refused refusal={refusal} />}
      <Tabs
        base={['services', row.name]}
        current={tab}
        parts={[
          ['', 'Tasks'],
          ['configuration', 'Configuration'],
          ['logs', 'Logs'],
          ['deploys', 'Deploys'],
        ]}
      />
      {tab === '' && service !== undefined && <Runs service={service} />}
      {tab === '' && <Tasks service={row} endpoint={service?.endpoint} />}
      {tab === 'configuration' && service !== undefined && <Configuration service={service} />}
      {tab === 'logs' && <Logs serviceIds={[row.id]} />}
      {tab === 'deploys' && <Deploys row={row} service={service} />}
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
        <p key={warning} class={noticeClass('warning', warning)}>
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
      <a class="button" href={hrefOf('services', service.spec.name, 'deploys')}>
        Roll back …
      </a>
      {names
        .filter((name) => name !== 'Scale' || replicasOf(service.spec) !== undefined)
        .filter((name) => name !== 'Rebalance' || !service.spec.mode.kind.endsWith('job'))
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
