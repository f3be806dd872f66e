import type { FuzzTarget } from './target.ts';
import { dnsTarget } from './targets/dns.ts';
import { dockerfileTarget } from './targets/dockerfile.ts';
import { imageConfigTarget } from './targets/image-config.ts';
import { manifestTarget } from './targets/manifest.ts';
import { referenceTarget } from './targets/reference.ts';
import { stackTarget } from './targets/stack.ts';
import { tarTarget } from './targets/tar.ts';

/** All targets. To add one, create a file in targets/ and add it here. */
export const FUZZ_TARGETS: readonly FuzzTarget[] = [
  tarTarget,
  manifestTarget,
  imageConfigTarget,
  referenceTarget,
  dockerfileTarget,
  dnsTarget,
  stackTarget,
];
