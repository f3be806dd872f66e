import type { WebCondition } from '../../../../lib/domain/objects.ts';
import { isHttpToken, patternFor } from '../../../../lib/ingress/domain.ts';
import { parseAddress, parseAddress6, parseBlock, parseBlock6 } from '../../../../lib/network/ip-address.ts';
import { normalPath, READABLE_PATH } from './paths.ts';
import { type Decision, decisionAcls, decisionOf } from './patterns.ts';
import { hexOf, quoted, textAcl } from './syntax.ts';

/** A condition in the words of HAProxy. */
export interface Test {
  readonly acls: readonly string[];
  readonly holds: string;
  /** For patterns, which PCRE may fail to decide: true unless the condition certainly does not hold. */
  readonly mayHold?: string;
}

export function isAddressBlock(text: string): boolean {
  return [parseBlock, parseBlock6, parseAddress, parseAddress6].some((parse) => parse(text) !== undefined);
}

/** Reports whether HAProxy needs a pattern for the condition, which it might refuse. */
export function needsPattern({ subject, test }: WebCondition): boolean {
  const isPlain =
    ['host', 'path', 'method', 'header'].includes(subject) && ['equals', 'prefix'].includes(test);
  return subject !== 'client' && !isPlain;
}

function sampleOf({ subject, name, test }: WebCondition): string {
  if (subject === 'host') return 'var(txn.host)';
  if (subject === 'path') return test === 'pattern' ? READABLE_PATH : 'path';
  if (subject === 'method') return 'method';
  if (subject === 'header') return `req.fhdr("${name}")`;
  return subject === 'query' ? `lua.query_values(x${hexOf(name)})` : 'unknown_subject';
}

function plainAcl(acl: string, condition: WebCondition): string {
  const { subject, test, value } = condition;
  if (subject === 'client') return `acl ${acl} ${isAddressBlock(value) ? `src ${value}` : 'always_false'}`;
  const forHost = subject === 'host' ? value.toLowerCase() : value;
  const text = subject === 'path' ? normalPath(value) : forHost;
  return textAcl(acl, sampleOf(condition), test === 'prefix' ? test : 'equals', text);
}

function patternOf({ test, value }: WebCondition): string {
  return test === 'pattern' ? value : `^${patternFor(value)}${test === 'prefix' ? '' : '$'}`;
}

/** `acl` is a name that nothing else in the section has. */
export function testOf(acl: string, condition: WebCondition): Test {
  const { subject, name, isNegated } = condition;
  const holds = isNegated ? `!${acl}` : acl;
  if (subject === 'header' && !isHttpToken(name)) return { acls: [`acl ${acl} always_false`], holds };
  if (!needsPattern(condition)) return { acls: [plainAcl(acl, condition)], holds };
  const decision = decisionOf(patternOf(condition), {
    isList: subject === 'query',
    ignoresCase: subject === 'host',
  });
  return patternTest(acl, condition, sampleOf(condition), decision);
}

export function patternTest(
  acl: string,
  { subject, name, isNegated }: WebCondition,
  sample: string,
  decision: Decision,
): Test {
  const acls = [
    ...decisionAcls(acl, sample, decision),
    ...(subject === 'header' ? [`acl ${acl}_not ${quoted(`req.fhdr_cnt("${name}")`)} eq 0`] : []),
  ];
  // Of several headers with one name, one can match and another not.
  return isNegated
    ? { acls, holds: `!${acl} ${acl}_not`, mayHold: `!${acl}` }
    : { acls, holds: acl, mayHold: `!${acl}_not` };
}
