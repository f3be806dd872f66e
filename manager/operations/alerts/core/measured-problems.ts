// The problems of what runs but does not work: the failures that nodes count, and wrong clocks.

import { aheadMsOf, isSilent, MAX_CLOCK_OFFSET_MS, nodeName } from '../../../../lib/cluster/nodes.ts';
import type { Node, Service, Symptom } from '../../../../lib/domain/objects.ts';
import { shortList } from '../../../../lib/lists.ts';
import { maxReplicasOf } from '../../../../lib/services/autoscale.ts';
import { counted, MINUTE_MS } from '../../../../lib/text/units.ts';
import type { StoreView } from '../../../store/store.ts';
import { nodeMemoryHelp } from './crash-loops.ts';
import { aboutService, type Condition } from './service-problems.ts';

type Finding = Pick<Condition, 'kind' | 'summary' | 'help'>;

/** The problems of a service that explain its symptoms. */
const CAUSES: readonly Condition['kind'][] = ['no-tasks', 'crash-loop', 'out-of-memory'];

function findingOf(
  { kind, wasNodeFull }: Symptom,
  host: string,
  subject: string,
  help: { readonly logs: string; readonly memory: string },
): Finding {
  switch (kind) {
    case 'requests':
      return { kind: 'requests-fail', summary: `web requests for ${subject} fail`, help: help.logs };
    case 'memory-kills':
      return {
        kind: 'out-of-memory',
        summary: `a process of ${subject} was killed ${wasNodeFull ? `because node ${host} ran out` : 'for lack'} of memory`,
        help: wasNodeFull ? nodeMemoryHelp(host, `reserve memory for ${subject}`) : help.memory,
      };
    default:
      return { kind: 'crash-loop', summary: `${subject} keeps failing`, help: help.logs };
  }
}

function ofService(symptom: Symptom, service: Service, node: Node) {
  const { kind, container } = symptom;
  const { name } = service.spec;
  const subject = `${container && `sidecar ${container} of `}service ${name}`;
  const memory =
    container === ''
      ? `skep service update --limit-memory SIZE ${name}`
      : `skep service inspect --pretty ${name}`;
  return {
    ...aboutService(service, `${kind}/${container}`),
    ...findingOf(symptom, nodeName(node), subject, { logs: `skep service logs --tail 50 ${name}`, memory }),
  };
}

function ofContainer(symptom: Symptom, node: Node) {
  const { kind, container } = symptom;
  const host = nodeName(node);
  const help = {
    logs: `on ${host}: skep logs --tail 50 ${container}`,
    memory: `on ${host}: skep update --memory SIZE ${container}`,
  };
  return {
    key: `${kind}/${container}/${node.id}`,
    object: `container/${container}`,
    stack: '',
    ...findingOf(symptom, host, `container ${container}`, help),
  };
}

/** `others` are the conditions that the state of the services shows. */
export function symptomConditions(view: StoreView, others: readonly Condition[]): readonly Condition[] {
  const reports = [...view.nodes.values()].flatMap((node) =>
    (isSilent(node) ? [] : (node.description?.symptoms?.items ?? [])).flatMap((symptom) => {
      if (symptom.serviceId === '') return { node, symptom, about: ofContainer(symptom, node) };
      const service = view.services.get(symptom.serviceId);
      const isStopped = service?.spec.mode.kind === 'replicated' && maxReplicasOf(service.spec) === 0;
      return service === undefined || isStopped
        ? []
        : { node, symptom, about: ofService(symptom, service, node) };
    }),
  );
  const causes = new Map(
    others
      .filter(({ kind, severity }) => CAUSES.includes(kind) && severity === 'critical')
      .map((one) => [one.serviceId, one]),
  );
  return [...Map.groupBy(reports, ({ about }) => about.key).values()].flatMap((same) =>
    same.slice(0, 1).map(({ about, symptom }) => {
      const origin = causes.get(symptom.serviceId);
      return {
        ...about,
        ...(origin && { causedBy: origin.causedBy ?? origin.key }),
        severity: same.some((one) => one.symptom.isSevere) ? 'critical' : 'warning',
        cause: `seen on ${shortList([...new Set(same.map(({ node }) => nodeName(node)))])}`,
        sinceMs: Math.min(...same.map((one) => one.symptom.sinceMs - aheadMsOf(one.node))),
      };
    }),
  );
}

/** The majority has the right time, so that a leader with a wrong clock is the only problem. A tie goes to the leader. */
export function clockConditions(view: StoreView): readonly Condition[] {
  const nodes = [...view.nodes.values()].filter((node) => !isSilent(node));
  const firstMs = Math.min(...nodes.flatMap(({ clockOffset }) => clockOffset?.sinceMs ?? []));
  const offsets = nodes.map(aheadMsOf).sort((left, right) => left - right);
  const [low = 0, high = 0] = [Math.floor, Math.ceil].map(
    (round) => offsets[round((offsets.length - 1) / 2)],
  );
  const usualMs = Math.abs(low) < Math.abs(high) ? low : high;
  return nodes.flatMap((node) => {
    const aheadMs = aheadMsOf(node) - usualMs;
    if (Math.abs(aheadMs) < MAX_CLOCK_OFFSET_MS) return [];
    const name = nodeName(node);
    const sinceMs = node.clockOffset?.sinceMs ?? firstMs;
    return {
      key: `clock/${node.id}`,
      object: `node/${name}`,
      stack: '',
      kind: 'wrong-clock',
      severity: 'warning',
      summary: `the clock of node ${name} is about ${counted(Math.round(Math.abs(aheadMs) / MINUTE_MS), 'minute')} ${aheadMs > 0 ? 'ahead' : 'behind'}`,
      cause: '',
      help: `on ${name}: timedatectl set-ntp true`,
      sinceMs,
      dueAtMs: sinceMs + MINUTE_MS,
    };
  });
}
