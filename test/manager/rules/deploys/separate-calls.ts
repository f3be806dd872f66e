import { randomUUID } from 'node:crypto';
import { withDeploy, withRemoval } from '../../../../manager/rules/deploys/new-deploy.ts';
import {
  createServiceRule,
  removeServiceRule,
  updateServiceRule,
} from '../../../../manager/rules/services/service-rules.ts';
import { type openApplication, requestOf } from './application.ts';

type Application = ReturnType<typeof openApplication>;

/** Deploys like `docker stack deploy --prune`: removals first, then a call for each service, with long pauses. */
export async function deployInCalls(
  app: Application,
  file: object,
  pauseMs = 0,
  { prune = true } = {},
): Promise<void> {
  const specs = (await requestOf(file)).services.map(({ spec }) => ({
    ...spec,
    task: { ...spec.task, networks: [] },
  }));
  const runId = randomUUID();
  for (const { id, spec } of [...app.view.services.values()])
    if (prune && specs.every(({ name }) => name !== spec.name))
      app.ask((view, by) => withRemoval(view, by, removeServiceRule(view, id), runId));
  const sentIds: string[] = [];
  for (const spec of specs) {
    if (pauseMs > 0) {
      app.moveClock(pauseMs);
      app.wait();
    }
    app.ask((view, by) => {
      const outcome =
        view.servicesBy.named(spec.name).length === 0
          ? createServiceRule(view, by, spec)
          : updateServiceRule(view, by, { reference: spec.name, version: 0, rollback: false, spec });
      const { id } = outcome.result.service;
      const pendingIds = [...view.services.keys()].filter(
        (other) => other !== id && !sentIds.includes(other),
      );
      const stackCalls = { sentIds: [...sentIds], pendingIds };
      sentIds.push(id);
      return withDeploy(view, by, outcome, { action: 'deploy', stackCalls, runId });
    });
  }
}

export function rollBackService(app: Application, name: string): void {
  const { id: reference } = app.service(name);
  const request = { reference, version: 0, rollback: true };
  app.ask((view, by) => withDeploy(view, by, updateServiceRule(view, by, request), { action: 'rollback' }));
}
