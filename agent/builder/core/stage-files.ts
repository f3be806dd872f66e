import type { Platform } from '../../../lib/domain/image.ts';
import { baseKey } from '../../images/dockerfile/cache-key.ts';
import type { StageArgument } from '../../images/dockerfile/plan-stage.ts';
import type { Image, ImageConfig } from '../../images/store/image-store.ts';
import type { StageFiles } from '../build-session.ts';
import type { BuiltImage } from '../built-document.ts';

export interface StageState extends Omit<BuiltImage, 'layers'> {
  readonly files: StageFiles;
  /** The build arguments that stages based on this one inherit. */
  readonly arguments: readonly StageArgument[];
}

/** Splits a platform such as `linux/arm/v7`. */
export function platformParts(platform: string): Platform {
  const [os = '', architecture = '', variant = ''] = platform.split('/');
  return { os, architecture, variant };
}

export function scratchState(config: ImageConfig, platform: string, epoch: number | null): StageState {
  return {
    files: { layers: [], image: '', key: baseKey([], epoch) },
    config,
    arguments: [],
    base: null,
    ...platformParts(platform),
    history: [],
    author: '',
    createdAtMs: epoch === null ? null : epoch * 1_000,
  };
}

export function imageState(image: Image, base: Uint8Array, epoch: number | null): StageState {
  const { os, architecture, variant, config, layers, createdAtMs } = image;
  return {
    files: { layers, image: image.id, key: baseKey(layers, epoch) },
    config,
    arguments: [],
    base,
    os,
    architecture,
    variant,
    history: [],
    author: '',
    createdAtMs: epoch === null ? createdAtMs : epoch * 1_000,
  };
}
