import { SkepError } from '../../../lib/errors.ts';
import type { RpcClient } from '../../../proto/rpc.ts';
import type { imageBrokerMethods } from '../../../proto/services.ts';
import type { LocatedImage } from './image-fetcher.ts';

/** A node's requests to the leader about images during a session. */
export interface BrokerSession {
  readonly calls: RpcClient<typeof imageBrokerMethods>;
  readonly sessionId: string;
}

/** The connection to the current leader. */
export interface ImageBrokerLink {
  /** Returns the nodes that have an image. Throws UNAVAILABLE without a session, and the leader's errors. */
  locate(
    wanted: { readonly digest: string; readonly reference: string },
    signal?: AbortSignal,
  ): Promise<LocatedImage>;
  current(): BrokerSession | null;
  /** Starts using a session. The returned function detaches the session. */
  attach(session: BrokerSession): () => void;
}

export function createImageBrokerLink(): ImageBrokerLink {
  let current: BrokerSession | null = null;
  return {
    async locate({ digest, reference }, signal) {
      if (current === null) {
        throw new SkepError(
          'UNAVAILABLE',
          'this node is not connected to a manager, so it cannot find out which nodes have the image',
          { help: 'skep info shows whether this node is connected to the managers' },
        );
      }
      const { calls, sessionId } = current;
      const settings = signal === undefined ? {} : { signal };
      const { sources, onlyFor } = await calls.locate({ sessionId, digest, reference }, settings);
      return { sources, isUnverified: onlyFor !== undefined };
    },
    current: () => current,
    attach(session) {
      current = session;
      return () => {
        if (current === session) current = null;
      };
    },
  };
}
