import { hasWireGuard, stageOfSwarm } from '../../lib/cluster/encryption-progress.ts';
import { nodeHas } from '../../lib/domain/abilities.ts';
import type { Node, NodeDescription } from '../../lib/domain/objects.ts';
import { formatReference, parseReference } from '../../lib/images/image-reference.ts';
import { innerAddress, sendsEncrypted } from '../../lib/network/node-encryption.ts';
import { platformsOfNode } from '../../lib/services/image-platforms.ts';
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

/** Rates a node's copy for the caller. A name, or the digest of an index, means another image on each platform. */
function fitOf(source: Node, name: string, caller: Node | undefined): 'own' | 'possible' | 'useless' {
  const runnable = caller === undefined ? [] : platformsOfNode(caller);
  const copies = (source.description?.images ?? []).filter(
    ({ references, digests }) =>
      references.includes(name) || digests.some((digest) => digest.endsWith(`@${name}`)),
  );
  if (caller === undefined || runnable.length === 0) return 'own';
  // Earlier versions do not report platforms. No copy is listed for an ID, which is the same image everywhere.
  const likely = copies.map(
    ({ platform, programPlatform }) =>
      (programPlatform === runnable[0] ? programPlatform : platform) ?? platformsOfNode(source)[0] ?? '',
  );
  if (likely.every((platform) => platform === runnable[0])) return 'own';
  // They also take whatever they are offered.
  const isPossible = !nodeHas(caller, 'imagePlatforms')
    ? likely.every((platform) => runnable.includes(platform))
    : copies.some(({ platform }) => platform === undefined || runnable.includes(platform));
  return isPossible ? 'possible' : 'useless';
}

/**
 * Returns the available nodes with a usable copy of an image, except the caller. It is identified by its ID, the digest of a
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
  const sources: Record<'own' | 'possible', ImageSourceMessage[]> = { own: [], possible: [] };
  for (const node of view.nodes.values()) {
    const { id, description } = node;
    if (id === callerId || description === undefined || !namesOf(description).has(name)) continue;
    const address = addressOf(view, node);
    const fit = fitOf(node, name, view.nodes.get(callerId));
    if (address !== undefined && fit !== 'useless')
      sources[fit].push({ nodeId: id, hostname: description.hostname, address });
  }
  const rotated = (list: readonly ImageSourceMessage[]) => {
    const first = list.length === 0 ? 0 : offset % list.length;
    return [...list.slice(first), ...list.slice(0, first)];
  };
  return [...rotated(sources.own), ...rotated(sources.possible)].slice(0, MAX_SOURCES);
}
