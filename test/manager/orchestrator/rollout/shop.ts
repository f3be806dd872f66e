import assert from 'node:assert/strict';
import {
  type Change,
  hasReached,
  isTerminal,
  isWanted,
  type Service,
  type ServiceSpec,
  type Task,
  type TaskSpec,
  type TaskState,
} from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { filesOfTask } from '../../../../lib/services/file-versions.ts';
import { CONTROLLERS } from '../../../../manager/control-loop.ts';
import { createFileRule, updateFileRule } from '../../../../manager/rules/files/file-rules.ts';
import { findService } from '../../../../manager/rules/find.ts';
import type { Outcome, RuleContext } from '../../../../manager/rules/rule.ts';
import { createServiceRule, updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { withClosures } from '../../../../manager/rules/web/closed-path-rules.ts';
import { applyTransaction } from '../../../../manager/store/core/memory-state.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { describeNode, firstObjects } from '../../../sim/cluster/objects.ts';
import { modelStore, newId } from '../model-store.ts';

const MAX_ROUNDS = 200;
const SECRET = { name: 'pw', target: 'pw', uid: '0', gid: '0', mode: 0o444 };

export const MIGRATION = { deployCommands: { before: { command: ['migrate'] } } };
export const CANARY = { release: { kind: 'canary', steps: [50], promote: 'manual' } } as const;
export const FROM_ZERO = {
  autoscale: { minReplicas: 0, maxReplicas: 2 },
  ingress: {
    routes: [{ host: 'shop.test', path: '', port: 80 }],
    ...{ redirects: [], users: [], allowed: [], headers: [], plainHttp: true },
  },
};

export function withImage(spec: ServiceSpec, image: string): ServiceSpec {
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, image } } };
}

/** Returns the service `shop` with the image `app:1` and the secret `pw`. */
export function shopSpec(
  settings: Partial<ServiceSpec>,
  failureAction: 'pause' | 'rollback' = 'pause',
): ServiceSpec {
  const blank = blankServiceSpec('shop', { kind: 'replicated', replicas: 2 }, 'app:1');
  const task = { ...blank.task, container: { ...blank.task.container, secrets: { items: [SECRET] } } };
  return { ...blank, task, update: { ...blank.update, order: 'start-first', failureAction }, ...settings };
}

/**
 * The tag says how a version behaves: `app:crash` fails at its start, `app:unset` too unless it has a variable, and
 * `app:quits` ends with 0. The command of `app:unmigrated` fails, and that of `app:slow` never ends.
 */
function nextState({ spec: { container }, status, desiredState }: Task): TaskState | undefined {
  if (isTerminal(status.state) || !hasReached(status.state, 'ASSIGNED')) return undefined;
  if (hasReached(desiredState, 'SHUTDOWN')) return 'SHUTDOWN';
  if (!hasReached(status.state, desiredState)) return desiredState;
  if (status.state !== 'RUNNING') return undefined;
  if (container.args.length > 0 && container.image.includes('slow')) return undefined;
  if (container.args.length > 0) return container.image.includes('unmigrated') ? 'FAILED' : 'COMPLETE';
  if (container.image.includes('quits')) return 'COMPLETE';
  if (container.image.includes('unset') && container.env.length === 0) return 'FAILED';
  return container.image.includes('crash') ? 'FAILED' : undefined;
}

/** Returns a swarm of two nodes with the real rules and controllers, whose agents do everything at once. */
export function openShop({ closesPaths = false } = {}) {
  const objects = firstObjects(['n1', 'n2'], { newId, beat: 1 }).map((object) =>
    object.kind === 'node'
      ? {
          ...object,
          description: describeNode(object.id),
          status: { ...object.status, state: 'ready' as const },
        }
      : object,
  );
  const store = modelStore(objects, 1_000_000);
  const { view, state } = store;
  /** The images of all containers that have started, with `migrate` before those of commands. */
  const starts: string[] = [];
  const context = () => ({ nowMs: store.nowMs, newId });
  const commit = (decided: readonly Change[]): number => {
    const changes = closesPaths ? withClosures(view, decided) : decided;
    if (changes.length > 0) applyTransaction(state, { changes, proposedAtMs: store.nowMs }, state.index + 1);
    return changes.length;
  };
  const report = (task: Task): readonly Change[] => {
    const next = nextState(task);
    if (next === undefined) return [];
    const { nowMs } = store;
    const { args, image } = task.spec.container;
    if (next === 'RUNNING') starts.push([...args, image].join(' '));
    const status = { state: next, timestampMs: nowMs, message: '' };
    const since = next === 'RUNNING' ? { runningSinceMs: nowMs } : {};
    return [{ kind: 'put', object: { ...task, status, statusAppliedAtMs: nowMs, ...since } }];
  };
  const settle = (): void => {
    for (let round = 0; round < MAX_ROUNDS; round++) {
      let count = 0;
      for (const { decide } of CONTROLLERS) count += commit(decide(view, context()).changes);
      if (count + commit([...view.tasks.values()].flatMap(report)) === 0) return;
    }
    assert.fail('the controllers do not stop making changes');
  };
  /** Stores the result of a request, and lets half a minute pass. */
  const ask = <Result>(rule: (view: StoreView, context: RuleContext) => Outcome<Result>): Result => {
    const { changes, result } = rule(view, context());
    commit(changes);
    for (let count = 0; count < 6; count++) {
      settle();
      store.nowMs += 5_000;
    }
    return result;
  };
  const service = (): Service => findService(view, 'shop');
  const request = { reference: 'shop', version: 0, rollback: false };
  const change = (edit: (spec: ServiceSpec) => ServiceSpec) =>
    ask((view, context) => updateServiceRule(view, context, { ...request, spec: edit(service().spec) }));
  const data = (text: string) => new TextEncoder().encode(text);
  const secret = { kind: 'secret', spec: { name: 'pw', labels: {} }, data: data('first') } as const;
  ask((view, context) => createFileRule(view, context, secret));
  const describe = (task: { readonly spec: TaskSpec }) =>
    `${task.spec.container.image} pw${filesOfTask(task, 'secret')[0]?.version ?? 1}`;
  return {
    view,
    starts,
    /** Lets the running tasks fail. */
    crash({ id } = service()): void {
      const running = view.tasksOfService(id).filter(({ status }) => status.state === 'RUNNING');
      const status = { state: 'FAILED', timestampMs: store.nowMs, message: '' } as const;
      commit(
        running.map((task) => ({ kind: 'put', object: { ...task, status, statusAppliedAtMs: store.nowMs } })),
      );
      settle();
    },
    moveClock(byMs: number): void {
      store.nowMs += byMs;
    },
    ask,
    /** Like `ask`, but no controller runs. */
    store: (rule: (view: StoreView, context: RuleContext) => Outcome<unknown>) =>
      commit(rule(view, context()).changes),
    service,
    change,
    create: (spec: ServiceSpec) => ask((view, context) => createServiceRule(view, context, spec)),
    update: (image: string) => change((spec) => withImage(spec, image)),
    scale: (replicas: number) => change((spec) => ({ ...spec, mode: { kind: 'replicated', replicas } })),
    rollBack: () => ask((view, context) => updateServiceRule(view, context, { ...request, rollback: true })),
    rotate(text: string) {
      const update = { kind: 'secret', reference: 'pw', addLabels: {}, removeLabels: [] } as const;
      return ask((view, context) => updateFileRule(view, context, { ...update, data: data(text) }));
    },
    /** Returns the different versions that run, such as `app:1 pw2`. */
    running(): readonly string[] {
      const tasks = view.tasksOfService(service().id);
      const running = tasks.filter((task) => isWanted(task) && task.status.state === 'RUNNING');
      return [...new Set(running.map(describe))].sort();
    },
  };
}

export type Shop = ReturnType<typeof openShop>;

export function shopWith(settings: Partial<ServiceSpec>, failureAction?: 'rollback'): Shop {
  const shop = openShop();
  shop.create(shopSpec(settings, failureAction));
  assert.deepEqual(shop.running(), ['app:1 pw1']);
  shop.starts.length = 0;
  return shop;
}
