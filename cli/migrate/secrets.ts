// Docker shows the content of a secret only to tasks. It comes here through SSH, and stays in memory.

import { ignoreNotFound } from '../../lib/errors.ts';
import { MIGRATION_LABEL } from '../../lib/text/labels.ts';
import type { DockerFile, DockerService, DockerTask } from './core/docker-objects.ts';
import { type Facts, runningTasks } from './core/facts.ts';
import { fileIdsOf } from './core/plan.ts';
import { DOCKER } from './engine.ts';
import { dockerMachine, type Session } from './session.ts';
import { read, run, sh } from './shell.ts';
import { describePaths } from './survey.ts';
import { until } from './waiting.ts';

const READER = 'skep-migration-reader';

/** Reads the file that the engine keeps for a running task. Its place is not part of Docker's interface. */
export async function readFromTask(
  session: Session,
  facts: Facts,
  { ID }: DockerFile,
): Promise<Buffer | undefined> {
  const users = facts.services.filter((service) => fileIdsOf(service).includes(ID));
  for (const { nodeId, containerId } of users.flatMap((user) =>
    runningTasks(facts.tasks.get(user.ID) ?? []),
  )) {
    const machine = session.dockerMachines.get(nodeId);
    if (machine === undefined) continue;
    const path = `${machine.info.DockerRootDir}/containers/${containerId}/mounts/secrets/${ID}`;
    const content = await read(machine.server, 'read a secret', sh`cat ${path}`).catch(() => undefined);
    if (content?.length) return content;
  }
  return undefined;
}

/** Also removes what a command that was killed has left. */
export async function removeReader({ manager, dockerMachines }: Session): Promise<void> {
  const [reader] = await manager.engine.get<DockerService[]>('/services', {
    label: [`${MIGRATION_LABEL}=reader`],
  });
  if (reader !== undefined) await manager.engine.remove(`/services/${reader.ID}`);
  for (const { engine } of dockerMachines.values()) {
    // Docker refuses while the container exists.
    await until(() =>
      engine
        .remove(`/images/${READER}`)
        .catch(ignoreNotFound)
        .then(
          () => [],
          (thrown) => [String(thrown)],
        ),
    );
  }
}

/** Starts a service that has the secrets and only sleeps. Its image is empty, and its program is that of the node. */
export async function readThroughService(
  session: Session,
  secrets: readonly DockerFile[],
): Promise<ReadonlyMap<DockerFile, Buffer>> {
  const { manager, nodes, dockerMachines } = session;
  const usable = nodes.filter(({ ID, Spec }) => Spec.Availability === 'active' && dockerMachines.has(ID));
  const nodeId =
    (usable.find(({ Spec }) => Spec.Role === 'manager') ?? usable[0])?.ID ?? manager.info.Swarm.NodeID;
  const { server } = dockerMachine(session, nodeId);
  try {
    const folders = await describePaths(server, ['/bin', '/lib', '/lib64', '/usr']);
    const { ID: serviceId } = await manager.engine.post<{ ID: string }>('/services/create', {
      Name: READER,
      Labels: { [MIGRATION_LABEL]: 'reader' },
      TaskTemplate: {
        ContainerSpec: {
          Image: await run(
            server,
            'create an empty image',
            sh`head -c 1024 /dev/zero | ${DOCKER} import - ${READER}`,
          ),
          Command: ['/bin/sleep', '600'],
          StopSignal: 'SIGKILL',
          Mounts: [...folders.keys()].map((path) => ({
            Type: 'bind',
            Source: path,
            Target: path,
            ReadOnly: true,
          })),
          Secrets: secrets.map(({ ID, Spec }) => ({
            SecretID: ID,
            SecretName: Spec.Name,
            File: { Name: ID, UID: '0', GID: '0', Mode: 0o400 },
          })),
        },
        RestartPolicy: { Condition: 'none' },
        Placement: { Constraints: [`node.id==${nodeId}`] },
      },
    });
    let containerId = '';
    await until(async () => {
      const tasks = await manager.engine.get<DockerTask[]>('/tasks', { service: [serviceId] });
      containerId = runningTasks(tasks)[0]?.containerId ?? '';
      return containerId === ''
        ? [`the service that reads secrets does not run: ${tasks[0]?.Status.Err ?? 'it waits'}`]
        : [];
    });
    const contents = new Map<DockerFile, Buffer>();
    for (const secret of secrets)
      contents.set(
        secret,
        await read(
          server,
          `read secret ${secret.Spec.Name}`,
          sh`${DOCKER} exec ${containerId} /bin/cat /run/secrets/${secret.ID}`,
        ),
      );
    return contents;
  } finally {
    await removeReader(session);
  }
}
