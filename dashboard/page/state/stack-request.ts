import type { RegistryLogin } from '../../../lib/domain/image.ts';
import type { PastedFile } from '../../../lib/domain/objects.ts';
import { tryOr } from '../../../lib/errors.ts';
import { parseReference } from '../../../lib/images/image-reference.ts';
import { DEPLOY_TIMEOUT_MS } from '../../../lib/services/deploys.ts';
import { imagesOf } from '../../../lib/services/sidecars.ts';
import { requestedObjects } from '../../../stack/deploy-request.ts';
import type { DesiredStack } from '../../../stack/desired/objects.ts';
import { base64Of } from './log-text.ts';

export interface DeployChoices {
  readonly prune: boolean;
  /** False = as the file says. */
  readonly rollsBack: boolean;
  /** Without a server, it is for no image. */
  readonly login: RegistryLogin;
}

export const USUAL_CHOICES: DeployChoices = {
  prune: false,
  rollsBack: false,
  login: { server: '', username: '', password: '', identityToken: '' },
};

/** Returns the request of `skep stack deploy` as JSON, with the file to store. */
export function pastedRequest(
  stack: DesiredStack,
  pastedFile: PastedFile,
  { prune, rollsBack, login }: DeployChoices,
) {
  const isOfLogin = (image: string) => tryOr(() => parseReference(image).domain === login.server, false);
  const objects = requestedObjects(stack, ({ task }) => (imagesOf(task).some(isOfLogin) ? login : undefined));
  const timeoutMs = stack.rollbackOnFailure?.timeoutMs ?? DEPLOY_TIMEOUT_MS;
  return {
    ...objects,
    files: objects.files.map((file) => ({ ...file, data: base64Of(file.data) })),
    prune,
    resolveImage: 'always' as const,
    pastedFile,
    ...((rollsBack || stack.rollbackOnFailure !== undefined) && { rollbackOnFailure: { timeoutMs } }),
  };
}
