import { stat } from 'node:fs/promises';
import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import { ignoreNotFound, SkepError } from '../../../lib/errors.ts';
import {
  formatReference,
  parseReference,
  parseReferenceOrNull,
} from '../../../lib/images/image-reference.ts';
import { lastNamed } from '../../../lib/images/last-named.ts';
import { mapContainers } from '../../../lib/services/sidecars.ts';
import { pause, systemClock } from '../../../platform/system-clock.ts';
import type { DesiredBuild, DesiredStack, NamedContext } from '../../../stack/desired/objects.ts';
import { formatPosition } from '../../../stack/text/position.ts';
import type { Context } from '../../context.ts';
import type { Flags } from '../../flag-values.ts';
import { localPlatform } from '../../local-platform.ts';
import { type BuildSource, openBuildSource } from '../builder/build-context.ts';
import { type BuildSettings, parseBuildFlags } from '../builder/core/build-flags.ts';
import { runBuild } from '../builder/run-build.ts';
import { keepLeftOut } from '../builder/static-site.ts';

/** A Dockerfile that turns a directory into an image, for builds that copy from it by name. */
const FOLDER_AS_IMAGE = 'FROM scratch\nCOPY . /\n';

export interface BuildOptions {
  readonly stack?: string;
  readonly isQuiet?: boolean;
  readonly isUncached?: boolean;
  readonly pulls?: boolean;
}

async function sourceOf(
  context: Context,
  {
    context: folder,
    dockerfile,
    dockerfileText,
    stackFiles,
  }: Pick<DesiredBuild, 'context' | 'dockerfile' | 'dockerfileText' | 'stackFiles'>,
): Promise<BuildSource> {
  if (dockerfileText === undefined)
    return openBuildSource(context.terminal, folder, dockerfile, context.checkout, stackFiles);
  const readInput = async function* () {
    yield Buffer.from(dockerfileText);
  };
  const terminal = { ...context.terminal, readInput, inputIsTerminal: false };
  return openBuildSource(terminal, folder, '-', context.checkout, stackFiles);
}

function flagsOf(build: DesiredBuild, options: BuildOptions): Flags {
  return {
    tag: build.references,
    buildArg: build.args,
    label: build.labels,
    addHost: build.addHosts,
    allow: build.entitlements,
    network: build.network,
    target: build.target,
    ...(build.platform === '' ? {} : { platform: build.platform }),
    ...(build.isUncached || options.isUncached === true ? { cache: false } : {}),
    pull: build.pulls || options.pulls === true,
    quiet: options.isQuiet === true,
  };
}

export function buildSettingsOf({ terminal, checkout }: Context, flags: Flags): BuildSettings {
  return parseBuildFlags(flags, checkout === undefined ? terminal.environment : {}, localPlatform());
}

async function imageOfFolder(context: Context, folder: string, options: BuildOptions): Promise<string> {
  const source = await sourceOf(context, { context: folder, dockerfileText: FOLDER_AS_IMAGE });
  const flags = { quiet: options.isQuiet === true };
  const choices = buildSettingsOf(context, flags);
  return (await runBuild(context, choices, source, [])).imageId;
}

/** Returns the image for each named build context. The caller must remove the `temporary` images after the build. */
async function contextImages(
  context: Context,
  contexts: readonly NamedContext[],
  built: ReadonlyMap<string, string>,
  options: BuildOptions,
): Promise<{ readonly images: ReadonlyMap<string, string>; readonly temporary: readonly string[] }> {
  const images = new Map<string, string>();
  const temporary: string[] = [];
  for (const { kind, name, value } of contexts) {
    let image: string | undefined = value;
    if (kind === 'service') image = built.get(value);
    if (kind === 'folder') {
      image = await imageOfFolder(context, value, options);
      temporary.push(image);
    }
    if (image !== undefined) images.set(name, image);
  }
  return { images, temporary };
}

async function buildOne(
  context: Context,
  build: DesiredBuild,
  built: ReadonlyMap<string, string>,
  options: BuildOptions,
): Promise<string> {
  const { stack } = options;
  const choices = { ...buildSettingsOf(context, flagsOf(build, options)), ...(stack && { stack }) };
  const { images, temporary } = await contextImages(context, build.contexts, built, options);
  const source = await sourceOf(context, build);
  try {
    await keepLeftOut(context, build.context, source, build.environmentFiles ?? []);
    const dockerfile = withNamedContexts(source.dockerfile, images);
    return (await runBuild(context, choices, { ...source, dockerfile }, build.secrets)).imageId;
  } finally {
    await source.discard();
    // The temporary images are no longer needed: the files copied from them are in the new image and the cache.
    for (const reference of temporary) {
      await context
        .local()
        .removeImage({ reference, force: false })
        .catch(() => undefined);
    }
  }
}

async function isFolder(path: string): Promise<boolean> {
  return stat(path).then(
    (status) => status.isDirectory(),
    () => false,
  );
}

/**
 * Builds images on this node one by one; returns the image IDs by service. Stops at the first failure, naming its
 * service. With `usesExisting`, an existing image is used when its build context is missing.
 */
export async function buildImages(
  context: Context,
  builds: readonly DesiredBuild[],
  options: BuildOptions & { readonly usesExisting?: boolean },
): Promise<ReadonlyMap<string, string>> {
  const built = new Map<string, string>();
  for (const build of builds) {
    const { service, references, place } = build;
    if (options.usesExisting === true && build.isNamed && !(await isFolder(build.context))) {
      const what = `using the existing image ${references[0]}: the build context ${build.context} does not exist`;
      context.terminal.writeError(`Warning: ${formatPosition(place)}: ${what}\n`);
      context.onWarning?.(`${formatPosition(place)}: ${what}`);
      continue;
    }
    if (options.isQuiet !== true) context.terminal.writeError(`Building ${service}\n`);
    try {
      built.set(service, await buildOne(context, build, built, options));
    } catch (thrown) {
      if (!(thrown instanceof SkepError) || thrown.code === 'CANCELLED') throw thrown;
      const message = `${formatPosition(place)}: cannot build service ${service}: ${thrown.message}`;
      throw new SkepError(thrown.code === 'INVALID_ARGUMENT' ? 'FAILED_PRECONDITION' : thrown.code, message, {
        help: thrown.help,
        cause: thrown,
      });
    }
  }
  return built;
}

/** How long to wait for this node to report a new image to the managers. It usually takes less than a second. */
const REPORT_TIMEOUT_MS = 30_000;
const POLL_MS = 200;

function withImage(container: ContainerSpec, imageId: string | undefined): ContainerSpec {
  if (imageId === undefined) return container;
  // Drops the image policy, because other nodes cannot resolve the name of an image that was built here.
  const { imagePolicy: _, ...rest } = container;
  return { ...rest, imageId };
}

/** Pins services and sidecars to the images that were built for them, even if another image gets the same name. */
export function withImages(stack: DesiredStack, images: ReadonlyMap<string, string>): DesiredStack {
  const services = stack.services.map((service) => {
    const { spec } = service;
    // Only sidecars with `startsAfter` are services in the stack file, and so can have a build. The other sidecars
    // are skipped, because their names may match an unrelated service.
    const task = mapContainers(spec.task, (container, sidecar) => {
      if (sidecar === undefined) return withImage(container, images.get(spec.name));
      const isService = sidecar.startsAfter === true;
      return withImage(container, isService ? images.get(`${stack.name}_${sidecar.name}`) : undefined);
    });
    return { ...service, spec: { ...spec, task } };
  });
  return { ...stack, services };
}

function fullName(image: string): string {
  const reference = parseReferenceOrNull(image);
  return reference === null ? image : formatReference(reference);
}

/** Pins the containers that only name an image of these builds, such as a worker with the image of its web server. */
function withSharedImages(stack: DesiredStack, images: ReadonlyMap<string, string>): DesiredStack {
  const byName = new Map<string, string>();
  for (const { service, references } of stack.builds) {
    const id = images.get(`${stack.name}_${service}`);
    if (id !== undefined) for (const reference of references) byName.set(fullName(reference), id);
  }
  const pin = (container: ContainerSpec) =>
    container.imagePolicy === undefined
      ? withImage(container, byName.get(fullName(container.image)))
      : container;
  const services = stack.services.map((service) => ({
    ...service,
    spec: { ...service.spec, task: mapContainers(service.spec.task, pin) },
  }));
  return { ...stack, services };
}

export async function localImageId(context: Context, reference: string): Promise<string | undefined> {
  const image = await context.local().inspectImage({ reference }).catch(ignoreNotFound);
  return image?.id;
}

/** Waits until the managers know the images of this node, so that services can use them. */
export async function awaitReported(context: Context, imageIds: readonly string[]): Promise<void> {
  const deadlineMs = systemClock.nowMs() + REPORT_TIMEOUT_MS;
  for (;;) {
    const { nodes } = await context.control().listNodes({});
    const known = new Set(
      nodes.flatMap(({ description }) => description?.images.map(({ imageId }) => imageId) ?? []),
    );
    const missing = imageIds.find((id) => !known.has(id));
    if (missing === undefined) return;
    if (systemClock.nowMs() > deadlineMs) {
      throw new SkepError('UNAVAILABLE', `the managers do not know the image ${missing} of this node yet`, {
        help: 'check with skep node ls that the node is ready, then deploy again',
      });
    }
    await pause(systemClock, POLL_MS);
  }
}

/** Returns the IDs of the last builds on any node, by service name. This node may have older ones with those names. */
async function lastBuilds(
  context: Context,
  stack: DesiredStack,
  onMissing: (build: DesiredBuild) => void,
): Promise<ReadonlyMap<string, string>> {
  const found = new Map<string, string>();
  // The image of a service with an `image` key may come from a registry.
  const unnamed = stack.builds.filter(({ isNamed }) => !isNamed);
  // A build that has just ended on this node counts too.
  const own = await Promise.all(unnamed.map(({ references }) => localImageId(context, references[0] ?? '')));
  await awaitReported(
    context,
    own.filter((id) => id !== undefined),
  );
  const { nodes } = await context.control().listNodes({});
  const images = nodes.flatMap(({ description }) => description?.images ?? []);
  for (const build of unnamed) {
    const id = lastNamed(images, formatReference(parseReference(build.references[0] ?? '')))?.imageId;
    if (id !== undefined) found.set(`${stack.name}_${build.service}`, id);
    else onMissing(build);
  }
  return found;
}

export interface StackBuildOptions {
  /** True builds all images, false none. If absent, an image without its build context is used as it is. */
  readonly builds?: boolean | undefined;
  readonly isQuiet?: boolean;
}

/** Builds the images of a stack, unless disabled, and pins its services to them. */
export async function withBuiltImages(
  context: Context,
  { builds: isBuildRequested, isQuiet = false }: StackBuildOptions,
  stack: DesiredStack,
): Promise<DesiredStack> {
  if (stack.builds.length === 0) return stack;
  let images: ReadonlyMap<string, string>;
  if (isBuildRequested === false) {
    images = await lastBuilds(context, stack, ({ service, references }) => {
      throw new SkepError('NOT_FOUND', `service ${service}: no node has built the image ${references[0]}`, {
        help: 'omit --no-build to build it',
      });
    });
  } else {
    const built = await buildImages(context, stack.builds, {
      stack: stack.name,
      isQuiet,
      usesExisting: isBuildRequested !== true,
    });
    images = new Map([...built].map(([service, id]) => [`${stack.name}_${service}`, id]));
  }
  await awaitReported(context, [...images.values()]);
  return withImages(withSharedImages(stack, images), images);
}

/** Pins services to the existing images of their builds, and warns that a deploy may build new ones. */
export async function withLastImages(context: Context, stack: DesiredStack): Promise<DesiredStack> {
  const { terminal } = context;
  if (stack.builds.length === 0) return stack;
  const names = stack.builds.map(({ service }) => service).join(', ');
  terminal.writeError(
    `Warning: images are not built for a comparison: a deploy may change the image of ${names}\n`,
  );
  const images = await lastBuilds(context, stack, () => undefined);
  return withImages(stack, images);
}

/** A valid name of a build context. Only its dots need escaping in a regular expression. */
const NAME = /^[a-z0-9][a-z0-9._-]*$/i;

/**
 * Replaces names in `FROM name`, `--from=name` and mounts with `from=name` by their images. Line and stage numbers do
 * not change.
 */
function withNamedContexts(dockerfile: string, images: ReadonlyMap<string, string>): string {
  let text = dockerfile;
  for (const [name, image] of images) {
    if (!NAME.test(name)) continue;
    const escapedName = name.replaceAll('.', '\\.');
    const replaceName = (_all: string, before: string) => `${before}${image}`;
    text = text
      .replace(new RegExp(`^(\\s*FROM\\s+(?:--\\S+\\s+)*)${escapedName}(?=\\s|$)`, 'gim'), replaceName)
      .replace(new RegExp(`^(\\s*(?:COPY|ADD)\\s(?:.*\\s)?--from=)${escapedName}(?=\\s)`, 'gim'), replaceName)
      .replace(new RegExp(`(--mount=(?:\\S*,)?from=)${escapedName}(?=[,\\s])`, 'gim'), replaceName);
  }
  return text;
}
