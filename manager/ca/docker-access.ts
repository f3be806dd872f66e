import { X509Certificate } from 'node:crypto';
import { contextsOf, grantsOf, withoutAccount } from '../../lib/access/accounts.ts';
import type { Cluster, DockerAccess, DockerContext, RootAuthority } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { hostOfPeer, parseAddress } from '../../lib/network/ip-address.ts';
import type { Random } from '../../lib/seams.ts';
import { isHostname } from '../../lib/text/names.ts';
import { invalid, MAX_DURATION_MS, quote } from '../../lib/text/requirements.ts';
import type {
  Empty,
  ExportContextRequest,
  ExportedContext,
  ListContextsResponse,
  ObjectRequest,
} from '../../proto/messages.ts';
import { requireAbility } from '../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../store/store.ts';
import { subjectOf } from './authenticate.ts';
import { type AuthorityDependencies, createRootAuthority, signerOf } from './root-authority.ts';
import { certifyNewKey } from './sign-certificate.ts';
import { CLIENT_AUTHENTICATION, SERVER_AUTHENTICATION } from './x509.ts';

/** All contexts are stored in a single object, the cluster, which must fit in one log entry. */
const MAX_CONTEXTS = 500;
const ROOT_NAME = 'skep-docker-api';
const MANAGER_NAME = 'manager';
/** The validity of a manager's certificate, which is renewed at every start and long before it expires. */
const SERVER_EXPIRY_MS = 90 * 24 * 3_600_000;
const NEW_CONTEXT_HELP = 'create a context on a manager: skep context export';

/** Returns the contexts with valid certificates. Expired contexts are removed with the next change. */
function validContexts(cluster: Cluster, nowMs: number): readonly DockerContext[] {
  return contextsOf(cluster).filter(({ expiresAtMs }) => expiresAtMs > nowMs);
}

function withContext(before: Cluster, authority: RootAuthority, context: DockerContext): Cluster {
  const others = validContexts(before, context.createdAtMs);
  if (others.some(({ name }) => name === context.name)) {
    throw new SkepError('ALREADY_EXISTS', `a context "${context.name}" already exists`, {
      help: `its private key is not stored, so it cannot be exported again: choose another name, or revoke it with skep context rm ${context.name}`,
    });
  }
  if (others.length >= MAX_CONTEXTS) {
    throw new SkepError('RESOURCE_EXHAUSTED', `the limit of ${MAX_CONTEXTS} contexts is reached`, {
      help: 'list the contexts with skep context ls, and revoke one with skep context rm',
    });
  }
  const cluster = contextsOf(before)
    .filter((other) => !others.includes(other))
    .reduce((soFar, { name }) => withoutAccount(soFar, { kind: 'context', name }), before);
  return {
    ...cluster,
    dockerAccess: { authority, contexts: [...(cluster.dockerAccess?.contexts ?? []), context] },
  };
}

/** Returns the root for the next client: the current root, or a new root if no valid context uses the current one. */
async function authorityFor(
  { nowMs, random }: AuthorityDependencies,
  cluster: Cluster,
): Promise<RootAuthority> {
  const { dockerAccess } = cluster;
  const isInUse = dockerAccess !== undefined && validContexts(cluster, nowMs()).length > 0;
  return isInUse
    ? dockerAccess.authority
    : createRootAuthority({ nowMs: nowMs(), random, commonName: ROOT_NAME });
}

/** Creates a context. Throws INVALID_ARGUMENT, ALREADY_EXISTS, RESOURCE_EXHAUSTED or FAILED_PRECONDITION. */
export async function exportContext(
  dependencies: AuthorityDependencies,
  request: ExportContextRequest,
  limit: (cluster: Cluster, view: StoreView) => Cluster = (cluster) => cluster,
): Promise<ExportedContext> {
  const { store, nowMs, random, log } = dependencies;
  validateDockerContext(request);
  const { name, address, expiryMs } = request;
  const before = requireCluster(store.view());
  const authority = await authorityFor(dependencies, before);
  const { certificatePem, keyPem, expiresAtMs } = await certifyNewKey({
    authority,
    subject: [{ CN: [name] }, { O: [before.id] }],
    usages: [CLIENT_AUTHENTICATION],
    expiryMs,
    nowMs: nowMs(),
    random,
  });
  const { fingerprint256: fingerprint } = new X509Certificate(certificatePem);
  const context: DockerContext = { name, address, fingerprint, createdAtMs: nowMs(), expiresAtMs };
  await store.update((view) => {
    requireAbility(view, 'contexts', 'contexts');
    const cluster = requireCluster(view);
    if (cluster.dockerAccess?.authority !== before.dockerAccess?.authority) {
      throw new SkepError('CONFLICT', 'another context was created at the same time', {
        help: 'try again',
      });
    }
    return [{ kind: 'put', object: limit(withContext(cluster, authority, context), view) }];
  });
  log('info', "Allowed a remote client of Docker's API.", { name, address });
  return { context, authorityPem: authority.certificatePem, certificatePem, keyPem };
}

/**
 * Manages remote access to Docker's API. Each client has a Docker context: the address of a manager, and a certificate
 * for the client.
 */
export type DockerAccessControl = ReturnType<typeof createDockerAccess>;

export function createDockerAccess(dependencies: AuthorityDependencies) {
  const { store, log } = dependencies;
  return {
    exportContext: (request: ExportContextRequest) => exportContext(dependencies, request),
    async listContexts(): Promise<ListContextsResponse> {
      const cluster = requireCluster(store.view());
      return {
        contexts: [...contextsOf(cluster)].sort((left, right) => (left.name < right.name ? -1 : 1)),
        grants: { items: grantsOf(cluster).filter(({ grantee }) => grantee.kind === 'context') },
      };
    },
    /** Removes a context and revokes its certificate. Throws NOT_FOUND. */
    async removeContext({ reference: name }: ObjectRequest): Promise<Empty> {
      await store.update((view) => {
        const cluster = requireCluster(view);
        if (!contextsOf(cluster).some((context) => context.name === name)) {
          throw new SkepError('NOT_FOUND', `No such context: ${name}`, {
            help: 'skep context ls lists the contexts',
          });
        }
        return [{ kind: 'put', object: withoutAccount(cluster, { kind: 'context', name }) }];
      });
      log('info', "Revoked a remote client of Docker's API.", { name });
      return {};
    },
  };
}

/** Returns a manager's server certificate for remote clients of Docker's API, valid for these names. */
export function certifyDockerServer(
  { authority }: Pick<DockerAccess, 'authority'>,
  options: { readonly hosts: readonly string[]; readonly nowMs: number; readonly random: Random },
) {
  return certifyNewKey({
    ...options,
    authority,
    subject: [{ CN: [MANAGER_NAME] }],
    usages: [SERVER_AUTHENTICATION],
    expiryMs: SERVER_EXPIRY_MS,
  });
}

/** Returns the names by which clients connect to managers. */
export function dockerHosts({ contexts }: DockerAccess): readonly string[] {
  return [...new Set(contexts.map(({ address }) => hostOfPeer(address)))];
}

/** Returns the context with this certificate, or the reason why the client may not use Docker's API. */
export function identifyClient(
  access: DockerAccess | undefined,
  certificate: X509Certificate | undefined,
  nowMs: number,
): DockerContext | SkepError {
  const refuse = (message: string) => new SkepError('UNAUTHENTICATED', message, { help: NEW_CONTEXT_HELP });
  if (certificate === undefined)
    return refuse("remote access to Docker's API requires the certificate of a context");
  const { fingerprint256, validTo } = certificate;
  const context = access?.contexts.find(({ fingerprint }) => fingerprint === fingerprint256);
  if (context !== undefined && nowMs < context.expiresAtMs) return context;
  if (signerOf(certificate, access?.authority.certificatePem ?? '') === undefined)
    return refuse("the certificate is not valid for Docker's API of this swarm");
  const { CN: name } = subjectOf(certificate);
  const validToMs = Date.parse(validTo);
  return validToMs <= nowMs
    ? refuse(`the certificate of the context "${name}" expired at ${new Date(validToMs).toISOString()}`)
    : refuse(`the context "${name}" was revoked`);
}

const MAX_NAME_LENGTH = 64;
/** The rule of Docker's command line (docker/cli, cli/context/store/store.go). */
const NAME_PATTERN = /^[a-zA-Z0-9][a-zA-Z0-9_.+-]+$/;
/** Docker's built-in context. */
const RESERVED_NAME = 'default';
const MIN_EXPIRY_MS = 3_600_000;
const MAX_EXPIRY_MS = 10 * MAX_DURATION_MS;
const MAX_PORT = 65_535;

/** Throws INVALID_ARGUMENT unless docker can import a context with the name and connect to its address. */
function validateDockerContext({ name, address, expiryMs }: ExportContextRequest): void {
  if (name === RESERVED_NAME)
    throw invalid('context', 'the context name "default" is reserved by docker', 'choose another name');
  if (name.length > MAX_NAME_LENGTH || !NAME_PATTERN.test(name)) {
    throw invalid(
      'context',
      `invalid name ${quote(name)}`,
      `use 2 to ${MAX_NAME_LENGTH} letters, digits, "-", "_", "." and "+", starting with a letter or digit`,
    );
  }
  const subject = `context ${quote(name)}`;
  const { host = '', port = '' } = /^(?<host>.+):(?<port>\d{1,5})$/.exec(address)?.groups ?? {};
  const isHost = /^[\d.]+$/.test(host) ? parseAddress(host) !== undefined : isHostname(host);
  if (!isHost || Number(port) < 1 || Number(port) > MAX_PORT) {
    throw invalid(
      subject,
      `invalid address ${quote(address)}`,
      'for example 192.0.2.10:2376 or swarm.example:2376',
    );
  }
  if (expiryMs >= MIN_EXPIRY_MS && expiryMs <= MAX_EXPIRY_MS) return;
  throw invalid(subject, `the certificate must be valid for one hour to ten years, not ${expiryMs} ms`);
}
