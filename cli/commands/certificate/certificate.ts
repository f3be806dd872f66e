import { formatAge, formatAgo } from '../../../lib/text/units.ts';
import type { CertificateSummary } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import {
  type Column,
  type FilterTests,
  filterRows,
  formatInspection,
  formatList,
  isTable,
} from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readNamedFile } from '../../user-file.ts';
import { actOnEach, forEachReference } from '../each.ts';
import { addInspectOptions, addListCommand, type InspectOptions, type ListOptions } from '../options.ts';

async function add(context: Context, name: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  const certificatePath = textFlag(flags, 'cert');
  const keyPath = textFlag(flags, 'key');
  if (certificatePath === undefined) {
    throw new UsageError('--cert is missing', 'specify the certificate with --cert and its key with --key');
  }
  const certificates = await readNamedFile(certificatePath, 'certificate');
  const key = keyPath === undefined ? '' : await readNamedFile(keyPath, 'key');
  const { certificate, warnings, created } = await context
    .control()
    .addCertificate({ name, certificates, key });
  for (const warning of warnings) terminal.writeError(`Warning: ${warning}\n`);
  if (!created) terminal.writeError(`Replaced the certificate ${certificate.name}.\n`);
  terminal.writeOut(`${certificate.id}\n`);
}

async function list(context: Context, options: ListOptions): Promise<void> {
  const { certificates } = await context.control().listCertificates({});
  const matching = filterRows(certificates, options.filter ?? [], certificateFilters);
  const columns = (isTable(options) ? certificateColumns : certificateFields)(context.terminal.nowMs());
  context.terminal.writeOut(formatList(columns, matching, options, ({ id }) => id));
}

async function inspect(context: Context, names: readonly string[], options: InspectOptions): Promise<void> {
  const found = await forEachReference(context, names, (reference) =>
    context.control().getCertificate({ reference }),
  );
  context.terminal.writeOut(formatInspection(found.map(certificateInspection), options.format));
}

export function addCertificate(program: SkepCommand, context: Context): void {
  const parent = program.command('certificate').description('Manage the certificates of web sites');
  parent
    .command('add')
    .description('Add or replace your own certificate')
    .argument('<name>', 'name for the certificate, such as its domain')
    .option('--cert <file>', 'File in PEM format with the certificate and its chain')
    .option('--key <file>', 'File with the private key (default: in the file of --cert)')
    .action((name: string, flags: Flags) => add(context, name, flags));

  addListCommand(parent, 'List the certificates', (options) => list(context, options));

  addInspectOptions(parent.command('inspect').description('Show certificates, without their keys'))
    .argument('<certificate...>')
    .action((names: string[], options: InspectOptions) => inspect(context, names, options));

  const removeCommand = parent.command('rm').alias('remove').description('Remove certificates');
  actOnEach(removeCommand.argument('<certificate...>'), context, (reference) =>
    context.control().removeCertificate({ reference }),
  );

  const renewCommand = parent.command('renew').description('Order new certificates now');
  actOnEach(renewCommand.argument('<certificate...>'), context, (reference) =>
    context.control().renewCertificate({ reference }),
  );

  const caCommand = parent
    .command('ca')
    .description('Display the root CA that browsers need to trust certificates signed by the cluster');
  caCommand.action(async () => {
    const { rootCertificatePem } = await context.control().getCluster({ withoutTokens: true });
    context.terminal.writeOut(`${rootCertificatePem.trimEnd()}\n`);
  });
}

function expiryOf({ notAfterMs }: CertificateSummary, nowMs: number): string {
  if (notAfterMs === 0) return '';
  return notAfterMs > nowMs
    ? `in ${formatAge(notAfterMs - nowMs).toLowerCase()}`
    : formatAgo(notAfterMs, nowMs);
}

function certificateColumns(nowMs: number): readonly Column<CertificateSummary>[] {
  return [
    { title: 'ID', field: 'ID', cell: ({ id }) => id },
    { title: 'NAME', field: 'Name', cell: ({ name }) => name },
    { title: 'DOMAINS', field: 'Domains', cell: ({ names }) => names.join(', ') },
    {
      title: 'SIGNED BY',
      field: 'Issuer',
      cell: ({ issuer, signedByCluster }) => (signedByCluster && issuer !== '' ? 'this cluster' : issuer),
      value: ({ issuer }) => issuer,
    },
    {
      title: 'EXPIRES',
      field: 'ExpiresAt',
      cell: (certificate) => expiryOf(certificate, nowMs),
      value: ({ notAfterMs }) => (notAfterMs === 0 ? '' : new Date(notAfterMs).toISOString()),
    },
    {
      title: 'STATUS',
      field: 'Status',
      cell: ({ state, message }) => (message === '' ? state : `${state}: ${message}`),
    },
  ];
}

function certificateFields(nowMs: number): readonly Column<CertificateSummary>[] {
  return [
    ...certificateColumns(nowMs),
    { title: 'SOURCE', field: 'Source', cell: ({ source }) => source },
    { title: 'STATE', field: 'State', cell: ({ state }) => state },
    { title: 'MESSAGE', field: 'Message', cell: ({ message }) => message },
    { title: 'SERVICES', field: 'Services', cell: ({ services }) => services.join(', ') },
  ];
}

const certificateFilters: FilterTests<CertificateSummary> = {
  id: ({ id }, value) => id.startsWith(value),
  name: ({ name }, value) => name.includes(value),
  domain: ({ names }, value) => names.some((name) => name.includes(value)),
  service: ({ services }, value) => services.includes(value),
  source: ({ source }, value) => source === value,
  state: ({ state }, value) => state === value,
};

const timeText = (timeMs: number | undefined): string | undefined =>
  timeMs === undefined || timeMs === 0 ? undefined : new Date(timeMs).toISOString();

function certificateInspection(certificate: CertificateSummary): Readonly<Record<string, unknown>> {
  const { id, version, createdAtMs, updatedAtMs, name, names, source, issuer } = certificate;
  const { state, message, services, notBeforeMs, notAfterMs, renewAtMs, signedByCluster, chainPem } =
    certificate;
  return {
    ID: id,
    Version: { Index: version },
    CreatedAt: timeText(createdAtMs),
    UpdatedAt: timeText(updatedAtMs),
    Name: name,
    Domains: names,
    Source: source,
    Issuer: issuer,
    SignedByCluster: signedByCluster,
    ValidFrom: timeText(notBeforeMs),
    ExpiresAt: timeText(notAfterMs),
    RenewalAt: timeText(renewAtMs),
    State: state,
    Message: message,
    Services: services,
    Certificates: chainPem,
  };
}
