import { isLimited, may, seesEverything } from '../../../lib/access/rights.ts';
import type { AlertChannel, Problem } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { hasPermission } from '../../../proto/gate.ts';
import type { Caller, ChannelSummary } from '../../../proto/messages.ts';
import type { Handlers } from '../../../proto/method.ts';
import type { controlMethods } from '../../../proto/services.ts';
import { seesService } from '../../access/core/visible.ts';
import { commit } from '../../api/control-api.ts';
import type { StoreView } from '../../store/store.ts';
import { type AlertDependencies, swarmNameOf } from './alert-loop.ts';
import { channelsOf, silencedUntilMs } from './core/alert-steps.ts';
import {
  activeSilences,
  addChannel,
  addSilence,
  alertingOf,
  findChannel,
  recordResult,
  removeChannel,
  removeSilence,
} from './core/channel-rules.ts';
import { type OwnDisk, withOwnDisk } from './core/disk-problems.ts';
import { findProblems } from './core/problems.ts';

export type AlertControl = ReturnType<typeof alertControl>;

type Kinds = readonly Problem['kind'][];

/** Problems of objects that only admins can list. Their causes may name accounts, storages and repositories. */
const OF_ADMINS: Kinds = ['access-expires', 'channel-failed', 'no-backup'];
const CAUSE_FOR_ADMINS: Kinds = ['backup-failed', 'verify-failed', 'restore-failed'];
const OF_NODES: Kinds = [
  'node-lost',
  'node-behind',
  'node-copied',
  'wrong-clock',
  'link-broken',
  'quorum-at-risk',
  'disk-full',
  'disk-failed',
];
/** Problems whose next command needs more than the right to see them. */
const NEXT_FOR_ADMINS: Kinds = [
  'volume-lost',
  'volume-outdated',
  'verify-failed',
  'backup-empty',
  'backup-failed',
  'backup-overdue',
  'certificate-expires',
  'restore-failed',
  'rehearsal',
];
const NEXT_ON_NODE: Kinds = [
  'node-lost',
  'node-behind',
  'node-copied',
  'wrong-clock',
  'link-broken',
  'disk-full',
  'disk-failed',
];
const NEXT_FOR_DEPLOYERS: Kinds = ['out-of-memory', 'awaits-promotion', 'commit-failed', 'task-silent'];

/** Returns who can take the next step, if the caller cannot. */
function whoCanAct(
  caller: Caller,
  { kind, stack }: Problem,
  service: string | undefined,
): string | undefined {
  if (NEXT_FOR_ADMINS.includes(kind)) return 'an admin';
  if (NEXT_ON_NODE.includes(kind) && isLimited(caller)) return 'an operator of the swarm';
  const mayDeploy = may(caller, 'deploy', { stack: stack || undefined, service });
  return NEXT_FOR_DEPLOYERS.includes(kind) && !mayDeploy ? 'a deployer' : undefined;
}

/** Returns the problem as the caller may see it; nothing if not at all. */
function visibleProblem(view: StoreView, caller: Caller, problem: Problem): readonly Problem[] {
  const { kind, stack, serviceId } = problem;
  if (hasPermission(caller, 'administer')) return [problem];
  const service = view.services.get(serviceId ?? '');
  const sees =
    seesEverything(caller) ||
    OF_NODES.includes(kind) ||
    (service === undefined
      ? stack !== '' && may(caller, 'view', { stack })
      : seesService(view, caller, service));
  if (!sees || OF_ADMINS.includes(kind)) return [];
  const isHidden =
    CAUSE_FOR_ADMINS.includes(kind) ||
    (kind === 'commit-failed' && !may(caller, 'deploy', { stack })) ||
    // The reason may name a service or volume of another stack.
    ((kind === 'route-not-served' || kind === 'disk-full') && !seesEverything(caller));
  const other = whoCanAct(caller, problem, service?.spec.name);
  const help = other === undefined ? problem.help : `tell ${other}, who can act on it`;
  return [{ ...problem, help, ...(isHidden ? { cause: '' } : {}) }];
}

function summaryOf(channel: AlertChannel): ChannelSummary {
  const { name, kind, address, recipients, createdAtMs, failure, isPlainText } = channel;
  return {
    ...{ name, kind, host: new URL(address).host, recipients, createdAtMs },
    ...(failure && { failure }),
    ...(isPlainText && { isPlainText }),
  };
}

/** Returns the handlers for problems, channels and silences. No response contains the address of a channel. */
export function alertControl({ store, clock, random, log, send }: AlertDependencies, ownDisk?: OwnDisk) {
  return {
    async listProblems(_, { caller }) {
      const [view, nowMs] = [store.view(), clock.nowMs()];
      const silences = activeSilences(view, nowMs);
      const problems = findProblems(withOwnDisk(view, ownDisk), nowMs)
        .problems.flatMap((problem) => visibleProblem(view, caller, problem))
        .map((problem) => {
          const untilMs = silencedUntilMs(silences, problem, nowMs);
          return untilMs === undefined ? { problem } : { problem, silencedUntilMs: untilMs };
        });
      return { problems, hasChannels: channelsOf(view).length > 0 };
    },
    async addChannel(request) {
      await store.update((view) => addChannel(view, request, newId(random), clock.nowMs()));
      log('info', 'Added a channel for alerts.', { name: request.name, kind: request.kind });
      return summaryOf(findChannel(store.view(), request.name));
    },
    listChannels: async () => ({
      channels: alertingOf(store.view())
        .channels.map(summaryOf)
        .sort((left, right) => (left.name < right.name ? -1 : 1)),
    }),
    async removeChannel({ reference }) {
      await store.update((view) => removeChannel(view, reference));
      log('info', 'Removed a channel for alerts.', { name: reference });
      return {};
    },
    async testChannel({ reference }, { signal }) {
      const channel = findChannel(store.view(), reference);
      const refusal = await send(channel, { swarm: swarmNameOf(store.view()), notices: [] }, signal);
      if (!signal.aborted)
        await store.update((view) => recordResult(view, channel.id, refusal?.problem, clock.nowMs()));
      if (refusal === undefined) return {};
      throw new SkepError(
        'FAILED_PRECONDITION',
        `channel "${channel.name}" did not accept the test: ${refusal.problem}`,
      );
    },
    addSilence: (request) => commit(store, (view) => addSilence(view, request, clock.nowMs())),
    listSilences: async () => ({ silences: activeSilences(store.view(), clock.nowMs()) }),
    async removeSilence({ reference }) {
      await store.update((view) => removeSilence(view, reference, clock.nowMs()));
      return {};
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
