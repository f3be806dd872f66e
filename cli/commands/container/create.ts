import { mkdir, open, rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { Platform } from '../../../lib/domain/image.ts';
import type { LocalContainerSpec } from '../../../lib/domain/local-container.ts';
import { failedPrecondition, SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { type Context, isRemote, NO_TIMEOUT } from '../../context.ts';
import { type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { localPlatform } from '../../local-platform.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readInputs } from '../read-inputs.ts';
import { specOfContainer } from './core/container-spec.ts';
import { withImage } from './missing-image.ts';
import { addContainerOptions } from './run-options.ts';

async function nodePlatform(context: Context): Promise<Platform> {
  // An error is ignored here, because the request that creates the container reports it.
  const info = await context
    .local()
    .info({})
    .catch(() => undefined);
  return { ...localPlatform(), ...(info?.machine && { architecture: info.machine.architecture }) };
}

/** Returns the specification for a command line of `run` or `create`, and reads the files that it refers to. */
export async function readContainerSpec(
  context: Context,
  image: string,
  args: readonly string[],
  flags: Flags,
): Promise<LocalContainerSpec> {
  const spec = specOfContainer(image, args, flags, {
    ...(await readInputs(context, flags)),
    resolvePath: (path) => resolve(path),
    platform: textFlag(flags, 'platform') === undefined ? localPlatform() : await nodePlatform(context),
  });
  // As in Docker, stdin closes when the attached client disconnects. A detached container keeps stdin open.
  return spec.container.openStdin === true && flags.detach !== true ? { ...spec, stdinOnce: true } : spec;
}

/** Creates the directory for a bind mount if it is missing. */
async function makeBindSource(path: string): Promise<void> {
  try {
    await mkdir(path, { recursive: true });
  } catch (cause) {
    // An existing file, device or socket is mounted as it is.
    if (systemCodeOf(cause) === 'EEXIST') return;
    throw failedPrecondition(`cannot create the directory ${path}`, { cause });
  }
}

/**
 * Creates the missing directories of all bind mounts, as Docker Compose does. For a remote node, returns a specification
 * that makes the node create them.
 */
export async function withBindSources(
  context: Context,
  spec: LocalContainerSpec,
): Promise<LocalContainerSpec> {
  const { container } = spec;
  if (isRemote(context.host())) {
    const mounts = container.mounts.map((mount) =>
      mount.kind === 'bind' ? { ...mount, createMountpoint: true } : mount,
    );
    return { ...spec, container: { ...container, mounts } };
  }
  for (const mount of container.mounts) if (mount.kind === 'bind') await makeBindSource(mount.source);
  return spec;
}

/** Creates the missing source directories of `--volume`, as Docker does. With `--mount`, they must already exist. */
async function makeVolumeSources(spec: LocalContainerSpec, flags: Flags): Promise<void> {
  const volumeFlags = listFlag(flags, 'volume');
  for (const mount of spec.container.mounts) {
    const isFromVolumeFlag = volumeFlags.some((text) => text.split(':')[1] === mount.target);
    if (mount.kind === 'bind' && isFromVolumeFlag) await makeBindSource(mount.source);
  }
}

interface IdFile {
  write(id: string): Promise<void>;
  /** Removes the file when no ID was written. */
  close(): Promise<void>;
}

/** Creates the file of `--cidfile` before the container is created. The file must not exist yet. */
async function openIdFile(name: string | undefined): Promise<IdFile> {
  if (name === undefined) return { write: async () => undefined, close: async () => undefined };
  let isWritten = false;
  const file = await open(name, 'wx').catch((cause: unknown) => {
    throw new SkepError('ALREADY_EXISTS', `cannot create the container ID file ${name}`, {
      cause,
      help: 'another container may use it: remove the file or choose another name',
    });
  });
  return {
    write: async (id) => {
      await file.writeFile(id);
      isWritten = true;
    },
    close: async () => {
      await file.close();
      if (!isWritten) await rm(name, { force: true });
    },
  };
}

/** Creates a container and prints its warnings; returns the ID. */
export async function createContainer(
  context: Context,
  spec: LocalContainerSpec,
  flags: Flags,
): Promise<string> {
  const idFile = await openIdFile(textFlag(flags, 'cidfile'));
  try {
    // A remote node creates the directories itself when the container starts.
    if (!isRemote(context.host())) await makeVolumeSources(spec, flags);
    const { id, warnings } = await withImage(context, spec.container.image, flags, () =>
      context.containers().create({ spec }, NO_TIMEOUT),
    );
    await idFile.write(id);
    for (const warning of warnings) context.terminal.writeError(`WARNING: ${warning}\n`);
    return id;
  } finally {
    await idFile.close();
  }
}

export function addCreate(parent: SkepCommand, context: Context): void {
  const command = parent.command('create').description('Create a new container without starting it');
  command.argument('<image>').argument('[command...]', 'command of the container and its arguments');
  addContainerOptions(command);
  command.endFlagsAtOperand();
  command.action(async (image: string, args: string[], flags: Flags) => {
    if (listFlag(flags, 'attach').length > 0) {
      throw new UsageError('--attach cannot be used with create', 'use skep start --attach');
    }
    const spec = await readContainerSpec(context, image, args, flags);
    context.terminal.writeOut(`${await createContainer(context, spec, flags)}\n`);
  });
}
