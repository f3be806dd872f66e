import { hasWireGuard, stageOfSwarm } from '../../lib/cluster/encryption-progress.ts';
import type { Node, NodeDescription } from '../../lib/domain/objects.ts';
import { formatReference, parseReference } from '../../lib/images/image-reference.ts';
import { innerAddress, sendsEncrypted } from '../../lib/network/node-encryption.ts';
import type { ImageSourceMessage } from '../../proto/messages.ts';
import type { StoreView } from '../store/store.ts';

/** The maximum number of nodes in a response, which is enough to spread the load. Later responses list other nodes. */
const MAX_SOURCES = 16;

/** Caches the image names of each node description. Descriptions are never modified. */
const namesCache = new WeakMap<NodeDescription, ReadonlySet<string>>();

/** Returns all identifiers of a node's images: IDs, digests, and names in their shortest form. */
function namesOf(description: NodeDescription): ReadonlySet<string> {
  const cached = namesCache.get(description);
  if (cached !== undefined) return cached;
  const names = new Set(
    description.images.flatMap(({ imageId, references, digests }) => [
      imageId,
      ...references,
      ...digests.map((digest) => digest.slice(digest.indexOf('@') + 1)),
    ]),
  );
  namesCache.set(description, names);
  return names;
}

/** Returns the address from which a node shares images and volumes; undefined when it currently does not. */
export function addressOf({ cluster }: Pick<StoreView, 'cluster'>, node: Node): string | undefined {
  const { status, description, routerAddress } = node;
  if (status.state !== 'ready' || description?.transferPort === undefined) return undefined;
  if (sendsEncrypted(stageOfSwarm(cluster))) {
    const isInside = routerAddress !== '' && hasWireGuard(node);
    return isInside ? `${innerAddress(routerAddress)}:${description.transferPort}` : undefined;
  }
  // Prefer the data path address: other nodes must be able to reach it, because the overlay uses it.
  const host = description.dataPathAddress || status.address;
  if (host === '') return undefined;
  return `${host.includes(':') ? `[${host}]` : host}:${description.transferPort}`;
}

/**
 * Returns the available nodes that have an image, except the caller. The image is identified by its ID, the digest of a
 * manifest or index, or its name. `offset`, any non-negative integer, rotates the list to spread the load. Throws
 * INVALID_ARGUMENT for an invalid name.
 */
export function locateImage(
  view: Pick<StoreView, 'cluster' | 'nodes'>,
  wanted: { readonly digest: string; readonly reference: string },
  callerId: string,
  offset: number,
): readonly ImageSourceMessage[] {
  const name = wanted.digest || formatReference(parseReference(wanted.reference));
  const sources: ImageSourceMessage[] = [];
  for (const node of view.nodes.values()) {
    const { id, description } = node;
    if (id === callerId || description === undefined || !namesOf(description).has(name)) continue;
    const address = addressOf(view, node);
    if (address !== undefined) sources.push({ nodeId: id, hostname: description.hostname, address });
  }
  const first = sources.length === 0 ? 0 : offset % sources.length;
  return [...sources.slice(first), ...sources.slice(0, first)].slice(0, MAX_SOURCES);
}
