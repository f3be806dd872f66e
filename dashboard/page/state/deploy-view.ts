// The steps and results of deploys, in words.

import type { DeployResult, Release, VersionNumbers } from '../../../lib/domain/objects.ts';
import { successRateOf } from '../../../lib/services/release.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import type { ServiceRevision } from '../../../proto/generated/skep.js';
import type { Standing } from './service-state.ts';

export interface Step extends Standing {
  readonly share: number;
  readonly numbers: Release['numbers'];
}

/** `ending` is the state of the step in which a release has ended early; absent = it has not. */
export function stepsOf(release: Release, ending?: Standing): readonly Step[] {
  const { policy, step, state, endedSteps } = release;
  const isGivenUp = state === 'withdrawing' || state === 'withdrawn';
  const end: Standing | undefined = ending ?? (isGivenUp ? { tone: 'failed', text: 'withdrawn' } : undefined);
  return [...(policy.kind === 'canary' ? policy.steps : [0]), 100].map((share, index): Step => {
    if (index > step)
      return { share, numbers: undefined, tone: 'waiting', text: end ? 'not reached' : 'to come' };
    if (index === step) return { share, numbers: release.numbers, ...(end ?? currentStep(release)) };
    const ended = endedSteps?.items.find((one) => one.share === share);
    const isSkipped = ended === undefined && endedSteps !== undefined;
    return {
      share,
      numbers: ended?.numbers,
      tone: isSkipped ? 'ended' : 'running',
      text: isSkipped ? 'skipped' : 'passed',
    };
  });
}

function currentStep({ state, policy }: Release): Standing {
  if (state === 'promoted') return { tone: 'running', text: 'done' };
  if (state === 'starting') return { tone: 'starting', text: 'tasks start' };
  if (state === 'keeping') return { tone: 'starting', text: 'old tasks stand by' };
  if (state === 'finishing') return { tone: 'starting', text: 'old tasks stop' };
  return { tone: 'starting', text: policy.promote === 'manual' ? 'waits for Promote' : 'being watched' };
}

export function errorsText({ requests, errors }: VersionNumbers): string {
  const percent = 100 - successRateOf({ requests, errors });
  return `${errors} (${Number(percent.toFixed(1))} %)`;
}

export function numbersText(numbers: VersionNumbers): string {
  const { requests, errors, latencyMs } = numbers;
  return requests === 0 ? 'no requests' : `${errors} of ${requests} failed, ${formatDuration(latencyMs)}`;
}

export function commandStanding({ endedAtMs, problem }: DeployResult, isCurrent: boolean): Standing {
  if (problem !== undefined) return { tone: 'failed', text: `failed: ${problem}` };
  if (endedAtMs > 0) return { tone: 'running', text: 'succeeded' };
  return isCurrent
    ? { tone: 'starting', text: 'runs' }
    : { tone: 'ended', text: 'had not ended at the next deploy' };
}

const OUTCOMES: Readonly<Record<ServiceRevision['outcome'], Standing>> = {
  ran: { tone: 'running', text: 'succeeded' },
  failed: { tone: 'failed', text: 'failed' },
  untried: { tone: 'ended', text: 'not completed' },
  pending: { tone: 'starting', text: 'in progress' },
  unknown: { tone: 'ended', text: 'result unknown' },
};

export function resultOf({ outcome, course }: ServiceRevision): Standing {
  if (course?.withdrawnBecause !== undefined) return { tone: 'failed', text: 'withdrawn' };
  const hasFailedCommand = course?.commands.some(({ problem }) => problem !== undefined);
  return outcome === 'ran' && hasFailedCommand
    ? { tone: 'sick', text: 'ran, but a command failed' }
    : OUTCOMES[outcome];
}
