import { formatPercent } from '../../../lib/specification/autoscale-text.ts';
import { formatRate } from '../../../lib/specification/ingress-fields.ts';
import { serviceFields } from '../../../lib/specification/service-fields.ts';
import { countText, type ServiceField, value } from './service-field.ts';

const { autoscale } = serviceFields;
const percent = (ratio: number | undefined) => (ratio === undefined ? undefined : formatPercent(ratio));

export const SCALING: readonly ServiceField[] = [
  value('Maximum replicas', 'max-replicas', 'autoscale.maxReplicas', {
    field: autoscale.maxReplicas,
    text: ({ autoscale: scaling }) => countText(scaling?.maxReplicas || undefined),
    example: 'no automatic scaling',
    none: '0',
  }),
  value('Minimum replicas', 'min-replicas', 'autoscale.minReplicas', {
    field: autoscale.minReplicas,
    text: ({ autoscale: scaling }) => countText(scaling?.minReplicas),
    example: '1',
    none: '1',
  }),
  value('Target CPU per task', 'target-cpu', 'autoscale.cpu', {
    field: autoscale.cpu,
    text: ({ autoscale: scaling }) => percent(scaling?.cpu),
    example: '80%',
    none: '0',
  }),
  value('Target memory per task', 'target-memory', 'autoscale.memory', {
    field: autoscale.memory,
    text: ({ autoscale: scaling }) => percent(scaling?.memory),
    example: 'none',
    none: '0',
  }),
  value('Target requests per task', 'target-requests', 'autoscale.requests', {
    field: autoscale.requests,
    text: ({ autoscale: scaling }) =>
      scaling?.requests === undefined ? undefined : formatRate(scaling.requests),
    example: 'none, or 50/s',
    none: '0',
  }),
  value('Target connections per task', 'target-connections', 'autoscale.connections', {
    field: autoscale.connections,
    text: ({ autoscale: scaling }) => countText(scaling?.connections),
    example: 'none',
    none: '0',
  }),
];
