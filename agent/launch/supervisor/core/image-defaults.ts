import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import { describeError, tryOr } from '../../../../lib/errors.ts';
import { EMPTY_IMAGE_CONFIG } from '../../../images/store/image-config.ts';
import type { ImageConfig, ImageStore } from '../../../images/store/image-store.ts';
import { parseSignal, SIGNAL_TERM } from './stop-step.ts';

/** Returns the image's configuration; an empty one when the image was removed while its container exists. */
export function configOf(images: ImageStore, image: string): ImageConfig {
  return tryOr(() => images.inspect(image).config, EMPTY_IMAGE_CONFIG);
}

/**
 * Returns the stop signal of the specification, or else of the image, or else SIGTERM. Calls `onInvalid` for an invalid
 * signal in the image.
 */
export function effectiveStopSignal(
  { stopSignal }: Pick<ContainerSpec, 'stopSignal'>,
  config: Pick<ImageConfig, 'stopSignal'>,
  onInvalid: (error: string) => void = () => undefined,
): number {
  const text = stopSignal ?? config.stopSignal;
  if (text === '') return SIGNAL_TERM;
  try {
    return parseSignal(text);
  } catch (thrown) {
    onInvalid(describeError(thrown));
    return SIGNAL_TERM;
  }
}
