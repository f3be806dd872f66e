import { getFamily, parseFamily } from './encryption/core/wireguard-codec.ts';
import { type SendNetlink, sendAll } from './kernel-port.ts';

/** Reports whether the kernel has WireGuard. The question makes it load the module. */
export async function kernelHasWireGuard(send: SendNetlink): Promise<boolean> {
  const [answer] = await sendAll(send, [getFamily()]);
  return parseFamily(answer?.messages ?? []) !== null;
}
