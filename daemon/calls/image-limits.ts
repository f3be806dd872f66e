// How a node builds, names and shows images for a limited caller.

import type { BuildBounds } from '../../agent/builder/build-session.ts';
import type { Builder } from '../../agent/builder/builder.ts';
import { build } from '../../agent/handlers/build-handlers.ts';
import type { Image, ImageStore } from '../../agent/images/store/image-store.ts';
import { denied, SWARM_OPERATOR } from '../../lib/access/rights.ts';
import { formatReference, parseReferenceOrNull } from '../../lib/images/image-reference.ts';
import { blankTaskSpec } from '../../lib/services/blank-service.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import {
  createNameFilter,
  deployedStacks,
  requireOwnImageName,
} from '../../manager/access/core/built-images.ts';
import { refusalOfImage, requireUsableImage } from '../../manager/access/core/images.ts';
import { wayToHost } from '../../manager/access/core/ordinary-fields.ts';
import type { StoreView } from '../../manager/store/store.ts';
import type { BuildHeader, Caller } from '../../proto/messages.ts';
import type { imageMethods, localMethods } from '../../proto/services.ts';
import type { Limits } from './limit-callers.ts';
import { LOCAL_LIMITS } from './node-limits.ts';
import { type ReportDependencies, untilReported } from './report-images.ts';

/** Clients use an image without a name only right after its build. */
const MAX_REMEMBERED_BUILDS = 1_000;

export interface ImageLimitsOptions {
  readonly images: Pick<ImageStore, 'inspect' | 'list'>;
  readonly builder: Builder;
  readonly reporting: ReportDependencies;
}

type ImageReader = ReturnType<typeof createImageReader>;

/** Decides which images a caller may read: those with a name that it could run, and those that it has just built. */
function createImageReader() {
  const built = new Set<string>();
  const keyOf = (caller: Caller, imageId: string) => [imageId, ...deployedStacks(caller)].join();
  const filter = (view: StoreView, caller: Caller) => {
    const withUsableNames = createNameFilter(view, caller);
    return (image: Image): Image | undefined => {
      const shown = withUsableNames(image);
      const isNamed = shown.references.length + shown.digests.length > 0;
      return isNamed || built.has(keyOf(caller, image.id)) ? shown : undefined;
    };
  };
  return {
    filter,
    /** Throws PERMISSION_DENIED. */
    require(view: StoreView, caller: Caller, reference: string, image: Image): Image {
      const shown = filter(view, caller)(image);
      if (shown === undefined) throw refusalOfImage(view, caller, reference);
      return shown;
    },
    remember(caller: Caller, imageId: string): void {
      built.delete(keyOf(caller, imageId));
      built.add(keyOf(caller, imageId));
      for (const oldest of built) if (built.size > MAX_REMEMBERED_BUILDS) built.delete(oldest);
    },
  };
}

/** The containers of a build meet the same list of allowed fields as those of a service. */
function specialSettingOfBuild(view: StoreView, { network, limits }: BuildHeader): string | undefined {
  if (network === 'host') return 'the network of the host';
  const task = blankTaskSpec('');
  const { memoryBytes: _, ...settings } = limits ?? {};
  return wayToHost(view, { ...task, container: { ...mainContainerOf(task), ...settings } });
}

function boundsOf(
  { images }: ImageLimitsOptions,
  reader: ImageReader,
  view: () => StoreView,
  caller: Caller,
  header: BuildHeader,
): BuildBounds {
  const refusal = (asked: string, help?: string) => denied(caller, asked, SWARM_OPERATOR, help);
  const named = header.references.map((name) => requireOwnImageName(view(), caller, name, images.list()));
  const stacks = named.length === 0 ? deployedStacks(caller) : [...new Set(named)].sort();
  if (stacks.length === 0) throw denied(caller, 'build an image', 'the role deployer for a stack');
  const special = specialSettingOfBuild(view(), header);
  if (special !== undefined) throw refusal(`build with ${special}`);
  return {
    scope: stacks.join(),
    refusal,
    requireImage(reference, image) {
      if (image === undefined) requireUsableImage(view(), caller, reference);
      else reader.require(view(), caller, reference, image);
    },
  };
}

/** Returns the limits of the two services that have methods for images. */
export function createImageLimits(options: ImageLimitsOptions) {
  const reader = createImageReader();
  const images: Limits<typeof imageMethods> = (all, view) => ({
    async *build(inputs, { caller, signal }) {
      const bounds = (header: BuildHeader) => boundsOf(options, reader, view, caller, header);
      for await (const { result, ...message } of build(options.builder, inputs, signal, bounds)) {
        if (result === undefined) {
          yield message;
          continue;
        }
        reader.remember(caller, result.imageId);
        const { references } = reader.require(
          view(),
          caller,
          result.imageId,
          options.images.inspect(result.imageId),
        );
        yield {
          ...message,
          result: { ...result, references: result.references.filter((name) => references.includes(name)) },
        };
      }
      await untilReported(options.reporting);
    },
    tag: async ({ source, target }, call) => {
      requireOwnImageName(view(), call.caller, target, options.images.list());
      const { id } = reader.require(view(), call.caller, source, options.images.inspect(source));
      return all.tag({ source: id, target }, call);
    },
  });
  const local: Limits<typeof localMethods> = (all, view) => ({
    ...LOCAL_LIMITS(all, view),
    listImages: async (_, { caller }) => {
      const shown = reader.filter(view(), caller);
      return { images: options.images.list().flatMap((image) => shown(image) ?? []) };
    },
    inspectImage: async ({ reference }, { caller }) =>
      reader.require(view(), caller, reference, options.images.inspect(reference)),
    removeImage: async (request, call) => {
      const { caller } = call;
      const image = options.images.inspect(request.reference);
      reader.require(view(), caller, request.reference, image);
      const parsed = parseReferenceOrNull(request.reference);
      const name = parsed === null ? '' : formatReference(parsed);
      const isByName = image.references.includes(name);
      const names = isByName ? [name] : [...image.references, ...image.digests];
      for (const one of names) requireOwnImageName(view(), caller, one, options.images.list());
      return all.removeImage({ ...request, reference: isByName ? name : image.id }, call);
    },
  });
  return { images, local };
}
