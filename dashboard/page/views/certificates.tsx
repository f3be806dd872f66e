import { formatAge } from '../../../lib/text/units.ts';
import type { CertificateSummary } from '../../../proto/generated/skep.js';
import type { Connection } from '../live/connection.ts';
import { managerNowMs, useFreshAnswer, useLive, useRefresh } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import {
  type ChangeProps,
  LinesField,
  Opener,
  ReportingDialog,
  TextField,
  useTexts,
} from '../parts/dialog.tsx';
import { Empty, Waiting, Warnings } from '../parts/notices.tsx';
import { type Column, Lines, ServiceLinks, Table } from '../parts/tables.tsx';
import { isAdmin } from '../state/abilities.ts';
import { commandLine } from '../state/wanted.ts';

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

function AddCertificate({ onDone, onClose }: ChangeProps) {
  const [texts, field] = useTexts({ name: '', certificates: '', key: '' });
  const act = async (connection: Connection) => {
    const { warnings } = await connection.call('addCertificate', texts);
    onDone();
    return warnings.length === 0 ? undefined : (
      <>
        <p>The certificate is stored.</p>
        <Warnings of={warnings} />
      </>
    );
  };
  return (
    <ReportingDialog
      title="Add a certificate"
      verb="Add"
      isReady={!Object.values(texts).includes('')}
      command={commandLine('skep', 'certificate', 'add', texts.name, '--cert', 'FILE', '--key', 'FILE')}
      act={act}
      onClose={onClose}
    >
      <div class="fields">
        <TextField label="Name" isRequired {...field('name')} />
        <LinesField label="Certificate and chain, in PEM" {...field('certificates')} />
        <LinesField label="Private key, in PEM" {...field('key')} />
      </div>
      <p class="faint">It replaces a certificate with the same name.</p>
    </ReportingDialog>
  );
}

export function CertificatesView() {
  const { cluster, visitor } = useLive();
  const [refreshes, refresh] = useRefresh();
  const { answer, refusal } = useFreshAnswer(
    (connection) => connection.call('listCertificates', {}),
    'certificates',
    [cluster.services.size, refreshes],
  );
  const certificates = answer?.certificates ?? [];
  return (
    <>
      <header class="head">
        <h1>Certificates</h1>
        {isAdmin(visitor) && (
          <div class="actions">
            <Opener verb="Add a certificate">
              {(close) => <AddCertificate onDone={refresh} onClose={close} />}
            </Opener>
          </div>
        )}
      </header>
      <Waiting result={{ answer, refusal }} whom="managers" />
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
