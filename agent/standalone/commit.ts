import { ignoreNotFound, invalidArgument } from '../../lib/errors.ts';
import type { CommitContainerRequest } from '../../proto/messages.ts';
import type { Executor } from '../containers/executor/executor.ts';
import type { ImageConfig, ImageStore } from '../images/store/image-store.ts';
import type { ContainerOnNode } from './container-on-node.ts';
import { mountPointsOf } from './core/unpack-arguments.ts';
import { type FileHelper, prepareWritable } from './unpack-process.ts';

const MAX_TEXT_LENGTH = 65_536;

export interface CommitDependencies {
  readonly fileHelper: FileHelper;
  readonly images: ImageStore;
  readonly executor: Pick<Executor, 'pause' | 'unpause'>;
}

function variableName(line: string): string {
  return line.slice(0, Math.max(0, line.indexOf('=')));
}

export function configOfContainer(image: ImageConfig, container: ContainerOnNode): ImageConfig {
  const { spec, processSettings } = container;
  const replacesCommand = spec.command.length > 0;
  const imageArgs = replacesCommand ? [] : image.cmd;
  // Keep only variables from the image or the user, not those that the node adds, such as HOSTNAME.
  const knownNames = new Set([...image.env, ...spec.env].map(variableName));
  const health = spec.health ?? image.health;
  return {
    ...image,
    entrypoint: replacesCommand ? spec.command : image.entrypoint,
    cmd: spec.args.length > 0 ? spec.args : imageArgs,
    env: processSettings.env.filter((line) => knownNames.has(variableName(line))),
    workingDir: spec.workdir ?? image.workingDir,
    user: spec.user ?? image.user,
    exposedPorts: [...new Set([...image.exposedPorts, ...(container.exposedPorts ?? [])])],
    labels: { ...image.labels, ...spec.labels },
    stopSignal: spec.stopSignal ?? image.stopSignal,
    ...(health === undefined ? {} : { health }),
  };
}

async function* whilePaused(
  executor: CommitDependencies['executor'],
  id: string,
  layer: AsyncGenerator<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  await executor.pause(id).catch(ignoreNotFound);
  try {
    yield* layer;
  } finally {
    // The container may have been killed while it was paused.
    await executor.unpause(id).catch(() => undefined);
  }
}

/** Creates an image from a container and returns its ID. Throws FAILED_PRECONDITION if a layer cannot hold a file. */
export async function commitContainer(
  { fileHelper, images, executor }: CommitDependencies,
  container: ContainerOnNode,
  request: CommitContainerRequest,
  signal?: AbortSignal,
): Promise<string> {
  const { author, message, changes, image: reference } = request;
  for (const [name, { length }] of Object.entries({ author, message })) {
    if (length <= MAX_TEXT_LENGTH) continue;
    throw invalidArgument(`the ${name} has ${length} characters, more than the ${MAX_TEXT_LENGTH} allowed`);
  }
  const base = images.inspect(container.imageId);
  const config = configOfContainer(base.config, container);
  await prepareWritable(container);
  const { pid, writableFolder } = container;
  const helperArguments = ['--layer', `${writableFolder}/upper`, String(pid), ...mountPointsOf(container)];
  const layer = fileHelper.read(helperArguments, `commit ${container.name}`, signal);
  const createdBy = [...config.entrypoint, ...config.cmd].join(' ');
  const settings = { baseId: base.id, config, changes, reference, createdBy, author, message };
  const mustPause = request.pause && container.state === 'running' && pid > 0;
  const source = mustPause ? whilePaused(executor, container.id, layer) : layer;
  const image = await images.derive(source, settings);
  return image.id;
}
