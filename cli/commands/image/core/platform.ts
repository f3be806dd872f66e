import type { Platform } from '../../../../lib/domain/image.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { parsePlatform as readPlatform } from '../../../../lib/images/platform.ts';
import { type Flags, textFlag } from '../../../flag-values.ts';
import { UsageError } from '../../../usage.ts';

/** Parses the value of `--platform`. Throws UsageError. */
function parsePlatform(text: string, nodePlatform: Platform): Platform {
  try {
    return readPlatform(text, nodePlatform);
  } catch (thrown) {
    if (thrown instanceof SkepError) throw new UsageError(thrown.message, thrown.help);
    throw thrown;
  }
}

/** Returns the value of `--platform`; undefined without it. Throws UsageError. */
export function platformFlag(flags: Flags, nodePlatform: Platform): Platform | undefined {
  const text = textFlag(flags, 'platform');
  return text === undefined ? undefined : parsePlatform(text, nodePlatform);
}
