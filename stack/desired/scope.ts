import { quote } from '../../lib/text/requirements.ts';
import { nearestWord } from '../../lib/text/user-text.ts';
import type { Project } from '../compose/open-file.ts';
import { type Findings, MAX_FINDINGS } from '../text/findings.ts';
import type { Position } from '../text/position.ts';
import { entriesOf, isTrue, type Mapping, textOf, type Value, valueAt } from '../text/tree.ts';

/** The parts of the stack that services refer to. */
export interface Scope {
  readonly stack: string;
  readonly content: Mapping;
  readonly project: Project;
  readonly inactiveServices?: readonly string[];
  readonly findings: Findings;
  /** True for `skep compose`, which runs containers on one node and supports more keys than a swarm. */
  readonly isOneNode?: boolean;
}

type Section = 'networks' | 'volumes' | 'secrets' | 'configs';

export function isExternal(resource: Value | undefined): boolean {
  return isTrue(valueAt(resource, 'external'));
}

export function clusterName(stack: string, key: string, resource: Value | undefined): string {
  return textOf(valueAt(resource, 'name')) ?? `${stack}_${key}`;
}

/**
 * Returns the name in the cluster of an object that a service refers to; undefined, with an error, when it is not
 * defined.
 */
export function nameOf(scope: Scope, section: Section, key: string, place: Position): string | undefined {
  const resource = valueAt(scope.content, section, key);
  if (resource !== undefined) return clusterName(scope.stack, key, resource);
  const known = entriesOf(valueAt(scope.content, section)).map(([name]) => name);
  const suggestion = scope.findings.errorCount() > MAX_FINDINGS ? null : nearestWord(key, known);
  const help =
    suggestion === null ? `define it below "${section}:" at the top level` : `did you mean ${suggestion}?`;
  scope.findings.error(place, `${quote(key)} is not defined in ${section}`, help);
  return undefined;
}

/** Returns the name of a container: `container_name`, or `shop-web-1`. */
export function containerName(scope: Scope, service: string, number: number): string {
  const explicitName = textOf(valueAt(scope.content, 'services', service, 'container_name'));
  return explicitName ?? `${scope.stack}-${service}-${number}`;
}

/** Converts the mode `service:web` to `container:NAME` with the first container of `web`. Other modes are unchanged. */
export function sharedWith(scope: Scope, mode: string): string {
  const [, service] = /^service:(.+)$/.exec(mode) ?? [];
  return service === undefined ? mode : `container:${containerName(scope, service, 1)}`;
}
