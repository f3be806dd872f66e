import { describeError, hasCode } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { CONTAINER_LINK, CONTAINER_LINK_INDEX, GATEWAY_MAC } from '../core/names.ts';
import { type SendNetlink, sendAll } from '../kernel-port.ts';
import { createVeth, dumpMessage } from '../netlink/core/netlink-codec.ts';
import { parseLinks } from '../netlink/core/netlink-parser.ts';
import {
  containerSetup,
  hostSetup,
  type LinkStep,
  macOfLink,
  mtuOfLink,
  type TaskLink,
} from './core/task-link.ts';

export interface LostLink {
  readonly containerId: string;
  readonly link: TaskLink;
}

/** Recreates a link from inside a running container. The node's end is created in the node's namespace. */
export function recreationSteps(link: TaskLink, mtu: number): readonly LinkStep[] {
  const pair = {
    name: CONTAINER_LINK,
    index: CONTAINER_LINK_INDEX,
    mac: macOfLink(link),
    peerName: link.name,
    peerIndex: link.index,
    peerMac: GATEWAY_MAC,
    mtu: mtuOfLink(link, mtu),
  };
  return [
    { side: 'container', messages: [createVeth(pair)] },
    { side: 'host', messages: hostSetup(link) },
    { side: 'container', messages: containerSetup(link) },
  ];
}

/** Sends each step to the network namespace of its side: that of the node or that of the container. */
export async function sendSteps(
  send: SendNetlink,
  containerId: string,
  steps: readonly LinkStep[],
): Promise<void> {
  for (const { side, messages } of steps) {
    await sendAll((batch) => send(batch, side === 'container' ? containerId : undefined), messages);
  }
}

/** Recreates the links that running containers still lack. Logs failures and never rejects. */
export async function recreateLostLinks(
  { send, log }: { readonly send: SendNetlink; readonly log: Log },
  lost: readonly LostLink[],
  mtu: number,
): Promise<void> {
  for (const { containerId, link } of lost) {
    try {
      const [links] = await send([dumpMessage('links')], containerId);
      if (parseLinks(links?.messages ?? []).some(({ index }) => index === CONTAINER_LINK_INDEX)) continue;
      await sendSteps(send, containerId, recreationSteps(link, mtu));
      log('warn', 'The link of a container was deleted; it has been recreated.', {
        id: containerId,
        link: link.name,
      });
    } catch (thrown) {
      if (hasCode(thrown, 'NOT_FOUND')) continue;
      log('warn', 'The deleted link of a container could not be recreated.', {
        id: containerId,
        error: describeError(thrown),
      });
    }
  }
}
