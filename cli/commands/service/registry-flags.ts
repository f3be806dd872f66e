import type { RegistryLogin } from '../../../lib/domain/image.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { imageWithoutDigest, isDigest, parseReference } from '../../../lib/images/image-reference.ts';
import type { CallSettings } from '../../../proto/rpc.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags } from '../../flag-values.ts';
import { loginFor } from '../../registry/credentials.ts';

/** The timeout is long, because the call is forwarded to the leader, and a registry may take 15 seconds to answer. */
export const SERVICE_CALL: CallSettings = { timeoutMs: 60_000 };

/** The delay after which a message tells the user that the registry is being queried. */
const NOTICE_DELAY_MS = 700;

/** Waits for a request that may query a registry, and prints a message if it is slow. */
export async function withRegistryNotice<Answer>(
  { terminal }: Context,
  { spec, noResolveImage }: { readonly spec?: ServiceSpec; readonly noResolveImage?: boolean },
  request: Promise<Answer>,
): Promise<Answer> {
  if (!terminal.errorIsInteractive || spec === undefined || noResolveImage === true) return request;
  const { image } = spec.task.container;
  const timer = setTimeout(() => {
    const { domain } = parseReference(image);
    terminal.writeError(`asking ${domain} for ${imageWithoutDigest(image)} …\n`);
  }, NOTICE_DELAY_MS);
  return request.finally(() => clearTimeout(timer));
}

/** The parts of a service request outside its specification. */
export interface RegistryOptions {
  readonly registryLogin?: RegistryLogin;
  readonly noResolveImage?: boolean;
}

/**
 * Returns the options for `--with-registry-auth` and `--no-resolve-image`. Warns a user without a login for the image's
 * registry.
 */
export async function registryOptions(
  context: Context,
  flags: Flags,
  spec: ServiceSpec,
): Promise<RegistryOptions> {
  const noResolveImage = booleanFlag(flags, 'resolveImage') === false ? { noResolveImage: true } : {};
  const { image } = spec.task.container;
  if (booleanFlag(flags, 'withRegistryAuth') !== true || isDigest(image)) return noResolveImage;
  const { domain } = parseReference(image);
  const registryLogin = await loginFor(domain, context.terminal.environment);
  if (registryLogin !== null) return { ...noResolveImage, registryLogin };
  context.terminal.writeError(
    `Warning: the nodes get no credentials for ${domain}, because you are not logged in; run skep login ${domain}\n`,
  );
  return noResolveImage;
}
