import type { Node, Service } from '../domain/objects.ts';
import { type Finding, warningFinding } from '../host-check/finding.ts';
import { readLabels } from '../ingress/traefik-labels.ts';
import { shortList } from '../lists.ts';
import { scheduleOf } from '../schedules/schedule.ts';

/** Managers follow the labels of Traefik and swarm-cronjob from this format on (proto/log-format.ts). */
const FORMAT_WITH_LABELS = 7;

/** Warns of labels for other programs that the managers ignore now, and follow after the upgrade. */
export function labelFindings(nodes: readonly Node[], services: readonly Service[]): readonly Finding[] {
  const isEarlier = ({ manager, description }: Node) =>
    manager !== undefined && (description?.logFormat ?? 0) < FORMAT_WITH_LABELS;
  if (!nodes.some(isEarlier)) return [];
  const specs = services.map(({ spec }) => spec);
  const jobs = specs.filter((spec) => scheduleOf(spec) !== undefined).map(({ name }) => name);
  const sites = specs
    .filter(({ labels }) => readLabels(labels).ingress !== undefined)
    .map(({ name }) => name);
  const findings: Finding[] = [];
  if (jobs.length > 0) {
    const text = `after the upgrade, Skep follows the labels of swarm-cronjob and starts ${shortList(jobs)}`;
    findings.push(
      warningFinding('schedules', text, 'remove the service of swarm-cronjob, or both start them'),
    );
  }
  if (sites.length > 0) {
    const text = `after the upgrade, Skep follows the labels of Traefik and serves ${shortList(sites)} on ports 80 and 443 of each node, unless a service publishes these`;
    findings.push(warningFinding('domains', text, 'see docs/run/traefik.md'));
  }
  return findings;
}
