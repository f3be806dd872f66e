import type { Distribution } from '../lib/time/histogram.ts';
import { each, type Family, type FamilyDefinition, type Sample } from './family.ts';

export interface IngressFacts {
  /** Empty for requests that belong to no service. */
  readonly service: string;
  /** Response counts by status class, such as `2xx`. */
  readonly statuses: ReadonlyMap<string, number>;
  readonly errors: ReadonlyMap<string, number>;
  readonly responseSeconds: Distribution;
  /** Requests and WebSockets that are open now. */
  readonly open: number;
}

const REQUESTS: FamilyDefinition = {
  name: 'skep_ingress_requests',
  type: 'counter',
  help: 'Web requests that this node answered, by service and status class, such as 2xx. Invalid requests and those for unknown domains have no service.',
  labels: ['service', 'status'],
  reportedBy: 'node',
};
const ERRORS: FamilyDefinition = {
  name: 'skep_ingress_errors',
  type: 'counter',
  help: 'Web requests without a complete response. Reasons: no_task (no task was ready), connection (a task refused the connection), timeout, answer (the response was invalid or incomplete), client (the client closed the connection), refused (the request was invalid or denied by a rule).',
  labels: ['service', 'reason'],
  reportedBy: 'node',
};
const RESPONSE: FamilyDefinition = {
  name: 'skep_ingress_response_seconds',
  type: 'histogram',
  help: 'Time until a task began to answer a web request.',
  labels: ['service'],
  reportedBy: 'node',
};
const OPEN: FamilyDefinition = {
  name: 'skep_ingress_open_requests',
  type: 'gauge',
  help: 'Open web requests and WebSockets of a service on this node.',
  labels: ['service'],
  reportedBy: 'node',
};

export const INGRESS_DEFINITIONS = [REQUESTS, ERRORS, RESPONSE, OPEN];

function byLabel(
  facts: readonly IngressFacts[],
  countsOf: (facts: IngressFacts) => ReadonlyMap<string, number>,
): readonly Sample[] {
  return facts.flatMap((item) =>
    [...countsOf(item)].map(([label, value]) => ({ labels: [item.service, label], value })),
  );
}

export function ingressFamilies(facts: readonly IngressFacts[]): readonly Family[] {
  return [
    { definition: REQUESTS, samples: byLabel(facts, ({ statuses }) => statuses) },
    { definition: ERRORS, samples: byLabel(facts, ({ errors }) => errors) },
    {
      definition: RESPONSE,
      samples: facts.map(({ service, responseSeconds }) => ({ labels: [service], value: responseSeconds })),
    },
    each(OPEN, facts, ({ service, open }) => ({ labels: [service], value: open })),
  ];
}
