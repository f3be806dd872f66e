import assert from 'node:assert/strict';
import { orRollBack } from '../../../cli/commands/git/refused-push.ts';
import type { Deploy, Service, Task } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { filesOfSpec } from '../../../lib/services/file-versions.ts';
import { phaseOf } from '../../../manager/rules/versions/phase.ts';
import { recordedServices } from '../../../manager/rules/web/past-sites.ts';
import { pause } from '../../../platform/system-clock.ts';
import { versionOf } from '../cluster/versions.ts';
import type { Feature, World } from '../cluster/world.ts';
import { serviceNamed, servicesOf } from '../cluster/world.ts';
import type { Way } from './stacks/deploys.ts';
import { deployAndWait, ownerIn, runDeploy } from './stacks/deploys.ts';
import { BLOG, isOfBlog, JOB } from './stacks/stack-file.ts';
import { STACKS } from './stacks/stacks.ts';

const POLL_MS = 500;
const MAX_POLLS = 40;

/** What a push can change in a service. Who may open it is never taken back. */
function shapeOf({ spec: { task, ingress } }: Service) {
  return {
    version: versionOf(task),
    networks: task.networks.map(({ target }) => target),
    configs: filesOfSpec(task.container, 'config').map(({ version = 1 }) => version),
    addresses: ingress?.routes.map(({ host, path }) => host + path).sort(),
  };
}

function servicesOfBlog(world: World): readonly Service[] {
  return servicesOf(world).filter((service) => isOfBlog(service.spec) && !isCommandJob(service));
}

/**
 * Reports whether a push failed while it was itself bringing a service back from the version of an earlier push. That
 * version runs until the update has passed, and may need the services that came with it.
 */
function wasReturning(push: Deploy, before: readonly Service[]): boolean {
  return recordedServices(push).some(({ name, before: from, after: to }) => {
    const earlier = before.find(({ spec }) => spec.name === name)?.spec;
    if (earlier === undefined || from === undefined || to === undefined) return false;
    const version = versionOf(earlier.task);
    const isChanging = push.parts.some((part) => part.name === name && part.result === 'changing');
    return isChanging && versionOf(to.task) === version && versionOf(from.task) !== version;
  });
}

/** Checks that a refused push has left the stack as it was. */
function checkUndone(world: World, push: Deploy, before: readonly Service[]): void {
  const now = servicesOfBlog(world);
  const added = now.find(
    ({ id, prunedUntilMs }) => prunedUntilMs === undefined && before.every((earlier) => earlier.id !== id),
  );
  assert.ok(
    added === undefined || wasReturning(push, before),
    `undo: a refused push keeps ${added?.spec.name}`,
  );
  // A version that was still on its way is nothing to return to.
  for (const earlier of before.filter(
    (one) =>
      phaseOf(one).kind === 'steady' &&
      one.unproven !== 'spec' &&
      (one.leavesAtMs ?? one.prunedUntilMs) === undefined,
  )) {
    const { name } = earlier.spec;
    const service = now.find(({ spec }) => spec.name === name);
    const [was, is] = [shapeOf(earlier), service && shapeOf(service)];
    const problem = `undo: after a refused push, ${name} is ${JSON.stringify(is)} instead of ${JSON.stringify(was)}`;
    assert.ok(isSameData(was, is), problem);
  }
}

/** The owner of the stack also deploys with `git push`, which takes back a deploy that fails. */
export const PUSHES: Feature = {
  name: 'pushes',
  needs: [STACKS],
  join(world) {
    const counts = { 'accepted pushes': 0, 'refused pushes': 0 };
    /** The version of the job that had completed before the running push. */
    let completed: number | undefined;
    /** The stack before each push, by the number of its deploy. */
    const starts = new Map<number, { before: readonly Service[]; startedAtMs: number }>();
    const push: Way[1] = async (request) => {
      const before = servicesOfBlog(world);
      const startedAtMs = world.schedule.nowMs();
      const lastNumber = world.view?.deploysBy.ofStack(BLOG).at(-1)?.number ?? 0;
      const job = serviceNamed(world, JOB);
      const isDone = ({ specVersion, status }: Task) =>
        specVersion === job?.specVersion && status.state === 'COMPLETE';
      completed =
        job && world.view?.tasksOfService(job.id).some(isDone) ? versionOf(job.spec.task) : undefined;
      const commit = String(counts['accepted pushes'] + counts['refused pushes']).padEnd(40, 'a');
      const pushed = { commit, requireWanted: () => undefined, isInBranch: async () => true };
      let deployId = '';
      const result = await runDeploy(world, 'git push', request, (context) =>
        orRollBack(context, pushed, (marked) =>
          deployAndWait(marked, request, (id = '') => {
            deployId = id;
          }),
        ),
      );
      // The leader goes on without the client.
      const stored = () => world.view?.deploys.get(deployId);
      for (let count = 0; count < MAX_POLLS && stored()?.state === 'running'; count++)
        await pause(world.inputs.clock, POLL_MS);
      completed = undefined;
      counts[result.isSuccess ? 'accepted pushes' : 'refused pushes']++;
      const deploy = stored();
      const { number = 0, rollbackId = '' } = deploy ?? {};
      // A deploy whose leader died before the answer may be stored in between.
      if (number === lastNumber + 1) starts.set(number, { before, startedAtMs });
      // Earlier pushes that never had a result are taken back too. The changes of other users stay.
      const start = starts.get((world.view?.deploys.get(rollbackId)?.returnsTo ?? number - 1) + 1);
      if (deploy?.state === 'failed' && start !== undefined && world.shell.isIdleSince(start.startedAtMs))
        checkUndone(world, deploy, start.before);
      return result;
    };
    ownerIn(world).ways.push([10, push]);
    return {
      concerns: isOfBlog,
      onStart: (_machine, { task }) =>
        assert.ok(versionOf(task.spec) !== completed, `undo: a push runs the completed ${JOB} again`),
      counts: () => counts,
    };
  },
};
