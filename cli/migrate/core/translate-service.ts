import { fieldsOf } from '../../../docker-api/json/fields.ts';
import { parseService } from '../../../docker-api/swarm/service-request.ts';
import type { FileSpec, ServiceSpec } from '../../../lib/domain/objects.ts';
import { notFound } from '../../../lib/errors.ts';
import {
  formatReference,
  isBareImageId,
  isDigest,
  parseReference,
  parseReferenceOrNull,
  repositoryOf,
} from '../../../lib/images/image-reference.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { withContainer } from '../../../lib/specification/kept-parts.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import { validateStoredFile } from '../../../lib/validation/stored-file.ts';
import type { CreateServiceRequest } from '../../../proto/messages.ts';
import { adaptService, mergedHealth, type Surroundings } from './adapt-service.ts';
import type { DockerFile, DockerService } from './docker-objects.ts';
import { changed, type Note, verdictOf } from './notes.ts';
import { serviceNotes } from './service-notes.ts';
import { refusalNote, unreadNote } from './translation-notes.ts';
import { parseAll } from './unread-fields.ts';

export type { NodePair, Surroundings } from './adapt-service.ts';

interface TranslatedService {
  /** Undefined if the service is not supported. */
  readonly request: CreateServiceRequest | undefined;
  readonly notes: readonly Note[];
}

/** A plugin has its own note, files also have names, and the networks of the task replace those beside it. */
const COVERED_PATH =
  /\.DriverConfig\.Options\.|\.(?:SecretID|ConfigID)$|^Networks\[\d+\]\.(?:Target|Aliases)$/;

function fieldNotes(service: DockerService, around: Surroundings): readonly Note[] {
  const { TaskTemplate: task } = service.Spec;
  const ContainerSpec = { ...task.ContainerSpec, Healthcheck: mergedHealth(service, around) };
  const { parsed, unread } = parseAll(
    { ...service.Spec, TaskTemplate: { ...task, ContainerSpec } },
    parseService,
  );
  return [
    ...parsed.warnings.map(changed),
    ...unread.filter((path) => !COVERED_PATH.test(path)).map(unreadNote),
  ];
}

function canonicalImage(image: string): string {
  if (isBareImageId(image)) return `sha256:${image}`;
  return isDigest(image) ? image : formatReference(parseReference(image));
}

/** Returns the specification with the names that a stack file has. */
function withNames(spec: ServiceSpec, { networkNames }: Surroundings): ServiceSpec {
  const networks = spec.task.networks.map((attachment) => {
    const target = networkNames.get(attachment.target);
    if (target !== undefined) return { ...attachment, target };
    throw notFound(`Docker does not list its network ${attachment.target}`, {
      help: 'remove it from the service',
    });
  });
  const image = canonicalImage(mainContainerOf(spec.task).image);
  return withContainer({ ...spec, task: { ...spec.task, networks } }, { image });
}

function volumeLabelsOf({ Spec }: DockerService): Pick<CreateServiceRequest, 'volumeLabels'> {
  const labelled = (Spec.TaskTemplate.ContainerSpec?.Mounts ?? []).flatMap(({ Source, VolumeOptions }) =>
    Source && VolumeOptions?.Labels ? [[Source, VolumeOptions.Labels] as const] : [],
  );
  const items = [...new Map(labelled)].map(([volume, labels]) => ({ volume, labels }));
  return items.length === 0 ? {} : { volumeLabels: { items } };
}

/** Never throws. */
export function translateService(service: DockerService, around: Surroundings): TranslatedService {
  const notes: Note[] = [];
  const hidden: string[] = [];
  try {
    const { spec: parsed, statedPlatforms } = parseService(fieldsOf(service.Spec));
    const { env, logDriver } = mainContainerOf(parsed.task);
    hidden.push(...env, ...Object.values(logDriver?.options ?? {}));
    const written = withNames(parsed, around);
    const { spec, notes: adaptations } = adaptService(written, around, service);
    notes.push(...serviceNotes(written, service), ...fieldNotes(service, around), ...adaptations);
    validateServiceSpec(spec);
    const request = {
      spec,
      noResolveImage: true,
      ...(statedPlatforms && { statedPlatforms }),
      ...(stackOf({ spec }) !== undefined && volumeLabelsOf(service)),
    };
    return { request: verdictOf(notes) === 'unsupported' ? undefined : request, notes };
  } catch (thrown) {
    return { request: undefined, notes: [...notes, refusalNote(thrown, hidden)] };
  }
}

/**
 * Pins an image that a node of Skep has already reported. If Docker's service has no digest, one of the image's
 * `repoDigests` lets a later deploy recognize it in its registry.
 */
export function withImage(
  request: CreateServiceRequest,
  imageId: string,
  repoDigests: readonly string[] = [],
): CreateServiceRequest {
  const { image } = mainContainerOf(request.spec.task);
  if (isDigest(image)) return { ...request, spec: withContainer(request.spec, { image: imageId, imageId }) };
  const reference = parseReference(image);
  const pulled = repoDigests
    .flatMap((text) => parseReferenceOrNull(text) ?? [])
    .find((other) => repositoryOf(other) === repositoryOf(reference));
  const pinned = formatReference({ ...reference, digest: reference.digest ?? pulled?.digest ?? null });
  return { ...request, spec: withContainer(request.spec, { image: pinned, imageId }) };
}

/** Docker does not return the content of a secret. */
const SOME_CONTENT = new Uint8Array(1);

/** A secret arrives as its tasks see it, so without its driver or template. */
export function translateFile(
  kind: 'secret' | 'config',
  file: DockerFile,
): { readonly spec: FileSpec; readonly notes: readonly Note[] } {
  const { Name, Labels, Data = '', Templating, Driver: _driver, ...others } = file.Spec;
  const templateDriver = kind === 'config' ? Templating?.Name : undefined;
  const spec = { name: Name, labels: Labels ?? {}, ...(templateDriver && { templateDriver }) };
  const notes = parseAll(others, () => undefined).unread.map(unreadNote);
  try {
    validateStoredFile(kind, spec, kind === 'config' ? Buffer.from(Data, 'base64') : SOME_CONTENT);
    return { spec, notes };
  } catch (thrown) {
    return { spec, notes: [...notes, refusalNote(thrown)] };
  }
}
