import type { ServiceRow } from '../../protocol.ts';
import { useLive } from '../live/live.ts';
import { problemsOfService } from '../state/problem-view.ts';
import { hrefOf } from '../state/route.ts';
import { modeText } from '../state/service-state.ts';
import { DomainLinks } from './domain-links.tsx';
import { ProblemMark } from './problems.tsx';
import { scheduleLines } from './schedule.tsx';
import { type Column, Lines, Table } from './tables.tsx';
import { Count, Images, ServiceNote } from './task-signs.tsx';

const COLUMNS: readonly Column<ServiceRow>[] = [
  ['Tasks', ({ running }) => running],
  ['Mode', modeText],
  ['Image', ({ image }) => image],
  ['Ports', ({ ports }) => ports[0]],
  ['Domains', ({ domains }) => domains[0]],
];
const IN_STACK: readonly Column<ServiceRow>[] = [['Service', ({ name }) => name], ...COLUMNS];
const WITH_STACK: readonly Column<ServiceRow>[] = [
  ['Name', ({ name }) => name],
  ...COLUMNS,
  ['Stack', ({ stack }) => stack],
];

export function ServiceTable({
  services,
  showsStack = false,
}: {
  readonly services: readonly ServiceRow[];
  readonly showsStack?: boolean;
}) {
  const { problems } = useLive();
  return (
    <Table label="Services" columns={showsStack ? WITH_STACK : IN_STACK} rows={services}>
      {(service) => (
        <tr key={service.id}>
          <th scope="row">
            <a href={hrefOf('services', service.name)}>{service.name}</a>
            <ProblemMark of={problemsOfService(problems, service.id)[0]} />
            <ServiceNote of={service} />
          </th>
          <td>
            <Count of={service} />
          </td>
          <td>
            {modeText(service)}
            {service.schedule !== undefined && <Lines of={scheduleLines(service)} />}
          </td>
          <td class="long">
            <Images of={service} />
          </td>
          <td>
            <Lines of={service.ports} />
          </td>
          <td>
            <DomainLinks of={service.domains} />
          </td>
          {showsStack && (
            <td>{service.stack !== '' && <a href={hrefOf('stacks', service.stack)}>{service.stack}</a>}</td>
          )}
        </tr>
      )}
    </Table>
  );
}
