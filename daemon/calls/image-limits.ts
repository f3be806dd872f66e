// How a node builds, names and shows images for a limited caller.

import type { Builder } from '../../agent/builder/builder.ts';
import { build } from '../../agent/handlers/build-handlers.ts';
import type { ImageStore } from '../../agent/images/store/image-store.ts';
import { invalidArgument } from '../../lib/errors.ts';
import { parseReferenceOrNull } from '../../lib/images/image-reference.ts';
import { requireOwnImageName } from '../../manager/access/core/built-images.ts';
import {
  buildBoundsOf,
  createImageReader,
  removableReference,
} from '../../manager/access/core/node-images.ts';
import type { Limits } from '../../manager/calls/limit-callers.ts';
import { LOCAL_LIMITS } from '../../manager/calls/node-limits.ts';
import { managersHave } from '../../manager/store/core/manager-formats.ts';
import type { StoreView } from '../../manager/store/store.ts';
import type { BuildHeader } from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/method.ts';
import type { controlMethods, imageMethods, localMethods } from '../../proto/services.ts';
import type { ImageReporting } from './report-images.ts';

export interface ImageLimitsOptions {
  readonly images: Pick<ImageStore, 'inspect' | 'list'>;
  readonly builder: Builder;
  readonly control: Pick<Handlers<typeof controlMethods>, 'claimImage'>;
  readonly reporting: ImageReporting;
}

/** A login reaches only the addresses that a pull can reach, and no path of the caller's choice. */
function requireRegistry(server: string): void {
  if (parseReferenceOrNull(`${server}/image`)?.domain === server) return;
  throw invalidArgument(
    `cannot log in to ${JSON.stringify(server)}, which no image can name as its registry`,
    {
      help: 'use HOST:PORT, or a host name with a dot',
    },
  );
}

/** Returns the limits of the two services that have methods for images. */
export function createImageLimits(options: ImageLimitsOptions) {
  const reader = createImageReader();
  const claim = async (view: StoreView, references: readonly string[], call: Call, stack?: string) => {
    if (!managersHave(view, 'owners')) return;
    for (const reference of references)
      await options.control.claimImage({ reference, ...(stack && { stack }) }, call);
  };
  const images: Limits<typeof imageMethods> = (all, view) => ({
    async *build(inputs, call) {
      const { caller, signal } = call;
      const untilReported = options.reporting();
      const bounds = async (header: BuildHeader) => {
        const allowed = buildBoundsOf(options.images.list(), reader, view, caller, header);
        await claim(view(), header.references, call, header.stack);
        return allowed;
      };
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
      await untilReported();
    },
    checkLogin: async (request, call) => {
      requireRegistry(request.login?.server ?? '');
      return all.checkLogin(request, call);
    },
    tag: async ({ source, target }, call) => {
      requireOwnImageName(view(), call.caller, target, options.images.list());
      const { id } = reader.require(view(), call.caller, source, options.images.inspect(source));
      await claim(view(), [target], call);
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
      const reference = removableReference(view(), caller, request.reference, image, options.images.list());
      return all.removeImage({ ...request, reference }, call);
    },
  });
  return { images, local };
}
