import type { AlertChannel } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import type { AddChannelRequest, ChannelSummary } from '../../../proto/messages.ts';
import type { Handlers } from '../../../proto/method.ts';
import type { controlMethods } from '../../../proto/services.ts';
import { commit } from '../../api/control-api.ts';
import { type AlertDependencies, swarmNameOf } from './alert-loop.ts';
import { channelsOf } from './core/alert-steps.ts';
import { addChannel, alertingOf, findChannel, recordResult, removeChannel } from './core/channel-rules.ts';
import { type OwnDisk, withOwnDisk } from './core/disk-problems.ts';
import { findProblems } from './core/problems.ts';
import {
  activeSilences,
  addSilence,
  removeSilence,
  silencedUntilMs,
  visibleSilences,
} from './core/silence-rules.ts';
import { visibleProblem } from './core/visible-problems.ts';
import { followPastAlerts } from './past-alerts.ts';

export type AlertControl = ReturnType<typeof alertControl>;

function summaryOf(channel: AlertChannel): ChannelSummary {
  const { name, kind, address, recipients, createdAtMs, failure, isPlainText, filter } = channel;
  return {
    ...{ name, kind, host: new URL(address).host, recipients, createdAtMs },
    ...(failure && { failure }),
    ...(filter && { filter }),
    ...(isPlainText && { isPlainText }),
  };
}

/** Returns the handlers for problems, channels and silences. No response contains the address of a channel. */
export function alertControl({ store, clock, random, log, send }: AlertDependencies, ownDisk?: OwnDisk) {
  const add = async (request: AddChannelRequest) => {
    await store.update((view) => addChannel(view, request, newId(random), clock.nowMs()));
    log('info', 'Added a channel for alerts.', { name: request.name, kind: request.kind });
    return summaryOf(findChannel(store.view(), request.name));
  };
  const readPast = followPastAlerts(store, clock.nowMs());
  return {
    async listPastAlerts(_, { caller }) {
      const { alerts, sinceMs } = readPast();
      const visible = alerts.flatMap((alert) =>
        visibleProblem(store.view(), caller, alert.problem).map((problem) => ({ ...alert, problem })),
      );
      return { alerts: visible, sinceMs };
    },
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
    addChannel: add,
    addLimitedChannel: add,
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
    addSilence: (request, { caller }) =>
      commit(store, (view) => addSilence(view, caller, request, clock.nowMs())),
    listSilences: async (_, { caller }) => ({
      silences: visibleSilences(store.view(), caller, clock.nowMs()),
    }),
    async removeSilence({ reference }, { caller }) {
      await store.update((view) => removeSilence(view, caller, reference, clock.nowMs()));
      return {};
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
