import { quote } from '../../lib/text/requirements.ts';
import type { Findings } from '../text/findings.ts';
import { entriesOf, isTrue, textOf, type Value, valueAt } from '../text/tree.ts';
import type { Dependency, DesiredService } from './objects.ts';
import type { Scope } from './scope.ts';
import { containingService } from './sidecars.ts';

/** Maps Compose's `depends_on` conditions to the conditions in a service specification. */
const CONDITIONS = {
  service_started: 'started',
  service_healthy: 'healthy',
  service_completed_successfully: 'completed',
} as const;

function isCondition(text: string): text is keyof typeof CONDITIONS {
  return Object.hasOwn(CONDITIONS, text);
}

export function dependencies(service: Value, scope: Scope): readonly Dependency[] {
  return entriesOf(valueAt(service, 'depends_on')).flatMap(([key, options]) => {
    const name = scope.isOneNode === true ? key : containingService(scope, key);
    const condition = textOf(valueAt(options, 'condition')) ?? '';
    if (!isCondition(condition)) {
      const help = 'use service_started, service_healthy or service_completed_successfully';
      scope.findings.error(options.place, `unknown condition ${quote(condition)}`, help);
      return [];
    }
    const restart = isTrue(valueAt(options, 'restart'));
    return [{ service: `${scope.stack}_${name}`, condition, restart, place: options.place }];
  });
}

interface Dependent {
  readonly spec: { readonly name: string };
  readonly dependsOn: readonly Dependency[];
}

/** Returns the dependencies that close a cycle, with the names along it. */
export function cyclesOf(services: readonly Dependent[]): ReadonlyMap<Dependency, readonly string[]> {
  const byName = new Map(services.map((service) => [service.spec.name, service]));
  const closing = new Map<Dependency, readonly string[]>();
  const done = new Set<string>();
  const visit = (name: string, trail: readonly string[]): void => {
    if (done.has(name)) return;
    const path = [...trail, name];
    for (const dependency of byName.get(name)?.dependsOn ?? []) {
      const start = path.indexOf(dependency.service);
      if (start >= 0) closing.set(dependency, [...path.slice(start), dependency.service]);
      else visit(dependency.service, path);
    }
    done.add(name);
  };
  for (const { spec } of services) visit(spec.name, []);
  return closing;
}

/** Removes the dependencies that close a cycle, with a warning for each. */
export function withoutCycles(
  services: readonly DesiredService[],
  findings: Findings,
): readonly DesiredService[] {
  const closing = cyclesOf(services);
  for (const [{ place, service }, cycle] of closing) {
    const shown = cycle.length > 10 ? [...cycle.slice(0, 9), '…', service] : cycle;
    findings.warn(
      place,
      `dependency cycle between services, ${shown.join(' → ')}: the dependency is ignored`,
    );
  }
  return services.map((service) => {
    const dependsOn = service.dependsOn.filter((dependency) => !closing.has(dependency));
    if (dependsOn.length === 0) return { ...service, dependsOn };
    const items = dependsOn.map(({ service: name, condition }) => ({
      service: name,
      condition: CONDITIONS[condition],
    }));
    return { ...service, dependsOn, spec: { ...service.spec, dependsOn: { items } } };
  });
}
