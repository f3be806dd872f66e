// What confines the build of a caller who is not root on the nodes.

import { hasCode } from '../../lib/errors.ts';
import { formatPlatform, normalArchitecture, parsePlatform } from '../../lib/images/platform.ts';
import type { Slots } from '../../platform/slots.ts';
import type { BuildAction } from '../images/dockerfile/build-plan.ts';
import { machinePlatform } from '../images/pull/machine-platform.ts';
import type { Image } from '../images/store/image-store.ts';
import type { BuildBounds, BuildDependencies, BuilderTools } from './build-session.ts';

/** Throws PERMISSION_DENIED. It sees the finished action, so it also covers variables and ONBUILD. */
export function requireOrdinaryAction(bounds: BuildBounds, action: BuildAction): void {
  if (action.kind === 'run' && action.network === 'host')
    throw bounds.refusal('build with the network of the host');
  if (action.kind === 'run' && action.isPrivileged) throw bounds.refusal('build in privileged mode');
  if (action.kind === 'copy' && action.remotes.length > 0)
    throw bounds.refusal('make the node itself fetch a URL', 'fetch it in a RUN step, with curl or git');
}

export function scopedTools(tools: BuilderTools, { scope, memoryBytes }: BuildBounds): BuilderTools {
  const { cache, cacheMounts, runSlots, stepLocks } = tools;
  const scoped = (name: string) => `\0${JSON.stringify([scope, name])}`;
  // Each step may use the whole limit, so they take turns.
  const inTurn: Slots = {
    run: (work, signal) => stepLocks(scoped('run'), () => runSlots.run(work, signal), signal),
  };
  return {
    ...tools,
    runSlots: memoryBytes === undefined ? runSlots : inTurn,
    cache: {
      ...cache,
      note: (subject) => cache.note(scoped(subject)),
      addNote: (subject, value) => cache.addNote(scoped(subject), value),
    },
    cacheMounts: { ...cacheMounts, use: (id, ...rest) => cacheMounts.use(scoped(id), ...rest) },
  };
}

function imageOnNode({ images }: BuildDependencies, reference: string): Image | undefined {
  try {
    return images.inspect(reference);
  } catch (thrown) {
    if (hasCode(thrown, 'NOT_FOUND')) return undefined;
    throw thrown;
  }
}

/** Supplies only images that the build may read. No pull gives a name to another platform, or takes one from a user. */
export function boundedSupply(
  dependencies: BuildDependencies,
  bounds: BuildBounds,
): BuildDependencies['supplyImage'] {
  return async (reference, options) => {
    const own = machinePlatform();
    const wanted = parsePlatform(options.platform, own);
    if (
      wanted.os !== own.os ||
      normalArchitecture(wanted.architecture) !== normalArchitecture(own.architecture)
    )
      throw bounds.refusal(`use an image for ${options.platform} on a node with ${formatPlatform(own)}`);
    const stored = imageOnNode(dependencies, reference);
    const needsPull = bounds.needsOwnPull(reference, stored);
    if (!needsPull) {
      bounds.requireImage(reference, stored);
      if (stored !== undefined && stored.localReferences.length > 0) return stored;
    }
    const pull = options.pull || needsPull;
    const image = await dependencies.supplyImage(reference, {
      ...options,
      pull,
      platform: formatPlatform(own),
    });
    if (needsPull || (image.privateRepositories && (pull || image.id !== stored?.id)))
      bounds.allowPulled(image.id);
    bounds.requireImage(reference, image);
    return image;
  };
}
