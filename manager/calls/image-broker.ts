import { SkepError } from '../../lib/errors.ts';
import type { Random } from '../../lib/seams.ts';
import type { Handlers } from '../../proto/rpc.ts';
import { sealLogin } from '../../proto/sealed-login.ts';
import type { imageBrokerMethods } from '../../proto/services.ts';
import { fileOfTask } from '../dispatcher/core/task-file.ts';
import { locateImage } from '../images/locate-image.ts';
import { deployedNames, standbyImages } from '../images/standby-images.ts';
import { loginOfTask } from '../images/task-login.ts';
import { stacksOfUnverifiedName } from '../rules/owners/image-owners.ts';
import type { Store } from '../store/store.ts';
import type { ToLeader } from './to-leader.ts';
import { requireSession } from './to-leader.ts';

/** The list of nodes with an image is rotated by a random offset below this number, to spread the downloads. */
const MAX_OFFSET = 2 ** 20;
/** All nodes ask for their standby images, so one decision answers them for this time. */
const STANDBY_CACHE_MS = 2_000;

export interface ImageBrokerOptions {
  readonly store: Pick<Store, 'view'>;
  readonly random: Random;
}

export function imageBrokerHandlers(
  toLeader: ToLeader,
  { store, random }: ImageBrokerOptions,
): Handlers<typeof imageBrokerMethods> {
  let standby:
    | { index: number; atMs: number; byNode: ReturnType<typeof standbyImages>; names: readonly string[] }
    | undefined;
  return {
    listStandbyImages: async ({ sessionId }, call) => {
      const { nodeId } = requireSession(toLeader, sessionId, call);
      const view = store.view();
      const atMs = performance.now();
      if (standby === undefined || (standby.index !== view.index && atMs > standby.atMs + STANDBY_CACHE_MS))
        standby = { index: view.index, atMs, byNode: standbyImages(view), names: deployedNames(view) };
      return { images: standby.byNode.get(nodeId) ?? [], deployedNames: standby.names };
    },
    locate: async ({ sessionId, digest, reference }, call) => {
      const { nodeId } = requireSession(toLeader, sessionId, call);
      const offset = Math.floor(random.fraction() * MAX_OFFSET);
      const sources = locateImage(store.view(), { digest, reference }, nodeId, offset);
      const items = stacksOfUnverifiedName(store.view(), reference);
      return { sources, ...(items && { onlyFor: { items } }) };
    },
    taskLogin: async ({ sessionId, taskId }, call) => {
      const { nodeId } = requireSession(toLeader, sessionId, call);
      const login = loginOfTask(store.view(), nodeId, taskId);
      if (login === null) return {};
      const { peerCertificate } = call;
      if (peerCertificate === null) {
        throw new SkepError('UNAUTHENTICATED', 'the caller sent no certificate');
      }
      // Encrypted for the node that runs the task.
      return { sealed: sealLogin(login, taskId, peerCertificate) };
    },
    taskFile: async ({ sessionId, taskId, fileId }, call) => {
      const { nodeId } = requireSession(toLeader, sessionId, call);
      const { data, spec } = fileOfTask(store.view(), nodeId, taskId, fileId);
      const { templateDriver } = spec;
      return { data, ...(templateDriver === undefined ? {} : { templateDriver }) };
    },
  };
}
