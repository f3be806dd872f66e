import { formatAge } from '../../../lib/text/units.ts';
import type { CertificateSummary } from '../../../proto/generated/skep.js';
import { managerNowMs, useFreshAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { Empty, Refused } from '../parts/notices.tsx';
import { type Column, Lines, ServiceLinks, Table } from '../parts/tables.tsx';

const COLUMNS: readonly Column<CertificateSummary>[] = [
  ['Certificate', ({ name }) => name],
  ['Domains', ({ names }) => names[0]],
  ['Services', ({ services }) => services.length],
  ['Signed by', ({ issuer }) => issuer],
  ['Expires', ({ notAfterMs }) => notAfterMs],
  ['State', ({ state }) => state],
];

function Expiry({ atMs }: { readonly atMs: number }) {
  if (atMs === 0) return null;
  const leftMs = atMs - managerNowMs();
  if (leftMs <= 0) return <Ago ms={atMs} />;
  return <time dateTime={new Date(atMs).toISOString()}>in {formatAge(leftMs).toLowerCase()}</time>;
}

export function CertificatesView() {
  const { cluster } = useLive();
  const { answer, refusal } = useFreshAnswer(
    (connection) => connection.call('listCertificates', {}),
    'certificates',
    [cluster.services.size],
  );
  const certificates = answer?.certificates ?? [];
  return (
    <>
      <header class="head">
        <h1>Certificates</h1>
      </header>
      {refusal !== undefined && <Refused refusal={refusal} />}
      {answer !== undefined && certificates.length === 0 && (
        <Empty command="skep certificate add shop --cert shop.pem --key shop.key">
          There are no certificates: services with a domain get one automatically.
        </Empty>
      )}
      {certificates.length > 0 && (
        <Table label="Certificates" columns={COLUMNS} rows={certificates}>
          {({ id, name, names, services, issuer, signedByCluster, notAfterMs, state, message }) => (
            <tr key={id}>
              <th scope="row">{name}</th>
              <td>
                <Lines of={names} />
              </td>
              <td class="long">
                <ServiceLinks
                  of={[...cluster.services.values()].filter((service) => services.includes(service.name))}
                />
              </td>
              <td>{signedByCluster && issuer !== '' ? 'this cluster' : issuer}</td>
              <td>
                <Expiry atMs={notAfterMs} />
              </td>
              <td class="long">
                {state}
                {message !== '' && <div class="faint">{message}</div>}
              </td>
            </tr>
          )}
        </Table>
      )}
    </>
  );
}
