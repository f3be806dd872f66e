import { readFile, writeFile } from 'node:fs/promises';
import { kernelText } from '../../platform/host-facts/text-or-null.ts';
import type { KernelLink } from './core/kernel-state.ts';
import { OVERLAY_LINK, TASK_LINK_PREFIX } from './core/names.ts';

/** Settings below /proc/sys in the node's network namespace, by relative path. */
export interface KernelSettings {
  /** Returns the value without the final newline; null when the kernel has no such setting. */
  readonly read: (path: string) => Promise<string | null>;
  /** Writes the setting if it differs. */
  readonly write: (path: string, value: string) => Promise<void>;
}

const OFF = '0';
const ON = '1';
/** Accepts router advertisements although the node forwards packets. */
const ACCEPT_RA_ALWAYS = '2';

/** The settings of this process's network namespace. */
export const kernelSettings: KernelSettings = {
  read: async (path) => kernelText(`/proc/sys/${path}`)?.trim() ?? null,
  write: async (path, value) => {
    const file = `/proc/sys/${path}`;
    if ((await readFile(file, 'utf8')).trim() !== value) await writeFile(file, value);
  },
};

/**
 * Enables forwarding, for IPv6 only if a network uses it. Returns whether the kernel supports IPv6. With IPv6
 * forwarding, a node would lose a default route that it learned from a router, so its devices are set to accept router
 * advertisements first. Devices that already forwarded are left alone.
 */
export async function enableForwarding(
  settings: KernelSettings,
  links: readonly KernelLink[],
  wantsIpv6: boolean,
): Promise<boolean> {
  await settings.write('net/ipv4/ip_forward', ON);
  // New devices inherit the settings of `default`.
  const ipv6 =
    (await settings.read('net/ipv6/conf/all/disable_ipv6')) === OFF &&
    (await settings.read('net/ipv6/conf/default/disable_ipv6')) === OFF;
  if (!ipv6 || !wantsIpv6) return ipv6;
  if ((await settings.read('net/ipv6/conf/all/forwarding')) !== OFF) return true;
  const isInternal = (name: string) =>
    name === OVERLAY_LINK || name.startsWith(TASK_LINK_PREFIX) || name === 'lo';
  const names = links.map(({ name }) => name).filter((name) => !isInternal(name));
  // `default` is left out, because the links of tasks would inherit it, and tasks are not routers.
  for (const name of names) {
    const folder = `net/ipv6/conf/${name}`;
    const forwards = await settings.read(`${folder}/forwarding`);
    if (forwards !== OFF || (await settings.read(`${folder}/accept_ra`)) !== ON) continue;
    // The device may have disappeared in the meantime.
    await settings.write(`${folder}/accept_ra`, ACCEPT_RA_ALWAYS).catch(() => {});
  }
  await settings.write('net/ipv6/conf/all/forwarding', ON);
  return true;
}
