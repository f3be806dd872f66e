import type { Ability } from '../domain/abilities.ts';
import { nodeHas } from '../domain/abilities.ts';
import type { Node, Service, ServiceSpec } from '../domain/objects.ts';
import { type Finding, warningFinding } from '../host-check/finding.ts';
import { hasOwnDomains, urlsOf, webPortsOf } from '../ingress/ingress.ts';
import { routeTable } from '../ingress/route-table.ts';
import { traefikLabelsOf } from '../ingress/traefik-labels.ts';
import { redirectsUnnamedHttp } from '../ingress/traefik-routers.ts';
import { shortList } from '../lists.ts';
import { scheduleOf } from '../schedules/schedule.ts';
import { labelOwner, PROXY_LABEL } from '../services/own-proxies.ts';

function hasManagerWithout(ability: Ability, nodes: readonly Node[]): boolean {
  return nodes.some(
    ({ spec, manager, description }) =>
      (spec.role === 'manager' || manager !== undefined) && !nodeHas({ description }, ability),
  );
}

/** Warns of the routers that 0.3.0 may have served, and that later versions refuse or redirect. */
function routerFindings(services: readonly Service[]): readonly Finding[] {
  const refused = [...routeTable(services, undefined).values()].flatMap(({ name, web }) =>
    web.routes.some(({ refusal }) => refusal !== undefined) ? [name] : [],
  );
  const redirected = services.flatMap(({ spec }) => {
    const routers = hasOwnDomains(spec) ? [] : [...(traefikLabelsOf(spec.labels)?.routers.values() ?? [])];
    return routers.some(redirectsUnnamedHttp) ? [spec.name] : [];
  });
  const findings = [
    [
      refused,
      'some domains or Traefik routers of these services are not served',
      'skep ingress ls shows the reasons',
    ],
    [
      redirected,
      'plain HTTP is redirected to HTTPS for these services, whose Traefik routers name no entry point or both',
      'to keep it, set their entrypoints to web, or run skep swarm update --entry-point-add web=http afterwards',
    ],
  ] as const;
  return findings.flatMap(([names, text, help]) =>
    names.length === 0
      ? []
      : [warningFinding('domains', `after the upgrade, ${text}: ${shortList(names)}`, help)],
  );
}

/** Warns of the sites that nodes serve past the user's own proxy until the upgrade. */
function proxyFindings(proxy: ServiceSpec, sites: readonly string[]): readonly Finding[] {
  const taken = webPortsOf(proxy).filter(({ publishMode, access }) => publishMode !== 'host' && !access);
  if (sites.length === 0 || taken.length > 1) return [];
  const text = `after the upgrade, nodes may leave the Traefik labels of ${shortList(sites)} to service ${proxy.name}`;
  const help = `if Skep should go on serving them, first run skep service update --label-add ${PROXY_LABEL}=false ${proxy.name}`;
  return [warningFinding('domains', text, help)];
}

/** Warns of labels for other programs that the managers treat differently after the upgrade. */
export function labelFindings(nodes: readonly Node[], services: readonly Service[]): readonly Finding[] {
  if (!hasManagerWithout('ownProxies', nodes)) return [];
  const specs = services.map(({ spec }) => spec);
  const sites = specs.filter(({ labels }) => urlsOf({ labels }).length > 0).map(({ name }) => name);
  const owner = labelOwner({
    services,
    networks: new Map(),
    nodes: new Map(nodes.map((node) => [node.id, node])),
    settings: undefined,
    hasAuthority: false,
    earlierSpecsOf: ({ previousSpec }) => (previousSpec === undefined ? [] : [previousSpec]),
    known: [],
  });
  const proxy = specs.find(({ name }) => name === owner?.name);
  if (!hasManagerWithout('traefikAndCronLabels', nodes)) {
    if (proxy !== undefined) return proxyFindings(proxy, sites);
    return hasManagerWithout('routeSettings', nodes) ? routerFindings(services) : [];
  }
  const jobs = specs.filter((spec) => scheduleOf(spec) !== undefined).map(({ name }) => name);
  const findings: Finding[] = [];
  if (jobs.length > 0) {
    const text = `after the upgrade, Skep follows the labels of swarm-cronjob and starts ${shortList(jobs)}`;
    findings.push(
      warningFinding('schedules', text, 'remove the service of swarm-cronjob, or both start them'),
    );
  }
  if (sites.length > 0 && proxy === undefined) {
    const text = `after the upgrade, Skep follows the labels of Traefik and serves ${shortList(sites)} on ports 80 and 443 of each node, unless a service publishes these`;
    findings.push(warningFinding('domains', text, 'see docs/run/traefik.md'));
  }
  return findings;
}
