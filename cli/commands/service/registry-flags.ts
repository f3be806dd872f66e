import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { RegistryLogin } from '../../../lib/domain/image.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { imageWithoutDigest, isDigest, parseReference } from '../../../lib/images/image-reference.ts';
import { containersOf, imagesOf, mainContainerOf } from '../../../lib/services/sidecars.ts';
import type { CallSettings } from '../../../proto/rpc.ts';
import type { Context, Terminal } from '../../context.ts';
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
  const { image } = mainContainerOf(spec.task);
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

export interface LoginContext {
  readonly terminal: Pick<Terminal, 'environment' | 'writeError'>;
}

/** Returns the logins for images by registry. Warns about missing ones. */
export async function loginsFor(
  { terminal }: LoginContext,
  images: readonly string[],
): Promise<ReadonlyMap<string, RegistryLogin>> {
  const domains = new Set(
    images.filter((image) => !isDigest(image)).map((image) => parseReference(image).domain),
  );
  const logins = new Map<string, RegistryLogin>();
  for (const domain of domains) {
    const login = await loginFor(domain, terminal.environment);
    if (login !== null) logins.set(domain, login);
    else
      terminal.writeError(
        `Warning: the nodes get no credentials for ${domain}, because you are not logged in; run skep login ${domain}\n`,
      );
  }
  return logins;
}

/**
 * Chooses the one registry login that a service can store: the first that matches one of its images. Warns about other
 * matching logins. Locally built images are considered last, because nodes do not pull them from a registry.
 */
export function loginOfService(
  { terminal }: LoginContext,
  { name, task }: ServiceSpec,
  logins: ReadonlyMap<string, RegistryLogin>,
): RegistryLogin | undefined {
  const loginsOf = (containers: readonly ContainerSpec[]) =>
    containers.flatMap(({ image }) =>
      isDigest(image) ? [] : (logins.get(parseReference(image).domain) ?? []),
    );
  const containers = containersOf(task);
  const [login, ...others] = new Set(loginsOf(containers.filter(({ imageId }) => imageId === undefined)));
  if (login === undefined) return loginsOf(containers)[0];
  for (const { server } of others) {
    terminal.writeError(
      `Warning: the nodes get no credentials for ${server} with ${name}, because a service has only one login, and uses that for ${login.server}\n`,
    );
  }
  return login;
}

/** Returns the options for `--with-registry-auth` and `--no-resolve-image`. */
export async function registryOptions(
  context: LoginContext,
  flags: Flags,
  spec: ServiceSpec,
): Promise<RegistryOptions> {
  const noResolveImage = booleanFlag(flags, 'resolveImage') === false ? { noResolveImage: true } : {};
  if (booleanFlag(flags, 'withRegistryAuth') !== true) return noResolveImage;
  const registryLogin = loginOfService(context, spec, await loginsFor(context, imagesOf(spec.task)));
  return registryLogin === undefined ? noResolveImage : { ...noResolveImage, registryLogin };
}
