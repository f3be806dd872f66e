import { setTimeout as pause } from 'node:timers/promises';

import { type Difference, differencesOf } from './compare.ts';
import { whyDocumented } from './documented.ts';
import { askBoth, clear, type EngineSide, settle } from './engine-side.ts';
import type { Step } from './request-kinds.ts';
import { removeServices, settleServices } from './swarm-side.ts';

/** An undocumented difference with the number of its request. */
export interface Finding extends Difference {
  readonly step: number;
}

/** Formats a request. */
export function textOfStep({ method, path, body }: Step): string {
  const text = body === undefined ? '' : typeof body === 'string' ? '(archive)' : JSON.stringify(body);
  return `${method} ${path} ${text}`.trim();
}

const RETRIES = 3;
const RETRY_PAUSE_MS = 500;

/** Sends a request to both engines. Repeats it if only timing may cause the difference. */
async function differencesIn(
  sides: readonly [EngineSide, EngineSide],
  drawn: Step,
): Promise<{ readonly differences: readonly Difference[]; readonly agree: boolean }> {
  const isRead = drawn.method === 'GET' || drawn.method === 'HEAD';
  for (let retry = 0; ; retry++) {
    const replies = await askBoth(sides, drawn);
    const differences = differencesOf(drawn.kind, replies, [sides[0].names, sides[1].names]);
    const [real, own] = replies.map(({ status }) => status >= 400);
    const isKnown = differences.every((difference) => whyDocumented(difference) !== undefined);
    if (!isRead || isKnown || retry === RETRIES) return { differences, agree: isRead || real === own };
    await pause(RETRY_PAUSE_MS);
  }
}

/**
 * Sends requests to both engines, which are empty at the start, and compares the responses. Ends after a request that
 * only one engine refused, because the engines then have different objects.
 */
export async function runSteps(
  sides: readonly [EngineSide, EngineSide],
  steps: readonly Step[],
  callbacks: {
    readonly sent?: () => void;
    readonly documented?: (why: string, difference: Difference) => void;
  } = {},
): Promise<readonly Finding[]> {
  const findings: Finding[] = [];
  const inSwarm = sides[0].inSwarm;
  await Promise.all(sides.map(inSwarm ? removeServices : clear));
  for (const [step, drawn] of steps.entries()) {
    const { differences, agree } = await differencesIn(sides, drawn);
    callbacks.sent?.();
    for (const difference of differences) {
      const why = whyDocumented(difference);
      if (why === undefined) findings.push({ ...difference, step });
      else callbacks.documented?.(why, difference);
    }
    if (!agree) return findings;
    if (drawn.settles === true) await (inSwarm ? settleServices(sides) : settle(sides));
  }
  return findings;
}
