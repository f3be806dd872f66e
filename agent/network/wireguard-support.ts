import { type SendNetlink, sendAll } from './kernel-port.ts';
import { getFamily, parseFamily } from './netlink/core/generic-netlink.ts';

/** Reports whether the kernel has WireGuard. The question makes it load the module. */
export async function kernelHasWireGuard(send: SendNetlink): Promise<boolean> {
  const [answer] = await sendAll(send, [getFamily('wireguard')]);
  return parseFamily(answer?.messages ?? []) !== null;
}
