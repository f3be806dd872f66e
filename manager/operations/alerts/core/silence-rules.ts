// Who may silence what, and which problems a silence covers.

import { denied, type Holder, isLimited, may, SWARM_OPERATOR } from '../../../../lib/access/rights.ts';
import { nodeName } from '../../../../lib/cluster/nodes.ts';
import type { Change, Problem, Silence } from '../../../../lib/domain/objects.ts';
import { notFound } from '../../../../lib/errors.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { invalid, quote } from '../../../../lib/text/requirements.ts';
import { isSameName } from '../../../../lib/text/same-name.ts';
import { DAY_MS, MS_PER_SECOND } from '../../../../lib/text/units.ts';
import type { AddSilenceRequest } from '../../../../proto/messages.ts';
import { visibleView } from '../../../access/core/visible.ts';
import { findNode, findService } from '../../../rules/find.ts';
import { requireAbility } from '../../../store/core/manager-formats.ts';
import type { StoreView } from '../../../store/store.ts';
import { alertingOf, changeAlerting } from './channel-rules.ts';
import { needsAdmin } from './visible-problems.ts';

const SILENCED_KINDS = [
  'node',
  'service',
  'stack',
  'volume',
  'backup',
  'repository',
  'certificate',
  'address',
  'token',
  'context',
  'channel',
];
/** Of operators; all deployers together have as many again. */
const MAX_SILENCES = 200;
const MAX_SILENCES_OF_STACK = 20;
const MAX_SILENCE_DAYS = 90;
const MAX_NAME_LENGTH = 300;
const MAX_COMMENT_LENGTH = 500;

export function activeSilences(view: StoreView, nowMs: number): readonly Silence[] {
  return alertingOf(view).silences.filter(({ untilMs }) => untilMs > nowMs);
}

/** Nodes and services must exist, so that a misspelled name does not look like a silence. */
function silencedObject(view: StoreView, text: string): string {
  if (text === 'all' || text === 'swarm') return text;
  const [, kind = '', name = ''] = /^(\w+)\/([^\s\p{Cc}]+)$/u.exec(text) ?? [];
  if (!SILENCED_KINDS.includes(kind) || name.length > MAX_NAME_LENGTH)
    throw invalid(
      'silence',
      `cannot silence ${quote(text)}`,
      'use all, or an object as in skep alert ls, such as node/h2, service/web or stack/shop',
    );
  if (kind === 'node') return `node/${nodeName(findNode(view, name))}`;
  return kind === 'service' ? `service/${findService(view, name).spec.name}` : text;
}

/** Returns the end of the last silence that covers the problem; undefined if none does. */
export function silencedUntilMs(
  silences: readonly Silence[],
  problem: Problem,
  nowMs: number,
): number | undefined {
  const names = ['all', problem.object.toLowerCase(), `stack/${problem.stack.toLowerCase()}`];
  const ends = silences
    .filter(({ untilMs, object }) => untilMs > nowMs && names.includes(object.toLowerCase()))
    .filter(({ stack }) => stack === undefined || (isSameName(stack, problem.stack) && !needsAdmin(problem)))
    .map(({ untilMs }) => untilMs);
  return ends.length === 0 ? undefined : Math.max(...ends);
}

function stackOfObject(view: StoreView, object: string): string | undefined {
  const [, kind, name = ''] = /^(\w+)\/(.*)/.exec(object) ?? [];
  if (kind === 'stack' || kind === 'repository') return name;
  const [service] = kind === 'service' ? view.servicesBy.named(name) : [];
  return service && stackOf(service);
}

/** The comments of operators are not written for the users of a stack. */
export function visibleSilences(view: StoreView, caller: Holder, nowMs: number): readonly Silence[] {
  const all = activeSilences(view, nowMs);
  if (!isLimited(caller)) return all;
  return all.flatMap((silence) => {
    const stack = silence.stack ?? stackOfObject(view, silence.object);
    if (stack === undefined || !may(caller, 'view', { stack })) return [];
    return silence.stack === undefined ? { ...silence, comment: '' } : silence;
  });
}

function subjectOf(view: StoreView, caller: Holder, name: string): Pick<Silence, 'object' | 'stack'> {
  if (!isLimited(caller)) return { object: silencedObject(view, name) };
  const object = silencedObject(visibleView(view, caller), name);
  const stack = stackOfObject(view, object)?.toLowerCase();
  if (stack === undefined || !may(caller, 'deploy', { stack }))
    throw denied(
      caller,
      `silence ${object}`,
      SWARM_OPERATOR,
      'a deployer can silence its stack, and the services and the repository of it',
    );
  requireAbility(view, 'stackAlerts', 'silences of deployers');
  return { object, stack };
}

function requireRoom(others: readonly Silence[], stack: string | undefined): void {
  const rivals = others.filter((other) => (other.stack === undefined) === (stack === undefined));
  if (rivals.length >= MAX_SILENCES)
    throw invalid('silence', `a swarm has at most ${MAX_SILENCES}`, 'silence a stack, or all');
  if (stack !== undefined && rivals.filter((other) => other.stack === stack).length >= MAX_SILENCES_OF_STACK)
    throw invalid(
      'silence',
      `a stack has at most ${MAX_SILENCES_OF_STACK}`,
      `end one, and silence stack/${stack}`,
    );
}

export function addSilence(
  view: StoreView,
  caller: Holder,
  { name, durationMs, comment }: AddSilenceRequest,
  nowMs: number,
) {
  const silence = { ...subjectOf(view, caller, name), untilMs: nowMs + durationMs, comment };
  if (!(durationMs >= MS_PER_SECOND && durationMs <= MAX_SILENCE_DAYS * DAY_MS))
    throw invalid('silence', `it must last from one second to ${MAX_SILENCE_DAYS} days`);
  if (comment.length > MAX_COMMENT_LENGTH || /\p{Cc}/u.test(comment))
    throw invalid('silence', `the comment must be one line of at most ${MAX_COMMENT_LENGTH} characters`);
  const others = activeSilences(view, nowMs).filter(
    ({ object, stack }) => !isSameName(object, silence.object) || stack !== silence.stack,
  );
  requireRoom(others, silence.stack);
  return { changes: changeAlerting(view, { silences: [...others, silence] }), result: silence };
}

export function removeSilence(
  view: StoreView,
  caller: Holder,
  object: string,
  nowMs: number,
): readonly Change[] {
  const isNamed = (silence: Silence) => isSameName(silence.object, object);
  const mayEnd = ({ stack }: Silence) =>
    !isLimited(caller) || (stack !== undefined && may(caller, 'deploy', { stack }));
  const silences = activeSilences(view, nowMs);
  const others = silences.filter((other) => !isNamed(other) || !mayEnd(other));
  if (others.length < silences.length) return changeAlerting(view, { silences: others });
  if (visibleSilences(view, caller, nowMs).some(isNamed))
    throw denied(caller, `end the silence that others have set for ${object}`, SWARM_OPERATOR);
  throw notFound(`no silence for ${object}`, { help: 'skep alert silences lists them' });
}
