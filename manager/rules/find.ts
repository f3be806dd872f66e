import type {
  Config,
  FileKind,
  Network,
  Node,
  Repository,
  Secret,
  Service,
  ServiceSpec,
  SiteCertificate,
  Task,
} from '../../lib/domain/objects.ts';
import { invalidArgument, notFound, SkepError } from '../../lib/errors.ts';
import { taskName } from '../../lib/identifiers.ts';
import { withReplicasOf } from '../../lib/services/autoscale.ts';
import { isSameButForContents } from '../../lib/services/file-versions.ts';
import { findNamed } from '../../lib/text/same-name.ts';
import type { StoreView } from '../store/store.ts';
import { newestFiles } from './files/file-users.ts';
import { specInVersion } from './versions/service-revisions.ts';

interface ObjectKind<T> {
  readonly noun: string;
  readonly objects: ReadonlyMap<string, T>;
  readonly nameOf: (object: T) => string | undefined;
  /** The hint that names the command that lists the objects; by default, `skep NOUN ls`. */
  readonly help?: string;
}

function ambiguous(noun: string, reference: string, reason: string, ids: string): SkepError {
  return invalidArgument(`${noun} "${reference}" is ambiguous: ${reason}`, {
    help: `use a longer part of the ID, one of: ${ids}`,
  });
}

/** The maximum number of IDs in an error. */
const MAX_LISTED = 5;

function listIds(objects: readonly { readonly id: string }[]): string {
  const ids = objects.slice(0, MAX_LISTED).map(({ id }) => id);
  return objects.length > MAX_LISTED ? `${ids.join(', ')}, …` : ids.join(', ');
}

function find<T extends { readonly id: string }>(kind: ObjectKind<T>, reference: string): T {
  const { noun, objects, nameOf, help = `skep ${noun} ls lists the ${noun}s` } = kind;
  if (reference === '') throw invalidArgument(`missing ${noun} ID or name`, { help });
  const exact = objects.get(reference);
  if (exact !== undefined) return exact;
  const named = findNamed(objects.values(), nameOf, reference);
  if (named.length > 1) {
    throw ambiguous(noun, reference, `${named.length} ${noun}s have this name`, listIds(named));
  }
  const matches =
    named.length === 1 ? named : [...objects.values()].filter(({ id }) => id.startsWith(reference));
  if (matches.length > 1) {
    throw ambiguous(noun, reference, `${matches.length} IDs begin with it`, listIds(matches));
  }
  const [found] = matches;
  if (found === undefined) {
    throw notFound(`No such ${noun}: ${reference}`, { help, subject: reference });
  }
  return found;
}

/** Finds a service by ID, name (preferably in the same case) or unique ID prefix. Throws NOT_FOUND. */
export function findService(view: StoreView, reference: string): Service {
  return find({ noun: 'service', objects: view.services, nameOf: ({ spec }) => spec.name }, reference);
}

/** Finds a node by ID, hostname or unique ID prefix. Throws like {@link findService}. */
export function findNode(view: StoreView, reference: string): Node {
  return find({ noun: 'node', objects: view.nodes, nameOf: (node) => node.description?.hostname }, reference);
}

/** Finds a network by ID, name or unique ID prefix. Throws like {@link findService}. */
export function findNetwork(view: StoreView, reference: string): Network {
  return find({ noun: 'network', objects: view.networks, nameOf: ({ spec }) => spec.name }, reference);
}

/** Finds the newest version of a secret or config. Throws like {@link findService}. */
export function findFile(
  files: ReadonlyMap<string, Secret | Config>,
  noun: FileKind,
  reference: string,
): Secret | Config {
  const objects = new Map([...newestFiles(files)].map(([id, file]) => [id, { id, file }]));
  return find({ noun, objects, nameOf: ({ file }) => file.spec.name }, reference).file;
}

/**
 * Finds a certificate by ID, name, host name or unique ID prefix, preferring uploaded certificates. Throws like {@link
 * findService}.
 */
export function findCertificate({ certificates }: StoreView, reference: string): SiteCertificate {
  const nameOf = ({ name, names }: SiteCertificate) => name ?? names[0];
  const uploaded = [...certificates.values()].find(
    (certificate) => certificate.source === 'own' && nameOf(certificate) === reference,
  );
  return uploaded ?? find({ noun: 'certificate', objects: certificates, nameOf }, reference);
}

/** Finds a repository by ID, name of its stack or unique ID prefix. Throws like {@link findService}. */
export function findRepository({ repositories }: StoreView, reference: string): Repository {
  const help = 'skep gitops ls lists the repositories';
  return find(
    { noun: 'repository', objects: repositories, nameOf: ({ spec }) => spec.name, help },
    reference,
  );
}

/** Finds a task by ID, name (`web.3.<id>`) or unique ID prefix. Throws like {@link findService}. */
export function findTask(view: StoreView, reference: string): Task {
  const help = 'skep service ps SERVICE lists the tasks of a service';
  return find({ noun: 'task', objects: view.tasks, nameOf: taskName, help }, reference);
}

/** Throws CONFLICT when the caller read a version other than the stored one; version 0 skips the check. */
export function requireVersion(subject: string, readVersion: number, storedVersion: number): void {
  if (readVersion === 0 || readVersion === storedVersion) return;
  throw new SkepError(
    'CONFLICT',
    `${subject}: update out of sequence: version ${readVersion} was read, but ${storedVersion} is stored now`,
    { help: 'it was changed by someone else; read it again and repeat the change' },
  );
}

/**
 * Like {@link requireVersion}, but returns the specification that the caller read. Changes that no user made are not
 * conflicts: the progress of tasks and updates, and new content of secrets and configs.
 */
export function requireServiceVersion(view: StoreView, service: Service, readVersion: number): ServiceSpec {
  const spec = readVersion === 0 ? service.spec : specInVersion(view, service, readVersion);
  if (spec !== undefined && isSameButForContents(withReplicasOf(service.spec, spec), service.spec))
    return spec;
  requireVersion(`service "${service.spec.name}"`, readVersion, service.version);
  return service.spec;
}
