import { Readable } from 'node:stream';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { CONTEXT_LEASE_MS } from '../../../lib/defaults.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { DockerContext, Right } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { formatAgo } from '../../../lib/text/units.ts';
import { encodeHeader, paddingFor, TAR_END } from '../../../platform/archive/core/tar-codec.ts';
import type { ExportedContext, ListContextsResponse } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, durationFlag, type Flags, textFlag } from '../../flag-values.ts';
import { type Column, type FilterTests, filterRows, formatList } from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import {
  addRightOptions,
  describeExpiry,
  describeRights,
  rightsColumn,
  rightsOfFlags,
} from '../access/rights.ts';
import { actOnEach } from '../each.ts';
import { addListCommand, type ListOptions } from '../options.ts';
import { requireNewFile, writeFileAtomically } from '../swarm/whole-file.ts';

const DEFAULT_NAME = 'skep';
const DEFAULT_PORT = 2376;
const DEFAULT_EXPIRY_MS = 365 * 24 * 3_600_000;

/** Returns the address that remote clients connect to: the value of `--address`, or else the address of this node. */
async function addressFor(context: Context, flags: Flags): Promise<string> {
  const address = textFlag(flags, 'address');
  if (address !== undefined) return /:\d+$/.test(address) ? address : `${address}:${DEFAULT_PORT}`;
  const { swarmState, role, dockerAddress } = await context.local().info({});
  if (dockerAddress !== undefined) return dockerAddress;
  const isManager = swarmState === 'active' && role === 'manager';
  throw failedPrecondition(
    isManager
      ? 'this manager does not serve the Docker API to remote clients'
      : 'this node is not a swarm manager, and only managers accept remote clients',
    {
      help: isManager
        ? 'start it with skepd --docker-tcp 0.0.0.0:2376, or select another manager with --address'
        : 'run this on a manager',
    },
  );
}

async function exportContext(context: Context, name: string, path: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  if (path === '-' && terminal.outputIsTerminal) {
    throw new UsageError('refusing to write a context to a terminal', 'specify a file or use a pipe');
  }
  const overwrite = booleanFlag(flags, 'force') === true;
  if (path !== '-' && !overwrite) await requireNewFile(path);
  const rights = rightsOfFlags(flags);
  const address = await addressFor(context, flags);
  const expiryMs = durationFlag(flags, 'certExpiry') ?? DEFAULT_EXPIRY_MS;
  const request = { name, address, expiryMs };
  const archive = contextArchive(
    await (rights.length === 0
      ? context.control().exportContext(request)
      : context.control().exportLimitedContext({ context: request, rights })),
  );
  try {
    if (path === '-') await terminal.writeBytes(archive);
    else await writeFileAtomically(path, Readable.from([archive]), { overwrite });
  } catch (thrown) {
    // Remove the context, because its key was not saved.
    await context.control().removeContext({ reference: name });
    throw thrown;
  }
  if (path === '-') return;
  const access =
    rights.length === 0 ? 'gives root access to the managers' : `makes its holder ${describeRights(rights)}`;
  terminal.writeError(
    `Written file "${path}"\nThis file ${access}. To use it with docker:\n\n` +
      `    docker context import ${name} ${path}\n    docker --context ${name} service ls\n\n`,
  );
}

async function list(context: Context, options: ListOptions): Promise<void> {
  const { contexts, grants } = await context.control().listContexts({});
  const matching = filterRows(contexts, options.filter ?? [], contextFilters);
  const columns = contextColumns(grants, context.terminal.nowMs());
  context.terminal.writeOut(formatList(columns, matching, options, ({ name }) => name));
}

export function addContext(program: SkepCommand, context: Context): void {
  const parent = program.command('context').description('Manage the access of remote Docker clients');
  const exportCommand = parent
    .command('export')
    .description('Export a context for docker context import')
    .argument('[context]', `name of the context (default ${DEFAULT_NAME})`)
    .argument('[file|-]', 'file, or - for standard output (default CONTEXT.dockercontext)')
    .option('--address <host[:port]>', 'Address of a manager for clients (default this node)')
    .option('--cert-expiry <duration>', 'Validity of the certificate (default 8760h, a year)')
    .option('-f, --force', 'Overwrite an existing file');
  addRightOptions(exportCommand, 'default admin').action(
    (name: string | undefined, path: string | undefined, flags: Flags) =>
      exportContext(context, name ?? DEFAULT_NAME, path ?? `${name ?? DEFAULT_NAME}.dockercontext`, flags),
  );

  addListCommand(parent, 'List the contexts with access', (options) => list(context, options));

  const removeCommand = parent.command('rm').alias('remove').description('Revoke the access of a context');
  actOnEach(removeCommand.argument('<context...>'), context, (reference) => remove(context, reference));
}

async function remove({ control, terminal }: Context, reference: string): Promise<void> {
  const { nodes } = await control().listNodes({});
  await control().removeContext({ reference });
  const away = nodes.filter(({ manager }) => manager !== undefined && manager.reachability !== 'reachable');
  if (away.length === 0) return;
  const end = away.every((node) => nodeHas(node, 'contextLeases'))
    ? `can read and keep its connections there for up to ${CONTEXT_LEASE_MS / 1_000} more seconds`
    : 'controls the containers there until that manager returns or is stopped';
  terminal.writeError(
    `Warning: cannot reach ${shortList(away.map(nodeName))}: a context without --role ${end}\n`,
  );
}

function contextColumns(
  contextGrants: ListContextsResponse['grants'],
  nowMs: number,
): readonly Column<DockerContext>[] {
  // An earlier release sends no grants, and each of its contexts is an admin.
  const rightsOf = ({ name }: DockerContext): readonly Right[] =>
    contextGrants === undefined
      ? [{ role: 'admin' }]
      : contextGrants.items.flatMap(({ grantee, right }) => (grantee.name === name ? [right] : []));
  return [
    { title: 'NAME', field: 'Name', cell: ({ name }) => name },
    { title: 'DOCKER ENDPOINT', field: 'DockerEndpoint', cell: ({ address }) => `tcp://${address}` },
    { title: 'CREATED', field: 'CreatedAt', cell: ({ createdAtMs }) => formatAgo(createdAtMs, nowMs) },
    { title: 'EXPIRES', field: 'Expires', cell: ({ expiresAtMs }) => describeExpiry(expiresAtMs, nowMs) },
    rightsColumn(rightsOf),
  ];
}

const contextFilters: FilterTests<DockerContext> = {
  name: ({ name }, value) => name.includes(value),
};

const DIRECTORY_MODE = 0o700;
const FILE_MODE = 0o600;

/** Returns the archive for `docker context import` (docker/cli, cli/context/store/store.go). */
function contextArchive(exported: ExportedContext): Uint8Array {
  const { context, authorityPem, certificatePem, keyPem } = exported;
  const meta = {
    Name: context.name,
    Metadata: { Description: 'Skep swarm' },
    Endpoints: { docker: { Host: `tcp://${context.address}`, SkipTLSVerify: false } },
  };
  const files = {
    'meta.json': JSON.stringify(meta),
    'tls/': null,
    'tls/docker/': null,
    'tls/docker/ca.pem': authorityPem,
    'tls/docker/cert.pem': certificatePem,
    'tls/docker/key.pem': keyPem,
  };
  const parts = Object.entries(files).flatMap(([name, text]) => {
    const data = Buffer.from(text ?? '');
    const shared = {
      name,
      linkName: '',
      uid: 0,
      gid: 0,
      modifiedAtMs: context.createdAtMs,
      sizeBytes: data.length,
    };
    const header =
      text === null
        ? { ...shared, type: '5', mode: DIRECTORY_MODE }
        : { ...shared, type: '0', mode: FILE_MODE };
    return [encodeHeader(header), data, paddingFor(data.length)];
  });
  return Buffer.concat([...parts, TAR_END]);
}
