import assert from 'node:assert/strict';
import {
  type Change,
  type Deploy,
  isWanted,
  type ServiceSpec,
  type Task,
} from '../../../../lib/domain/objects.ts';
import { filesOfSpec } from '../../../../lib/services/file-versions.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { isMigration, versionOf } from '../../cluster/versions.ts';
import type { World } from '../../cluster/world.ts';
import type { Container } from '../../node/machine.ts';
import { API, BANK, type BankFile, MIGRATION, requestOf } from './bank-file.ts';

/** Describes what a file decides about its services. Stored ones name networks and contents by their IDs. */
function shapeOf(view: StoreView, specs: readonly ServiceSpec[], content?: number): string {
  const lines = specs.map(({ name, task, ingress }) =>
    [
      name,
      versionOf(task),
      ...task.networks.map(({ target }) => view.networks.get(target)?.spec.name ?? target),
      ...filesOfSpec(task.container, 'config').map(({ id = '' }) => content ?? view.configs.get(id)?.data[0]),
      ...(ingress?.routes ?? []).map(({ host }) => host).sort(),
    ].join(' '),
  );
  return lines.sort().join(', ');
}

function checkState(view: StoreView, { action, number }: Deploy, file: BankFile): void {
  const stored = [...view.services.values()].filter((service) => stackOf(service) === BANK);
  const is = shapeOf(
    view,
    stored.map(({ spec }) => spec),
  );
  const wanted = shapeOf(
    view,
    requestOf(file).services.map(({ spec }) => spec),
    file.setting,
  );
  assert.ok(is === wanted, `state: ${action} ${number} leaves ${is} instead of ${wanted}`);
}

/** Checks the order of versions by the exits of containers, and the state after a deploy or rollback by the user's files. */
export function createBankOracle(world: World) {
  const counts = {
    'migrations that failed': 0,
    'compared rollbacks': 0,
    'restarts after a failed migration': 0,
  };
  /** The migration that came with each version. */
  const schemas = new Map<number, number>();
  const migrations: Container[] = [];
  /** The migrations that the managers have seen complete, and that nobody has deployed since. */
  const completed = new Set<number>();
  const seenTasks = new Set<string>();
  const filesById = new Map<string, BankFile>();
  /** The files that the stack has had, by the numbers of their deploys. */
  const reached = new Map<number, BankFile>();

  function checkRun(view: StoreView, task: Task): void {
    const { id, spec, status, serviceId, specVersion } = task;
    const isRepeated = !seenTasks.has(id) && isWanted(task) && completed.has(versionOf(spec));
    assert.ok(!isRepeated, `once: migration ${versionOf(spec)} runs again`);
    seenTasks.add(id);
    const isLast = view.tasksOfService(serviceId).at(-1)?.id === id;
    if (status.state === 'COMPLETE' && isLast && view.services.get(serviceId)?.specVersion === specVersion)
      completed.add(versionOf(spec));
  }

  function checkDeploy(view: StoreView, deploy: Deploy): void {
    const { id, number, state, returnsTo } = deploy;
    if (state !== 'succeeded' || view.deploysBy.ofStack(BANK).at(-1)?.id !== id) return;
    const file = returnsTo === undefined ? filesById.get(id) : reached.get(returnsTo);
    if (file === undefined) return;
    checkState(view, deploy, file);
    reached.set(number, file);
    if (returnsTo !== undefined) counts['compared rollbacks']++;
  }

  return {
    counts,
    noteOrder({ schema, code, worker }: BankFile): void {
      for (const version of [schema, code, worker.version])
        if (!schemas.has(version)) schemas.set(version, schema);
      completed.delete(schema);
    },
    lastReached: () => [...reached.values()].at(-1),
    noteDeploy: (id: string, file: BankFile) => filesById.set(id, file),
    checkEntry(view: StoreView, changes: readonly Change[]): void {
      for (const change of changes) {
        const object = change.kind === 'put' ? change.object : undefined;
        if (object?.kind === 'deploy') checkDeploy(view, object);
        else if (object?.kind === 'task' && object.serviceName === MIGRATION) checkRun(view, object);
      }
    },
    checkStart(container: Container): void {
      const { spec, serviceName } = container.task;
      const schema = schemas.get(versionOf(spec));
      if (schema === undefined) return;
      if (isMigration(spec)) {
        migrations.push(container);
        if (world.versions.flawOf(spec) === 'unmigratable') counts['migrations that failed']++;
        return;
      }
      // A later migration includes the earlier ones.
      const isMigrated = migrations.some(
        ({ task, state }) => versionOf(task.spec) >= schema && state.exit?.exitCode === 0,
      );
      assert.ok(isMigrated, `order: ${serviceName} starts version ${versionOf(spec)} before its migration`);
      if (serviceName !== API) return;
      if (migrations.at(-1)?.state.exit?.exitCode === 1) counts['restarts after a failed migration']++;
    },
  };
}
