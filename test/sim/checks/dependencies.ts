import { type Dependency, isWanted, type Service, type Task } from '../../../lib/domain/objects.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { slotKeyOf } from '../../../manager/orchestrator/slots.ts';
import type { Moment } from './present.ts';

/** Returns whether all dependencies of a service are satisfied. Does not use the code of the product. */
export function mayStart(moment: Omit<Moment, 'tasks'>, { spec }: Service): boolean {
  return (spec.dependsOn?.items ?? []).every((dependency) => isSatisfied(moment, dependency));
}

function isSatisfied(moment: Omit<Moment, 'tasks'>, { service: name, condition }: Dependency): boolean {
  const service = [...moment.services.values()].find(({ spec }) => spec.name === name);
  if (service === undefined) return false;
  const tasks = moment.tasksOfService(service.id);
  const isDone = ({ specVersion, status }: Task): boolean =>
    isJob(service.spec.mode) && specVersion === service.specVersion && status.state === 'COMPLETE';
  if (condition === 'completed') {
    const { mode } = service.spec;
    const slots = new Set(tasks.filter(isWanted).map(slotKeyOf));
    const done = new Set(tasks.filter(isDone).map(slotKeyOf));
    // After scaling down, there can temporarily be more tasks than replicas.
    const isAll = 'replicas' in mode ? done.size >= mode.replicas : [...slots].every((key) => done.has(key));
    return done.size > 0 && isAll;
  }
  const isUp = (task: Task): boolean => {
    const { state } = task.status;
    const hasBegun = state === 'RUNNING' || (state === 'STARTING' && condition === 'started');
    return hasBegun && isWanted(task) && moment.nodes.get(task.nodeId)?.status.state === 'ready';
  };
  return tasks.some((task) => isDone(task) || isUp(task));
}
