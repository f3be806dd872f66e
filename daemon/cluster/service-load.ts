import { join } from 'node:path';
import type { Worker } from '../../agent/swarm/worker/worker.ts';
import { isSidecar } from '../../lib/services/sidecar-task.ts';
import type { ServiceLoad, TaskLoad } from '../../proto/messages.ts';
import type { NodeSeams } from '../engine/engine.ts';
import type { IngressLoad } from '../engine/node-ingress.ts';

/** Returns the load of the services: the web requests that reached this node, and the resource usage of its tasks. */
export async function readLoad(
  { engine, options }: NodeSeams,
  worker: Worker,
  serviceIds: readonly string[],
): Promise<readonly ServiceLoad[]> {
  const running = worker
    .containers()
    .filter(({ task, container }) => serviceIds.includes(task.serviceId) && container.exit === null)
    .filter(({ task }) => !isSidecar(task));
  const toRead = running.map(({ task, container: { pid } }) => ({
    id: task.id,
    pid,
    cgroupPath: join(options.cgroupParent, task.id),
  }));
  const [readings, requests] = await Promise.all([
    engine.usage.read(toRead, false),
    engine.ingress.load(serviceIds),
  ]);
  return serviceIds.map((serviceId) => {
    const counted = requests.get(serviceId);
    const usages = running.flatMap(({ task }, index): readonly TaskLoad[] => {
      const usage = readings[index];
      return usage === undefined || task.serviceId !== serviceId ? [] : [{ taskId: task.id, usage }];
    });
    if (counted === undefined) return { serviceId, tasks: usages };
    const { tasks, ...counts } = reportOf(counted);
    const load = { serviceId, ...counts, records: counted.records, tasks: [...usages, ...tasks] };
    if (counted.questions === undefined) return load;
    const { records, lastAnswers } = counted.questions;
    return {
      ...load,
      questions: { ...reportOf(counted.questions), ...(lastAnswers.length > 0 && { records }) },
    };
  });
}

function reportOf({ countedForMs, tasks, lastAnswers }: IngressLoad) {
  return {
    countedForMs,
    tasks: [...tasks].map(([taskId, requests]) => ({ taskId, requests })),
    lastAnswers: { items: lastAnswers },
  };
}
